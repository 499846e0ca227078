//! When the latest tasks arrived and when their launches ended, for `mesos task show`. Kept in memory only.
//!
//! A task's statuses cannot tell: there is none for its arrival, and every health check replaces TASK_RUNNING.

use imbl::{OrdMap, Vector};
use proto::mesos::{TaskState, TaskStatus};

use crate::ids::{FrameworkId, TaskId};
use crate::time::Time;

/// How many launches are remembered.
const REMEMBERED: usize = 2048;

/// The launch of one task, by the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskLaunch {
    /// When the agent received the task.
    pub began: Time,
    /// When the task first had a state after TASK_STARTING.
    pub ended: Option<Time>,
}

/// The latest launch of each task ID. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Launches {
    by_task: OrdMap<(FrameworkId, TaskId), TaskLaunch>,
    /// Oldest first. An ID that was reused has several entries.
    order: Vector<((FrameworkId, TaskId), Time)>,
}

impl Launches {
    /// `None` for a task that an earlier agent process launched, or that is forgotten.
    pub fn get(&self, framework: &FrameworkId, task: &TaskId) -> Option<TaskLaunch> {
        self.by_task
            .get(&(framework.clone(), task.clone()))
            .copied()
    }

    pub(crate) fn begin(&mut self, framework: &FrameworkId, task: TaskId, now: Time) {
        let key = (framework.clone(), task);
        self.by_task.insert(
            key.clone(),
            TaskLaunch {
                began: now,
                ended: None,
            },
        );
        self.order.push_back((key, now));
        if self.order.len() > REMEMBERED
            && let Some((key, began)) = self.order.pop_front()
            && self
                .by_task
                .get(&key)
                .is_some_and(|launch| launch.began == began)
        {
            self.by_task.remove(&key);
        }
    }

    pub(crate) fn update(&mut self, framework: &FrameworkId, status: &TaskStatus, now: Time) {
        if !matches!(
            status.state(),
            TaskState::TaskStaging | TaskState::TaskStarting
        ) && let Some(launch) = self
            .by_task
            .get_mut(&(framework.clone(), TaskId::from(&status.task_id)))
        {
            launch.ended.get_or_insert(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_launch_ends_with_the_first_state_after_starting() {
        let (mut launches, framework, task) =
            (Launches::default(), FrameworkId::new("f"), TaskId::new("t"));
        launches.begin(&framework, task.clone(), Time(1));
        for (state, now) in [
            (TaskState::TaskStarting, 2),
            (TaskState::TaskRunning, 3),
            (TaskState::TaskRunning, 4),
        ] {
            let status = TaskStatus {
                task_id: task.to_proto(),
                state: state as i32,
                ..TaskStatus::default()
            };
            launches.update(&framework, &status, Time(now));
        }
        assert_eq!(
            launches.get(&framework, &task),
            Some(TaskLaunch {
                began: Time(1),
                ended: Some(Time(3))
            })
        );
    }

    #[test]
    fn the_oldest_launches_are_forgotten_but_not_a_reused_id() {
        let (mut launches, framework) = (Launches::default(), FrameworkId::new("f"));
        let names = ["reused", "old", "reused"].map(String::from).into_iter();
        for (now, name) in names
            .chain((1..REMEMBERED).map(|number| number.to_string()))
            .enumerate()
        {
            launches.begin(&framework, TaskId::new(name), Time(now as u64));
        }
        let began = |name| {
            launches
                .get(&framework, &TaskId::new(name))
                .map(|launch| launch.began)
        };
        assert_eq!((began("reused"), began("old")), (Some(Time(2)), None));
    }
}
