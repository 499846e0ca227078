//! A connection to or from a running v0 executor has ended.
//!
//! A driver with `checkpoint` takes that for the agent's exit. It ignores launches, and ends its
//! tasks after `--recovery_timeout` unless the agent asks it to reconnect.
//!
//! ```text
//! connected --(a connection ends)--> due --(interval)--> request, repeated with backoff
//!     ^                                                      |
//!     +---- its updates, lost launches, kills <--(answer)----+
//! ```
//!
//! Some third-party drivers never answer, so nothing waits for an answer, and there is no deadline.
//! Only a new executor that no message has ever reached is given up.
//!
//! After the answer, the agent takes the updates that it has missed, and repeats its kills and the
//! launches that the executor lacks. It repeats a launch only if the answer is certainly newer than
//! that launch.
//!
//! An executor answers on a new connection. Our executors and our `libmesos.so` keep the old one
//! until the agent has replied, and answer there if the new one fails, for example because of a
//! firewall rule or an expired certificate.
//!
//! If a gateway resets only the executor's end, our executors close the agent's link to tell it.
//! From Apache's driver, the agent learns of that only with the next update. Without `checkpoint`,
//! messages after the end of the agent's connection use temporary connections.
//!
//! The connection can end before a task's first acknowledgement, and the ID be launched again
//! before the answer. The new task can then stay in TASK_STAGING if the executor has ever reported
//! one state of a task twice in a row, as for a health check. Otherwise the agent repeats the
//! launch, so a third-party driver that has accepted the first copy without reporting a status can
//! run it twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::mesos::TaskState;
use proto::mesos::internal::{ReregisterExecutorMessage, StatusUpdate};
use proto::mesos::task_status::Reason;
use record::{info, warning};
use stout::Duration;

use super::send::ToExecutor;
use crate::agent::launches::reused_task_id::{is_of_completed_task, lists_completed_task};
use crate::agent::updates::status_update::is_pending;
use crate::agent::{Agent, UpdateSource};
use crate::effect::Effect;
use crate::event::Termination;
use crate::ids::{ContainerId, Pid, TaskId};
use crate::state::reconnection::Reconnection;
use crate::state::{Connection, Executor, ExecutorState};
use crate::task::is_terminal;
use crate::timers::Timer;

/// Usually the executor has exited, and its container ends within this time.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);
const MAX_INTERVAL: Duration = Duration::from_secs(16);

impl Agent {
    /// The link to this process has ended after something was written to it.
    pub(in crate::agent) fn executor_link_ended(&mut self, pid: &Pid) {
        let Some(executor) = self.running_executor_at(pid) else {
            return;
        };

        if let Some(reconnection) = self.reconnection_mut(&executor.container) {
            reconnection.was_reached = true;
        }
        self.executor_disconnected(pid);
    }

    /// Without `checkpoint`, a driver ends by itself when it loses its connection.
    pub(in crate::agent) fn executor_disconnected(&mut self, pid: &Pid) {
        if let Some(executor) = self.running_executor_at(pid)
            && executor.checkpoint
        {
            self.plan_request(&executor.container);
        }
    }

    /// A link to this process has ended before anything was written to it.
    pub(in crate::agent) fn executor_unreached(&mut self, pid: &Pid, reason: &str) {
        let Some(executor) = self.running_executor_at(pid) else {
            return;
        };
        if executor.recovered || executor.reconnection.was_reached {
            return self.executor_disconnected(pid);
        }

        warning!(
            self,
            [executor],
            "Cannot connect to executor {executor}: {reason}"
        );
        let since = executor.reconnection.unreached_since.unwrap_or(self.now);
        if self.now >= since + self.config.executor_registration_timeout {
            let termination = Termination {
                state: Some(TaskState::TaskFailed as i32),
                reason: Some(Reason::ExecutorRegistrationTimeout as i32),
                message: Some(format!(
                    "The agent cannot connect to the executor at {pid}: {reason}"
                )),
                ..Termination::default()
            };
            return self.destroy_executor(&executor.container, Some(termination));
        }

        // The cause may pass, as a shortage of descriptors or a single reset does.
        if let Some(reconnection) = self.reconnection_mut(&executor.container) {
            reconnection.unreached_since = Some(since);
            reconnection.lacks_registration = true;
        }
        self.plan_request(&executor.container);
    }

    fn running_executor_at(&self, pid: &Pid) -> Option<Arc<Executor>> {
        let frameworks = self.frameworks.values();
        let mut executors = frameworks.flat_map(|framework| framework.executors.values());
        executors
            .find(|executor| running_pid(executor) == Some(pid))
            .cloned()
    }

    pub(in crate::agent) fn reconnection_mut(
        &mut self,
        container: &ContainerId,
    ) -> Option<&mut Reconnection> {
        Some(&mut self.executor_of_container_mut(container)?.reconnection)
    }

    /// A running timer keeps its interval. A driver that closes its connection after every answer
    /// would otherwise be asked without a pause.
    fn plan_request(&mut self, container: &ContainerId) {
        let Some(reconnection) = self.reconnection_mut(container) else {
            return;
        };

        reconnection.is_due = true;
        if reconnection.interval.is_none() {
            self.start_interval(container, FIRST_INTERVAL);
        }
    }

    fn start_interval(&mut self, container: &ContainerId, interval: Duration) {
        if let Some(reconnection) = self.reconnection_mut(container) {
            reconnection.interval = Some(interval);
            let timer = Timer::RequestReconnection(container.clone());
            self.timers.set(self.now + interval, timer);
        }
    }

    pub(in crate::agent) fn reconnection_interval_elapsed(&mut self, container: &ContainerId) {
        let reconnection = self.reconnection_mut(container);
        let Some(interval) = reconnection.and_then(|reconnection| reconnection.interval.take())
        else {
            return;
        };
        let Some(executor) = self.executor_of_container(container) else {
            return;
        };
        let Some(pid) = running_pid(&executor).filter(|_| executor.reconnection.is_due) else {
            return;
        };

        info!(
            self,
            [executor],
            "Asking executor {executor} to reconnect: a connection has ended"
        );
        self.effects.push(Effect::Link {
            to: pid.clone(),
            reconnect: false,
        });
        if let Some(reconnection) = self.reconnection_mut(container)
            && std::mem::take(&mut reconnection.lacks_registration)
        {
            self.send_executor_registered(&executor, pid);
        }
        self.send_reconnect(container, pid);

        let doubled = Duration::from_nanos(interval.as_nanos().saturating_mul(2));
        self.start_interval(container, doubled.min(MAX_INTERVAL));
    }

    /// A running executor has reregistered.
    pub(in crate::agent) fn executor_reconnected(
        &mut self,
        executor: &Executor,
        pid: &Pid,
        message: ReregisterExecutorMessage,
    ) {
        if !executor.reconnection.is_due {
            let id = &executor.id;
            warning!(
                self,
                [id],
                "Ignoring re-registration of executor '{id}': already registered"
            );
            // It has replaced its connection again, which can lose updates.
            return self.take_repeated_updates(executor, pid, message.updates);
        }

        let ids = message.tasks.iter().map(|task| TaskId::from(&task.task_id));
        let listed = ids
            .filter(|id| !lists_completed_task(executor, id, &message.updates))
            .collect();

        // The answer comes first, because the driver ignores launches and acknowledgements until then.
        info!(self, [executor], "Executor {executor} has reconnected");
        self.send_executor_reregistered(pid);
        self.take_repeated_updates(executor, pid, message.updates);
        let is_complete = self.repeat_lost_launches(&executor.container, &listed);
        for (task, policy) in executor.kills.clone() {
            self.send_to_executor(executor, ToExecutor::Kill { task, policy });
        }

        if !is_complete {
            self.send_reconnect(&executor.container, pid);
        } else if let Some(reconnection) = self.reconnection_mut(&executor.container) {
            reconnection.is_due = false;
        }
    }

    /// Takes the updates that the executor has no acknowledgement for.
    fn take_repeated_updates(
        &mut self,
        executor: &Executor,
        pid: &Pid,
        updates: Vec<StatusUpdate>,
    ) {
        let source = UpdateSource::Libprocess(pid.clone());
        let mut last_known = BTreeMap::new();
        for (index, update) in updates.iter().enumerate() {
            if is_pending(executor, update)
                || self.updates.has_received(update)
                || is_of_completed_task(executor, update)
            {
                last_known.insert(TaskId::from(&update.status.task_id), index);
            }
        }

        for (index, update) in updates.into_iter().enumerate() {
            // It is acknowledged once it is stored. The executor may exit after that.
            if is_pending(executor, &update) {
                continue;
            }

            // Apache's driver also sends updates while it is disconnected, so a later one may have
            // arrived. The earlier one would set the task back.
            let task = TaskId::from(&update.status.task_id);
            let is_outdated = last_known.get(&task).is_some_and(|last| index <= *last)
                && !is_terminal(update.status.state);
            if is_outdated || !executor.launched_tasks.contains_key(&task) {
                self.tell_executor(&update, &source);
            } else {
                self.status_update(update, source.clone());
            }
        }
    }

    /// Sends the launches that the executor certainly lacks. Returns false if another answer must
    /// decide about some: a second copy of a launch makes Apache's driver abort.
    fn repeat_lost_launches(&mut self, container: &ContainerId, listed: &BTreeSet<TaskId>) -> bool {
        let Some(executor) = self.executor_of_container(container) else {
            return true;
        };

        let mut is_complete = true;
        for (task, launch) in &executor.reconnection.launches {
            if listed.contains(task) || executor.pending_statuses.contains_key(task) {
                // A later answer may lack it: any acknowledgement with its ID ends the listing.
                if let Some(reconnection) = self.reconnection_mut(container) {
                    reconnection.launches.remove(task);
                }
                continue;
            }
            if executor.reconnection.answer_follows(launch) {
                info!(
                    self,
                    [task, executor],
                    "Sending task '{task}' to executor {executor} again"
                );
                self.send_task(&executor, &launch.task);
            } else {
                is_complete = false;
            }
        }
        is_complete
    }
}

fn running_pid(executor: &Executor) -> Option<&Pid> {
    match &executor.connection {
        Connection::Libprocess(pid) if executor.state == ExecutorState::Running => Some(pid),
        _ => None,
    }
}
