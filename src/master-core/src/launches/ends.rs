//! The ends of earlier tasks. An agent retries their updates, or replays them after a reboot, when their IDs may
//! belong to new launches.

use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::Source;
use proto::numbers::mesos::task_status;

use super::{Launches, TaskKey, is_launching, key_of};
use crate::ids::AgentId;
use crate::state::{Framework, Task, is_terminal};

/// How many ends of unlisted tasks are remembered.
const CAPACITY: usize = 1024;

/// A task's terminal update.
#[derive(Debug, PartialEq)]
pub(super) struct End {
    uuid: Vec<u8>,
    key: TaskKey,
    agent: AgentId,
    /// By the clock of the agent's machine.
    timestamp: Option<f64>,
}

impl End {
    /// `None` if the master has ended the task itself.
    pub(super) fn of_task(task: &Task) -> Option<Self> {
        Some(Self {
            uuid: last_uuid(task)?.to_vec(),
            key: key_of(task),
            agent: task.agent_id.clone(),
            timestamp: task.statuses().last()?.double(task_status::TIMESTAMP),
        })
    }

    pub(super) fn of_update(agent: &AgentId, key: &TaskKey, update: &StatusUpdate) -> Self {
        Self {
            uuid: update.uuid().to_vec(),
            key: key.clone(),
            agent: agent.clone(),
            timestamp: update.status.timestamp,
        }
    }

    /// Whether an update with this task's ID is the end itself, or one that preceded it.
    fn covers(&self, agent: &AgentId, update: &StatusUpdate) -> bool {
        if is_terminal(update.status.state()) {
            return update.uuid() == self.uuid;
        }
        let times = update.status.timestamp.zip(self.timestamp);
        self.agent == *agent && times.is_some_and(|(update, end)| update <= end)
    }
}

fn last_uuid(task: &Task) -> Option<&[u8]> {
    task.statuses().last()?.bytes(task_status::UUID)
}

/// The UUID of a reported task's last update, if that has completed a task. One that the master gave up has the
/// master's own status last.
pub(super) fn acknowledged_uuid<'a>(framework: &Framework, task: &'a Task) -> Option<&'a [u8]> {
    let uuid = last_uuid(task)?;
    let mut completed = framework.completed_tasks.iter();
    completed
        .any(|known| known.id == task.id && last_uuid(known) == Some(uuid))
        .then_some(uuid)
}

/// Whether a report lists a task that is over here. The acknowledgement may be on its way, and then no update follows.
pub(crate) fn is_acknowledged(framework: &Framework, task: &Task) -> bool {
    is_terminal(task.state)
        && task.status_update_state().is_some_and(is_terminal)
        && acknowledged_uuid(framework, task).is_some()
}

impl Launches {
    pub(super) fn remember_end(&mut self, end: End) {
        if self.unlisted_ends.contains(&end) {
            return;
        }
        if self.unlisted_ends.len() == CAPACITY {
            self.unlisted_ends.pop_front();
        }
        self.unlisted_ends.push_back(end);
    }

    /// Whether an update from the task's agent would end it, although it belongs to an earlier task.
    pub(super) fn is_of_earlier_task(
        &self,
        framework: &Framework,
        task: &Task,
        update: &StatusUpdate,
    ) -> bool {
        let ends_task = is_terminal(update.status.state()) || is_terminal(update.latest_state());
        if !ends_task || !is_launching(task) {
            return false;
        }
        let key = key_of(task);
        let mut unlisted = self.unlisted_ends.iter().filter(|end| end.key == key);
        let completed = framework
            .completed_tasks
            .iter()
            .filter(|earlier| earlier.id == task.id);
        self.is_earlier_refusal(task, update)
            || unlisted.any(|end| end.covers(&task.agent_id, update))
            || completed
                .filter_map(|earlier| End::of_task(earlier))
                .any(|end| end.covers(&task.agent_id, update))
    }

    /// An agent does not report a task that it refused, but resends that update before its confirmation. If only the
    /// confirmation was lost, the new task was refused too, and the master's question ends it.
    fn is_earlier_refusal(&self, task: &Task, update: &StatusUpdate) -> bool {
        let answered = self
            .agents
            .get(&task.agent_id)
            .and_then(|record| record.unconfirmed_since);
        update.status.source() == Source::Slave
            && update.latest_state.is_none()
            && answered.is_some_and(|answered| answered < task.generation)
    }
}
