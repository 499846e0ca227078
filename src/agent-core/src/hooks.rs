//! What the core asks of the modules in `--hooks`. The other hooks run in the containerizer or before the core exists.

use std::sync::Arc;

use proto::mesos;

use crate::ids::Ticket;

/// One call of all hooks. Calls with a ticket must be answered, also if a hook fails. Answers may come in any order.
#[derive(Debug, Clone)]
pub enum HookCall {
    /// Answered by [`Event::TaskLabels`](crate::Event::TaskLabels) or [`Event::TaskLabelsFailed`](crate::Event::TaskLabelsFailed).
    TaskLabels {
        /// Of the answer.
        ticket: Ticket,
        /// One task, or the tasks of a group.
        tasks: Vec<mesos::TaskInfo>,
        /// The executor that they will run on.
        executor: Arc<mesos::ExecutorInfo>,
        /// Their framework.
        framework: Arc<mesos::FrameworkInfo>,
        /// This agent.
        agent: Arc<mesos::SlaveInfo>,
    },
    /// Answered by [`Event::StatusDecorated`](crate::Event::StatusDecorated).
    TaskStatus {
        /// Of the answer.
        ticket: Ticket,
        /// The task's framework.
        framework: mesos::FrameworkId,
        /// The status, before the containerizer adds to it.
        status: Box<mesos::TaskStatus>,
    },
    /// A notification without an answer.
    ExecutorRemoved {
        /// The executor's framework.
        framework: Arc<mesos::FrameworkInfo>,
        /// The executor.
        executor: Arc<mesos::ExecutorInfo>,
    },
}

/// Applies a hook's answer. Hooks can replace only the labels and the container status.
pub fn decorate(status: &mut mesos::TaskStatus, answer: &mesos::TaskStatus) {
    if answer.labels.is_some() {
        status.labels.clone_from(&answer.labels);
    }
    if answer.container_status.is_some() {
        status.container_status.clone_from(&answer.container_status);
    }
}
