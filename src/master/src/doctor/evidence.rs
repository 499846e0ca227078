//! One line of a finding, and the object that it is about.

use master_core::state::{Agent, Framework, Task};
use outcomes::runner::Runner;
use serde::Serialize;

use super::observation::{read_definition, runner_of};
use crate::views::viewer::Viewer;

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
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    /// With its user. A scheduler that is run once for each job has a new ID each time.
    #[serde(skip)]
    framework_name: Option<String>,
    /// ACLs need these two when the object is gone.
    #[serde(skip)]
    framework_user: Option<String>,
    #[serde(skip)]
    task_user: Option<String>,
    /// Present if the framework is a service of a file.
    #[serde(skip)]
    file_runner: Option<Box<Runner>>,
}

impl std::fmt::Display for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

impl Object {
    pub(super) fn new(kind: &'static str, id: impl ToString, name: &str) -> Self {
        Self {
            kind,
            id: id.to_string(),
            name: name.to_owned(),
            framework_id: None,
            agent_id: None,
            service: None,
            framework_name: None,
            framework_user: None,
            task_user: None,
            file_runner: None,
        }
    }

    pub(super) fn agent(agent: &Agent) -> Self {
        Self::new("agent", &agent.id, agent.info.hostname())
    }

    pub(super) fn framework(framework: &Framework) -> Self {
        let object = Self::new("framework", &framework.id, &framework.info.name);
        let runner = runner_of(framework).filter(|runner| runner.from_files);
        Self {
            file_runner: runner.map(Box::new),
            ..object.of_user(&framework.info.user)
        }
    }

    pub(super) fn file_runner(&self) -> Option<&Runner> {
        self.file_runner.as_deref()
    }

    /// A service's framework, for a finding that no task shows.
    pub(super) fn service(framework: &Framework, service: String) -> Self {
        Self {
            service: Some(service),
            framework_name: Some(format!(
                "{:.100} {:.100}",
                framework.info.user, framework.info.name
            )),
            framework_id: Some(framework.id.to_string()),
            ..Self::framework(framework)
        }
    }

    pub(super) fn task(framework: &Framework, task: &Task) -> Self {
        let (observed, _) = read_definition(task);
        Self {
            kind: "task",
            id: task.id.to_string(),
            name: observed.name.to_string(),
            task_user: Some(task.user().unwrap_or(&framework.info.user).to_owned()),
            agent_id: Some(task.agent_id.to_string()),
            ..Self::service(framework, observed.service())
        }
    }

    pub(super) fn of_user(self, user: &str) -> Self {
        Self {
            framework_user: Some(user.to_owned()),
            ..self
        }
    }

    /// What stays the same while a finding lasts. The tasks of a service take each other's place.
    pub(super) fn identity(&self) -> String {
        match (&self.framework_name, &self.service) {
            (Some(framework), Some(service)) => format!("{framework}/{service}"),
            _ if self.id.is_empty() => self.to_string(),
            _ => format!("{} {}", self.kind, self.id),
        }
    }

    /// Converts the names, whose length a peer has chosen.
    pub(super) fn with_texts(self, convert: fn(&str) -> String) -> Self {
        Self {
            name: convert(&self.name),
            service: self.service.as_deref().map(convert),
            ..self
        }
    }

    pub(super) fn is_visible_to(&self, viewer: &Viewer) -> bool {
        viewer.sees_users(self.framework_user.as_deref(), self.task_user.as_deref())
            && (self.kind != "role" || viewer.sees_role(&self.id))
    }

    pub(super) fn with(self, text: String) -> Evidence {
        Evidence {
            object: Some(self),
            ..Evidence::from(text)
        }
    }
}

#[derive(Clone, Serialize)]
pub(super) struct Evidence {
    #[serde(flatten)]
    pub(super) object: Option<Object>,
    #[serde(rename = "evidence")]
    pub(super) text: String,
    /// For disks and certificates, where the finding's severity is that of its worst object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stops_work: Option<bool>,
    /// The latest time since which an agent has returned often enough to be flapping.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) flapping_since: Option<f64>,
}

impl From<String> for Evidence {
    fn from(text: String) -> Self {
        Self {
            object: None,
            text,
            stops_work: None,
            flapping_since: None,
        }
    }
}
