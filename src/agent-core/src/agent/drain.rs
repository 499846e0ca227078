//! The agent is emptied: everything is killed, nothing new is taken (upstream: `Slave::drain`,
//! `Slave::updateDrainStatus`).

use std::sync::Arc;

use proto::mesos;
use record::info;

use super::{Agent, Continuation};
use crate::effect::Write;
use crate::ids::TaskId;
use crate::state::{AgentState, Executor, Framework, FrameworkState};

impl Agent {
    /// During recovery, a kill cannot reach an executor that has yet to reconnect. The master repeats its request when
    /// the agent reregisters.
    pub(super) fn drain_requested(&mut self, config: mesos::DrainConfig) {
        if self.state == AgentState::Recovering {
            return self.warn("Ignoring DrainConfig because the agent is recovering");
        }
        self.drain(config);
    }

    pub(super) fn drain(&mut self, config: mesos::DrainConfig) {
        if self.frameworks.is_empty() && self.operations.is_empty() {
            self.note(
                "Received DrainConfig; agent has no stored frameworks, tasks, or operations, so draining is already \
                 complete",
            );
            return;
        }
        info!(self, [], "Initiating drain with DrainConfig {}", proto::json::to_string(&config));
        let slave = self.slave_id();
        let write = Write::DrainConfig { slave, config: Some(Box::new(config)) };
        self.store(vec![write], Continuation::Written("DrainConfig"));
        let longest = config.max_grace_period;
        self.drain_config = Some(Arc::new(config));
        self.drain_start = Some(self.wall);
        self.set_drain_deadline(longest);
        for (id, framework) in self.frameworks.clone() {
            for pending in &framework.pending {
                if let Some(task) = pending.tasks.first() {
                    self.kill_pending(&id, &TaskId::from(&task.task_id));
                }
            }
            for executor in framework.executors.values() {
                for (task, launched) in &executor.launched_tasks {
                    let policy = shorter(longest.as_ref(), launched.kill_policy.as_ref());
                    self.kill_unless_gone(executor, task, policy);
                }
                for queued in &executor.queued_tasks {
                    let policy = shorter(longest.as_ref(), queued.kill_policy.as_ref());
                    self.kill_unless_gone(executor, &TaskId::from(&queued.task_id), policy);
                }
            }
        }
    }

    fn kill_unless_gone(
        &mut self,
        executor: &crate::state::Executor,
        task: &TaskId,
        policy: Option<mesos::KillPolicy>,
    ) {
        let Some(executor) = self.executor(&executor.framework, &executor.id) else { return };
        if executor.queued(task).is_some() || executor.launched_tasks.contains_key(task) {
            self.kill(&executor, task, policy);
        }
    }

    /// Draining ends when no task or operation is left, as it does on the master. Idle executors do not count.
    pub(super) fn update_drain_status(&mut self) {
        if self.drain_config.is_none() || self.state == AgentState::Recovering || self.exited {
            return;
        }
        let has_tasks = |framework: &Arc<Framework>| {
            framework.state == FrameworkState::Running
                && (!framework.pending.is_empty() || framework.executors.values().any(|executor| self.delays_drain(executor)))
        };
        if self.frameworks.values().any(has_tasks) || !self.operations.is_empty() || !self.providers.operations.is_empty() {
            return;
        }
        self.note("Agent finished draining");
        let slave = self.slave_id();
        self.store(vec![Write::DrainConfig { slave, config: None }], Continuation::Written("DrainConfig"));
        self.drain_config = None;
        self.drain_start = None;
        self.set_drain_deadline(None);
    }

    /// The agent is not told of its reactivation, so it must not wait for a task that the master no longer lists.
    fn delays_drain(&self, executor: &Executor) -> bool {
        let listed = |task: &TaskId| {
            !self.updates.is_ending(&executor.framework, task)
                && !self.possibly_forgotten.contains(&(executor.container.clone(), task.clone()))
        };
        !executor.queued_tasks.is_empty() || !executor.launched_tasks.is_empty() || executor.terminated_tasks.keys().any(listed)
    }

    /// A master that lost its connection to the agent has forgotten the tasks of frameworks without `checkpoint`, and
    /// does not take back those that have ended.
    pub(super) fn note_possibly_forgotten_tasks(&mut self) {
        let frameworks = self.frameworks.values().filter(|framework| !framework.checkpoint());
        self.possibly_forgotten = frameworks
            .flat_map(|framework| framework.executors.values())
            .flat_map(|executor| executor.terminated_tasks.keys().map(|task| (executor.container.clone(), task.clone())))
            .collect();
    }
}

/// The grace period of the drain, if it is shorter than the task's own.
fn shorter(longest: Option<&mesos::DurationInfo>, policy: Option<&mesos::KillPolicy>) -> Option<mesos::KillPolicy> {
    let longest = longest?;
    let own = policy.and_then(|policy| policy.grace_period.as_ref());
    let shorter = own.is_none_or(|own| longest.nanoseconds < own.nanoseconds);
    shorter.then_some(mesos::KillPolicy { grace_period: Some(*longest) })
}
