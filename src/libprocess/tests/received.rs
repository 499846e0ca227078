//! What becomes of calls that have arrived when their client closes, or a barrier begins.

mod wire;

use std::sync::Arc;

use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::{Barrier, Caller, Node};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use wire::*;

type Calls = mpsc::UnboundedReceiver<(Request, oneshot::Sender<Response>)>;

/// A node whose requests the test answers.
async fn server() -> (Node, Calls) {
    let (node, (report, calls)) = (node().await, mpsc::unbounded_channel());
    let endpoint = Endpoint::new(move |request| {
        let (respond, response) = oneshot::channel();
        report.send((request, respond)).unwrap();
        async { response.await.unwrap_or_else(|_| Response::accepted()) }
    });
    node.route(
        "p",
        Arc::new(Router::new().route("/call", endpoint.stream_header("stream"))),
    );
    (node, calls)
}

fn call(number: usize) -> String {
    format!("POST /p/call HTTP/1.1\r\nStream: s\r\nContent-Length: 300\r\n\r\n{number:300}")
}

async fn expect(calls: &mut Calls, number: usize) -> oneshot::Sender<Response> {
    let (request, respond) = soon(calls.recv()).await.unwrap();
    assert_eq!(request.body, format!("{number:300}"));
    respond
}

/// The node runs on the test's thread, so this lets it do all that it can.
async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

async fn begin_barrier(node: &Node, caller: Caller) -> JoinHandle<Barrier> {
    let node = node.clone();
    let barrier = tokio::spawn(async move { node.barrier(caller).await });
    settle().await;
    barrier
}

#[tokio::test]
async fn whole_calls_outlive_their_connection_and_an_incomplete_one_does_not() {
    let (node, mut calls) = server().await;
    let text: String = (0..=100).map(call).collect();
    Raw::connect(&node).await.say(&text[..text.len() - 1]).await;
    for number in 0..100 {
        let respond = expect(&mut calls, number).await;
        settle().await;
        assert!(!respond.is_closed() && calls.is_empty());
    }
    drop(soon(node.barrier(Caller::Stream("s".into()))).await);
    assert!(calls.is_empty());
}

#[tokio::test]
async fn a_client_that_closes_only_its_sending_half_gets_its_responses() {
    let (node, mut calls) = server().await;
    let mut client = Raw::connect(&node).await;
    client.say(call(0) + &call(1)).await;
    client.stream.shutdown().await.unwrap();
    for number in 0..2 {
        expect(&mut calls, number).await;
    }
    assert_eq!(statuses(client.closed().await.as_bytes()), [202, 202]);
}

#[tokio::test]
async fn a_close_cancels_reads_and_subscriptions_but_not_the_calls_behind_them() {
    let (node, mut calls) = server().await;
    let read = "GET /p/call HTTP/1.1\r\nStream: s\r\n\r\n";
    for first in [read, "POST /p/call HTTP/1.1\r\n\r\n", &call(0)] {
        let mut client = Raw::connect(&node).await;
        client.say([first, &call(1)].concat()).await;
        let (request, mut respond) = soon(calls.recv()).await.unwrap();
        drop(client);
        if first == call(0) {
            settle().await;
            request.cancel_on_close();
        }
        soon(respond.closed()).await;
        assert!(request.client_has_left());
        expect(&mut calls, 1).await;
    }
}

#[tokio::test]
async fn a_silent_stream_notices_a_close_behind_a_pipelined_request() {
    let (node, mut calls) = server().await;
    let (mut client, (events, response)) =
        (Raw::connect(&node).await, Response::stream("text/plain", 1));
    client.say(call(0) + &call(1)).await;
    expect(&mut calls, 0).await.send(response).unwrap();
    client.statuses(1).await;
    drop(client);
    soon(events.closed()).await;
}

#[tokio::test]
async fn a_barrier_separates_earlier_requests_from_later_ones_on_all_connections() {
    let (node, mut calls) = server().await;
    let mut client = Raw::connect(&node).await;
    client.say((0..130).map(call).collect::<String>()).await;
    let barrier = begin_barrier(&node, Caller::Stream("s".into())).await;
    Raw::connect(&node).await.say(call(130)).await;
    client.say(call(131)).await;
    for number in 0..130 {
        let _respond = expect(&mut calls, number).await;
        assert!(!barrier.is_finished());
    }
    let barrier = soon(barrier).await;
    settle().await;
    assert!(calls.is_empty());
    drop(barrier);
    for number in 130..132 {
        expect(&mut calls, number).await;
    }
}

#[tokio::test]
async fn a_barrier_waits_neither_for_an_incomplete_request_nor_for_a_client_to_read() {
    let (node, mut calls) = server().await;
    let (mut slow, mut deaf) = (Raw::connect(&node).await, Raw::connect(&node).await);
    slow.say(&call(0)[..100]).await;
    deaf.say(call(1) + &call(2)).await;
    let large = Response::bad_request(" ".repeat(64 << 20));
    expect(&mut calls, 1).await.send(large).unwrap();
    drop(soon(node.barrier(Caller::Stream("s".into()))).await);
}

#[tokio::test]
async fn a_barrier_waits_for_the_unread_messages_of_a_paused_connection() {
    const SENDER: &str = "s@127.0.0.1:1";
    let node = node().await;
    let (mut mailbox, mut peer) = (
        node.spawn_process_with("p", 2000).unwrap(),
        Raw::connect(&node).await,
    );
    peer.say(post(SENDER, "p", "earlier", &[0; 200]).repeat(100))
        .await;
    let address = SENDER.parse::<libprocess::Upid>().unwrap().address;
    let barrier = begin_barrier(&node, Caller::Node(address)).await;
    peer.say(post(SENDER, "p", "later", b"")).await;
    for left in (1..=100).rev() {
        assert!(!barrier.is_finished() || mailbox.len() == left);
        assert_eq!(message(&mut mailbox).await.name, "earlier");
    }
    let barrier = soon(barrier).await;
    settle().await;
    assert!(mailbox.is_empty());
    drop(barrier);
    assert_eq!(message(&mut mailbox).await.name, "later");
}
