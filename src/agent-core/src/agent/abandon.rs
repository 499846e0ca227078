//! When its connection to an agent breaks, a master reports the tasks of frameworks without `checkpoint` as lost and
//! forgets them. An Apache Mesos master never kills them, so the agent ends them itself.
//!
//! It sends no update for that: the framework may have launched the same task ID elsewhere, and would take the update
//! for that of the new task.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::Reason;
use proto::mesos::{TaskState, TaskStatus};
use record::warning;
use stout::Duration;

use super::Agent;
use super::send::ToExecutor;
use crate::ids::{ContainerId, FrameworkId, Pid, TaskId};
use crate::state::{AgentState, Connection, Executor, ExecutorState, FrameworkState};
use crate::time::Time;

const MESSAGE: &str = "The master gave up the task when the agent was disconnected";

/// How often re-registration checks whether the abandoned executors have exited.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The executors that the master has given up.
#[derive(Debug, Default)]
pub(super) struct Abandoned {
    /// The sender of the last ping that called this agent connected. The master also pings for an earlier agent that
    /// had the same address, from another process.
    observer: Option<Pid>,
    /// Those that have not exited yet.
    containers: BTreeSet<ContainerId>,
    /// Re-registration waits for them until then, so that their resources are free when they are offered.
    deadline: Time,
}

impl Abandoned {
    pub(super) fn container_exited(&mut self, container: &ContainerId) {
        self.containers.remove(container);
    }

    pub(super) fn contains(&self, container: &ContainerId) -> bool {
        self.containers.contains(container)
    }

    /// When to try again, if re-registration has to wait.
    pub(super) fn postpones_registration(&self, now: Time) -> Option<Time> {
        (!self.containers.is_empty() && now < self.deadline).then(|| now + POLL_INTERVAL)
    }
}

impl Agent {
    /// Acts on what a ping says about the connection. Does nothing unless it is certain.
    pub(super) fn abandon_if_disconnected(&mut self, from: &Pid, connected: bool) {
        if self
            .master
            .as_ref()
            .is_none_or(|master| master.pid.address() != from.address())
        {
            return;
        }
        if connected {
            self.abandoned.observer = Some(from.clone());
        } else if self.state == AgentState::Running
            && self.abandoned.observer.as_ref() == Some(from)
        {
            self.abandoned.deadline = self.now + self.config.executor_shutdown_grace_period;
            for framework in self.frameworks.clone().values() {
                if !framework.checkpoint() && framework.state == FrameworkState::Running {
                    self.abandon_framework(&framework.id);
                }
            }
        }
    }

    fn abandon_framework(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework_mut(id) else {
            return;
        };
        framework.pending.clear();
        for executor in framework.executors.clone().values() {
            if executor.state != ExecutorState::Terminated {
                self.abandon_executor(executor);
            }
        }
        self.remove_framework_if_idle(id);
    }

    fn abandon_executor(&mut self, executor: &Executor) {
        warning!(
            self,
            [executor],
            "Ending executor {executor}: the framework does not checkpoint, so the master reported its tasks as lost \
             when this agent was disconnected"
        );
        let queued = executor
            .queued_tasks
            .iter()
            .map(|task| TaskId::from(&task.task_id));
        for task in queued.chain(executor.launched_tasks.keys().cloned()) {
            self.abandon_task(executor, &task);
        }
        self.abandoned.containers.insert(executor.container.clone());
        self.shut_executor_down(&executor.framework, &executor.id);
    }

    fn abandon_task(&mut self, executor: &Executor, task: &TaskId) {
        let (framework, lost) = (&executor.framework, TaskState::TaskLost);
        if self.updates.pending(framework, task) > 0 {
            // That update may have reached the framework after the master's TASK_LOST, and must not be the last.
            self.agent_update(
                framework,
                task,
                Some(&executor.id),
                lost,
                Reason::SlaveDisconnected,
                MESSAGE,
            );
            return;
        }
        let status = TaskStatus {
            task_id: task.to_proto(),
            state: lost as i32,
            reason: Some(Reason::SlaveDisconnected as i32),
            message: Some(MESSAGE.to_owned()),
            timestamp: Some(self.wall.as_secs_f64()),
            ..TaskStatus::default()
        };
        // This fails if the task's own terminal update is in progress, which then takes its usual course.
        if self
            .update_task_state(framework, &executor.id, &status)
            .is_ok()
        {
            self.homes.remove_task(executor, task.clone());
            self.complete_task(framework, &executor.id, task);
        }
    }

    /// The abandoned v0 executor at this address.
    pub(super) fn abandoned_executor_at(&self, pid: &Pid) -> Option<Arc<Executor>> {
        let mut executors = self
            .abandoned
            .containers
            .iter()
            .filter_map(|container| self.executor_of_container(container));
        executors.find(
            |executor| matches!(&executor.connection, Connection::Libprocess(own) if own == pid),
        )
    }

    /// Acknowledges an abandoned executor's update, so that it can exit, and tells nobody else.
    pub(super) fn discard_update(&mut self, executor: &Executor, update: StatusUpdate) {
        let (task, uuid) = (update.status.task_id, update.uuid.unwrap_or_default());
        self.send_to_executor(executor, ToExecutor::Acknowledged { task, uuid });
    }
}
