//! One line of a finding, and the object that it is about.

use master_core::state::{Agent, Framework, Task};
use serde::Serialize;

/// What the web UI links to.
#[derive(Clone, Serialize)]
pub(super) struct Object {
    kind: &'static str,
    /// Empty for an agent that has not been given an ID. A master's is its address.
    id: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    framework_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    agent_id: Option<String>,
}

impl Object {
    pub(super) fn new(kind: &'static str, id: impl ToString, name: &str) -> Self {
        Self {
            kind,
            id: id.to_string(),
            name: name.to_owned(),
            framework_id: None,
            agent_id: None,
        }
    }

    pub(super) fn agent(agent: &Agent) -> Self {
        Self::new("agent", &agent.id, agent.info.hostname())
    }

    pub(super) fn framework(framework: &Framework) -> Self {
        Self::new("framework", &framework.id, &framework.info.name)
    }

    pub(super) fn task(task: &Task) -> Self {
        Self {
            framework_id: Some(task.framework_id.to_string()),
            agent_id: Some(task.agent_id.to_string()),
            ..Self::new("task", &task.id, task_name(task))
        }
    }

    pub(super) fn with(self, text: String) -> Evidence {
        Evidence {
            object: Some(self),
            text,
        }
    }
}

pub(super) fn task_name(task: &Task) -> &str {
    task.fields()
        .string(proto::numbers::mesos::task::NAME)
        .unwrap_or_default()
}

#[derive(Clone, Serialize)]
pub(super) struct Evidence {
    #[serde(flatten)]
    pub(super) object: Option<Object>,
    #[serde(rename = "evidence")]
    pub(super) text: String,
}

impl From<String> for Evidence {
    fn from(text: String) -> Self {
        Self { object: None, text }
    }
}
