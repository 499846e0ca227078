//! Two agents have a task with the same ID: the framework launched it again while one of them was away, and a master
//! failover erased the memory of the first. One copy stays, and the other becomes a [stray](super::strays).

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::{TaskState, TaskStatus};

use crate::ids::{FrameworkId, TaskId};
use crate::master::Master;
use crate::state::Task;
use crate::tasks::is_over;

/// The tasks of one re-registration whose IDs were in use on other agents.
#[derive(Default)]
pub(super) struct Duplicates {
    /// They have replaced the other copy.
    pub(super) accepted: Vec<Arc<Task>>,
    /// They are live, and must be killed once their agent is registered.
    pub(super) refused: BTreeMap<(FrameworkId, TaskId), Arc<Task>>,
}

fn is_ending(task: &Task) -> bool {
    is_over(task.state) || task.state == TaskState::TaskKilling
}

/// By the clock of its agent. A task without a status has only just been launched.
fn start_time(task: &Task) -> f64 {
    let first = task
        .statuses()
        .next()
        .map(|status| status.decode::<TaskStatus>());
    first
        .and_then(|status| status.timestamp)
        .unwrap_or(f64::INFINITY)
}

/// Whether `returning` is the copy that the framework counts on. The order in which agents re-register says nothing.
fn supersedes(returning: &Task, present: &Task) -> bool {
    let rank = |task: &Task| (task.origin, !is_ending(task), start_time(task));
    !is_ending(returning) && rank(returning) > rank(present)
}

impl Master {
    /// Decides between a task of a re-registering agent and the one on another agent. Returns whether the first stays.
    pub(super) fn settle_duplicate(
        &mut self,
        returning: &Arc<Task>,
        present: &Task,
        duplicates: &mut Duplicates,
    ) -> bool {
        let key = (returning.framework_id.clone(), returning.id.clone());
        if duplicates.refused.contains_key(&key) || !supersedes(returning, present) {
            if !is_over(returning.state) {
                duplicates.refused.insert(key, returning.clone());
            }
            return false;
        }
        self.unlist_task(present);
        if let Some(framework) = self.framework_mut(&returning.framework_id) {
            framework
                .tasks
                .insert(returning.id.clone(), returning.clone());
        }
        if is_over(present.state) {
            self.check_drained(&present.agent_id);
        } else {
            self.record_and_kill_stray(&present.agent_id, present);
        }
        duplicates.accepted.push(returning.clone());
        true
    }
}
