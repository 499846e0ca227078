//! Whole agents inside this process, facing a master that is only a mailbox.

use std::time::Duration;

use agent::flags::{AgentFlags, Host};
use agent::plan::{Machine, Plan};
use agent::program::{self, Running};
use agent::shell::Input;
use agent_core::event::Signal;
use daemon::LogControl;
use libprocess::http::client::Connection;
use libprocess::http::Method;
use libprocess::processes::Logging;
use libprocess::{Config, Event, Mailbox, Message, Node, Upid};
use prost::Message as _;
use proto::mesos::SlaveId;
use proto::mesos::internal::{
    RegisterSlaveMessage, ReregisterSlaveMessage, SlaveRegisteredMessage, UnregisterSlaveMessage,
};
use stout::flags::{Loaded, SecurePathOrValue};

struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Place {
        Place(tempfile::tempdir().unwrap())
    }

    fn flags(&self, name: &str, master: &Node) -> Loaded<AgentFlags> {
        let path = |part: &str| self.0.path().join(name).join(part).to_str().unwrap().to_owned();
        let host = Host { temp_dir: path("tmp"), var_run_accessible: false, linux_launcher_available: false };
        let mut flags = AgentFlags::unset(&host);
        flags.address.ip = Some("127.0.0.1".to_owned());
        flags.address.port = 0;
        flags.address.hostname = Some("localhost".to_owned());
        flags.directories.work_dir = path("work");
        flags.directories.runtime_dir = path("run");
        // No task is started here, but an agent without any helper is refused.
        flags.directories.launcher_dir = path("helpers");
        std::fs::create_dir_all(path("helpers")).unwrap();
        std::fs::write(path("helpers/mesos-fetcher"), "").unwrap();
        flags.resources.resources = Some("cpus:1;mem:64;disk:10;ports:[31000-31001]".to_owned());
        flags.registration.master = Some(SecurePathOrValue { path: None, value: master.address().to_string() });
        flags.registration.registration_backoff_factor = stout::Duration::from_millis(10);
        flags.executors.executor_reregistration_timeout = stout::Duration::from_millis(10);
        flags
    }
}

/// The port of an agent that was stopped just now may be taken for another moment.
async fn start(flags: &Loaded<AgentFlags>) -> Running {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    loop {
        let plan = Plan::new(flags, &Machine::local()).ok().unwrap();
        match program::start(flags, plan, LogControl { verbosity: Logging::default(), file: None }).await {
            Ok(running) => return running,
            Err(program::StartError::Bind(_)) if tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

async fn stop(running: Running) {
    running.ended.abort();
    running.node.shutdown();
}

/// The next message of this type, with its sender.
async fn next<M: prost::Message + prost::Name + Default>(mailbox: &mut Mailbox) -> (Upid, M) {
    let found = async {
        loop {
            if let Some(Event::Message(Message { from, name, body, .. })) = mailbox.recv().await
                && name == M::full_name()
            {
                return (from, proto::decode(body).unwrap());
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(20), found).await.expect("the message did not come")
}

fn registered(id: &str) -> Vec<u8> {
    let slave_id = SlaveId { value: id.to_owned() };
    SlaveRegisteredMessage { slave_id, ..SlaveRegisteredMessage::default() }.encode_to_vec()
}

async fn shown_id(running: &Running) -> String {
    let connection = Connection::connect(&running.node.address().to_string()).await.unwrap();
    let answer = connection.request(Method::GET, "/state", Default::default(), "").await.unwrap();
    let mut body = answer.body;
    let text = body.read_all(1 << 20).await.unwrap();
    let Ok(proto::json::Value::Object(state)) = proto::json::parse_value(&text) else { return String::new() };
    match state.get("id") {
        Some(proto::json::Value::String(id)) => id.clone(),
        _ => String::new(),
    }
}

async fn wait_for_id(running: &Running, id: &str) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while shown_id(running).await != id {
        assert!(tokio::time::Instant::now() < deadline, "the agent never had the id {id}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_agents_in_one_process_register_each_under_its_own_address() {
    let place = Place::new();
    let master = Node::bind(Config::loopback()).await.unwrap();
    let mut mailbox = master.spawn_process("master").unwrap();
    let mut agents = Vec::new();
    for name in ["one", "two"] {
        let running = start(&place.flags(name, &master)).await;
        let (from, message) = loop {
            let (from, message) = next::<RegisterSlaveMessage>(&mut mailbox).await;
            // The first agent may have asked more than once.
            if from.address == running.node.address() {
                break (from, message);
            }
        };
        assert_eq!(from.id, "slave(1)");
        assert_eq!(message.slave.port, Some(i32::from(running.node.address().port)));
        assert_eq!(message.agent_capabilities.len(), 8);
        master.send("master", &from, "mesos.internal.SlaveRegisteredMessage", registered(name));
        agents.push((name, running));
    }
    for (name, running) in agents {
        wait_for_id(&running, name).await;
        stop(running).await;
    }
}

// upstream: SlaveRecoveryTest.RegisterDisconnectedSlave
#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_comes_back_keeps_its_id() {
    let place = Place::new();
    let master = Node::bind(Config::loopback()).await.unwrap();
    let mut mailbox = master.spawn_process("master").unwrap();
    let mut flags = place.flags("one", &master);
    let running = start(&flags).await;
    let (from, _) = next::<RegisterSlaveMessage>(&mut mailbox).await;
    master.send("master", &from, "mesos.internal.SlaveRegisteredMessage", registered("S7"));
    wait_for_id(&running, "S7").await;
    // The port is part of what must not change.
    flags.address.port = running.node.address().port;
    let latest = place.0.path().join("one/work/meta/slaves/latest");
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while latest.symlink_metadata().is_err() {
        assert!(tokio::time::Instant::now() < deadline, "the id was not stored");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    stop(running).await;

    let again = start(&flags).await;
    let (_, message) = next::<ReregisterSlaveMessage>(&mut mailbox).await;
    assert_eq!(message.slave.id, Some(SlaveId { value: "S7".to_owned() }));
    stop(again).await;
}

// upstream: SlaveRecoveryTest.ShutdownSlaveSIGUSR1
#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_is_told_to_go_unregisters_and_ends_well() {
    let place = Place::new();
    let master = Node::bind(Config::loopback()).await.unwrap();
    let mut mailbox = master.spawn_process("master").unwrap();
    let running = start(&place.flags("one", &master)).await;
    let (from, _) = next::<RegisterSlaveMessage>(&mut mailbox).await;
    master.send("master", &from, "mesos.internal.SlaveRegisteredMessage", registered("S1"));
    wait_for_id(&running, "S1").await;
    let signal = Input::Event(agent_core::Event::Signal(Signal::Usr1));
    assert!(running.handle.inputs().send(signal).await.is_ok());
    let (_, message) = next::<UnregisterSlaveMessage>(&mut mailbox).await;
    assert_eq!(message.slave_id.value, "S1");
    let ended = tokio::time::timeout(Duration::from_secs(20), running.ended).await.unwrap().unwrap();
    assert_eq!(ended.code, 0, "{}", ended.text);
}
