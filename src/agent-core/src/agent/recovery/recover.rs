//! A new life after a restart (upstream: `Slave::recover`, `_recover`, `__recover`).
//!
//! ```text
//! Recovered -> checkpoints applied -> RecoverContainers -> ContainersRecovered -> executors reconnect
//!           -> RecoverHistory -> HistoryRecovered, and all are back or the re-registration timeout
//!           -> Disconnected, the master is looked for
//! ```

use std::sync::Arc;

use record::info;
use resources::{Resources, apply_checkpointed_resources};

use crate::agent::updates::terminal_update::retirement;
use crate::agent::{Agent, Continuation};
use crate::compatibility;
use crate::config::{ReconfigurationPolicy, Recover};
use crate::effect::{Effect, Write};
use crate::paths;
use crate::readings;
use crate::recovered::{RecoverableContainer, RecoveredSlave, RecoveredState};
use crate::state::{AgentState, Connection, Executor, ExecutorState};
use crate::timers::Timer;

impl Agent {
    pub(in crate::agent) fn recovered(&mut self, state: RecoveredState) {
        if self.state != AgentState::Recovering || self.containers_recovered {
            return;
        }
        self.timers.set(self.now + self.config.disk_watch_interval, Timer::CheckDiskUsage);
        self.rebooted = state.rebooted;
        self.metrics.recovery_errors += state.errors;
        if self.config.reconfiguration_policy == ReconfigurationPolicy::Safe
            && let Some(refusal) = self.check_fit(&state)
        {
            return self.exit(1, format!("Failed to perform recovery: {refusal}"));
        }
        self.checkpointed_resources = Resources::from_proto(&state.resources);
        let own = Resources::from_proto(&self.info.resources);
        match apply_checkpointed_resources(&own, &self.checkpointed_resources) {
            Ok(total) => self.total_resources = total,
            Err(error) => {
                let checkpointed = self.checkpointed_resources.clone();
                self.recovery_failed(&format!(
                    "Checkpointed resources {checkpointed} are incompatible with agent resources {own}: {error}"
                ));
                return;
            }
        }
        self.share_resources();
        self.recovered_old_slaves = state.old_slaves;
        if let Some(slave) = state.slave
            && let Err(error) = self.recover_slave(slave, state.rebooted)
        {
            self.recovery_failed(&error);
            return;
        }
        match self.id {
            Some(_) => self.recover_operations(state.operations),
            None if state.operations.is_empty() => {}
            // They were another agent's.
            None => self.store_resource_state(Continuation::Written("resources")),
        }
        if let Some(stored) = state.last_stored {
            self.resume_resource_change(&stored);
        }
        let containers = self.recoverable_containers(state.rebooted);
        // A registration with a new ID makes the master report the old ID's tasks as lost, and
        // frameworks then replace them. An agent that keeps its ID must not risk its running tasks.
        let awaits_orphans = self.id.is_none();
        self.effects.push(Effect::RecoverContainers { containers, awaits_orphans });
    }

    fn recover_slave(&mut self, slave: RecoveredSlave, rebooted: bool) -> Result<(), String> {
        let mut info = (*self.info).clone();
        info.id = Some(slave.id.to_proto());
        let previous = readings::reconcile(&slave.info, &mut info);
        let policy = self.policy_for(&slave, rebooted);
        match compatibility::check(policy, &previous, &info) {
            Ok(()) => {
                self.requires_agent_update = !compatibility::same(&slave.info, &info);
                let reconfigured = self.requires_agent_update && policy == ReconfigurationPolicy::Safe;
                if previous != slave.info || reconfigured {
                    // So that Apache Mesos, which reads the flags as this agent does, can take over, too.
                    let write = Write::SlaveInfo { slave: slave.id.clone(), info: Box::new(info.clone()) };
                    self.store(vec![write], Continuation::Written("agent info"));
                }
                self.info = Arc::new(info);
                self.id = Some(slave.id);
                self.drain_config = slave.drain_config.map(Arc::new);
                self.providers.registry = slave.resource_providers;
                for mut framework in slave.frameworks {
                    if rebooted {
                        // Whoever listens there now is somebody else.
                        let runs = framework.executors.iter_mut().flat_map(|executor| &mut executor.runs);
                        runs.for_each(|run| run.libprocess_pid = None);
                    }
                    self.recover_framework(framework);
                }
                Ok(())
            }
            Err(error) if rebooted => {
                self.warn(format!("Falling back to recover as a new agent due to error: {error}"));
                self.store(vec![Write::ForgetLatestSlave], Continuation::Written("latest agent"));
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// A refusal after a reboot means a new ID, and frameworks know their volumes by the old one. A new
    /// kernel is enough to change the detected memory. No task is left that a change could harm, and
    /// the reservations and volumes are known to fit.
    fn policy_for(&self, slave: &RecoveredSlave, rebooted: bool) -> ReconfigurationPolicy {
        // A provider's volumes are stored under the agent's ID, and are not known yet.
        let has_volumes = !self.checkpointed_resources.persistent_volumes().is_empty()
            || !slave.resource_providers.resource_providers.is_empty();
        if rebooted && has_volumes { ReconfigurationPolicy::Safe } else { self.config.reconfiguration_policy }
    }

    fn recoverable_containers(&self, rebooted: bool) -> Vec<RecoverableContainer> {
        let recoverable = |executor: &Arc<Executor>| RecoverableContainer {
            container: executor.container.clone(),
            framework: executor.framework.clone(),
            executor: executor.id.clone(),
            executor_info: (*executor.info).clone(),
            generated_for_command_task: executor.generated_for_command_task,
            forked_pid: self.recovered_pids.get(&executor.container).copied().filter(|_| !rebooted),
            directory: executor.directory.clone(),
        };
        self.frameworks.values().flat_map(|f| f.executors.values()).map(recoverable).collect()
    }

    pub(in crate::agent) fn recovery_failed(&mut self, message: &str) {
        let latest = paths::latest_slave(&self.meta_dir);
        self.exit(
            1,
            format!(
                "Failed to perform recovery: {message}\n\
                 If the agent's settings have changed, undo the change. Do that before you\n\
                 reboot the machine. `--reconfiguration_policy` can allow other resources\n\
                 and attributes, but not another host name or port.\n\
                 \n\
                 Keep the work directory and the link {latest}\n\
                 Without that link, the agent takes a new ID: its tasks end, and frameworks\n\
                 lose its volumes. See docs/runbooks/daemon-down.md"
            ),
        );
    }

    pub(in crate::agent) fn containers_recovered(&mut self, result: Result<(), String>) {
        if self.state != AgentState::Recovering || self.containers_recovered {
            return;
        }
        if let Err(error) = result {
            self.recovery_failed(&error);
            return;
        }
        self.containers_recovered = true;
        self.note("Recovering executors");
        let executors: Vec<Arc<Executor>> =
            self.frameworks.values().flat_map(|f| f.executors.values()).cloned().collect();
        for executor in &executors {
            self.holders.executor_recovered(executor, &self.checkpointed_resources);
            self.effects.extend(executor.completed_tasks.iter().filter_map(|task| retirement(executor, task)));
            match self.config.recover {
                Recover::Reconnect => self.reconnect_recovered(executor),
                Recover::Cleanup => self.clean_up_recovered(executor),
            }
        }
        self.request_history();
        if self.config.recover == Recover::Reconnect && !self.frameworks.is_empty() {
            self.timers.count_down(self.now, self.config.executor_reregistration_timeout, Timer::ExecutorReregistration);
        } else {
            self.finish_recovery();
        }
    }

    fn reconnect_recovered(&mut self, executor: &Executor) {
        if executor.state != ExecutorState::Registering {
            return;
        }
        match &executor.connection {
            Connection::Libprocess(pid) => {
                info!(self, [executor], "Sending reconnect request to executor {executor}");
                self.reconnect(&executor.framework, &executor.id, pid);
            }
            Connection::Http(_) => info!(self, [executor], "Waiting for executor {executor} to subscribe"),
            Connection::Unknown => info!(
                self,
                [executor],
                "Unable to reconnect to executor {executor} because no pid or http checkpoint file was found"
            ),
        }
    }

    fn clean_up_recovered(&mut self, executor: &Executor) {
        match &executor.connection {
            Connection::Libprocess(_) | Connection::Http(_) => {
                info!(self, [executor], "Sending shutdown to executor {executor}");
                self.shut_executor_down(&executor.framework, &executor.id);
            }
            Connection::Unknown => {
                info!(self, [executor], "Killing executor {executor} because no pid or http checkpoint file was found");
                self.destroy_executor(&executor.container, None);
            }
        }
    }

    pub(super) fn finish_recovery(&mut self) {
        if self.state != AgentState::Recovering {
            return;
        }
        if let Some(history) = &mut self.history {
            history.holds_recovery = true;
            return;
        }
        self.note("Finished recovery");
        self.store(vec![Write::BootId], Continuation::Written("boot id"));
        for mut old in std::mem::take(&mut self.recovered_old_slaves) {
            self.note(format!("Garbage collecting old agent directory {}", old.path));
            let write = Write::Touch { path: old.path.clone() };
            self.store(vec![write], Continuation::Written("modification time"));
            old.modified = self.now;
            self.collect_recovered(old);
        }
        match self.config.recover {
            Recover::Reconnect => {
                self.state = AgentState::Disconnected;
                self.updates.pause();
                self.effects.push(Effect::Detect);
            }
            Recover::Cleanup => {
                self.state = AgentState::Terminating;
                self.exit_if_terminated();
            }
        }
    }
}
