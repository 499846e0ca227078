//! Tasks and their updates as messages (upstream: src/common/protobuf_utils.cpp).

use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{self, TaskState};

use crate::ids::{ExecutorId, FrameworkId, SlaveId, TaskId, Uuid};
use crate::time::Time;

/// Whether a task in this state is over. Unknown numbers are not.
pub fn is_terminal(state: i32) -> bool {
    TaskState::try_from(state).is_ok_and(TaskState::is_terminal)
}

/// The task that a TaskInfo becomes.
pub fn create_task(task: &mesos::TaskInfo, state: TaskState, framework: &FrameworkId) -> mesos::Task {
    let executor_user = || task.executor.as_ref().and_then(|e| e.command.as_ref()).and_then(|c| c.user.clone());
    mesos::Task {
        name: task.name.clone(),
        task_id: task.task_id.clone(),
        framework_id: framework.to_proto(),
        executor_id: task.executor.as_ref().map(|e| e.executor_id.clone()),
        slave_id: task.slave_id.clone(),
        state: state as i32,
        resources: task.resources.clone(),
        statuses: Vec::new(),
        status_update_state: None,
        status_update_uuid: None,
        labels: task.labels.clone(),
        discovery: task.discovery.clone().map(Box::new),
        container: task.container.clone().map(Box::new),
        health_check: task.health_check.clone().map(Box::new),
        kill_policy: task.kill_policy,
        user: task.command.as_ref().and_then(|c| c.user.clone()).or_else(executor_user),
        limits: task.limits.clone(),
    }
}

/// An update that the agent makes itself.
pub(crate) struct NewUpdate<'a> {
    pub framework: &'a FrameworkId,
    pub slave: &'a SlaveId,
    pub task: &'a TaskId,
    pub executor: Option<&'a ExecutorId>,
    pub state: TaskState,
    pub message: &'a str,
    pub reason: Reason,
}

impl NewUpdate<'_> {
    pub(crate) fn build(&self, now: Time, uuid: Uuid) -> StatusUpdate {
        let timestamp = now.as_secs_f64();
        StatusUpdate {
            framework_id: self.framework.to_proto(),
            executor_id: self.executor.map(ExecutorId::to_proto),
            slave_id: Some(self.slave.to_proto()),
            status: mesos::TaskStatus {
                task_id: self.task.to_proto(),
                state: self.state as i32,
                message: Some(self.message.to_owned()),
                source: Some(Source::Slave as i32),
                reason: Some(self.reason as i32),
                slave_id: Some(self.slave.to_proto()),
                timestamp: Some(timestamp),
                uuid: Some(uuid.to_bytes()),
                ..mesos::TaskStatus::default()
            },
            timestamp,
            uuid: Some(uuid.to_bytes()),
            latest_state: None,
        }
    }
}

/// The update that an HTTP executor's status becomes.
pub(crate) fn update_from_status(
    now: Time,
    framework: &FrameworkId,
    slave: &SlaveId,
    status: &mesos::TaskStatus,
) -> StatusUpdate {
    let mut status = status.clone();
    status.slave_id.get_or_insert_with(|| slave.to_proto());
    StatusUpdate {
        framework_id: framework.to_proto(),
        executor_id: status.executor_id.clone(),
        slave_id: Some(slave.to_proto()),
        timestamp: status.timestamp.unwrap_or_else(|| now.as_secs_f64()),
        uuid: status.uuid.clone(),
        latest_state: None,
        status,
    }
}
