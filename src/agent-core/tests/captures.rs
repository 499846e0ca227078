//! What a genuine 1.11.0 agent said in a recorded cluster, against what this one says to the same words.

mod world;

use std::path::PathBuf;

use agent_core::Event;
use agent_core::ids::Pid;
use agent_core::message::{IncomingMessage, OutgoingMessage};
use proto::mesos;
use proto::mesos::internal as m;
use stout::Duration;
use world::World;

/// A recorded libprocess message.
struct Recorded {
    to: String,
    name: String,
    from: String,
    body: Vec<u8>,
}

/// All messages of a recorded direction; the last may be cut off.
fn parse(flow: &[u8]) -> Vec<Recorded> {
    let mut messages = Vec::new();
    let mut rest = flow;
    while let Some(end) = rest.windows(4).position(|w| w == b"\r\n\r\n") {
        let head = String::from_utf8_lossy(&rest[..end]).into_owned();
        rest = &rest[end + 4..];
        let mut body = Vec::new();
        if head.contains("Transfer-Encoding: chunked") {
            while let Some(line) = rest.windows(2).position(|w| w == b"\r\n") {
                let size = usize::from_str_radix(&String::from_utf8_lossy(&rest[..line]), 16).unwrap_or(0);
                let start = line + 2;
                let Some(chunk) = rest.get(start..start + size) else { return messages };
                body.extend_from_slice(chunk);
                rest = rest.get(start + size + 2..).unwrap_or_default();
                if size == 0 {
                    break;
                }
            }
        } else if let Some(length) = head.lines().find_map(|l| l.strip_prefix("Content-Length: ")) {
            let length = length.trim().parse::<usize>().unwrap_or(0);
            rest = rest.get(length..).unwrap_or_default();
        }
        let from = head.lines().find_map(|line| line.strip_prefix("Libprocess-From: ")).map(str::to_owned);
        let path = head.split(' ').nth(1).unwrap_or_default().trim_start_matches('/');
        if let (Some(from), Some((to, name))) = (from, path.split_once('/')) {
            messages.push(Recorded { to: to.to_owned(), name: name.to_owned(), from, body });
        }
    }
    messages
}

fn recorded() -> Vec<Recorded> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/flows");
    let entries = std::fs::read_dir(folder).expect("the captures");
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.sort();
    paths.iter().flat_map(|path| parse(&std::fs::read(path).unwrap())).collect()
}

fn all<M: prost::Message + prost::Name + Default>(recorded: &[Recorded], to: &str) -> Vec<(String, M)> {
    let wanted = recorded.iter().filter(|r| r.name == M::full_name() && r.to.starts_with(to));
    wanted.map(|r| (r.from.clone(), M::decode(r.body.as_slice()).expect("a recorded message"))).collect()
}

/// A registered agent with the recorded one's info, address and id.
fn same_agent(recorded: &[Recorded]) -> (World, Pid) {
    let (agent, register) = all::<m::RegisterSlaveMessage>(recorded, "master").remove(0);
    let (master, registered) = all::<m::SlaveRegisteredMessage>(recorded, "slave(1)").remove(0);
    let mut config = world::config();
    config.pid = Pid::new(&agent);
    config.info = register.slave.clone();
    resources::upgrade_resources(&mut config.info.resources);
    config.capabilities.clone_from(&register.agent_capabilities);
    let mut world = World::new(config);
    world.recover(false);
    world.detect(Some(&master));
    world.advance(Duration::from_secs(1));
    let ours = world.sent.iter().find_map(|(_, message)| match message {
        OutgoingMessage::RegisterSlave(message) => Some((**message).clone()),
        _ => None,
    });
    let mut ours = ours.expect("a registration");
    ours.resource_version_uuid.clone_from(&register.resource_version_uuid);
    assert_eq!(ours, register);
    world.master_says(registered);
    (world, Pid::new(master))
}

fn last_update(world: &World) -> Option<m::UpdateSlaveMessage> {
    world.sent.iter().rev().find_map(|(_, message)| match message {
        OutgoingMessage::UpdateSlave(message) => Some((**message).clone()),
        _ => None,
    })
}

#[test]
fn registration_and_agent_update_are_what_a_genuine_agent_sends() {
    let recorded = recorded();
    let (world, _) = same_agent(&recorded);
    let (_, theirs) = all::<m::UpdateSlaveMessage>(&recorded, "master").remove(0);
    let mut ours = last_update(&world).expect("an update");
    ours.resource_version_uuid.clone_from(&theirs.resource_version_uuid);
    assert_eq!(ours, theirs);
}

#[test]
fn v0_executors_hear_what_a_genuine_agent_tells_them() {
    let recorded = recorded();
    let (mut world, master) = same_agent(&recorded);
    for (_, mut task) in all::<m::RunTaskMessage>(&recorded, "slave(1)") {
        task.resource_version_uuids.clear(); // of the other agent
        task.launch_executor = None;
        world.event(Event::Message { from: master.clone(), message: task.into() });
    }
    for (from, register) in all::<m::RegisterExecutorMessage>(&recorded, "slave(1)") {
        let message = IncomingMessage::from(register);
        world.event(Event::Message { from: Pid::new(from), message });
    }
    let launcher = world.config.command_executor.clone().unwrap();
    let mut compared = 0;
    for (_, theirs) in all::<m::ExecutorRegisteredMessage>(&recorded, "executor(1)") {
        let ours = world.sent.iter().find_map(|(_, message)| match message {
            OutgoingMessage::ExecutorRegistered(ours)
                if ours.executor_info.executor_id == theirs.executor_info.executor_id
                    && ours.framework_id == theirs.framework_id =>
            {
                Some((**ours).clone())
            }
            _ => None,
        });
        let Some(mut ours) = ours else { continue };
        if let (Some(our_command), Some(command)) =
            (&mut ours.executor_info.command, &theirs.executor_info.command)
            && our_command.value.as_ref() == Some(&launcher)
        {
            our_command.value.clone_from(&command.value);
            our_command.arguments.clone_from(&command.arguments); // where it is installed
        }
        assert_eq!(ours, theirs);
        compared += 1;
    }
    assert!(compared >= 3, "only {compared} registrations compared");

    let mut compared = 0;
    for (_, theirs) in all::<m::RunTaskMessage>(&recorded, "executor(1)") {
        let ours = world.sent.iter().find_map(|(_, message)| match message {
            OutgoingMessage::RunTask(ours)
                if ours.task.task_id == theirs.task.task_id && ours.framework.id == theirs.framework.id =>
            {
                Some((**ours).clone())
            }
            _ => None,
        });
        let Some(ours) = ours else { continue };
        assert_eq!(ours, theirs);
        compared += 1;
    }
    assert!(compared >= 3, "only {compared} tasks compared");
}

#[test]
fn the_master_hears_of_updates_as_from_a_genuine_agent() {
    let recorded = recorded();
    let (mut world, master) = same_agent(&recorded);
    for (_, mut task) in all::<m::RunTaskMessage>(&recorded, "slave(1)") {
        task.resource_version_uuids.clear();
        task.launch_executor = None;
        world.event(Event::Message { from: master.clone(), message: task.into() });
    }
    for (from, register) in all::<m::RegisterExecutorMessage>(&recorded, "slave(1)") {
        let message = IncomingMessage::from(register);
        world.event(Event::Message { from: Pid::new(from), message });
    }
    let theirs = all::<m::StatusUpdateMessage>(&recorded, "master");
    let mut compared = 0;
    let mut updates = all::<m::StatusUpdateMessage>(&recorded, "slave(1)");
    updates.sort_by(|(_, a), (_, b)| a.update.timestamp.total_cmp(&b.update.timestamp));
    for (from, update) in updates {
        let uuid = update.update.uuid.clone();
        let Some((_, theirs)) = theirs.iter().find(|(_, theirs)| theirs.update.uuid == uuid) else { continue };
        let acknowledgement = m::StatusUpdateAcknowledgementMessage {
            framework_id: update.update.framework_id.clone(),
            task_id: update.update.status.task_id.clone(),
            uuid: uuid.clone().unwrap_or_default(),
            ..m::StatusUpdateAcknowledgementMessage::default()
        };
        let draining = theirs.update.status.reason() == mesos::task_status::Reason::SlaveDraining;
        if draining && world.agent.snapshot().drain_config.is_none() {
            world.master_says(m::DrainSlaveMessage::default()); // it came at this point
        }
        world.event(Event::Message { from: Pid::new(from), message: update.into() });
        let ours = world.sent.iter().find_map(|(_, message)| match message {
            OutgoingMessage::StatusUpdate(ours) if ours.update.uuid == uuid => Some((**ours).clone()),
            _ => None,
        });
        world.master_says(acknowledgement);
        let Some(mut ours) = ours else { continue };
        // Containers and processes are others.
        let (our_status, status) = (&mut ours.update.status, &theirs.update.status);
        if let (Some(our_container), Some(container)) = (&mut our_status.container_status, &status.container_status) {
            our_container.container_id.clone_from(&container.container_id);
            our_container.executor_pid = container.executor_pid;
        }
        let mut theirs = theirs.clone();
        theirs.update.latest_state = ours.update.latest_state; // theirs may have been behind
        assert_eq!(ours, theirs);
        compared += 1;
    }
    assert!(compared >= 5, "only {compared} updates compared");
}

#[test]
fn the_agent_update_waits_until_the_id_is_stored() {
    let recorded = recorded();
    let (_, register) = all::<m::RegisterSlaveMessage>(&recorded, "master").remove(0);
    let mut config = world::config();
    config.capabilities = register.agent_capabilities;
    let mut world = World::new(config);
    world.recover(false);
    world.detect(Some(world::MASTER));
    world.advance(Duration::from_secs(1));
    world.hold_stores = true;
    let slave_id = mesos::SlaveId { value: "S0".to_owned() };
    let registered = m::SlaveRegisteredMessage { slave_id, connection: None };
    world.master_says(registered.clone());
    world.master_says(registered);
    assert_eq!(last_update(&world), None);
    world.release_stores();
    assert!(last_update(&world).is_some());
}
