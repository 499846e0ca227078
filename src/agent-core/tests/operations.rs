//! Dynamic reservations: applied, written down, demanded of tasks, reported after a restart.

#![allow(deprecated)] // frameworks of one role

mod world;

use agent_core::Event;
use agent_core::effect::Effect;
use agent_core::event::Remains;
use agent_core::ids::ContainerId;
use agent_core::message::OutgoingMessage;
use proto::mesos::internal as m;
use proto::mesos::resource::{ReservationInfo, reservation_info};
use proto::mesos::{self, OperationState, TaskState};
use stout::Duration;
use world::World;

fn reserved(cpus: f64, role: &str) -> mesos::Resource {
    let mut resource = resources::Resources::parse(&format!("cpus:{cpus}"), "*").unwrap().remove(0);
    resource.reservations.push(ReservationInfo {
        r#type: Some(reservation_info::Type::Dynamic as i32),
        role: Some(role.to_owned()),
        ..ReservationInfo::default()
    });
    resource.allocation_info = Some(mesos::resource::AllocationInfo { role: Some(role.to_owned()) });
    resource
}

fn reserve(cpus: f64) -> m::ApplyOperationMessage {
    m::ApplyOperationMessage {
        framework_id: Some(mesos::FrameworkId { value: "F".to_owned() }),
        operation_info: mesos::offer::Operation {
            r#type: Some(mesos::offer::operation::Type::Reserve as i32),
            reserve: Some(mesos::offer::operation::Reserve {
                resources: vec![reserved(cpus, "r")],
                source: Vec::new(),
            }),
            ..Default::default()
        },
        operation_uuid: mesos::Uuid { value: vec![1; 16].into() },
        ..Default::default()
    }
}

fn answer(world: &World) -> OperationState {
    let (_, last) = world.sent.last().expect("an answer");
    match last {
        OutgoingMessage::UpdateOperationStatus(update) => {
            assert_eq!(update.operation_uuid.as_ref().unwrap().value.as_ref(), [1; 16]);
            update.status.state()
        }
        other => panic!("unexpected {other:?}"),
    }
}

fn run(task: &str) -> m::RunTaskMessage {
    m::RunTaskMessage {
        framework: mesos::FrameworkInfo {
            user: "alice".to_owned(),
            id: Some(mesos::FrameworkId { value: "F".to_owned() }),
            role: Some("r".to_owned()),
            ..Default::default()
        },
        task: mesos::TaskInfo {
            task_id: mesos::TaskId { value: task.to_owned() },
            slave_id: mesos::SlaveId { value: "S0".to_owned() },
            resources: vec![reserved(1.0, "r")],
            command: Some(mesos::CommandInfo::default()),
            ..Default::default()
        },
        ..Default::default()
    }
}

// upstream: SlaveRecoveryTest.CheckpointedResourcesResourceProviderCapable
#[test]
fn a_reservation_is_written_down_and_reported_after_a_restart() {
    let mut world = World::registered(world::config());
    world.master_says(reserve(1.0));
    assert_eq!(answer(&world), OperationState::OperationFinished);
    assert_eq!(world.agent.snapshot().checkpointed_resources.len(), 1);
    let total = resources::Resources::from_proto(&world.agent.snapshot().total_resources);
    assert_eq!(total.cpus().map(|cpus| cpus.value()), Some(4.0), "nothing is lost");

    world.restart();
    world.recover(false);
    world.detect(Some(world::MASTER));
    world.advance(Duration::from_secs(1));
    let reported = world.sent.iter().find_map(|(_, message)| match message {
        OutgoingMessage::ReregisterSlave(numbered) => Some(numbered.message.checkpointed_resources.clone()),
        _ => None,
    });
    let reported = resources::Resources::from_proto(&reported.expect("a re-registration"));
    assert_eq!(reported.reserved("r").cpus().map(|cpus| cpus.value()), Some(1.0));
}

/// The statuses of operations sent since `from`.
fn statuses(world: &World, from: usize) -> Vec<mesos::OperationStatus> {
    let sent = world.sent.iter().skip(from).filter_map(|(_, message)| match message {
        OutgoingMessage::UpdateOperationStatus(update) => Some(update.status.clone()),
        _ => None,
    });
    sent.collect()
}

fn come_back(world: &mut World) {
    world.recover(false);
    world.detect(Some(world::MASTER));
    world.advance(Duration::from_secs(1));
    let slave_id = mesos::SlaveId { value: "S0".to_owned() };
    world.master_says(m::SlaveReregisteredMessage { slave_id, ..Default::default() });
}

fn acknowledge(status: &mesos::OperationStatus) -> m::AcknowledgeOperationStatusMessage {
    m::AcknowledgeOperationStatusMessage {
        status_uuid: status.uuid.clone().expect("a uuid"),
        operation_uuid: mesos::Uuid { value: vec![1; 16].into() },
        ..Default::default()
    }
}

// upstream: AgentOperationFeedbackTest.RetryOperationStatusUpdate, OperationStatusUpdateManagerTest.UpdateAndAck
// upstream: OperationReconciliationTest.ReconcileUnackedAgentOperation
#[test]
fn the_status_of_an_operation_is_sent_until_it_is_acknowledged_also_by_the_next_life() {
    let mut config = world::config();
    let speaks = mesos::slave_info::capability::Type::ResourceProvider as i32;
    config.capabilities.push(mesos::slave_info::Capability { r#type: Some(speaks) });
    let mut world = World::registered(config);
    world.hold_stores = true;
    world.master_says(reserve(1.0));
    assert_eq!(statuses(&world, 0), [], "nothing is said before it is stored");
    world.hold_stores = false;
    world.release_stores();
    world.advance(Duration::from_secs(11));
    let first = statuses(&world, 0);
    assert!(first.len() == 2 && first[0] == first[1], "{first:?}");

    world.restart();
    let from = world.sent.len();
    come_back(&mut world);
    assert_eq!(statuses(&world, from), first[..1]);
    let known = world.sent.iter().skip(from).find_map(|(_, message)| match message {
        OutgoingMessage::UpdateSlave(message) => message.operations.clone(),
        _ => None,
    });
    assert_eq!(known.expect("an update").operations.len(), 1);

    let mut wrong = acknowledge(&first[0]);
    wrong.status_uuid = mesos::Uuid { value: vec![9; 16].into() };
    world.master_says(wrong);
    assert_eq!(world.disk.operations.len(), 1);
    world.master_says(acknowledge(&first[0]));
    assert!(world.disk.operations.is_empty());
    let from = world.sent.len();
    world.advance(Duration::from_mins(30));
    assert_eq!(statuses(&world, from), []);
}

#[test]
fn an_operation_that_was_written_down_but_not_applied_is_applied_by_the_next_life() {
    let mut world = World::registered(world::config());
    world.disk.operations = vec![mesos::Operation {
        info: reserve(1.0).operation_info,
        latest_status: mesos::OperationStatus { state: OperationState::OperationPending as i32, ..Default::default() },
        uuid: mesos::Uuid { value: vec![1; 16].into() },
        ..Default::default()
    }];
    world.restart();
    come_back(&mut world);
    assert_eq!(answer(&world), OperationState::OperationFinished);
    assert_eq!(world.agent.snapshot().checkpointed_resources.len(), 1);
}

#[test]
fn a_new_agent_has_no_operations_of_the_one_before_it() {
    let mut world = World::registered(world::config());
    world.master_says(reserve(1.0));
    assert_eq!(world.disk.operations.len(), 1);
    world.config.info.hostname.push_str(".other");
    world.restart();
    world.recover(true);
    assert!(world.disk.operations.is_empty() && world.agent.snapshot().operations.is_empty());
    assert_eq!(world.agent.snapshot().checkpointed_resources.len(), 1);
}

#[test]
fn a_framework_is_told_what_is_known_and_the_master_what_is_not() {
    let mut world = World::registered(world::config());
    world.master_says(reserve(1.0));
    let ask = |uuid: u8, framework: Option<&str>| m::ReconcileOperationsMessage {
        operations: vec![m::reconcile_operations_message::Operation {
            operation_uuid: Some(mesos::Uuid { value: vec![uuid; 16].into() }),
            ..Default::default()
        }],
        framework_id: framework.map(|id| mesos::FrameworkId { value: id.to_owned() }),
    };
    let from = world.sent.len();
    world.master_says(ask(1, None));
    assert_eq!(statuses(&world, from), [], "master and agent agree");
    world.master_says(ask(1, Some("F")));
    world.master_says(ask(2, None));
    let told: Vec<_> = statuses(&world, from).iter().map(|status| (status.state(), status.uuid.clone())).collect();
    assert_eq!(told, [(OperationState::OperationFinished, None), (OperationState::OperationDropped, None)]);
}

#[test]
fn an_operation_on_more_than_there_is_is_dropped() {
    let mut world = World::registered(world::config());
    world.master_says(reserve(5.0));
    assert_eq!(answer(&world), OperationState::OperationDropped);
    assert!(world.agent.snapshot().checkpointed_resources.is_empty());
}

#[test]
fn a_dropped_operation_makes_the_agent_report_its_resources_at_the_next_ping() {
    let mut world = World::registered(world::config());
    let reports = |world: &World| world.sent.iter().filter(|(_, sent)| matches!(sent, OutgoingMessage::ReregisterSlave(_))).count();
    let ping = m::PingSlaveMessage { connected: true };
    world.master_says(ping);
    assert_eq!(reports(&world), 0);
    world.master_says(reserve(5.0));
    world.master_says(ping);
    assert_eq!(reports(&world), 1);
}

fn from_apache(operation: m::ApplyOperationMessage) -> m::ApplyOperationMessage {
    m::ApplyOperationMessage { operation_uuid: mesos::Uuid { value: [[0x41; 8], [0x81; 8]].concat().into() }, ..operation }
}

/// How often the agent closes the master's connection after a ping, and whether it reregisters.
fn after_ping(world: &mut World, connected: bool) -> (usize, bool) {
    world.effects.clear();
    world.sent.clear();
    world.master_says(m::PingSlaveMessage { connected });
    world.advance(Duration::from_secs(3));
    let closed = world.effects.iter().filter(|effect| matches!(effect, Effect::CloseAccepted { .. })).count();
    (closed, world.sent.iter().any(|(_, sent)| matches!(sent, OutgoingMessage::ReregisterSlave(_))))
}

fn answer_report(world: &mut World) {
    world.master_says(m::SlaveReregisteredMessage { slave_id: mesos::SlaveId { value: "S0".to_owned() }, ..Default::default() });
}

#[test]
fn an_apache_master_learns_of_a_dropped_operation_by_a_disconnection_that_ends_no_task() {
    let mut world = World::registered(world::config());
    world.master_says(from_apache(reserve(2.0)));
    world.master_says(m::AcknowledgeOperationStatusMessage { operation_uuid: from_apache(reserve(2.0)).operation_uuid, ..acknowledge(&statuses(&world, 0)[0]) });
    assert_eq!(after_ping(&mut world, true), (0, false));
    let mut checkpointed = run("kept");
    (checkpointed.framework.id, checkpointed.framework.checkpoint) = (Some(mesos::FrameworkId { value: "G".to_owned() }), Some(true));
    world.master_says(checkpointed);
    world.master_says(run("t"));
    world.master_says(from_apache(reserve(5.0)));
    assert_eq!(after_ping(&mut world, true), (0, false));

    world.master_says(m::ShutdownFrameworkMessage { framework_id: mesos::FrameworkId { value: "F".to_owned() } });
    world.exit_container(&world.container_of("F", "t").unwrap(), 0);
    assert_eq!(after_ping(&mut world, true), (1, false));
    assert_eq!(after_ping(&mut world, false), (0, true));
    answer_report(&mut world);
    assert_eq!(after_ping(&mut world, true), (0, false));
    assert!(world.container_of("G", "kept").is_some());
}

#[test]
fn an_apache_master_is_disconnected_if_its_operation_has_crossed_a_reregistration() {
    let mut world = World::registered(world::config());
    assert_eq!(after_ping(&mut world, false), (0, true));
    world.master_says(from_apache(reserve(1.0)));
    answer_report(&mut world);
    assert_eq!(after_ping(&mut world, true), (1, false));
}

#[test]
fn the_next_leader_is_not_disconnected() {
    let mut world = World::registered(world::config());
    after_ping(&mut world, false);
    world.master_says(from_apache(reserve(5.0)));
    world.detect(Some("master@10.0.0.8:5050"));
    world.advance(Duration::from_secs(1));
    answer_report(&mut world);
    assert_eq!(after_ping(&mut world, true), (0, true));
}

fn volume(id: &str, role: &str) -> mesos::Resource {
    let mut disk = resources::Resources::parse("disk:8", "*").unwrap().remove(0);
    disk.reservations = reserved(1.0, role).reservations;
    disk.allocation_info = reserved(1.0, role).allocation_info;
    let persistence = Some(mesos::resource::disk_info::Persistence { id: id.to_owned(), principal: None });
    disk.disk = Some(Box::new(mesos::resource::DiskInfo { persistence, ..Default::default() }));
    disk
}

fn perform(world: &mut World, operation_info: mesos::offer::Operation) -> OperationState {
    let operation_uuid = mesos::Uuid { value: (world.effects.len() as u128).to_be_bytes().to_vec().into() };
    let before = world.sent.len();
    world.master_says(m::ApplyOperationMessage { operation_info, operation_uuid, ..reserve(1.0) });
    statuses(world, before).pop().map_or(OperationState::OperationPending, |status| status.state())
}

fn create(world: &mut World, volume: mesos::Resource) -> OperationState {
    let mut reservation = reserve(1.0).operation_info;
    reservation.reserve.as_mut().unwrap().resources = vec![mesos::Resource { disk: None, ..volume.clone() }];
    assert_ne!(perform(world, reservation), OperationState::OperationDropped);
    let create = Some(mesos::offer::operation::Create { volumes: vec![volume] });
    let r#type = Some(mesos::offer::operation::Type::Create as i32);
    perform(world, mesos::offer::Operation { r#type, create, ..Default::default() })
}

fn destroy(world: &mut World, volume: mesos::Resource) -> OperationState {
    let destroy = Some(mesos::offer::operation::Destroy { volumes: vec![volume] });
    let r#type = Some(mesos::offer::operation::Type::Destroy as i32);
    perform(world, mesos::offer::Operation { r#type, destroy, ..Default::default() })
}

#[test]
fn a_persistence_id_is_used_once_for_each_role() {
    let mut world = World::registered(world::config());
    for (id, role) in [("a", "r"), ("b", "r"), ("a", "s")] {
        assert_eq!(create(&mut world, volume(id, role)), OperationState::OperationFinished);
    }
    assert_eq!(create(&mut world, volume("a", "r")), OperationState::OperationDropped);
}

#[test]
fn a_volume_cannot_be_destroyed_until_its_task_has_ended() {
    let mut world = World::registered(world::config());
    let framework_id = mesos::FrameworkId { value: "F".to_owned() };
    for id in ["a", "b"] {
        create(&mut world, volume(id, "r"));
        let mut launch = run(id);
        launch.task.resources = vec![volume(id, "r")];
        launch.task.executor = Some(mesos::ExecutorInfo {
            executor_id: mesos::ExecutorId { value: "both".to_owned() },
            framework_id: Some(framework_id.clone()),
            command: launch.task.command.take(),
            ..Default::default()
        });
        world.master_says(launch);
        assert_eq!(destroy(&mut world, volume(id, "r")), OperationState::OperationDropped);
    }

    let task_id = mesos::TaskId { value: "a".to_owned() };
    world.master_says(m::KillTaskMessage { framework_id: framework_id.clone(), task_id, kill_policy: None });
    assert_eq!(destroy(&mut world, volume("a", "r")), OperationState::OperationFinished);
    assert_eq!(destroy(&mut world, volume("b", "r")), OperationState::OperationDropped);

    world.master_says(m::ShutdownFrameworkMessage { framework_id });
    assert_eq!(world.containers.len(), 1, "the executor has not exited yet");
    assert_eq!(destroy(&mut world, volume("b", "r")), OperationState::OperationPending);
    world.exit_container(&world.container_of("F", "both").unwrap(), 0);
    assert_eq!(statuses(&world, 0).pop().unwrap().state(), OperationState::OperationFinished);
}

fn run_on_volume(framework: &str, id: &str) -> m::RunTaskMessage {
    let mut launch = run(id);
    launch.framework.id = Some(mesos::FrameworkId { value: framework.to_owned() });
    launch.task.resources = vec![volume(id, "r")];
    launch
}

#[test]
fn the_volume_of_a_pending_launch_cannot_be_destroyed() {
    let mut world = World::registered(agent_core::Config { hooks: true, ..world::config() });
    create(&mut world, volume("a", "r"));
    world.master_says(run_on_volume("F", "a"));
    assert!(world.containers.is_empty());
    assert_eq!(destroy(&mut world, volume("a", "r")), OperationState::OperationDropped);
}

#[test]
fn a_held_deletion_delays_only_the_launches_that_need_a_later_operation() {
    let mut world = World::registered(world::config());
    create(&mut world, volume("a", "r"));
    create(&mut world, volume("b", "r"));
    world.master_says(run_on_volume("F", "a"));
    world.master_says(m::ShutdownFrameworkMessage { framework_id: mesos::FrameworkId { value: "F".to_owned() } });
    let stored = world.disk.operations.len();
    destroy(&mut world, volume("a", "r"));
    create(&mut world, volume("a", "r"));
    world.master_says(run_on_volume("G", "a"));
    world.master_says(run_on_volume("G", "b"));
    assert_eq!(world.disk.operations.len(), stored);
    assert!(world.container_of("G", "a").is_none() && world.container_of("G", "b").is_some());
    world.exit_container(&world.container_of("F", "a").unwrap(), 0);
    assert_eq!(world.disk.operations.len(), stored + 3);
    assert!(world.container_of("G", "a").is_some());
}

#[test]
fn a_task_on_resources_that_are_not_reserved_here_is_lost() {
    let mut world = World::registered(world::config());
    world.master_says(run("t1"));
    let lost = world.sent.iter().find_map(|(_, message)| match message {
        OutgoingMessage::StatusUpdate(message) => Some(message.update.status.clone()),
        _ => None,
    });
    let lost = lost.expect("an update");
    assert_eq!(lost.state(), TaskState::TaskLost);
    assert_eq!(lost.reason(), mesos::task_status::Reason::ResourcesUnknown);
    assert_eq!(
        lost.message(),
        "The checkpointed resources being used by the task or task group are unknown to the agent"
    );
    assert!(world.containers.is_empty());

    world.master_says(reserve(1.0));
    world.master_says(run("t2"));
    assert_eq!(world.containers.len(), 1);
}

#[test]
fn old_masters_say_all_checkpointed_resources_at_once() {
    let mut world = World::registered(world::config());
    let mut resource = reserved(2.0, "r");
    resource.allocation_info = None;
    world.master_says(m::CheckpointResourcesMessage { resources: vec![resource] });
    assert_eq!(world.agent.snapshot().checkpointed_resources.len(), 1);
    let mut impossible = reserved(20.0, "r");
    impossible.allocation_info = None;
    world.master_says(m::CheckpointResourcesMessage { resources: vec![impossible] });
    let kept = resources::Resources::from_proto(&world.agent.snapshot().checkpointed_resources);
    assert_eq!(kept.cpus().map(|cpus| cpus.value()), Some(2.0), "what cannot be is not taken");
}

#[test]
fn a_confused_shell_is_not_trusted_with_old_tickets() {
    let mut world = World::registered(world::config());
    let stored = Event::Stored { ticket: agent_core::ids::Ticket(1), result: Err("late".to_owned()) };
    let effects = world.agent.handle(world.now, stored);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Exit { .. })), "{effects:?}");
}

fn last_task_status(world: &World) -> Option<mesos::TaskStatus> {
    world.sent.iter().rev().find_map(|(_, message)| match message {
        OutgoingMessage::StatusUpdate(message) => Some(message.update.status.clone()),
        _ => None,
    })
}

/// The container `old` lingers with the volume `a`, one of two GPUs and port 80.
fn with_holder() -> World {
    let mut config = world::config();
    config.info.resources.extend(resources::Resources::parse("gpus:2", "*").unwrap());
    let mut world = World::registered(config);
    create(&mut world, volume("a", "r"));
    let remains = Box::new(Remains { resources: vec![volume("a", "r")], gpus: 1, ports: vec![80], ..Remains::default() });
    world.event(Event::ContainerLingers { container: ContainerId::new("old"), remains });
    world
}

fn clean_up(world: &mut World, keeps_ports: bool) {
    world.event(Event::ContainerCleanedUp { container: ContainerId::new("old"), keeps_ports });
}

#[test]
fn only_launches_that_need_something_held_wait_for_a_cleanup() {
    let mut world = with_holder();
    world.master_says(run_on_volume("F", "a"));
    for (task, text) in [("gpu1", "gpus:1"), ("gpu2", "gpus:1"), ("port80", "ports:[79-80]"), ("port81", "ports:[81-81]")] {
        let mut launch = run(task);
        launch.task.resources = resources::Resources::parse(text, "*").unwrap();
        world.master_says(launch);
    }
    let started = |world: &World| ["gpu1", "port81", "a", "gpu2", "port80"].map(|task| world.container_of("F", task).is_some());
    assert_eq!(started(&world), [true, true, false, false, false]);
    clean_up(&mut world, true);
    assert_eq!(started(&world), [true, true, true, true, false]);
    clean_up(&mut world, false);
    assert_eq!(started(&world), [true; 5]);
}

#[test]
fn a_held_launch_is_dropped_with_its_cause_after_a_minute() {
    let mut world = with_holder();
    world.master_says(run_on_volume("F", "a"));
    world.advance(Duration::from_secs(59));
    assert_eq!(last_task_status(&world), None);
    world.advance(Duration::from_secs(1));
    assert!(last_task_status(&world).unwrap().message().starts_with("Persistent volume 'a' is still held by container old"));
    clean_up(&mut world, false);
    assert!(world.containers.is_empty());
}

#[test]
fn a_held_destroy_is_dropped_after_a_minute_with_all_that_depends_on_it() {
    use OperationState::{OperationDropped, OperationFinished, OperationPending};
    let mut world = with_holder();
    assert_eq!(destroy(&mut world, volume("a", "r")), OperationPending);
    create(&mut world, volume("a", "r"));
    create(&mut world, volume("b", "r"));
    world.master_says(run_on_volume("F", "a"));
    world.master_says(run_on_volume("F", "b"));
    world.advance(Duration::from_secs(59));
    let before = world.sent.len();
    world.advance(Duration::from_secs(1));
    let sent = statuses(&world, before);
    let states: Vec<_> = sent.iter().map(mesos::OperationStatus::state).collect();
    assert_eq!(states, [OperationDropped, OperationDropped, OperationFinished, OperationFinished, OperationFinished]);
    assert!(sent[0].message().contains("still held by container old"));
    assert_eq!(destroy(&mut world, volume("a", "r")), OperationPending);
    clean_up(&mut world, false);
    assert_eq!(statuses(&world, 0).pop().unwrap().state(), OperationFinished);
    assert!(world.container_of("F", "a").is_none() && world.container_of("F", "b").is_some());
}

#[test]
fn a_status_passes_a_hung_update_whose_volume_stays_held() {
    let mut world = World::registered(world::config());
    create(&mut world, volume("a", "r"));
    world.master_says(run_on_volume("F", "a"));
    world.hold_updates = true;
    world.hold_destroys = true;
    let framework_id = mesos::FrameworkId { value: "F".to_owned() };
    world.master_says(m::KillTaskMessage { framework_id, task_id: mesos::TaskId { value: "a".to_owned() }, kill_policy: None });
    assert_eq!(last_task_status(&world), None);
    world.advance(Duration::from_secs(20));
    assert_eq!(last_task_status(&world).unwrap().state(), TaskState::TaskKilled);
    world.master_says(run_on_volume("G", "a"));
    assert!(world.container_of("G", "a").is_none());
    let ticket = world.effects.iter().find_map(|effect| match effect {
        Effect::UpdateResources { ticket, .. } => Some(*ticket),
        _ => None,
    });
    world.event(Event::ResourcesUpdated { ticket: ticket.unwrap(), result: Ok(()) });
    assert!(world.container_of("G", "a").is_some());
}

#[test]
fn a_launch_does_not_get_the_old_data_of_a_volume_whose_destroy_was_dropped_for_another() {
    let mut world = with_holder();
    create(&mut world, volume("b", "r"));
    let destroy = Some(mesos::offer::operation::Destroy { volumes: vec![volume("a", "r"), volume("b", "r")] });
    let r#type = Some(mesos::offer::operation::Type::Destroy as i32);
    perform(&mut world, mesos::offer::Operation { r#type, destroy, ..Default::default() });
    create(&mut world, volume("b", "r"));
    world.master_says(run_on_volume("F", "b"));
    world.advance(Duration::from_secs(60));
    assert!(world.containers.is_empty());
    assert!(last_task_status(&world).unwrap().message().contains("'b' was dropped: Persistent volume 'a' is still held"));
}

#[test]
fn a_container_does_not_get_the_volume_of_a_task_that_was_killed_before_its_launch() {
    let mut world = World::registered(world::config());
    create(&mut world, volume("a", "r"));
    create(&mut world, volume("b", "r"));

    world.hold_stores = true;
    for id in ["a", "b"] {
        let mut launch = run_on_volume("F", id);
        launch.task.executor = Some(mesos::ExecutorInfo {
            executor_id: mesos::ExecutorId { value: "both".to_owned() },
            command: launch.task.command.take(),
            ..Default::default()
        });
        world.master_says(launch);
    }

    let framework_id = mesos::FrameworkId { value: "F".to_owned() };
    let task_id = mesos::TaskId { value: "a".to_owned() };
    world.master_says(m::KillTaskMessage { framework_id, task_id, kill_policy: None });
    world.release_stores();

    let resources = world.effects.iter().find_map(|effect| match effect {
        Effect::Launch(launch) => Some(launch.config.resources.clone()),
        _ => None,
    });
    assert_eq!(resources, Some(Vec::new()));
}

/// From now on, no write of resources finishes. Other writes do.
fn block_resources(world: &mut World, change: impl FnOnce(&mut World)) {
    world.hold_stores = true;
    world.store_error =
        Some("Failed to create the persistent volume: No space left on device".to_owned());
    change(world);
    world.hold_stores = false;
}

#[test]
fn a_create_that_keeps_failing_drops_only_the_launch_on_its_volume() {
    let mut world = World::registered(world::config());
    create(&mut world, volume("good", "r"));
    block_resources(&mut world, |world| {
        assert_eq!(
            create(world, volume("bad", "r")),
            OperationState::OperationPending
        )
    });

    world.master_says(run_on_volume("F", "bad"));
    world.master_says(run_on_volume("F", "good"));
    assert!(world.container_of("F", "good").is_some());
    world.advance(Duration::from_secs(59));
    assert_eq!(last_task_status(&world), None);

    let before = world.sent.len();
    world.advance(Duration::from_secs(1));
    let dropped = world.sent[before..].iter().find_map(|(_, message)| match message {
        OutgoingMessage::StatusUpdate(message) if message.update.status.task_id.value == "bad" => {
            Some(&message.update.status)
        }
        _ => None,
    });
    assert!(
        dropped
            .unwrap()
            .message()
            .contains("Failed to create the persistent volume: No space left on device")
    );

    world.release_stores();
    assert_eq!(statuses(&world, before).pop().unwrap().state(), OperationState::OperationFinished);
    assert!(world.container_of("F", "bad").is_none());
}

#[test]
fn a_launch_waits_for_a_reservation_only_if_the_stored_part_is_used_up() {
    let mut world = World::registered(world::config());
    perform(&mut world, reserve(1.0).operation_info);
    block_resources(&mut world, |world| {
        assert_eq!(
            perform(world, reserve(1.0).operation_info),
            OperationState::OperationPending
        )
    });

    world.master_says(run("first"));
    world.master_says(run("second"));
    assert!(
        world.container_of("F", "first").is_some() && world.container_of("F", "second").is_none()
    );
    world.release_stores();
    assert!(world.container_of("F", "second").is_some());
}
