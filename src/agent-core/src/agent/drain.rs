//! The agent is emptied: everything is killed, nothing new is taken (upstream: `Slave::drain`,
//! `Slave::updateDrainStatus`).

use std::sync::Arc;

use proto::mesos;
use record::info;

use super::{Agent, Continuation};
use crate::effect::Write;
use crate::ids::TaskId;
use crate::state::{AgentState, Executor, Framework, FrameworkState};

/// The key and value of the label of a replica that each machine has, such as a log shipper's.
const PER_HOST_LABEL: (&str, &str) = ("mesos.service.replicas", "each");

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
        self.drain_spares_per_host = self.has_ordinary_tasks();
        for (id, framework) in self.frameworks.clone() {
            for pending in &framework.pending {
                if let Some(task) = pending.tasks.first() {
                    self.kill_pending(&id, &TaskId::from(&task.task_id));
                }
            }
            for executor in framework.executors.values() {
                if !self.is_spared_by_drain(executor) {
                    self.kill_for_drain(executor, longest);
                }
            }
        }
    }

    fn kill_for_drain(&mut self, executor: &Executor, longest: Option<mesos::DurationInfo>) {
        for (task, launched) in &executor.launched_tasks {
            let policy = shorter(longest.as_ref(), launched.kill_policy.as_ref());
            self.kill_unless_gone(executor, task, policy);
        }
        for queued in &executor.queued_tasks {
            let policy = shorter(longest.as_ref(), queued.kill_policy.as_ref());
            self.kill_unless_gone(executor, &TaskId::from(&queued.task_id), policy);
        }
    }

    pub(super) fn is_spared_by_drain(&self, executor: &Executor) -> bool {
        self.drain_spares_per_host && is_per_host(executor)
    }

    fn running_executors(&self) -> impl Iterator<Item = &Arc<Executor>> {
        let running = self.frameworks.values().filter(|one| one.state == FrameworkState::Running);
        running.flat_map(|framework| framework.executors.values())
    }

    fn has_ordinary_tasks(&self) -> bool {
        let mut executors = self.running_executors();
        executors.any(|executor| !executor.launched_tasks.is_empty() && !is_per_host(executor))
    }

    /// A machine's monitoring agent or log shipper sees all other tasks end, and then gets a whole
    /// grace period of its own.
    pub(super) fn kill_spared_tasks(&mut self) {
        if !self.drain_spares_per_host || self.exited || self.has_ordinary_tasks() {
            return;
        }
        self.drain_spares_per_host = false;
        let spared = self.running_executors().filter(|executor| is_per_host(executor));
        let spared: Vec<_> = spared.cloned().collect();
        let Some(config) = self.drain_config.clone().filter(|_| !spared.is_empty()) else { return };

        self.set_drain_deadline(None);
        self.set_drain_deadline(config.max_grace_period);
        for executor in spared {
            self.kill_for_drain(&executor, config.max_grace_period);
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

fn is_per_host(executor: &Executor) -> bool {
    let is_labeled = |task: &Arc<mesos::Task>| {
        let mut labels = task.labels.iter().flat_map(|list| &list.labels);
        labels.any(|label| (label.key.as_str(), label.value()) == PER_HOST_LABEL)
    };
    let tasks = &executor.launched_tasks;
    executor.queued_tasks.is_empty() && !tasks.is_empty() && tasks.values().all(is_labeled)
}

/// The grace period of the drain, if it is shorter than the task's own.
fn shorter(longest: Option<&mesos::DurationInfo>, policy: Option<&mesos::KillPolicy>) -> Option<mesos::KillPolicy> {
    let longest = longest?;
    let own = policy.and_then(|policy| policy.grace_period.as_ref());
    let shorter = own.is_none_or(|own| longest.nanoseconds < own.nanoseconds);
    shorter.then_some(mesos::KillPolicy { grace_period: Some(*longest) })
}
