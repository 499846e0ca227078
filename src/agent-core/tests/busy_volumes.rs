//! A process of a custom executor still uses the volume of an ended task.

mod volumes;
mod world;

use agent_core::Event;
use agent_core::effect::Effect;
use agent_core::ids::ContainerId;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::{TaskState, internal as m};
use stout::Duration;
use volumes::*;
use world::World;

const WRITER: i32 = 4321;

fn report_writer(world: &mut World, writer: Option<i32>) {
    let container: ContainerId = own(world).container.clone();
    world.event(Event::VolumeBusy {
        container,
        volume: Box::new(volume("a", "data")),
        writer,
    });
}

/// The executor `own` has no task, and `WRITER` uses its volume `a` at `data`.
fn with_busy_volume() -> World {
    let mut world = with_volumes();
    launch(&mut world, "old", "own", volume("a", "data"));
    register_executor(&mut world);

    let agent = r#""slave_id":{"value":"S0"}"#;
    let end: m::StatusUpdateMessage = parse(&format!(
        r#"{{"update":{{{IDS},"timestamp":1,"uuid":"AAAAAAAAQACAAAAAAAAAAQ==",
            {agent},"status":{{{agent},"task_id":{{"value":"old"}},"state":"TASK_KILLED"}}}}}}"#
    ));
    executor_says(&mut world, end);
    assert!(own(&world).launched_tasks.is_empty());

    report_writer(&mut world, Some(WRITER));
    world
}

fn blocking_pids(world: &World) -> Vec<i32> {
    let writers = world.agent.snapshot().blocking_writers;
    writers.iter().map(|writer| writer.pid).collect()
}

#[test]
fn an_executor_without_tasks_is_left_alone_and_not_reported() {
    let mut world = with_busy_volume();
    world.advance(Duration::from_secs(70));

    let mut effects = world.effects.iter();
    assert!(!effects.any(|effect| matches!(effect, Effect::Destroy { .. })));
    assert!(blocking_pids(&world).is_empty());
}

#[test]
fn its_own_task_gets_the_volume_at_once_but_no_other_volume_at_that_path() {
    let mut world = with_busy_volume();
    launch(&mut world, "same", "own", volume("a", "data"));
    assert!(has_started(&world, "same"));

    for path in ["data", "./data/", "data/below"] {
        let mut world = with_busy_volume();
        launch(&mut world, "other", "own", volume("b", path));
        assert!(!has_started(&world, "other"), "{path}");

        report_writer(&mut world, None);
        assert!(has_started(&world, "other"), "{path}");
    }
}

#[test]
fn a_launch_that_waits_in_vain_names_the_latest_writer() {
    let mut world = with_busy_volume();
    launch(&mut world, "new", "foreign", volume("a", "data"));
    report_writer(&mut world, Some(77));
    world.advance(Duration::from_secs(60));

    let status = last_status(&world, "new");
    assert_eq!(status.unwrap().state(), TaskState::TaskLost);
    assert!(status.unwrap().message().contains("'kill 77'"));
    assert_eq!(blocking_pids(&world), [77]);

    report_writer(&mut world, Some(78));
    assert_eq!(blocking_pids(&world), [78]);
    report_writer(&mut world, None);
    assert!(blocking_pids(&world).is_empty());
}

#[test]
fn a_destroy_that_waits_in_vain_reports_the_writer() {
    let mut world = with_busy_volume();
    let volumes = vec![volume("a", "data")];
    let destroy = Operation {
        r#type: Some(operation::Type::Destroy as i32),
        destroy: Some(operation::Destroy { volumes }),
        ..Default::default()
    };
    perform(&mut world, destroy);
    world.advance(Duration::from_secs(60));

    assert_eq!(blocking_pids(&world), [WRITER]);
    assert_eq!(world.agent.snapshot().checkpointed_resources.len(), 2);
}
