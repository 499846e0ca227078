//! The two protocols against an agent that the test plays.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use bytes::Bytes;
use executor::net::{Head, Parser, Part, Side, Start};
use executor::{Environment, Notice, Transport, client, v0, v1};
use prost::{Message, Name};
use proto::mesos::executor::{Call, Event, call, event};
use proto::mesos::internal as msg;
use proto::mesos::{ExecutorId, FrameworkId, TaskState};

const PATIENCE: Duration = Duration::from_secs(20);

fn json<M: Message + Name + Default>(text: &str) -> M {
    proto::json::from_str(text.as_bytes()).unwrap()
}

/// A connection with the executor, read request by request.
struct Peer {
    stream: TcpStream,
    parser: Parser,
}

impl Peer {
    fn new(stream: TcpStream, side: Side) -> Peer {
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        Peer { stream, parser: Parser::new(side) }
    }

    fn accept(listener: &TcpListener) -> Peer {
        Peer::new(listener.accept().unwrap().0, Side::Requests)
    }

    /// The next message with its body.
    fn next(&mut self) -> (Head, Vec<u8>) {
        let (mut head, mut body) = (None, Vec::new());
        loop {
            match self.parser.next_part().unwrap() {
                Some(Part::Head(start)) => head = Some(start),
                Some(Part::Body(bytes)) => body.extend(bytes),
                Some(Part::End) => return (head.unwrap(), body),
                None => {
                    let mut buffer = [0; 4096];
                    let length = self.stream.read(&mut buffer).unwrap();
                    assert!(length > 0, "the executor closed the connection");
                    self.parser.push(&buffer[..length]);
                }
            }
        }
    }

    /// The next libprocess message, which has to be an `M`; answers it.
    fn message<M: Message + Name + Default>(&mut self) -> (String, M) {
        let (head, body) = self.next();
        let Start::Request { path, .. } = &head.start else { panic!("{head:?}") };
        assert_eq!(path, &format!("/slave(1)/{}", M::full_name()));
        self.stream.write_all(b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n").unwrap();
        (head.header("Libprocess-From").unwrap().to_owned(), proto::decode(Bytes::from(body)).unwrap())
    }

    fn call(&mut self, answer: &str) -> Call {
        let (head, body) = self.next();
        assert_eq!(head.header("Content-Type"), Some("application/x-protobuf"));
        self.stream.write_all(answer.as_bytes()).unwrap();
        proto::decode(Bytes::from(body)).unwrap()
    }

    fn event(&mut self, event: &Event) {
        let body = event.encode_to_vec();
        let record = [format!("{}\n", body.len()).into_bytes(), body].concat();
        let chunk = [format!("{:x}\r\n", record.len()).into_bytes(), record, b"\r\n".to_vec()].concat();
        self.stream.write_all(&chunk).unwrap();
    }
}

/// The agent's own connection to the executor.
fn send<M: Message + Name>(agent: &TcpListener, executor: &str, message: &M) -> Peer {
    let (id, address) = executor.split_once('@').unwrap();
    let mut peer = Peer::new(TcpStream::connect(address).unwrap(), Side::Responses);
    let body = message.encode_to_vec();
    let head = format!(
        "POST /{id}/{} HTTP/1.1\r\nUser-Agent: libprocess/slave(1)@{}\r\nContent-Length: {}\r\n\r\n",
        M::full_name(),
        agent.local_addr().unwrap(),
        body.len()
    );
    peer.stream.write_all(&[head.into_bytes(), body].concat()).unwrap();
    let (head, _) = peer.next();
    assert!(matches!(head.start, Start::Response { code: 202, .. }), "{head:?}");
    peer
}

fn environment(agent: &TcpListener, checkpoint: &str, recovery_timeout: &str) -> Environment {
    let pid = format!("slave(1)@{}", agent.local_addr().unwrap());
    let variables: BTreeMap<String, String> = [
        ("MESOS_SLAVE_PID", pid.as_str()),
        ("MESOS_SLAVE_ID", "S"),
        ("MESOS_FRAMEWORK_ID", "F"),
        ("MESOS_EXECUTOR_ID", "E"),
        ("MESOS_CHECKPOINT", checkpoint),
        ("MESOS_RECOVERY_TIMEOUT", recovery_timeout),
        ("MESOS_SUBSCRIPTION_BACKOFF_MAX", "10ms"),
        ("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", "1hrs"),
        ("LIBPROCESS_IP", "127.0.0.1"),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
    .collect();
    Environment::parse(&variables).unwrap()
}

fn notice(notices: &Receiver<Notice>) -> Notice {
    notices.recv_timeout(PATIENCE).expect("no notice came")
}

/// The next notice, which has to be an event.
fn heard(notices: &Receiver<Notice>) -> Event {
    match notice(notices) {
        Notice::Event(event) => *event,
        other => panic!("{other:?}"),
    }
}

fn update(state: TaskState, uuid: &[u8; 16]) -> Call {
    let mut call: Call = json(r#"{"type":"UPDATE","framework_id":{"value":"F"},"executor_id":{"value":"E"},
        "update":{"status":{"task_id":{"value":"t"},"state":"TASK_RUNNING"}}}"#);
    let status = &mut call.update.as_mut().unwrap().status;
    status.state = state as i32;
    status.uuid = Some(Bytes::copy_from_slice(uuid));
    call
}

const EXECUTOR: &str = r#""executor_info":{"executor_id":{"value":"E"}},"framework_info":{"user":"u","name":"n"}"#;

fn registered() -> msg::ExecutorRegisteredMessage {
    json(&format!(
        r#"{{{EXECUTOR},"framework_id":{{"value":"F"}},"slave_id":{{"value":"S"}},"slave_info":{{"hostname":"h"}}}}"#
    ))
}

fn run_task() -> msg::RunTaskMessage {
    json(r#"{"framework":{"user":"u","name":"n"},
        "task":{"name":"n","task_id":{"value":"t"},"slave_id":{"value":"S"}}}"#)
}

#[test]
fn a_v0_executor_registers_gets_its_task_and_has_its_updates_acknowledged() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "0", "1mins"), Instant::now()).unwrap();
    let (mut handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, register) = link.message::<msg::RegisterExecutorMessage>();
    assert_eq!((register.framework_id.value.as_str(), register.executor_id.value.as_str()), ("F", "E"));

    send(&agent, &from, &registered());
    assert_eq!(notice(&notices), Notice::Connected);
    assert_eq!(heard(&notices).subscribed.unwrap().slave_info.hostname, "h");
    send(&agent, &from, &run_task());
    assert_eq!(heard(&notices).launch.unwrap().task.task_id.value, "t");

    handle.send(update(TaskState::TaskRunning, &[1; 16]));
    let (_, sent) = link.message::<msg::StatusUpdateMessage>();
    assert_eq!(sent.pid.as_deref(), Some(from.as_str()));
    assert_eq!(sent.update.uuid, sent.update.status.uuid);
    assert_eq!(sent.update.slave_id.unwrap().value, "S");

    let uuid = Bytes::from_static(&[1; 16]);
    let ids = r#"{"slave_id":{"value":"S"},"framework_id":{"value":"F"},"task_id":{"value":"t"},"uuid":""}"#;
    let acknowledgement = msg::StatusUpdateAcknowledgementMessage { uuid: uuid.clone(), ..json(ids) };
    send(&agent, &from, &acknowledgement);
    assert_eq!(heard(&notices).acknowledged.unwrap().uuid, uuid);
}

// upstream: SlaveRecoveryTest.ReconnectExecutor
#[test]
fn a_v0_executor_tells_a_restarted_agent_its_tasks_and_unacknowledged_updates() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "1", "1mins"), Instant::now()).unwrap();
    let (mut handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();
    send(&agent, &from, &registered());
    send(&agent, &from, &run_task());
    (0..3).for_each(|_| drop(notice(&notices)));
    handle.send(update(TaskState::TaskRunning, &[2; 16]));
    let _ = link.message::<msg::StatusUpdateMessage>();

    drop(link);
    assert_eq!(notice(&notices), Notice::Disconnected);
    send(&agent, &from, &json::<msg::ReconnectExecutorMessage>(r#"{"slave_id":{"value":"S"}}"#));
    let mut link = Peer::accept(&agent);
    let (_, again) = link.message::<msg::ReregisterExecutorMessage>();
    assert_eq!(again.tasks.len(), 1);
    assert_eq!(again.updates[0].uuid.as_deref(), Some([2; 16].as_slice()));
    let back = json::<msg::ExecutorReregisteredMessage>(r#"{"slave_id":{"value":"S"},"slave_info":{"hostname":"h"}}"#);
    send(&agent, &from, &back);
    assert_eq!(notice(&notices), Notice::Connected);
    assert!(heard(&notices).subscribed.is_some());
}

#[test]
fn a_v0_executor_whose_new_connection_ends_answers_on_its_old_one() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "1", "1mins"), Instant::now()).unwrap();
    let (mut handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();
    send(&agent, &from, &registered());
    (0..2).for_each(|_| drop(notice(&notices)));

    // As after a failed TLS handshake.
    send(&agent, &from, &json::<msg::ReconnectExecutorMessage>(r#"{"slave_id":{"value":"S"}}"#));
    drop(Peer::accept(&agent));
    link.message::<msg::ReregisterExecutorMessage>();

    handle.send(update(TaskState::TaskRunning, &[3; 16]));
    link.message::<msg::StatusUpdateMessage>();
}

#[test]
fn a_v0_executor_that_loses_its_connection_closes_the_agents_too() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "1", "1mins"), Instant::now()).unwrap();
    let (_handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();
    let mut agents = send(&agent, &from, &registered());
    (0..2).for_each(|_| drop(notice(&notices)));

    drop(link);
    assert_eq!(notice(&notices), Notice::Disconnected);
    assert_eq!(std::io::Read::read(&mut agents.stream, &mut [0]).unwrap(), 0);
}

#[test]
fn a_v0_executor_that_missed_the_answer_to_its_registration_shuts_down() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "1", "1mins"), Instant::now()).unwrap();
    let (_handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();

    let back = json::<msg::ExecutorReregisteredMessage>(r#"{"slave_id":{"value":"S"},"slave_info":{"hostname":"h"}}"#);
    send(&agent, &from, &back);
    assert_eq!(heard(&notices).r#type(), proto::mesos::executor::event::Type::Shutdown);
}

#[test]
fn a_v0_executor_without_checkpointing_shuts_down_when_its_agent_is_gone() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "0", "1mins"), Instant::now()).unwrap();
    let (_handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();
    send(&agent, &from, &registered());
    (0..2).for_each(|_| drop(notice(&notices)));
    drop(link);
    assert_eq!(heard(&notices).r#type(), event::Type::Shutdown);
}

// upstream: SlaveRecoveryTest.DISABLED_RecoveryTimeout
#[test]
fn a_v0_executor_shuts_down_when_its_agent_stays_away() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let driver = v0::Driver::start(environment(&agent, "1", "50ms"), Instant::now()).unwrap();
    let (_handle, notices) = client::spawn(driver).unwrap();
    let mut link = Peer::accept(&agent);
    let (from, _) = link.message::<msg::RegisterExecutorMessage>();
    send(&agent, &from, &registered());
    (0..2).for_each(|_| drop(notice(&notices)));
    drop(link);
    assert_eq!(notice(&notices), Notice::Disconnected);
    assert_eq!(heard(&notices).r#type(), event::Type::Shutdown);
}

const STREAM: &str =
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Type: application/x-protobuf\r\n\r\n";
const ACCEPTED: &str = "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n";

fn subscribe() -> Call {
    Call {
        r#type: Some(call::Type::Subscribe as i32),
        framework_id: FrameworkId { value: "F".to_owned() },
        executor_id: ExecutorId { value: "E".to_owned() },
        subscribe: Some(call::Subscribe::default()),
        ..Call::default()
    }
}

#[test]
fn a_v1_executor_subscribes_hears_events_and_posts_calls_on_another_connection() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let connection = v1::Connection::start(environment(&agent, "0", "1mins"), Instant::now()).unwrap();
    let (mut handle, notices) = client::spawn(connection).unwrap();
    assert_eq!(notice(&notices), Notice::Connected);
    handle.send(subscribe());
    let (mut events, mut calls) = (Peer::accept(&agent), Peer::accept(&agent));
    assert_eq!(events.call(STREAM).r#type(), call::Type::Subscribe);
    let subscribed = format!(r#"{{"type":"SUBSCRIBED","subscribed":{{{EXECUTOR},"slave_info":{{"hostname":"h"}}}}}}"#);
    events.event(&json(&subscribed));
    assert!(heard(&notices).subscribed.is_some());
    handle.send(update(TaskState::TaskRunning, &[3; 16]));
    assert_eq!(calls.call(ACCEPTED).update.unwrap().status.state(), TaskState::TaskRunning);
    events.event(&json(r#"{"type":"KILL","kill":{"task_id":{"value":"t"}}}"#));
    assert_eq!(heard(&notices).kill.unwrap().task_id.value, "t");
}

#[test]
fn a_v1_executor_may_subscribe_again_when_the_agent_is_not_ready() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let connection = v1::Connection::start(environment(&agent, "0", "1mins"), Instant::now()).unwrap();
    let (mut handle, notices) = client::spawn(connection).unwrap();
    assert_eq!(notice(&notices), Notice::Connected);
    handle.send(subscribe());
    let mut events = Peer::accept(&agent);
    let unready = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 33\r\n\r\nAgent has not finished recovery..";
    assert_eq!(events.call(unready).r#type(), call::Type::Subscribe);
    handle.send(update(TaskState::TaskRunning, &[4; 16]));
    // The call above was dropped: only a subscription comes, as soon as the refusal was read.
    let deadline = Instant::now() + PATIENCE;
    events.stream.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let mut byte = [0];
    while events.stream.peek(&mut byte).is_err() {
        assert!(Instant::now() < deadline, "no second subscription");
        handle.send(subscribe());
    }
    events.stream.set_read_timeout(Some(PATIENCE)).unwrap();
    assert_eq!(events.call(STREAM).r#type(), call::Type::Subscribe);
}

#[test]
fn a_v1_executor_that_checkpoints_connects_again_and_gives_up_in_the_end() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let connection = v1::Connection::start(environment(&agent, "1", "2secs"), Instant::now()).unwrap();
    let (_handle, notices) = client::spawn(connection).unwrap();
    assert_eq!(notice(&notices), Notice::Connected);
    drop((Peer::accept(&agent), Peer::accept(&agent)));
    assert_eq!(notice(&notices), Notice::Disconnected);
    assert_eq!(notice(&notices), Notice::Connected);
    let peers = (Peer::accept(&agent), Peer::accept(&agent));
    drop(agent);
    drop(peers);
    assert_eq!(notice(&notices), Notice::Disconnected);
    assert_eq!(heard(&notices).r#type(), event::Type::Shutdown);
}

/// Lets a transport read one response at a time of the test's choice. Returns whether it then shuts down.
fn shuts_down(connection: &mut v1::Connection, now: Instant) -> bool {
    let mut interests = Vec::new();
    connection.interests(&mut interests);
    connection.progress(now, &executor::net::wait(&interests, Some(PATIENCE)));
    std::iter::from_fn(|| connection.next_notice()).any(|notice| matches!(notice, Notice::Event(e) if e.r#type() == event::Type::Shutdown))
}

#[test]
fn a_v1_executor_shuts_down_when_it_has_been_unknown_for_the_whole_recovery_timeout() {
    let (agent, start) = (TcpListener::bind("127.0.0.1:0").unwrap(), Instant::now());
    let mut connection = v1::Connection::start(environment(&agent, "1", "1mins"), start).unwrap();
    let mut events = Peer::accept(&agent);
    let unknown = "HTTP/1.1 400 Bad Request\r\nContent-Length: 25\r\n\r\nFramework cannot be found";
    let recovering = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";
    for (seconds, response) in [(0, unknown), (1, recovering), (100, recovering), (101, unknown), (160, unknown), (161, unknown)] {
        let now = start + Duration::from_secs(seconds);
        connection.send(now, &subscribe());
        events.call(response);
        assert_eq!(shuts_down(&mut connection, now), seconds == 161, "after {seconds} s");
    }
}

#[test]
fn a_v1_update_during_a_subscription_is_sent_after_it() {
    let (agent, now) = (TcpListener::bind("127.0.0.1:0").unwrap(), Instant::now());
    let mut connection = v1::Connection::start(environment(&agent, "1", "1mins"), now).unwrap();
    let (mut events, mut calls) = (Peer::accept(&agent), Peer::accept(&agent));
    connection.send(now, &subscribe());
    connection.send(now, &update(TaskState::TaskKilled, &[5; 16]));
    events.call(STREAM);
    assert!(!shuts_down(&mut connection, now));
    assert_eq!(calls.call(ACCEPTED).update.unwrap().status.state(), TaskState::TaskKilled);
}
