//! Which launch a status update is about.
//!
//! The master itself acknowledges the updates of earlier and stray tasks, because the framework would take them for
//! those of the listed task. An agent ignores a launch while it has an earlier task with that ID, so the master then asks
//! about the new task until that has a status.
//!
//! An agent's answer that it lacks the earlier task can end the new one only if the master has also
//! asked about the new task, or has been told to kill it.

use std::collections::BTreeSet;

use proto::mesos::TaskState;
use proto::mesos::internal::StatusUpdate;

use super::ends::{End, follows_end};
use super::{
    Decision, KillReason, LaunchId, LaunchState, Launches, TaskKey, is_launching, key_of, listed,
};
use crate::ids::AgentId;
use crate::state::{Agent, AgentCapability, State, Task, is_terminal};
use crate::tasks::is_over;

/// The task that an update is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    Listed,
    /// An ended task, or one of an unknown framework. No other has its ID, so the framework gets the update.
    Unknown,
    Earlier,
    Stray,
    /// A task whose end the framework has been sent. Its agent has lost that end in a restart.
    Ended,
}

/// An agent states it only for tasks that it has.
fn latest_state(update: &StatusUpdate) -> Option<TaskState> {
    TaskState::try_from(update.latest_state?).ok()
}

fn is_live(update: &StatusUpdate) -> bool {
    !is_terminal(update.status.state()) && !is_terminal(update.latest_state())
}

/// `None` for a disconnected agent, which sends the update again after it has reregistered.
fn acknowledgement(
    state: &State,
    agent: &AgentId,
    key: &TaskKey,
    update: &StatusUpdate,
) -> Option<Decision> {
    let is_connected = state.agents.get(agent)?.connected;
    is_connected.then(|| Decision::Acknowledge(key.clone(), update.uuid().into()))
}

impl Launches {
    /// Call it before the update is applied to a task.
    pub(crate) fn take_update(
        &mut self,
        state: &State,
        agent: &AgentId,
        key: &TaskKey,
        update: &StatusUpdate,
    ) -> (Subject, Vec<Decision>) {
        let (subject, decisions) = self.attribute(state, agent, key, update);
        if subject != Subject::Listed && is_terminal(update.status.state()) {
            self.remember_end(End::of_update(agent, key, update));
        }
        (subject, decisions)
    }

    fn attribute(
        &mut self,
        state: &State,
        agent: &AgentId,
        key: &TaskKey,
        update: &StatusUpdate,
    ) -> (Subject, Vec<Decision>) {
        let Some(framework) = state.frameworks.get(&key.0) else {
            // A launch can reach an agent after it has sent its report. Then only the updates show that the task runs.
            // Nor does a report list a refused launch, whose update the agent would repeat for
            // ever.
            let is_unreported = is_live(update) || latest_state(update).is_none();
            let must_end = is_unreported && self.is_removed(state, &key.0);
            let shutdown = must_end.then(|| Decision::ShutDownFramework(key.0.clone()));
            return (Subject::Unknown, Vec::from_iter(shutdown));
        };
        let namesake = framework.tasks.get(&key.1);
        let task = namesake.filter(|task| task.agent_id == *agent);
        if let Some(task) = task.filter(|task| self.is_of_earlier_task(framework, task, update)) {
            return (Subject::Earlier, self.update_earlier(state, task, update));
        }
        let unlisted = LaunchId::reported(key.clone());
        let is_recorded = match self.state_of(agent, &unlisted) {
            Some(LaunchState::Stray(..)) => true,
            // After a reboot, replayed updates can end a new task with this ID. It stays listed until the last one is forwarded.
            Some(LaunchState::Acknowledged(uuid)) => {
                **uuid == *update.uuid() && task.is_none_or(|task| !is_terminal(task.state))
            }
            Some(LaunchState::Ordered(_) | LaunchState::Away(_)) | None => false,
        };
        if let Some(task) = task.filter(|_| !is_recorded) {
            let mut decisions = self.update_listed(task, update);
            let has_ended = task.status_update_state().is_some_and(is_terminal);
            if !has_ended || is_terminal(update.status.state()) {
                return (Subject::Listed, decisions);
            }
            decisions.extend(acknowledgement(state, agent, key, update));
            return (Subject::Ended, decisions);
        }
        let runs = latest_state(update).is_some_and(|state| !is_over(state));
        if !is_recorded && namesake.is_none() && !runs {
            if !follows_end(framework, agent, update) {
                return (Subject::Unknown, Vec::new());
            }
            let decisions = Vec::from_iter(acknowledgement(state, agent, key, update));
            return (Subject::Ended, decisions);
        }
        let mut decisions = Vec::new();
        if let Some(acknowledgement) = acknowledgement(state, agent, key, update) {
            decisions.push(acknowledgement);
            if is_recorded && is_terminal(update.status.state()) {
                decisions.extend(self.forget(agent, &unlisted));
                decisions.push(Decision::CheckDrained);
            } else if !is_recorded && runs {
                decisions.push(Decision::Kill(key.clone(), None, KillReason::Stray));
                decisions.extend(self.shut_down_late_run(agent, &key.0, update));
            }
        }
        (Subject::Stray, decisions)
    }

    fn update_listed(&mut self, task: &Task, update: &StatusUpdate) -> Vec<Decision> {
        let mut decisions = Vec::new();
        if is_terminal(task.state) && latest_state(update).is_some_and(|state| !is_terminal(state))
        {
            decisions.push(Decision::Kill(
                key_of(task),
                None,
                KillReason::ReportedAs(task.state),
            ));
        }
        if let Some(record) = self.agents.get_mut(&task.agent_id)
            && let Some(LaunchState::Ordered(orders)) = record.tasks.get_mut(&LaunchId::of(task))
            && orders.unreported
            && is_live(update)
        {
            orders.unreported = false;
            orders.repeat(&key_of(task), &mut decisions);
        }
        decisions.extend(self.update_run(task, &update.status));
        decisions
    }

    /// `successor` is the listed task with the update's ID.
    fn update_earlier(
        &mut self,
        state: &State,
        successor: &Task,
        update: &StatusUpdate,
    ) -> Vec<Decision> {
        let agent = &successor.agent_id;
        let mut decisions = vec![Decision::Acknowledge(
            key_of(successor),
            update.uuid().into(),
        )];
        if is_terminal(update.status.state()) {
            let earlier = LaunchId::reported(key_of(successor));
            if let Some(LaunchState::Acknowledged(_)) = self.state_of(agent, &earlier) {
                self.forget(agent, &earlier);
            }
            decisions.extend(self.question(state, agent, LaunchId::of(successor)));
        }
        decisions
    }

    /// Asks the agent about a launch, unless that has a status.
    pub(crate) fn question(
        &mut self,
        state: &State,
        agent: &AgentId,
        launch: LaunchId,
    ) -> Option<Decision> {
        let task = listed(state, agent, &launch.key)?;
        if task.generation != launch.generation || !is_launching(task) {
            return None;
        }
        self.agent_mut(agent).questioned.insert(launch);
        Some(Decision::Ask(key_of(task)))
    }

    /// The master has answered the reregistration of an agent that was not connected. It
    /// `is_recovered` if this leader knew it only from the registry.
    pub(crate) fn expect_confirmation(&mut self, agent: &Agent, is_recovered: bool) {
        if agent.capabilities.has(AgentCapability::ResourceProvider) {
            let latest = self.latest;
            let record = self.agent_mut(&agent.id);
            record.unconfirmed_since.get_or_insert(latest);
            if is_recovered {
                self.recovering.insert(agent.id.clone());
            }
        }
    }

    /// Returns the launches to ask about again. That waits for a confirmation, because an agent that has lost contact
    /// would take a question for the answer to its reregistration.
    pub(crate) fn take_confirmation(
        &mut self,
        state: &State,
        agent: &AgentId,
    ) -> BTreeSet<LaunchId> {
        self.recovering.remove(agent);
        let Some(record) = self.agents.get_mut(agent) else {
            return BTreeSet::new();
        };
        record.unconfirmed_since = None;
        let questioned = std::mem::take(&mut record.questioned);
        if state.agents.get(agent).is_some_and(|agent| agent.connected) {
            self.forget_away_tasks(agent);
        }
        self.remove_if_empty(agent);
        questioned
    }
}
