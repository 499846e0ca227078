//! Updates of an earlier task whose ID the framework has launched again.
//!
//! An update names only the task ID, and an agent retries it, or replays it after a reboot. The master acknowledges such an
//! update itself, and never applies it to the new task. The agent ignores a launch while it has the earlier task, so the
//! master then asks about the new task until that has a status.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::internal as m;
use proto::mesos::task_status::Source;
use proto::numbers::mesos::task_status;
use record::{info, words};

use super::in_flight::is_launching;
use super::strays::last_uuid;
use crate::WallTime;
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::{Agent, AgentCapability, Origin, Task, is_terminal};
use crate::timers::Timer;

/// How many ends of unlisted tasks the master remembers.
const CAPACITY: usize = 1024;

/// An agent does not answer while it stores the acknowledgement of the earlier task.
const QUESTION_INTERVAL: Duration = Duration::from_secs(5);

type Key = (FrameworkId, TaskId);

/// A task's terminal update.
#[derive(Debug, PartialEq)]
struct End {
    uuid: Vec<u8>,
    key: Key,
    agent: AgentId,
    /// By the clock of the agent's machine.
    timestamp: Option<f64>,
}

impl End {
    /// `None` if the master has ended the task itself.
    fn of_task(task: &Task) -> Option<Self> {
        Some(Self {
            uuid: last_uuid(task)?.to_vec(),
            key: (task.framework_id.clone(), task.id.clone()),
            agent: task.agent_id.clone(),
            timestamp: task.statuses().last()?.double(task_status::TIMESTAMP),
        })
    }

    /// Whether an update with this task's ID is the end itself, or one that preceded it.
    fn covers(&self, agent: &AgentId, update: &m::StatusUpdate) -> bool {
        if is_terminal(update.status.state()) {
            return update.uuid() == self.uuid;
        }
        let times = update.status.timestamp.zip(self.timestamp);
        self.agent == *agent && times.is_some_and(|(update, end)| update <= end)
    }
}

#[derive(Debug, Default)]
pub(super) struct EarlierTasks {
    /// The latest ends of tasks that the master did not list. The others are in their framework's completed tasks.
    unlisted: VecDeque<End>,
    /// The agents that have yet to confirm their return with an `UpdateSlaveMessage`, and when the master answered them.
    unconfirmed: BTreeMap<AgentId, WallTime>,
    /// The launches that each agent was asked about since its last confirmation.
    questioned: BTreeMap<AgentId, BTreeSet<Key>>,
}

impl EarlierTasks {
    fn remember(&mut self, end: End) {
        if self.unlisted.contains(&end) {
            return;
        }
        if self.unlisted.len() == CAPACITY {
            self.unlisted.pop_front();
        }
        self.unlisted.push_back(end);
    }

    /// For an update that belongs to no listed task.
    pub(super) fn remember_update(&mut self, agent: &AgentId, update: &m::StatusUpdate) {
        if is_terminal(update.status.state()) {
            self.remember(End {
                uuid: update.uuid().to_vec(),
                key: (
                    (&update.framework_id).into(),
                    (&update.status.task_id).into(),
                ),
                agent: agent.clone(),
                timestamp: update.status.timestamp,
            });
        }
    }

    /// For the tasks in the reregistration of a registered agent.
    pub(super) fn remember_reported(&mut self, agent: &Agent, tasks: &[Arc<Task>]) {
        let ended = tasks.iter().filter(|task| is_terminal(task.state));
        ended
            .filter(|task| !agent.has_task(&task.framework_id, &task.id))
            .filter_map(|task| End::of_task(task))
            .for_each(|end| self.remember(end));
    }

    pub(super) fn expect_confirmation(&mut self, agent: &Agent, now: WallTime) {
        if agent.capabilities.has(AgentCapability::ResourceProvider) {
            self.unconfirmed.entry(agent.id.clone()).or_insert(now);
        }
    }

    /// The agent has sent a confirmation, or is removed. Returns the launches that it was asked about.
    pub(super) fn stop_expecting(&mut self, agent: &AgentId) -> BTreeSet<Key> {
        self.unconfirmed.remove(agent);
        self.questioned.remove(agent).unwrap_or_default()
    }

    /// An agent does not report a task that it refused, but resends that update before its confirmation. If only the
    /// confirmation was lost, the new task was refused too, and the master's question ends it.
    fn is_earlier_refusal(&self, task: &Task, update: &m::StatusUpdate) -> bool {
        let answered = self.unconfirmed.get(&task.agent_id);
        update.status.source() == Source::Slave
            && update.latest_state.is_none()
            && task.origin == Origin::Launched
            && answered.is_some_and(|answered| *answered <= task.launched)
    }
}

impl Master {
    fn launching_task(&self, (framework, task): &Key) -> Option<&Arc<Task>> {
        let task = self.framework(framework)?.tasks.get(task)?;
        is_launching(task).then_some(task)
    }

    /// Whether the update would end a new task on this agent, although it belongs to an earlier one.
    fn is_of_earlier_task(&self, agent: &AgentId, key: &Key, update: &m::StatusUpdate) -> bool {
        if !is_terminal(update.status.state()) && !is_terminal(update.latest_state()) {
            return false;
        }
        let task = self
            .launching_task(key)
            .filter(|task| task.agent_id == *agent);
        let (Some(task), Some(framework)) = (task, self.framework(&key.0)) else {
            return false;
        };
        let earlier = &self.pending.earlier_tasks;
        let mut unlisted = earlier.unlisted.iter().filter(|end| end.key == *key);
        let completed = framework
            .completed_tasks
            .iter()
            .filter(|task| task.id == key.1);
        earlier.is_earlier_refusal(task, update)
            || unlisted.any(|end| end.covers(agent, update))
            || completed
                .filter_map(|task| End::of_task(task))
                .any(|end| end.covers(agent, update))
    }

    /// Handles the update if it belongs to an earlier task. Returns whether it does.
    pub(super) fn take_update_of_earlier_task(
        &mut self,
        agent: &AgentId,
        key: &Key,
        update: &m::StatusUpdate,
    ) -> bool {
        if !self.is_of_earlier_task(agent, key, update) {
            return false;
        }
        info!(
            self,
            [update],
            "Acknowledging status update {} of an earlier task with that ID",
            words::update(update)
        );
        self.acknowledge_stray(agent, key, update.uuid());
        if is_terminal(update.status.state()) {
            self.forget_strays(agent, |stray| stray == key);
            self.question_launch(key);
        }
        true
    }

    /// Asks the agent about a task, unless that has a status.
    pub(crate) fn question_launch(&mut self, key: &Key) {
        let Some(agent) = self.launching_task(key).map(|task| task.agent_id.clone()) else {
            return;
        };
        self.ask_about_task(key);
        let questioned = &mut self.pending.earlier_tasks.questioned;
        questioned.entry(agent).or_default().insert(key.clone());
    }

    /// A question is repeated only after a confirmation. An agent that has lost contact would take it for the answer to
    /// its reregistration.
    pub(super) fn agent_confirmed(&mut self, agent: &AgentId) {
        for key in self.pending.earlier_tasks.stop_expecting(agent) {
            self.timers
                .set(self.now.instant + QUESTION_INTERVAL, Timer::Question(key));
        }
    }
}
