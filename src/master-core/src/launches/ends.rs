//! The ends of earlier tasks. An agent retries their updates, or replays them after a reboot, when their IDs may
//! belong to new launches. If it could not write an end, it reports a second one after its restart.
//!
//! The master withholds that second end. A framework that has not acknowledged the first gets the
//! first again, without its `data`. The second is forwarded by a master without a record of the
//! first: a new leader, an Apache master, or one whose `--max_completed_tasks_per_framework` has
//! displaced the task.

use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{TaskState, TaskStatus};
use proto::numbers::mesos::task_status;

use super::{Launches, TaskKey, is_launching, is_remembered, key_of, listed};
use crate::ids::AgentId;
use crate::state::{Framework, Origin, State, Task, is_terminal};

/// How many ends of unlisted tasks are remembered.
const CAPACITY: usize = 1024;

/// Every agent's answer to the kill of a task that it lacks. Refused launches have the same reason.
const NO_TASK_TO_KILL: &str = "Cannot find executor";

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

/// Whether a task's last status is an end from its agent or executor. The master's have no UUID.
fn was_ended_by_agent(task: &Task) -> bool {
    let last = task.statuses().last();
    let state = last.and_then(|mut status| status.integer(task_status::STATE));
    let state = state.and_then(|state| TaskState::try_from(state).ok());
    state.is_some_and(is_terminal) && last_uuid(task).is_some()
}

fn uuids(task: &Task) -> impl Iterator<Item = &[u8]> {
    let statuses = task.statuses();
    statuses.filter_map(|mut status| status.bytes(task_status::UUID))
}

/// A shared status tells two records of one task from two tasks with one ID.
pub(crate) fn share_status(one: &Task, other: &Task) -> bool {
    uuids(one).any(|uuid| uuids(other).any(|found| found == uuid))
}

/// Whether a report lists a task whose end was acknowledged, in whatever state.
pub(super) fn is_completed(framework: &Framework, task: &Task) -> bool {
    let mut completed = framework.completed_tasks.iter();
    completed
        .any(|known| known.id == task.id && was_ended_by_agent(known) && share_status(known, task))
}

/// The task with this ID that this leader has completed last on this agent, if the framework has
/// acknowledged its end.
fn last_acknowledged<'a>(framework: &'a Framework, agent: &AgentId, id: &str) -> Option<&'a Task> {
    let completed = framework.completed_tasks.iter();
    let namesakes = completed.filter(|task| task.id.as_str() == id && task.agent_id == *agent);
    let last = namesakes.last()?;
    (last.origin != Origin::Archived && was_ended_by_agent(last)).then_some(last)
}

/// Whether an update without a listed task adds to one whose end was acknowledged. A later launch
/// of that ID on this agent would be listed, or would have been completed later.
pub(super) fn follows_end(framework: &Framework, agent: &AgentId, update: &StatusUpdate) -> bool {
    // As with Apache Mesos, frameworks get retries, and updates of tasks that the agent lacks.
    if update.latest_state.is_none() {
        return false;
    }
    last_acknowledged(framework, agent, &update.status.task_id.value)
        .is_some_and(|last| last_uuid(last) != Some(update.uuid()))
}

/// The retry of a second end has the forwarded UUID too, but not the forwarded state.
fn repeats_forwarded(task: &Task, update: &StatusUpdate) -> bool {
    task.status_update_uuid() == Some(update.uuid())
        && task.status_update_state() == Some(update.status.state())
}

/// Turns an agent's second end of a listed task into a copy of the first. It keeps its own UUID,
/// because the framework may have missed the first, and must acknowledge one of them.
pub(crate) fn keep_first_end(
    state: &State,
    agent: &AgentId,
    key: &TaskKey,
    update: &mut StatusUpdate,
) {
    let is_agents_end = is_terminal(update.status.state())
        && update.status.source() == Source::Slave
        && update.latest_state.is_some();
    let ended = listed(state, agent, key).filter(|task| {
        is_agents_end
            && task.status_update_state().is_some_and(is_terminal)
            && !repeats_forwarded(task, update)
            && was_ended_by_agent(task)
    });
    if let Some(first) = ended.and_then(|task| task.statuses().last()) {
        let uuid = update.status.uuid.take();
        update.status = TaskStatus {
            uuid,
            ..first.decode()
        };
        update.latest_state = Some(update.status.state);
    }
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

    /// An agent reports a completed task in place of the listed launch, and will replay its updates.
    pub(super) fn note_predecessor(&mut self, reported: &Task, successor: &Task) {
        if !is_terminal(reported.state) {
            if successor.origin == Origin::Launched {
                self.shadowed.insert(successor.generation);
            }
        } else if let Some(end) = End::of_task(reported) {
            self.remember_end(end);
        }
    }

    /// Whether an agent that is being readmitted brings a task back whose ID is finished there.
    ///
    /// A reboot can lose every status that the master knows. But this leader has seen all launches
    /// since the one that it completed, and keeps a record of each that it gave up with the agent.
    pub(crate) fn returns_after_end(&self, state: &State, task: &Task) -> bool {
        let Some(framework) = state.frameworks.get(&task.framework_id) else {
            return false;
        };

        // The completed tasks are not searched for the live tasks that are expected, because many
        // agents return with those after a failover or a partition. The ID alone does not show that
        // this is the unreachable task, which may be a later launch.
        let unreachable = framework.unreachable_tasks.get(&task.id);
        let is_expected = task.origin == Origin::Recovered
            || unreachable.is_some_and(|given_up| share_status(given_up, task));
        if is_expected && !is_terminal(task.state) {
            return false;
        }

        let agent = &task.agent_id;
        is_completed(framework, task)
            || (is_remembered(state, agent)
                && !self.may_hold_id(agent, key_of(task))
                && last_acknowledged(framework, agent, task.id.as_str()).is_some())
    }

    /// Whether an update from the task's agent belongs to an earlier task. Every launch has a live
    /// update, so the ends are searched for those only after a report has shown an earlier task.
    pub(super) fn is_of_earlier_task(
        &self,
        framework: &Framework,
        task: &Task,
        update: &StatusUpdate,
    ) -> bool {
        let ends_task = is_terminal(update.status.state()) || is_terminal(update.latest_state());
        let is_suspect = ends_task || self.shadowed.contains(&task.generation);
        if !is_suspect || !is_launching(task) {
            return false;
        }
        let key = key_of(task);
        let mut unlisted = self.unlisted_ends.iter().filter(|end| end.key == key);
        let completed = framework
            .completed_tasks
            .iter()
            .filter(|earlier| earlier.id == task.id);
        self.is_earlier_refusal(task, update)
            || self.answers_earlier_message(task, update)
            || unlisted.any(|end| end.covers(&task.agent_id, update))
            || completed
                .filter_map(|earlier| End::of_task(earlier))
                .any(|end| end.covers(&task.agent_id, update))
    }

    /// An agent says that it lacks a task only in answer to a question or a kill. If the master has
    /// sent no such message about this launch, it has sent it about an earlier one.
    fn answers_earlier_message(&self, task: &Task, update: &StatusUpdate) -> bool {
        let status = &update.status;
        let was_sent = match status.reason() {
            Reason::Reconciliation => self.asked.contains(&task.generation),
            Reason::ExecutorTerminated if status.message() == NO_TASK_TO_KILL => {
                task.kill.is_some()
            }
            _ => return false,
        };
        status.source() == Source::Slave && task.origin == Origin::Launched && !was_sent
    }

    /// The master asks the task's agent whether it has the task.
    pub(crate) fn note_question(&mut self, task: &Task) {
        if task.origin == Origin::Launched {
            self.asked.insert(task.generation);
        }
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
