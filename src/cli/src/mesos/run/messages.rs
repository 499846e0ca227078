//! The sentences about a task that single runs and services share.

use mesos_sdk::v1::types::task_status::Reason;
use mesos_sdk::v1::types::{TaskState, TaskStatus};

use super::scheduler::{Phase, Task};
use crate::mesos::output::escaped;

/// The whole message of an Apache agent without image support. Ours add the remedy themselves.
const NO_IMAGES: &str = "Unsupported container image type: DOCKER";

pub fn state(task: &Task) -> String {
    let state = match (task.phase, task.healthy) {
        (Phase::Launching, _) => "starting",
        (Phase::Running, None) => "running",
        (Phase::Running, Some(true)) => "healthy",
        (Phase::Running, Some(false)) => "unhealthy",
        (Phase::Stopping, _) => "stopping",
    };
    escaped(&format!("{} is {state} on {}", task.id, task.location()))
}

pub fn end(status: &TaskStatus) -> String {
    let outcome = match status.state() {
        TaskState::TaskFinished => "exited",
        TaskState::TaskFailed => "failed",
        TaskState::TaskKilled if status.reason() == Reason::AgentDraining => {
            "was killed by a drain"
        }
        TaskState::TaskKilled if status.healthy == Some(false) => "failed its health check",
        TaskState::TaskKilled => "was killed",
        TaskState::TaskError => "was rejected",
        TaskState::TaskDropped => "did not start",
        TaskState::TaskUnreachable => "is unreachable",
        _ => "is lost",
    };
    let mut text = format!("{} {outcome}", status.task_id.value);
    if !status.message().is_empty() {
        text += &format!(": {}", status.message().trim_end());
    }
    if text.ends_with(NO_IMAGES) {
        text += "; the agent needs --image_providers=docker, and filesystem/linux,docker/runtime in --isolation";
    }
    if text.contains("'404' when trying to get the manifest") {
        text += "; check the image's name and tag, and the agent's --docker_registry";
    }
    if text.ends_with("health check timed out") && status.reason() == Reason::AgentRemoved {
        text += " (its agent no longer answers the master)";
    }
    if text.contains("No such user") {
        text += "; use --user to name one that exists on the agent";
    }
    if status.reason() == Reason::TaskUnauthorized {
        text += "; check --user, and the ACL run_tasks on masters and agents";
    }
    escaped(&text)
}
