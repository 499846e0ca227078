//! A task as a master or an agent lists it, in the v1 API or in `/state`.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

use super::model::TaskKey;

const SIGNALED: [&str; 4] = [
    "signal Killed",
    "signal Terminated",
    "status 137",
    "status 143",
];

/// What is known of one run of a task.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(from = "Listed")]
pub struct Sighting {
    pub key: TaskKey,
    pub state: String,
    pub container: Option<String>,
    pub has_executor: bool,
    /// Of the last status.
    pub time_ms: u64,
    /// `None` in `/state`, and while earlier statuses wait for their acknowledgement.
    pub cause: Option<Cause>,
}

/// Why a task is in its state.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Cause {
    pub by_executor: bool,
    pub reason: String,
    /// A built-in executor reports that the task's process got SIGKILL or SIGTERM.
    pub by_signal: bool,
    /// With TASK_KILLED, its executor has killed it after failed health checks.
    pub is_unhealthy: bool,
}

pub type Sightings = HashMap<TaskKey, Vec<Sighting>>;

pub fn index(sightings: impl IntoIterator<Item = Sighting>) -> Sightings {
    let mut index = Sightings::new();
    for sighting in sightings {
        index
            .entry(sighting.key.clone())
            .or_default()
            .push(sighting);
    }
    index
}

impl Sighting {
    pub fn has_ended(&self) -> bool {
        !matches!(
            self.state.as_str(),
            "TASK_STAGING" | "TASK_STARTING" | "TASK_RUNNING" | "TASK_KILLING" | "TASK_UNREACHABLE"
        )
    }
}

/// An ID, which the v1 API wraps in an object.
#[derive(Deserialize)]
#[serde(untagged)]
pub enum Id {
    Wrapped { value: String },
    Plain(String),
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        let (Id::Wrapped { value } | Id::Plain(value)) = id;
        value
    }
}

#[derive(Deserialize)]
struct Listed {
    #[serde(alias = "id")]
    task_id: Id,
    framework_id: Id,
    #[serde(alias = "slave_id")]
    agent_id: Id,
    executor_id: Option<Id>,
    state: String,
    #[serde(default)]
    statuses: Vec<Status>,
}

#[derive(Deserialize)]
struct Status {
    state: String,
    /// Set by executors, so it need not be a finite number.
    #[serde(default)]
    timestamp: Value,
    source: Option<String>,
    reason: Option<String>,
    message: Option<String>,
    healthy: Option<bool>,
    container_status: Option<ContainerStatus>,
}

#[derive(Deserialize)]
struct ContainerStatus {
    container_id: Option<Id>,
}

impl Status {
    fn cause(&self) -> Option<Cause> {
        let message = self.message.as_deref().unwrap_or_default();
        Some(Cause {
            by_executor: self.source.as_ref()? == "SOURCE_EXECUTOR",
            reason: self.reason.clone().unwrap_or_default(),
            by_signal: SIGNALED.iter().any(|text| message.contains(text)),
            is_unhealthy: self.healthy == Some(false),
        })
    }
}

impl From<Listed> for Sighting {
    fn from(task: Listed) -> Self {
        let last = task.statuses.last();
        let seconds = last.and_then(|status| status.timestamp.as_f64());
        let current = last.filter(|status| status.state == task.state);
        Self {
            key: TaskKey {
                framework_id: task.framework_id.into(),
                id: task.task_id.into(),
                agent_id: task.agent_id.into(),
            },
            has_executor: task
                .executor_id
                .is_some_and(|id| !String::from(id).is_empty()),
            time_ms: (seconds.unwrap_or(0.0) * 1000.0) as u64,
            cause: current.and_then(Status::cause),
            container: (task.statuses.into_iter())
                .find_map(|status| status.container_status?.container_id)
                .map(String::from),
            state: task.state,
        }
    }
}
