//! An agent's reregistration, which reports its tasks and executors.
//!
//! Between a delayed report of an Apache agent and its current one, a new leader answers for a
//! missing task as for an unknown one. It then adopts the task without an update, or kills it if
//! the agent has confirmed the earlier answer.
//!
//! A new leader knows neither the tasks of an unreachable agent nor which were reported as lost, so
//! two tasks can have one ID. The first rule that applies decides which stays:
//!
//! * A task that arrives in TASK_KILLING or a terminal state, or that has a remembered KILL, never
//!   replaces the other.
//! * The task that this master launched stays.
//! * A task on an agent that stayed registered replaces one that was unreachable.
//! * A live task replaces one that is ending.
//! * The task that started later, by the agents' clocks, stays. A task without a status counts as
//!   the later one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::mesos::{ExecutorInfo, TaskState, TaskStatus};

use super::ends::{End, acknowledged_uuid, is_completed};
use super::{
    Decision, ExecutorKey, Generation, KillReason, LaunchId, LaunchState, Launches, key_of, listed,
};
use crate::Resources;
use crate::ids::AgentId;
use crate::state::{Agent, State, Task, is_terminal};
use crate::tasks::is_over;

/// The report of an agent that has stayed registered.
pub(crate) struct Report<'a> {
    /// What the master listed before the report.
    pub(crate) agent: &'a Agent,
    pub(crate) tasks: &'a [Arc<Task>],
    pub(crate) executors: &'a [ExecutorInfo],
    /// The agent's later messages overtake a report that waits for an authorizer plug-in or the registry.
    pub(crate) arrived: Generation,
    /// False if the master has given up tasks of this agent since its last report.
    pub(crate) was_connected: bool,
    /// The agent would still accept launches that were sent before the report.
    pub(crate) launches_may_arrive: bool,
    /// False if its number shows that it is not newer than the report before it.
    pub(crate) may_be_newer: bool,
}

impl Report<'_> {
    pub(super) fn executors(&self) -> impl Iterator<Item = (ExecutorKey, &ExecutorInfo)> {
        self.executors.iter().filter_map(|info| {
            let key = (
                info.framework_id.as_ref()?.into(),
                (&info.executor_id).into(),
            );
            Some((key, info))
        })
    }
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

/// The listed task with a reported task's ID, if it is a later launch and the reported one is completed.
fn listed_successor<'a>(state: &'a State, task: &Task) -> Option<&'a Task> {
    let framework = state.frameworks.get(&task.framework_id)?;
    listed(state, &task.agent_id, &key_of(task))
        .filter(|listed| super::is_launching(listed) && is_completed(framework, task))
}

impl Launches {
    /// Decides about what the master lists: it removes executors, and repeats the calls that the agent may have missed.
    pub(crate) fn reconcile_listed(&mut self, state: &State, report: &Report<'_>) -> Vec<Decision> {
        // An agent reports a launch that it is still authorizing, but not yet its executor.
        let started = report
            .tasks
            .iter()
            .filter(|task| !super::is_launching(task));
        let started = started.map(|task| key_of(task)).collect();
        let run_decisions = self.reconcile_runs(state, report, &started);
        // Kills come first, because a terminating executor gets none, and their policies would be lost.
        let mut decisions = self.repeat_orders(report.agent, report.tasks);
        decisions.extend(run_decisions);
        decisions
    }

    fn repeat_orders(&mut self, agent: &Agent, tasks: &[Arc<Task>]) -> Vec<Decision> {
        let mut decisions = Vec::new();
        let Some(record) = self
            .agents
            .get_mut(&agent.id)
            .filter(|record| !record.tasks.is_empty())
        else {
            return decisions;
        };
        let mut ordered = BTreeMap::new();
        for (launch, state) in &mut record.tasks {
            if let LaunchState::Ordered(orders) = state {
                orders.unreported = true;
                ordered.insert(launch.key.clone(), orders);
            }
        }
        for task in tasks.iter().filter(|task| !is_terminal(task.state)) {
            let key = key_of(task);
            if let Some(orders) = ordered.get_mut(&key) {
                orders.unreported = false;
                orders.repeat(&key, &mut decisions);
            }
        }
        decisions
    }

    /// Decides about the rest of the report, once the master lists its frameworks.
    pub(crate) fn reconcile_unlisted(
        &mut self,
        state: &State,
        report: &Report<'_>,
    ) -> Vec<Decision> {
        let agent = report.agent;
        let mut decisions = Vec::new();
        let mut unreported: BTreeSet<LaunchId> = self
            .launches_on(&agent.id)
            .filter(|(_, state)| !matches!(state, LaunchState::Ordered(_) | LaunchState::Away(_)))
            .map(|(launch, _)| launch.clone())
            .collect();
        for task in report.tasks {
            unreported.remove(&LaunchId::of(task));
            if !agent.has_task(&task.framework_id, &task.id) {
                self.take_unlisted_task(state, report, task, &mut decisions);
            } else if let Some(successor) = listed_successor(state, task) {
                self.note_predecessor(task, successor);
            }
        }
        decisions.extend(
            unreported
                .iter()
                .filter_map(|launch| self.forget(&agent.id, launch)),
        );
        decisions.extend(self.find_unlisted_runs(state, report));
        self.forget_away_tasks(&agent.id);
        decisions
    }

    fn take_unlisted_task(
        &mut self,
        state: &State,
        report: &Report<'_>,
        task: &Arc<Task>,
        decisions: &mut Vec<Decision>,
    ) {
        let agent = &report.agent.id;
        if is_terminal(task.state)
            && let Some(end) = End::of_task(task)
        {
            self.remember_end(end);
        }
        let Some(framework) = state.frameworks.get(&task.framework_id) else {
            return;
        };
        if is_over(task.state) {
            // An agent that has missed the acknowledgement would refuse a new task with this ID.
            if let Some(uuid) = acknowledged_uuid(framework, task) {
                let launch = LaunchId::of(task);
                decisions.extend(self.forget(agent, &launch));
                self.agent_mut(agent)
                    .tasks
                    .insert(launch, LaunchState::Acknowledged(uuid.into()));
                decisions.push(Decision::Acknowledge(key_of(task), uuid.into()));
            }
        } else if self.completes_recovery(report)
            && !framework.tasks.contains_key(&task.id)
            && !self.may_hold_id(agent, key_of(task))
            && !is_completed(framework, task)
        {
            // A report without a number may be the older one, and then the task may have ended.
            decisions.push(Decision::ListTask(task.clone()));
            decisions.push(Decision::Ask(key_of(task)));
        } else if report.was_connected {
            // After an old report, no update may follow to end a new entry. The resources may have
            // been offered again.
            let launch = self.state_of(agent, &LaunchId::of(task));
            if report.may_be_newer && matches!(launch, Some(LaunchState::Away(_))) {
                self.record_stray(task, Resources::new());
            }
            decisions.extend(self.kill_stray(task));
        } else {
            self.add_stray(task, decisions);
        }
    }

    /// A new leader can readmit an agent with a delayed report. Until the agent's confirmation, a
    /// further task or executor is an earlier leader's, unless this one has given it up.
    pub(super) fn completes_recovery(&self, report: &Report<'_>) -> bool {
        report.may_be_newer && self.recovering.contains(&report.agent.id)
    }

    fn kill_stray(&self, task: &Task) -> Vec<Decision> {
        let orders = self.orders_for(task).unwrap_or_default();
        orders.kills(&key_of(task), KillReason::Stray)
    }

    /// For a live task of a report.
    fn add_stray(&mut self, task: &Task, decisions: &mut Vec<Decision>) {
        if !self.is_stray(&task.agent_id, key_of(task)) {
            decisions.push(Decision::Allocate(
                task.framework_id.clone(),
                task.resources.clone(),
            ));
            self.record_stray(task, task.resources.clone());
        }
        decisions.extend(self.kill_stray(task));
    }

    fn record_stray(&mut self, task: &Task, allocated: Resources) {
        let state = LaunchState::Stray(self.orders_for(task).unwrap_or_default(), allocated);
        self.agent_mut(&task.agent_id)
            .tasks
            .insert(LaunchId::reported(key_of(task)), state);
    }

    /// Frees the IDs of a connected agent's given-up tasks, unless a confirmation is still due. Our
    /// agent reports such a task before it confirms, and ignores its launch afterwards. On other
    /// agents, the first update of a late launch shows it as a stray.
    pub(super) fn forget_away_tasks(&mut self, agent: &AgentId) {
        if let Some(record) = self.agents.get_mut(agent)
            && record.unconfirmed_since.is_none()
        {
            record
                .tasks
                .retain(|_, state| !matches!(state, LaunchState::Away(_)));
            self.remove_if_empty(agent);
        }
    }

    /// An agent is registered again with `tasks`. The `refused` ones are completed, or their IDs
    /// belong to tasks on other agents.
    pub(crate) fn readmit(
        &mut self,
        agent: &Agent,
        tasks: &[Arc<Task>],
        refused: &[Arc<Task>],
    ) -> Vec<Decision> {
        self.remove_absent(&agent.id);

        if let Some(record) = self.agents.get_mut(&agent.id) {
            record.tasks.retain(|launch, state| {
                if !agent.has_task(&launch.key.0, &launch.key.1) {
                    return true;
                }
                let Some(orders) = state.orders() else {
                    return false;
                };
                *state = LaunchState::Ordered(orders);
                true
            });
        }
        let mut decisions = self.repeat_orders(agent, tasks);
        for task in refused {
            if !is_over(task.state) && !agent.has_task(&task.framework_id, &task.id) {
                self.add_stray(task, &mut decisions);
            } else if is_terminal(task.state)
                && let Some(end) = End::of_task(task)
            {
                self.remember_end(end);
            }
        }
        decisions
            .extend(self.resume_runs(agent, |framework, id| agent.has_executor(framework, id)));
        self.forget_away_tasks(&agent.id);
        decisions
    }

    /// Of two tasks with one ID, whether `returning` is the one that the framework counts on. The order in which agents
    /// reregister says nothing.
    pub(crate) fn supersedes(&self, returning: &Task, present: &Task) -> bool {
        let is_ending = |task: &Task| is_over(task.state) || task.state == TaskState::TaskKilling;
        let rank = |task: &Task| (task.origin, !is_ending(task), start_time(task));
        !is_ending(returning)
            && self.orders_for(returning).is_none()
            && rank(returning) > rank(present)
    }

    /// The master is about to unlist a superseded task. Its resources stay allocated.
    pub(crate) fn supersede(&mut self, state: &State, task: &Task) -> Vec<Decision> {
        if is_over(task.state) {
            return vec![Decision::CheckDrained];
        }
        self.record_stray(task, task.resources.clone());
        // A disconnected agent gets the kill when it reports the task again.
        let is_connected = state
            .agents
            .get(&task.agent_id)
            .is_some_and(|agent| agent.connected);
        if is_connected {
            self.kill_stray(task)
        } else {
            Vec::new()
        }
    }
}
