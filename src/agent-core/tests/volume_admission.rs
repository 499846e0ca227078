//! The containerizer checks a task's volumes before the task is sent to its executor.

mod volumes;
mod world;

use agent_core::Event;
use agent_core::effect::Effect;
use agent_core::ids::{TaskId, Ticket};
use agent_core::message::OutgoingMessage;
use agent_core::state::ExecutorState;
use proto::mesos::{Resource, TaskState, internal as m};
use volumes::*;
use world::World;

fn memory() -> Resource {
    parse(r#"{"name":"mem","type":"SCALAR","scalar":{"value":8},"allocation_info":{"role":"r"}}"#)
}

/// The executor runs the task `sidecar`, and the volume of `db` is being checked.
fn checking() -> World {
    let mut world = with_volumes();
    world.hold_volume_checks = true;
    launch(&mut world, "sidecar", "own", memory());
    register_executor(&mut world);
    launch(&mut world, "db", "own", volume("a", "data"));
    world
}

fn last_check(world: &World) -> Ticket {
    let mut effects = world.effects.iter().rev();
    let ticket = effects.find_map(|effect| match effect {
        Effect::CheckVolumes { ticket, .. } => Some(*ticket),
        _ => None,
    });
    ticket.unwrap()
}

fn answer(world: &mut World, ticket: Ticket, refused: &[&str]) {
    let refused = refused.iter().map(|id| (TaskId::new(*id), "no".to_owned()));
    world.event(Event::VolumesChecked {
        ticket,
        container: own(world).container.clone(),
        refused: refused.collect(),
    });
}

fn delivered(world: &World) -> Vec<&str> {
    let sent = world.sent.iter().filter_map(|(_, message)| match message {
        OutgoingMessage::RunTask(message) => Some(message.task.task_id.value.as_str()),
        _ => None,
    });
    sent.collect()
}

#[test]
fn no_later_task_passes_a_check() {
    let mut world = checking();
    let ticket = last_check(&world);
    launch(&mut world, "web", "own", memory());
    assert_eq!(delivered(&world), ["sidecar"]);

    answer(&mut world, ticket, &[]);
    assert_eq!(delivered(&world), ["sidecar", "db", "web"]);
}

#[test]
fn a_refused_task_fails_alone() {
    let mut world = checking();
    let ticket = last_check(&world);
    launch(&mut world, "web", "own", memory());
    answer(&mut world, ticket, &["db"]);

    let status = last_status(&world, "db").unwrap();
    assert_eq!(
        (status.state(), status.message()),
        (TaskState::TaskFailed, "no")
    );
    assert_eq!(delivered(&world), ["sidecar", "web"]);
    assert_eq!(own(&world).state, ExecutorState::Running);
}

#[test]
fn a_late_refusal_does_not_reach_the_next_task_with_that_id() {
    let mut world = checking();
    let earlier = last_check(&world);
    let ids = r#""framework_id":{"value":"F"},"task_id":{"value":"db"}"#;
    world.master_says(parse::<m::KillTaskMessage>(&format!("{{{ids}}}")));

    let uuid = last_status(&world, "db").unwrap().uuid.clone().unwrap();
    let acknowledgement = format!(r#"{{{ids},"slave_id":{{"value":"S0"}},"uuid":""}}"#);
    world.master_says(m::StatusUpdateAcknowledgementMessage {
        uuid,
        ..parse(&acknowledgement)
    });

    launch(&mut world, "db", "own", volume("b", "other"));
    let later = last_check(&world);
    answer(&mut world, earlier, &["db"]);
    answer(&mut world, later, &[]);

    assert_eq!(
        last_status(&world, "db").unwrap().state(),
        TaskState::TaskKilled
    );
    assert_eq!(delivered(&world), ["sidecar", "db"]);
}

#[test]
fn an_executor_that_never_gets_a_task_is_shut_down() {
    let mut world = with_volumes();
    world.hold_volume_checks = true;
    launch(&mut world, "db", "own", volume("a", "data"));
    register_executor(&mut world);

    let ticket = last_check(&world);
    answer(&mut world, ticket, &["db"]);
    assert_eq!(own(&world).state, ExecutorState::Terminating);
}
