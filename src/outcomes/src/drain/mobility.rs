//! Which replicas can be killed alone, and launched on another agent.

use std::fmt;
use std::time::Duration;

use proto::mesos::v1::master::response::GetState;
use proto::mesos::v1::{self, ExecutorInfo, executor_info};

use super::room::{Demand, is_volume};
use crate::Task;

/// Why the replicas of a service are not moved one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hindrance {
    Unsupported,
    Denied,
    Volume,
    Grouped,
    HiddenExecutor,
    NoRoom,
    Unhealthy,
    Reactivated,
    OtherDrain,
    Updating,
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsupported => "this master cannot kill single tasks",
            Self::Denied => "you may not kill its tasks (ACL teardown_frameworks)",
            Self::Volume => "a replica has a persistent volume",
            Self::Grouped => "a replica is in a task group, or shares its executor",
            Self::HiddenExecutor => "you may not view its executors (ACL view_executors)",
            Self::NoRoom => "the other active agents have no room for its replicas",
            Self::Unhealthy => "a replica that must move is not healthy",
            Self::Updating => {
                "its update is not complete. Keep its agents active, and roll it back if it fails"
            }
            Self::Reactivated => "somebody else has reactivated the agent",
            Self::OtherDrain => "somebody else has just deactivated another of its agents",
        })
    }
}

fn tasks(state: &GetState) -> impl Iterator<Item = &v1::Task> {
    state.get_tasks.iter().flat_map(|list| &list.tasks)
}

/// `None` if the task has ended since it was observed.
pub(super) fn details<'a>(state: &'a GetState, task: &Task<'_>) -> Option<&'a v1::Task> {
    tasks(state).find(|listed| {
        listed.task_id.value == task.id
            && listed.framework_id.value == task.framework_id
            && listed.agent_id.value == task.agent_id
    })
}

fn executor_of<'a>(state: &'a GetState, task: &v1::Task) -> Option<&'a ExecutorInfo> {
    let executors = state.get_executors.iter().flat_map(|list| &list.executors);
    executors
        .filter(|executor| executor.agent_id == task.agent_id)
        .map(|executor| &executor.executor_info)
        .find(|info| {
            Some(&info.executor_id) == task.executor_id.as_ref()
                && info.framework_id.as_ref() == Some(&task.framework_id)
        })
}

fn shares_executor(state: &GetState, task: &v1::Task) -> bool {
    tasks(state).any(|other| {
        other.executor_id == task.executor_id
            && other.framework_id == task.framework_id
            && other.agent_id == task.agent_id
            && other.task_id != task.task_id
    })
}

pub(super) fn demand<'a>(state: &'a GetState, task: &'a v1::Task) -> Result<Demand<'a>, Hindrance> {
    let mut resources = Vec::from_iter(&task.resources);
    let executor = executor_of(state, task);
    resources.extend(
        executor
            .into_iter()
            .flat_map(|executor| &executor.resources),
    );
    if resources.iter().copied().any(is_volume) {
        return Err(Hindrance::Volume);
    }

    if task.executor_id.is_some() {
        let executor = executor.ok_or(Hindrance::HiddenExecutor)?;

        // The master does not know which tasks of a custom executor form a group.
        if executor.r#type() == executor_info::Type::Default || shares_executor(state, task) {
            return Err(Hindrance::Grouped);
        }
    }
    Ok(Demand { task, resources })
}

/// What the replacement of a task that is drained needs. `None` if it cannot run elsewhere.
pub(super) fn demand_after_drain<'a>(state: &'a GetState, task: &Task<'_>) -> Option<Demand<'a>> {
    let task = details(state, task)?;
    match demand(state, task) {
        Ok(demand) => Some(demand),
        Err(Hindrance::Volume) => None,
        Err(_) => Some(Demand {
            task,
            resources: Vec::from_iter(&task.resources),
        }),
    }
}

/// A kill's grace period overrides the task's own, but a drain's limit must only shorten it.
pub(super) fn grace_period(task: &v1::Task, limit: Option<Duration>) -> Option<Duration> {
    let own = task.kill_policy.and_then(|policy| policy.grace_period);
    let own = own.map(|period| Duration::from_nanos(period.nanoseconds.unsigned_abs()));
    limit.filter(|limit| own.is_none_or(|own| *limit < own))
}
