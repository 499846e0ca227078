//! What the master repeats of a task in its own updates, read from the encoded task in one pass.

use proto::Writer;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::scheduler::event::Type;
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{TaskState, TaskStatus};
use proto::numbers::mesos::scheduler::event;
use proto::numbers::mesos::{task as number, task_status as status};

use crate::Fields;
use crate::state::{Task, is_terminal};
use crate::time::WallTime;

/// The message of the update that reconciles a known task.
const LATEST_STATE: &str = "Reconciliation: Latest task state";

/// Enough bytes for most updates.
const USUAL_SIZE: usize = 320;

/// Health and check are those of the last status; the container is that of the last status that has one.
#[derive(Default)]
pub(super) struct Latest<'a> {
    /// Of the last status that is not an end.
    live_state: Option<TaskState>,
    healthy: Option<bool>,
    container: Option<Fields<'a>>,
    check: Option<Fields<'a>>,
}

impl<'a> Latest<'a> {
    /// Moves the cursor in a `mesos.Task` behind the statuses.
    pub(super) fn read(task: &mut Fields<'a>) -> Self {
        let mut latest = Self::default();
        while let Some(mut fields) = task.message(number::STATUSES) {
            let state = fields
                .integer(status::STATE)
                .and_then(|state| TaskState::try_from(state).ok());
            latest = Self {
                live_state: state
                    .filter(|state| !is_terminal(*state))
                    .or(latest.live_state),
                healthy: fields.integer(status::HEALTHY).map(|healthy| healthy != 0),
                container: fields
                    .message(status::CONTAINER_STATUS)
                    .or(latest.container),
                check: fields.message(status::CHECK_STATUS),
            };
        }
        latest
    }

    pub(super) fn fill(self, status: &mut TaskStatus) {
        status.healthy = self.healthy;
        status.container_status = self.container.map(Fields::decode);
        status.check_status = self.check.map(Fields::decode);
    }
}

/// The update that reconciles a known task, for a driver and for the log.
pub(crate) fn latest_state(task: &Task, now: WallTime) -> StatusUpdate {
    let mut writer = Writer::with_capacity(USUAL_SIZE);
    write_status(&mut writer, task, now);
    let status: TaskStatus = Fields::new(writer.as_slice()).decode();
    StatusUpdate {
        framework_id: task.framework_id.to_proto(),
        executor_id: status.executor_id.clone(),
        slave_id: status.slave_id.clone(),
        status,
        timestamp: now.as_secs_f64(),
        uuid: None,
        latest_state: None,
    }
}

/// The same as an encoded `scheduler.Event`.
pub(crate) fn reconciliation_event(task: &Task, now: WallTime) -> Vec<u8> {
    let mut writer = Writer::with_capacity(USUAL_SIZE);
    writer.enumeration(event::TYPE, Type::Update as i32);
    writer.message_of_about(event::UPDATE, USUAL_SIZE, |writer| {
        writer.message_of_about(event::update::STATUS, USUAL_SIZE, |writer| {
            write_status(writer, task, now)
        })
    });
    writer.finish()
}

/// The only encoder of that update's `TaskStatus`. One call asks for all tasks of a framework, so it builds no message.
fn write_status(writer: &mut Writer, task: &Task, now: WallTime) {
    let mut fields = task.fields();
    let id = fields.bytes(number::TASK_ID).unwrap_or_default();
    let executor = fields.bytes(number::EXECUTOR_ID);
    let agent = fields.bytes(number::SLAVE_ID).unwrap_or_default();
    let latest = Latest::read(&mut fields);
    let forwarded = fields
        .integer(number::STATUS_UPDATE_STATE)
        .and_then(|state| TaskState::try_from(state).ok());
    // An end that was not forwarded must not overtake the earlier updates that the agent will send.
    let state = forwarded
        .or(Some(task.state).filter(|state| !is_terminal(*state)))
        .or(latest.live_state)
        .unwrap_or(TaskState::TaskStaging);
    writer.bytes(status::TASK_ID, id);
    writer.enumeration(status::STATE, state as i32);
    writer.string(status::MESSAGE, LATEST_STATE);
    writer.bytes(status::SLAVE_ID, agent);
    writer.double(status::TIMESTAMP, now.as_secs_f64());
    executor
        .iter()
        .for_each(|executor| writer.bytes(status::EXECUTOR_ID, executor));
    latest
        .healthy
        .iter()
        .for_each(|healthy| writer.bool(status::HEALTHY, *healthy));
    writer.enumeration(status::SOURCE, Source::Master as i32);
    writer.enumeration(status::REASON, Reason::Reconciliation as i32);
    latest
        .container
        .iter()
        .for_each(|container| writer.bytes(status::CONTAINER_STATUS, container.rest()));
    latest
        .check
        .iter()
        .for_each(|check| writer.bytes(status::CHECK_STATUS, check.rest()));
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::mesos::{self, internal as m};
    use validation::secrets::Secrets;

    use super::*;
    use crate::frameworks::FrameworkMessage;

    #[test]
    fn the_event_is_the_one_that_is_made_of_the_update() {
        let mut pool = resources::Pool::default();
        let now = WallTime(1_700_000_000_123_456_789);
        let status = |choice: u32| TaskStatus {
            healthy: (choice & 1 == 1).then_some(choice & 8 == 0),
            container_status: (choice & 2 == 2).then(|| mesos::ContainerStatus {
                executor_pid: Some(choice),
                ..Default::default()
            }),
            check_status: (choice & 4 == 4).then(|| mesos::CheckStatusInfo {
                r#type: Some(1),
                ..Default::default()
            }),
            uuid: Some(vec![1; 16].into()),
            ..Default::default()
        };
        for choice in 0..1024 {
            let told = mesos::Task {
                task_id: mesos::TaskId {
                    value: "t".repeat(choice as usize % 200),
                },
                slave_id: mesos::SlaveId {
                    value: "agent".into(),
                },
                executor_id: (choice & 256 == 0).then(|| mesos::ExecutorId { value: "e".into() }),
                state: TaskState::TaskKilled as i32,
                statuses: [choice >> 4, choice]
                    .into_iter()
                    .filter(|_| choice > 0)
                    .map(status)
                    .collect(),
                status_update_state: (choice & 512 == 0).then_some(TaskState::TaskRunning as i32),
                ..Default::default()
            };
            let task = Task::read(
                Fields::new(&told.encode_to_vec()),
                &mut pool,
                None,
                &"a".into(),
                Secrets::Hidden,
            )
            .unwrap();
            let update = latest_state(&task, now);
            let status = update.status.clone();
            let state = told
                .status_update_state
                .or(told.statuses.last().map(|status| status.state))
                .unwrap_or(TaskState::TaskStaging as i32);
            assert_eq!(
                (&status.task_id, &status.executor_id, status.state),
                (&told.task_id, &told.executor_id, state)
            );
            let container = told
                .statuses
                .iter()
                .rev()
                .find_map(|status| status.container_status.clone());
            let last = told.statuses.last().cloned().unwrap_or_default();
            assert_eq!(
                (status.healthy, status.check_status, status.container_status),
                (last.healthy, last.check_status, container)
            );
            let message =
                FrameworkMessage::Update(Box::new(m::StatusUpdateMessage { update, pid: None }));
            assert_eq!(reconciliation_event(&task, now), message.into_event(0.0));
        }
    }
}
