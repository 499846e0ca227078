//! Tasks with persistent volumes on the custom executor `own`.

#![allow(dead_code)] // each test uses its part

use agent_core::ids::{FrameworkId, Pid};
use agent_core::message::OutgoingMessage;
use agent_core::{Event, state::Executor};
use proto::mesos::offer::{Operation, operation};
use proto::mesos::{self, Resource, internal as m};
use stout::Duration;

use crate::world::{self, World};

const EXECUTOR: &str = "executor(1)@10.0.0.1:4000";
pub const IDS: &str = r#""framework_id":{"value":"F"},"executor_id":{"value":"own"}"#;

pub fn parse<M: prost::Message + prost::Name + Default>(text: &str) -> M {
    proto::json::from_str(text.as_bytes()).unwrap()
}

pub fn volume(id: &str, path: &str) -> Resource {
    parse(&format!(
        r#"{{"name":"disk","type":"SCALAR","scalar":{{"value":8}},"allocation_info":{{"role":"r"}},
            "reservations":[{{"type":"STATIC","role":"r"}}],"disk":{{"persistence":{{"id":"{id}"}},
            "volume":{{"container_path":"{path}","mode":"RW"}}}}}}"#
    ))
}

pub fn perform(world: &mut World, operation_info: Operation) {
    let value = (world.effects.len() as u128).to_be_bytes().to_vec().into();
    world.master_says(m::ApplyOperationMessage {
        operation_info,
        operation_uuid: mesos::Uuid { value },
        ..Default::default()
    });
}

pub fn launch(world: &mut World, task: &str, executor: &str, volume: Resource) {
    let framework = parse(r#"{"id":{"value":"F"},"name":"","user":"u","role":"r"}"#);
    let mut task: mesos::TaskInfo = parse(&format!(
        r#"{{"name":"","task_id":{{"value":"{task}"}},"slave_id":{{"value":"S0"}},
            "executor":{{"executor_id":{{"value":"{executor}"}},"command":{{}}}}}}"#
    ));
    task.resources.push(volume);
    world.master_says(m::RunTaskMessage {
        framework,
        task,
        ..Default::default()
    });
}

pub fn own(world: &World) -> std::sync::Arc<Executor> {
    let framework = &world.agent.snapshot().frameworks[&FrameworkId::new("F")];
    framework.executors[&agent_core::ids::ExecutorId::new("own")].clone()
}

pub fn has_started(world: &World, task: &str) -> bool {
    own(world).has_task(&agent_core::ids::TaskId::new(task))
}

pub fn executor_says(world: &mut World, message: impl Into<agent_core::message::IncomingMessage>) {
    world.event(Event::Message {
        from: Pid::new(EXECUTOR),
        message: message.into(),
    });
}

/// The agent has the volumes `a` and `b`.
pub fn with_volumes() -> World {
    let mut config = world::config();
    let reserved = resources::Resources::parse("disk(r):100", "*").unwrap();
    config.info.resources.extend(reserved);
    let mut world = World::registered(config);

    let volumes = vec![volume("a", "data"), volume("b", "data")];
    let create = Operation {
        r#type: Some(operation::Type::Create as i32),
        create: Some(operation::Create { volumes }),
        ..Default::default()
    };
    perform(&mut world, create);
    world
}

pub fn register_executor(world: &mut World) {
    let registration: m::RegisterExecutorMessage = parse(&format!("{{{IDS}}}"));
    executor_says(world, registration);
    world.advance(Duration::from_secs(1));
}

pub fn last_status<'a>(world: &'a World, task: &str) -> Option<&'a mesos::TaskStatus> {
    let mut sent = world.sent.iter().rev();
    sent.find_map(|(_, message)| match message {
        OutgoingMessage::StatusUpdate(message) => {
            Some(&message.update.status).filter(|status| status.task_id.value == task)
        }
        _ => None,
    })
}
