//! The client against a scripted master, for what real ones seldom do. `compat-tests/suites/frameworks/rust_sdk.py` has real ones.

use prost::Message as _;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::types::scheduler::{self, Call};
use super::types::{AgentId, ExecutorId, FrameworkInfo, TaskId, TaskStatus};
use super::*;

fn json<M: prost::Name + Default>(text: &str) -> M {
    crate::json::from_str(text.replace('\'', "\"").as_bytes()).unwrap()
}

async fn start() -> (Master, Client, Events) {
    start_with(&[]).await
}

/// Subscribes to a new master, which is listed before the `others`.
async fn start_with(others: &[&Master]) -> (Master, Client, Events) {
    let master = Master::new().await;
    let mut addresses = vec![master.address()];
    addresses.extend(others.iter().map(|other| other.address()));
    let (client, events) = subscribe(
        &addresses.join(","),
        FrameworkInfo::default(),
        Options::default(),
    )
    .await
    .unwrap();
    (master, client, events)
}

struct Master(TcpListener);

impl Master {
    async fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn address(&self) -> String {
        self.0.local_addr().unwrap().to_string()
    }

    /// Answers the next call. The body lasts until the stream is dropped.
    async fn answer(&self, status: u16) -> (Call, TcpStream) {
        self.answer_with(status, "Mesos-Stream-Id: s").await
    }

    /// Answers the next request, which must only ask who leads.
    async fn name_leader(&self, leader: &str) {
        let (call, _) = self
            .answer_with(307, &format!("Location: //{leader}"))
            .await;
        assert_eq!(call, Call::default());
    }

    async fn answer_with(&self, status: u16, header: &str) -> (Call, TcpStream) {
        let accepted =
            connection::within(connection::RESPONSE_TIMEOUT, "call", self.0.accept()).await;
        let mut stream = BufReader::new(accepted.unwrap().unwrap().0);
        let (mut line, mut body) = (String::new(), Vec::new());
        while stream.read_line(&mut line).await.unwrap() > 2 {
            if let Some(length) = std::mem::take(&mut line).strip_prefix("Content-Length:") {
                body.resize(length.trim().parse().unwrap(), 0);
            }
        }
        stream.read_exact(&mut body).await.unwrap();
        let head = format!("HTTP/1.1 {status} X\r\n{header}\r\nConnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        (proto::decode(body).unwrap(), stream.into_inner())
    }

    async fn admit(&self, events: &mut Events, heartbeat: f64) -> (Call, TcpStream) {
        let (call, mut stream) = self.answer(200).await;
        send_subscribed(&mut stream, heartbeat).await;
        assert!(matches!(
            events.next().await,
            Ok(Some(Event::Subscribed(_)))
        ));
        (call, stream)
    }

    async fn serve<T>(&self, status: u16, calling: impl Future<Output = T>) -> (Call, T) {
        tokio::join!(async { self.answer(status).await.0 }, calling)
    }
}

async fn send(stream: &mut TcpStream, event: &str) {
    let record = proto::recordio::encode(&json::<scheduler::Event>(event).encode_to_vec());
    stream.write_all(&record).await.unwrap();
}

async fn send_subscribed(stream: &mut TcpStream, heartbeat: f64) {
    let leader = "'master_info':{'id':'m','ip':0,'hostname':'advertised','port':1}";
    let content =
        format!("'framework_id':{{'value':'f'}},'heartbeat_interval_seconds':{heartbeat},{leader}");
    send(
        stream,
        &format!("{{'type':'SUBSCRIBED','subscribed':{{{content}}}}}"),
    )
    .await;
}

async fn expect_break(events: &mut Events, cause: &str) {
    let event = events.next().await;
    assert!(
        matches!(&event, Ok(Some(Event::Disconnected(text))) if text.contains(cause)),
        "{event:?}"
    );
}

#[tokio::test]
async fn a_master_that_recovers_falls_silent_or_sends_garbage_is_tried_again() {
    let (master, client, mut events) = start().await;
    master.answer(503).await;
    expect_break(&mut events, "503").await;
    assert_eq!(client.teardown().await, Err(disconnected("not subscribed")));
    let _silent = master.admit(&mut events, 0.001).await;
    expect_break(&mut events, "no heartbeat within 5ms").await;
    let (call, mut stream) = master.admit(&mut events, 15.0).await;
    assert_eq!(call.framework_id.unwrap().value, "f");
    stream.write_all(b"<html>\n").await.unwrap();
    expect_break(&mut events, "Failed to decode length").await;
}

#[tokio::test]
async fn a_lost_call_brings_a_new_subscription_with_what_was_accepted_before() {
    let (master, client, mut events) = start().await;
    let _first = master.admit(&mut events, 15.0).await;
    let update = |roles| {
        let info =
            format!("'user':'','name':'','roles':{roles},'capabilities':[{{'type':'MULTI_ROLE'}}]");
        let content = format!("'update_framework':{{'framework_info':{{{info}}}}}");
        client.call(json(&format!("{{'type':'UPDATE_FRAMEWORK',{content}}}")))
    };
    master.serve(200, update("['a','b']")).await.1.unwrap();
    let (_, refused) = master.serve(403, update("['c']")).await;
    assert!(matches!(refused, Err(Error::Refused { status: 403, .. })));
    master.serve(202, client.suppress(vec![])).await.1.unwrap();
    master
        .serve(202, client.revive(vec!["a".into()]))
        .await
        .1
        .unwrap();
    master
        .serve(202, client.suppress(vec!["c".into()]))
        .await
        .1
        .unwrap();
    let (_, lost) = master.serve(502, client.reconcile(vec![])).await;
    assert!(matches!(lost, Err(Error::Disconnected(_))));
    expect_break(&mut events, "a call failed").await;
    let again = master.admit(&mut events, 15.0).await.0.subscribe.unwrap();
    assert_eq!(again.framework_info.id.unwrap().value, "f");
    assert_eq!(again.framework_info.roles, ["a", "b"]);
    assert_eq!(again.suppressed_roles, ["b"]);
}

#[tokio::test]
async fn unknown_events_are_left_out_and_an_error_is_the_last() {
    let (master, _, mut events) = start().await;
    let (_, mut stream) = master.admit(&mut events, 15.0).await;
    for event in [
        "{}",
        "{'type':'HEARTBEAT'}",
        "{'type':'ERROR','error':{'message':'no'}}",
    ] {
        send(&mut stream, event).await;
    }
    assert_eq!(events.next().await, Err(Error::Ended("no".into())));
    assert_eq!(events.next().await, Ok(None));
}

#[tokio::test]
async fn no_event_follows_a_teardown() {
    let (master, client, mut events) = start().await;
    let (_, mut stream) = master.admit(&mut events, 15.0).await;
    send(&mut stream, "{'type':'OFFERS','offers':{}}").await;
    master.serve(202, client.teardown()).await.1.unwrap();
    assert_eq!(events.next().await, Ok(None));
}

#[tokio::test]
async fn dropping_the_events_closes_the_stream() {
    let (master, _client, mut events) = start().await;
    let (_, mut stream) = master.admit(&mut events, 15.0).await;
    drop(events);
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn calls_have_their_type_and_content() {
    let (master, client, mut events) = start().await;
    let _stream = master.admit(&mut events, 15.0).await;
    let taken = |kind: &str, content: &str| {
        let content = format!("'type':'{}','{kind}':{{{content}}}", kind.to_uppercase());
        (
            json(&format!("{{'framework_id':{{'value':'f'}},{content}}}")),
            Ok(()),
        )
    };
    assert_eq!(client.acknowledge(&TaskStatus::default()).await, Ok(()));
    let kill = client.kill(TaskId { value: "t".into() }, None);
    assert_eq!(
        master.serve(202, kill).await,
        taken("kill", "'task_id':{'value':'t'}")
    );
    let message = client.message(AgentId::default(), ExecutorId::default(), "hi".into());
    let content = "'agent_id':{'value':''},'executor_id':{'value':''},'data':'aGk='";
    assert_eq!(master.serve(202, message).await, taken("message", content));
    let ids = "'agent_id':{'value':'a'},'operation_id':{'value':'o'}";
    let status = json(&format!(
        "{{{ids},'state':'OPERATION_FINISHED','uuid':{{'value':'aGk='}}}}"
    ));
    assert_eq!(
        master
            .serve(202, client.acknowledge_operation(&status))
            .await,
        taken(
            "acknowledge_operation_status",
            &format!("{ids},'uuid':'aGk='")
        )
    );
}

#[tokio::test]
async fn a_revive_that_was_lost_is_part_of_the_next_subscription() {
    let (master, client, mut events) = start().await;
    let _first = master.admit(&mut events, 15.0).await;
    master.serve(202, client.suppress(vec![])).await.1.unwrap();
    master
        .serve(500, client.revive(vec![]))
        .await
        .1
        .unwrap_err();
    expect_break(&mut events, "a call failed").await;
    let (again, mut stream) = master.answer(200).await;
    assert!(again.subscribe.unwrap().suppressed_roles.is_empty());
    send_subscribed(&mut stream, 15.0).await;
    assert_eq!(master.answer(202).await.0.revive.unwrap().roles, ["*"]);
}

#[tokio::test]
async fn the_last_of_revive_and_suppress_during_a_subscribe_is_sent_once_after_it() {
    let (master, client, mut events) = start().await;
    let (_, mut stream) = master.answer(200).await;
    client.revive(vec![]).await.unwrap_err();
    client.suppress(vec![]).await.unwrap_err();
    send_subscribed(&mut stream, 15.0).await;
    assert_eq!(master.answer(202).await.0.suppress.unwrap().roles, ["*"]);
    assert!(matches!(
        events.next().await,
        Ok(Some(Event::Subscribed(_)))
    ));
    drop(stream);
    expect_break(&mut events, "closed the stream").await;
    let (again, _) = master.admit(&mut events, 15.0).await;
    assert_eq!(again.subscribe.unwrap().suppressed_roles, ["*"]);
}

#[tokio::test]
async fn a_subscribe_is_retried_after_a_transient_status_only() {
    for status in [408, 429, 500, 522] {
        let (master, _, mut events) = start().await;
        master.answer(status).await;
        expect_break(&mut events, &status.to_string()).await;
        master.admit(&mut events, 15.0).await;
    }
    for status in [400, 401, 403, 501] {
        let (master, _, mut events) = start().await;
        master.answer(status).await;
        assert!(matches!(events.next().await, Err(Error::Refused { .. })));
    }
}

#[tokio::test]
async fn a_deferred_call_is_sent_again_after_the_pause_that_was_asked_for() {
    let (master, client, mut events) = start().await;
    let _stream = master.admit(&mut events, 15.0).await;
    let started = std::time::Instant::now();
    let proxy = async {
        let deferred = master.answer_with(429, "Retry-After: 1").await.0;
        assert_eq!(master.answer(202).await.0, deferred);
    };
    assert_eq!(tokio::join!(proxy, client.reconcile(vec![])).1, Ok(()));
    assert!(started.elapsed().as_secs() >= 1);
}

#[tokio::test]
async fn a_silent_leader_is_left_only_when_another_master_names_a_new_one() {
    let (frozen, other) = (Master::new().await, Master::new().await);
    let (leader, _, mut events) = start_with(&[&frozen, &other]).await;
    let _silent = leader.admit(&mut events, 3.0).await;
    other.name_leader("advertised:1").await;
    other.name_leader(&other.address()).await;
    expect_break(&mut events, "another master leads").await;
    let (call, _) = other.admit(&mut events, 15.0).await;
    assert_eq!(call.framework_id.unwrap().value, "f");
}

#[tokio::test]
async fn a_master_that_never_answers_a_subscribe_is_passed_over() {
    let other = Master::new().await;
    let (_frozen, _, mut events) = start_with(&[&other]).await;
    other.name_leader(&other.address()).await;
    expect_break(&mut events, "another master leads").await;
    other.admit(&mut events, 15.0).await;
}
