//! A task as a master or an agent lists it, in the v1 API or in `/state`.

use std::collections::HashMap;

use client::model::{Source, Status, Task, TaskState};

use super::model::TaskKey;

const SIGNALED: [&str; 4] = [
    "signal Killed",
    "signal Terminated",
    "status 137",
    "status 143",
];

/// What is known of one run of a task.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Sighting {
    pub key: TaskKey,
    pub state: TaskState,
    /// Whether it has reached TASK_RUNNING.
    pub has_run: bool,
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

fn cause(status: &Status) -> Option<Cause> {
    let message = status.message.as_deref().unwrap_or_default();
    Some(Cause {
        by_executor: *status.source.as_ref()? == Source::Executor,
        reason: status.reason.clone().unwrap_or_default(),
        by_signal: SIGNALED.iter().any(|text| message.contains(text)),
        is_unhealthy: status.healthy == Some(false),
    })
}

pub fn key(task: &Task) -> TaskKey {
    TaskKey {
        framework_id: task.framework_id.clone(),
        id: task.id.clone(),
        agent_id: task.slave_id.clone(),
    }
}

impl From<&Task> for Sighting {
    fn from(task: &Task) -> Self {
        let last = task.statuses.last();
        let seconds = last.and_then(|status| status.timestamp.as_f64());
        Self {
            key: key(task),
            has_run: task
                .statuses
                .iter()
                .any(|status| status.state == TaskState::Running),
            has_executor: !task.executor_id.is_empty(),
            time_ms: (seconds.unwrap_or(0.0) * 1000.0) as u64,
            cause: last
                .filter(|status| status.state == task.state)
                .and_then(cause),
            container: task.container_id().map(|id| id.value.clone()),
            state: task.state.clone(),
        }
    }
}
