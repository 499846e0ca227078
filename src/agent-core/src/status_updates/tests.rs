use proto::mesos;

use super::*;
use crate::ids::{FrameworkId, ContainerId, ExecutorId, SlaveId};

fn update_with(uuid: u8, state: mesos::TaskState) -> StatusUpdate {
    StatusUpdate {
        framework_id: mesos::FrameworkId { value: "F".to_owned() },
        status: mesos::TaskStatus {
            task_id: mesos::TaskId { value: "t".to_owned() },
            state: state as i32,
            ..mesos::TaskStatus::default()
        },
        uuid: Some(vec![uuid; 16].into()),
        ..StatusUpdate::default()
    }
}

fn running(uuid: u8) -> StatusUpdate {
    update_with(uuid, mesos::TaskState::TaskRunning)
}

fn ids() -> (FrameworkId, TaskId) {
    (FrameworkId::new("F"), TaskId::new("t"))
}

fn run() -> RunPath {
    RunPath {
        slave: SlaveId::new("S"),
        framework: FrameworkId::new("F"),
        executor: ExecutorId::new("e"),
        container: ContainerId::new("c"),
    }
}

fn uuid(byte: u8) -> Uuid {
    Uuid([byte; 16])
}

const START: Time = Time(1_000_000_000_000);

fn started() -> TaskStatusUpdateManager {
    let mut manager = TaskStatusUpdateManager::default();
    assert!(manager.resume(START).is_empty());
    manager
}

/// Takes an update through to the disk.
fn accept(manager: &mut TaskStatusUpdateManager, update: &StatusUpdate) -> Option<StatusUpdate> {
    let (framework, task) = key_of(update);
    assert!(matches!(manager.update(update, Some(run())), Ok(Accepted::Store(_))));
    let uuid = Uuid::from_bytes(update.uuid.as_ref().unwrap()).unwrap();
    manager.stored(START, &framework, &task, uuid)
}

fn acknowledge(manager: &mut TaskStatusUpdateManager, byte: u8) -> Advanced {
    let (framework, task) = ids();
    assert!(matches!(manager.acknowledgement(&framework, &task, uuid(byte)), Ok(Acknowledged::Store(_))));
    manager.acknowledgement_stored(START, &framework, &task, uuid(byte)).unwrap()
}

// upstream: TaskStatusUpdateManagerTest.CheckpointStatusUpdate
#[test]
fn an_update_is_in_flight_only_when_it_is_stored_and_the_first() {
    let mut manager = started();
    let (framework, task) = ids();
    assert!(matches!(manager.update(&running(1), Some(run())), Ok(Accepted::Store(_))));
    assert_eq!(manager.next_timeout(), None, "not stored yet");
    assert_eq!(manager.stored(START, &framework, &task, uuid(1)), Some(running(1)));
    assert_eq!(accept(&mut manager, &running(2)), None, "the first is in flight");
    let advanced = acknowledge(&mut manager, 1);
    assert_eq!(
        advanced,
        Advanced {
            terminated: false,
            forward: Some(running(2)),
            of_later_task: None
        }
    );
    manager.check().unwrap();
}

#[test]
fn an_update_that_is_stored_out_of_turn_waits_for_the_one_before_it() {
    let mut manager = started();
    let (framework, task) = ids();
    for byte in [1, 2] {
        assert!(matches!(manager.update(&running(byte), Some(run())), Ok(Accepted::Store(_))));
    }
    assert_eq!(manager.stored(START, &framework, &task, uuid(2)), None);
    assert_eq!(manager.stored(START, &framework, &task, uuid(1)), Some(running(1)));
}

// upstream: TaskStatusUpdateManagerTest.RetryStatusUpdate
#[test]
fn the_interval_doubles_from_ten_seconds_to_ten_minutes() {
    let mut manager = started();
    accept(&mut manager, &running(1));
    let mut last = START;
    let mut intervals = Vec::new();
    for _ in 0..9 {
        let at = manager.next_timeout().unwrap();
        intervals.push(at.since(last).as_secs_f64() as u64);
        assert_eq!(manager.timeout(at).len(), 1);
        last = at;
    }
    assert_eq!(intervals, [10, 20, 40, 80, 160, 320, 600, 600, 600]);
}

// upstream: TaskStatusUpdateManagerTest.IgnoreDuplicateStatusUpdateAck
#[test]
fn only_the_head_can_be_acknowledged_and_only_once() {
    let mut manager = started();
    let (framework, task) = ids();
    accept(&mut manager, &running(1));
    accept(&mut manager, &running(2));
    assert!(manager.acknowledgement(&framework, &task, uuid(2)).is_err());
    assert!(manager.acknowledgement(&framework, &task, uuid(1)).is_ok());
    assert!(manager.acknowledgement(&framework, &task, uuid(1)).is_err(), "it is being stored");
    manager.acknowledgement_stored(START, &framework, &task, uuid(1)).unwrap();
    assert!(manager.acknowledgement(&framework, &task, uuid(1)).is_err());
}

// upstream: TaskStatusUpdateManagerTest.DuplicateUpdateBeforeAck, TaskStatusUpdateManagerTest.DuplicateTerminalUpdateAfterAck
#[test]
fn a_repeated_update_is_recognised_before_and_after_its_acknowledgement() {
    let mut manager = started();
    assert!(matches!(manager.update(&running(1), Some(run())), Ok(Accepted::Store(_))));
    assert_eq!(manager.update(&running(1), Some(run())), Ok(Accepted::DuplicateInFlight));
    let (framework, task) = ids();
    manager.stored(START, &framework, &task, uuid(1));
    assert_eq!(manager.update(&running(1), Some(run())), Ok(Accepted::Duplicate));
    acknowledge(&mut manager, 1);
    assert_eq!(manager.update(&running(1), Some(run())), Ok(Accepted::Duplicate));
}

#[test]
fn the_acknowledged_terminal_update_ends_the_stream() {
    let mut manager = started();
    accept(&mut manager, &update_with(1, mesos::TaskState::TaskFinished));
    assert!(acknowledge(&mut manager, 1).terminated);
    let (framework, task) = ids();
    assert!(!manager.has_stream(&framework, &task));
    assert_eq!(manager.next_timeout(), None);
}

#[test]
fn while_paused_nothing_is_sent_and_resuming_sends_the_heads() {
    let mut manager = started();
    accept(&mut manager, &running(1));
    manager.pause();
    assert_eq!(manager.next_timeout(), None);
    assert!(manager.timeout(START + Duration::from_hours(1)).is_empty());
    assert_eq!(manager.resume(START), [running(1)]);
    assert_eq!(manager.next_timeout(), Some(START + RETRY_INTERVAL_MIN));
}

#[test]
fn what_is_pending_of_one_framework_is_sent_again_without_the_others() {
    let mut manager = started();
    accept(&mut manager, &running(1));
    let mut of_another = running(2);
    of_another.framework_id.value = "G".to_owned();
    accept(&mut manager, &of_another);
    assert_eq!(manager.resend(START, &FrameworkId::new("G")), [of_another]);
    manager.pause();
    assert!(manager.resend(START, &FrameworkId::new("G")).is_empty());
}

// upstream: SlaveRecoveryTest.RecoverTaskStatusUpdateManager
#[test]
fn records_rebuild_the_stream() {
    let record = |update: StatusUpdate| StatusUpdateRecord {
        r#type: status_update_record::Type::Update as i32,
        update: Some(update),
        uuid: None,
    };
    let ack = |byte: u8| StatusUpdateRecord {
        r#type: status_update_record::Type::Ack as i32,
        update: None,
        uuid: Some(vec![byte; 16].into()),
    };
    let mut manager = TaskStatusUpdateManager::paused_from_the_start();
    let (framework, task) = ids();
    let records = [record(running(1)), ack(1), record(running(2)), record(running(3))];
    manager.recover(run(), &task, &records, &[Uuid([9; 16])]);
    assert_eq!(manager.update(&running(9), None), Ok(Accepted::Duplicate));
    assert_eq!(manager.pending(&framework, &task), 2);
    assert_eq!(manager.update(&running(1), None), Ok(Accepted::Duplicate));
    assert_eq!(manager.resume(START), [running(2)]);

    let ended = [record(update_with(4, mesos::TaskState::TaskFailed)), ack(4)];
    manager.recover(run(), &TaskId::new("other"), &ended, &[]);
    assert!(!manager.has_stream(&framework, &TaskId::new("other")));
}

#[test]
fn one_task_cannot_fill_the_memory() {
    let mut manager = started();
    let mut update = running(0);
    let mut accepted = 0;
    for number in 0..(MAX_PENDING as u128 + 10) {
        update.uuid = Some(number.to_be_bytes().to_vec().into());
        accepted += usize::from(manager.update(&update, None).is_ok());
    }
    assert_eq!(accepted, MAX_PENDING);
    let end = update_with(200, mesos::TaskState::TaskFinished);
    assert_eq!(manager.update(&end, None), Ok(Accepted::Durable), "the end is never refused");
}

#[test]
fn an_update_without_a_uuid_is_refused() {
    let mut manager = started();
    let mut nameless = running(1);
    nameless.uuid = None;
    assert!(manager.update(&nameless, None).is_err());
    nameless.uuid = Some(vec![1; 5].into());
    assert!(manager.update(&nameless, None).is_err());
}
