//! Sending between nodes: persistent and temporary sockets, links, exited.

mod wire;

use std::time::Duration;

use libprocess::{Address, Config, LinkMode, Node, Reset, Upid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use wire::*;

/// A peer that is not a node: the test is its listener.
struct Peer {
    listener: TcpListener,
    address: Address,
}

impl Peer {
    async fn new() -> Peer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string().parse().unwrap();
        Peer { listener, address }
    }

    async fn accept(&self) -> TcpStream {
        soon(self.listener.accept()).await.unwrap().0
    }

    fn upid(&self, id: &str) -> Upid {
        Upid::new(id, self.address)
    }
}

/// Reads until the bytes end like this.
async fn read_until(stream: &mut TcpStream, end: &[u8]) -> String {
    let mut seen = Vec::new();
    soon(async {
        while !seen.ends_with(end) {
            assert!(stream.read_buf(&mut seen).await.unwrap() > 0, "{}", String::from_utf8_lossy(&seen));
        }
    })
    .await;
    String::from_utf8(seen).unwrap()
}

async fn is_open(stream: &mut TcpStream) -> bool {
    tokio::time::timeout(Duration::from_millis(200), stream.read_u8()).await.is_err()
}

#[tokio::test]
async fn a_message_without_a_link_goes_over_a_socket_that_is_then_shut_down() {
    let (node, peer) = (node().await, Peer::new().await);
    node.send("me", &peer.upid("you"), "mesos.internal.PingSlaveMessage", "body");
    let mut stream = peer.accept().await;
    let mut all = String::new();
    soon(stream.read_to_string(&mut all)).await.unwrap();
    let me = node.upid("me");
    assert_eq!(
        all,
        format!(
            "POST /you/mesos.internal.PingSlaveMessage HTTP/1.1\r\nUser-Agent: libprocess/{me}\r\n\
             Libprocess-From: {me}\r\nConnection: Keep-Alive\r\nHost: \r\nTransfer-Encoding: chunked\r\n\r\n\
             4\r\nbody\r\n0\r\n\r\n"
        )
    );
    // Ours is only half closed: answers are still taken until the peer closes.
    stream.write_all(b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n").await.unwrap();
    drop(stream);
    node.send("me", &peer.upid("you"), "next", "");
    let mut stream = peer.accept().await;
    let mut all = String::new();
    soon(stream.read_to_string(&mut all)).await.unwrap();
    assert!(all.starts_with("POST /you/next "), "{all}");
}

#[tokio::test]
async fn linked_peers_get_every_message_in_order_over_one_socket_that_stays_open() {
    let (node, peer) = (node().await, Peer::new().await);
    let _inbox = node.spawn_process("me").unwrap();
    node.link("me", &peer.upid("you"), LinkMode::Reuse);
    let mut stream = peer.accept().await;
    for index in 0..100 {
        node.send("me", &peer.upid("you"), &format!("m{index}"), vec![b'x'; index * 1000]);
    }
    let large = "y".repeat(3_000_000);
    node.send("me", &peer.upid("other"), "large", large.clone());
    let all = read_until(&mut stream, b"yyy\r\n0\r\n\r\n").await;
    let mut rest = all.as_str();
    for index in 0..100 {
        let at = rest.find(&format!("POST /you/m{index} HTTP/1.1\r\n")).expect("in order");
        rest = &rest[at + 1..];
    }
    assert!(rest.contains(&format!("\r\n{:x}\r\n{large}\r\n0\r\n\r\n", large.len())));
    assert!(is_open(&mut stream).await);
}

// upstream: ProcessRemoteLinkTest.RemoteLink
#[tokio::test]
async fn everybody_who_linked_anything_at_an_address_is_told_once_when_its_socket_ends() {
    let (node, peer) = (node().await, Peer::new().await);
    let mut a = node.spawn_process("a").unwrap();
    let mut b = node.spawn_process("b").unwrap();
    node.link("a", &peer.upid("x"), LinkMode::Reuse);
    node.link("a", &peer.upid("y"), LinkMode::Reuse);
    node.link("b", &peer.upid("x"), LinkMode::Reuse);
    node.link("b", &peer.upid("x"), LinkMode::Reuse);
    let stream = peer.accept().await;
    drop(stream);
    let mut told = [exited(&mut a).await.id, exited(&mut a).await.id];
    told.sort();
    assert_eq!(told, ["x", "y"]);
    assert_eq!(exited(&mut b).await, peer.upid("x"));
    // Forgotten: the end of a new socket is reported only to who links again.
    node.link("b", &peer.upid("y"), LinkMode::Reuse);
    drop(peer.accept().await);
    assert_eq!(exited(&mut b).await, peer.upid("y"));
    assert!(a.is_empty() && b.is_empty());
}

#[tokio::test]
async fn a_link_that_cannot_connect_is_reported_and_its_messages_are_dropped() {
    let (node, peer) = (node().await, Peer::new().await);
    let gone = peer.upid("x");
    drop(peer);
    let mut inbox = node.spawn_process("a").unwrap();
    node.link("a", &gone, LinkMode::Reuse);
    node.send("a", &gone, "m", "");
    assert_eq!(exited(&mut inbox).await, gone);
    soon(node.flush()).await;
    // And without a link nobody is told.
    node.send("a", &gone, "m", "");
    soon(node.flush()).await;
    assert!(inbox.is_empty());
}

// upstream: ProcessRemoteLinkTest.RemoteLinkRelink
#[tokio::test]
async fn reconnecting_replaces_the_socket_without_telling_anybody() {
    let (node, peer) = (node().await, Peer::new().await);
    let mut inbox = node.spawn_process("a").unwrap();
    node.link("a", &peer.upid("x"), LinkMode::Reuse);
    let mut old = peer.accept().await;
    node.link("a", &peer.upid("x"), LinkMode::Reuse);
    node.link("a", &peer.upid("x"), LinkMode::Reconnect);
    let mut fresh = peer.accept().await;
    assert_eq!(soon(old.read(&mut [0; 8])).await.unwrap(), 0);
    drop(old);
    node.send("a", &peer.upid("x"), "m", "");
    read_until(&mut fresh, b"Host: \r\n\r\n").await;
    assert!(inbox.is_empty());
    drop(fresh);
    assert_eq!(exited(&mut inbox).await, peer.upid("x"));
}

// upstream: ProcessTest.Exited
#[tokio::test]
async fn links_within_a_node_report_the_end_of_the_process() {
    let node = node().await;
    let mut a = node.spawn_process("a").unwrap();
    let mut b = node.spawn_process("b").unwrap();
    node.link("a", &node.upid("b"), LinkMode::Reuse);
    node.link("a", &node.upid("nobody"), LinkMode::Reuse);
    assert_eq!(exited(&mut a).await, node.upid("nobody"));
    node.send("a", &node.upid("b"), "m", "body");
    node.terminate("b");
    assert_eq!(exited(&mut a).await, node.upid("b"));
    assert_eq!(&message(&mut b).await.body[..], b"body");
    assert_eq!(soon(b.recv()).await, None);
    assert!(node.spawn_process("b").is_ok());
}

#[tokio::test]
async fn a_node_that_shuts_down_is_gone_for_its_peers() {
    let (node, other) = (node().await, node().await);
    let mut inbox = node.spawn_process("a").unwrap();
    let mut theirs = other.spawn_process("b").unwrap();
    node.link("a", &other.upid("b"), LinkMode::Reuse);
    node.send("a", &other.upid("b"), "m", "body");
    assert_eq!(message(&mut theirs).await.from, node.upid("a"));
    other.shutdown();
    assert_eq!(exited(&mut inbox).await, other.upid("b"));
}

#[tokio::test]
async fn what_waits_for_a_peer_that_does_not_read_is_limited() {
    let config = Config { max_queue: 1 << 20, ..Config::loopback() };
    let node = Node::bind(config).await.unwrap();
    let peer = Peer::new().await;
    let _inbox = node.spawn_process("me").unwrap();
    node.link("me", &peer.upid("you"), LinkMode::Reuse);
    let mut stream = peer.accept().await;
    for _ in 0..1000 {
        node.send("me", &peer.upid("you"), "m", vec![0; 100_000]);
        tokio::task::yield_now().await;
    }
    let dropped = node.dropped_messages();
    assert!(dropped > 0 && dropped < 1000, "{dropped}");
    // What was not dropped arrives whole, and there is room again.
    let mut bytes = 0;
    let mut buffer = vec![0; 1 << 20];
    while bytes < (1000 - dropped as usize) * 100_000 {
        bytes += soon(stream.read(&mut buffer)).await.unwrap();
    }
    soon(node.flush()).await;
    node.send("me", &peer.upid("you"), "m", vec![0; 100_000]);
    assert_eq!(node.dropped_messages(), dropped);
}

#[test]
fn a_current_thread_runtime_carries_a_conversation() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (ping, pong) = (node().await, node().await);
        let mut a = ping.spawn_process("a").unwrap();
        let mut b = pong.spawn_process("b").unwrap();
        for index in 0..50 {
            ping.send("a", &pong.upid("b"), &index.to_string(), "");
            let received = message(&mut b).await;
            pong.send("b", &received.from, &received.name, "");
            assert_eq!(message(&mut a).await.name, index.to_string());
        }
    });
}

#[tokio::test]
async fn what_waits_when_a_peer_is_linked_anew_goes_over_the_new_socket() {
    let (node, peer) = (node().await, Peer::new().await);
    let _inbox = node.spawn_process("a").unwrap();
    node.link("a", &peer.upid("x"), LinkMode::Reuse);
    let mut old = peer.accept().await;
    // More than sockets hold: what is sent later has to wait, as the peer reads no further.
    node.send("a", &peer.upid("x"), "large", vec![b'x'; 64 << 20]);
    soon(old.read_u8()).await.unwrap();
    node.send("a", &peer.upid("x"), "waits", "");
    node.link("a", &peer.upid("x"), LinkMode::Reconnect);
    let mut fresh = peer.accept().await;
    let seen = read_until(&mut fresh, b"Host: \r\n\r\n").await;
    assert!(seen.starts_with("POST /x/waits "), "{seen}");
}

/// Sends a message, links after `dial`, and sends another. Returns what the link carries.
async fn link_during_a_dial(dial: Duration) -> String {
    let (node, peer) = (node().await, Peer::new().await);
    let _inbox = node.spawn_process("a").unwrap();

    // The test has one thread, so no socket opens before the next `await`.
    node.send("a", &peer.upid("x"), "early", "");
    std::thread::sleep(dial);
    node.link("a", &peer.upid("x"), LinkMode::Reuse);
    node.send("a", &peer.upid("x"), "late", "end");

    // The canceled socket may have connected, but carries nothing.
    let mut stream = peer.accept().await;
    if soon(stream.peek(&mut [0])).await.unwrap_or(0) == 0 {
        stream = peer.accept().await;
    }
    read_until(&mut stream, b"end\r\n0\r\n\r\n").await
}

#[tokio::test]
async fn a_link_first_sends_what_waits_for_a_temporary_socket() {
    let seen = link_during_a_dial(Duration::ZERO).await;
    assert!(seen.starts_with("POST /x/early "), "{seen}");
}

#[tokio::test]
async fn a_link_drops_what_waits_for_a_slow_temporary_socket() {
    let seen = link_during_a_dial(libprocess::link::SLOW_DIAL).await;
    assert!(seen.starts_with("POST /x/late "), "{seen}");
}

#[tokio::test]
async fn a_reset_discards_what_is_stuck_and_refused_connections_then_break_no_link() {
    let (node, peer) = (node().await, Peer::new().await);
    let (mut inbox, to) = (node.spawn_process("a").unwrap(), peer.upid("x"));
    let _held = node.hold_link("holder", &to);
    let mut old = peer.accept().await;
    node.send("a", &to, "large", vec![b'x'; 64 << 20]);
    soon(old.read_u8()).await.unwrap();
    node.send("a", &to, "stuck", "");
    drop(peer);
    node.reset(to.address, Reset::IfPending);
    node.link("a", &to, LinkMode::Reuse);
    node.send("a", &to, "later", "");
    assert_eq!(soon(old.read_to_end(&mut Vec::new())).await.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    assert!(tokio::time::timeout(Duration::from_millis(200), inbox.recv()).await.is_err());
    let listener = TcpListener::bind(to.address.to_string()).await.unwrap();
    let mut fresh = soon(listener.accept()).await.unwrap().0;
    // This peer never answers, so the message follows the probe after a timeout.
    assert!(read_until(&mut fresh, b"Host: \r\n\r\n").await.starts_with("POST /__probe__/__probe__ "));
    let seen = read_until(&mut fresh, b"Host: \r\n\r\n").await;
    drop(fresh);
    assert!(seen.starts_with("POST /x/later "), "{seen}");
    assert_eq!(exited(&mut inbox).await, to);
}

#[tokio::test]
async fn a_link_to_a_new_leader_closes_the_connection_to_the_former_one() {
    let (node, former, leader) = (node().await, Peer::new().await, Peer::new().await);
    let inbox = node.spawn_process("a").unwrap();
    node.link_to_leader("a", &former.upid("master"));
    let mut old = former.accept().await;
    node.link_to_leader("a", &former.upid("master"));
    assert!(is_open(&mut old).await);
    node.link_to_leader("a", &leader.upid("master"));
    assert_eq!(soon(old.read(&mut [0; 8])).await.unwrap(), 0);
    assert_eq!(node.links_of("a"), [leader.upid("master")]);
    assert!(inbox.is_empty());
}

#[tokio::test]
async fn a_process_that_starts_during_a_redial_breaks_the_link_and_gets_no_message() {
    let node = node().await;
    let peer = Peer::new().await;
    let mut inbox = node.spawn_process("a").unwrap();
    let to = peer.upid("x");
    let _held = node.hold_link("holder", &to);
    let _old = peer.accept().await;
    drop(peer);
    node.reset(to.address, Reset::Always);
    node.link("a", &to, LinkMode::Reuse);
    node.send("a", &to, "shutdown", "");
    assert!(tokio::time::timeout(Duration::from_millis(500), inbox.recv()).await.is_err());
    let successor = Node::bind(Config { port: to.address.port, ..Config::loopback() }).await.unwrap();
    let mut received = successor.spawn_process("x").unwrap();
    assert_eq!(exited(&mut inbox).await, to);
    node.send("a", &to, "welcome", "");
    assert_eq!(message(&mut received).await.name, "welcome");
}

/// Opens a connection with a probe. Returns it with the ID of its session.
async fn join(node: &Node, position: &str) -> (Raw, String) {
    join_as("a@127.0.0.1:1", node, position).await
}

async fn join_as(sender: &str, node: &Node, position: &str) -> (Raw, String) {
    let mut raw = Raw::connect(node).await;
    raw.say(post(sender, "x", "__probe__", position.as_bytes())).await;
    let answer = raw.until("a greeting", |seen| seen.ends_with(b"\r\n\r\n")).await;
    let greeting = answer.split_once("Libprocess-Link: ").unwrap().1;
    (raw, greeting.split(' ').nth(1).unwrap().to_owned())
}

async fn send_numbered(raw: &mut Raw, numbers: std::ops::Range<usize>) {
    let messages = numbers.flat_map(|number| post("a@127.0.0.1:1", "x", &number.to_string(), b""));
    raw.say(messages.collect::<Vec<u8>>()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_connections_of_a_session_deliver_each_message_once_and_in_order_to_a_full_mailbox() {
    let node = node().await;
    let mut inbox = node.spawn_process_with("x", 1000).unwrap();
    let (mut old, session) = join(&node, "").await;
    send_numbered(&mut old, 0..100).await;
    assert_eq!(message(&mut inbox).await.name, "0");
    let (mut fresh, continued) = join(&node, &format!("{session} 1")).await;
    assert_eq!(continued, session);
    send_numbered(&mut fresh, 1..200).await;
    send_numbered(&mut old, 100..150).await;
    for number in 1..200 {
        assert_eq!(message(&mut inbox).await.name, number.to_string());
    }
    assert_eq!(old.statuses(151).await, [202; 151]);
    assert_eq!(fresh.statuses(200).await, [202; 200]);
    assert!(inbox.is_empty());
}

#[tokio::test]
async fn a_stranger_who_names_the_same_sender_does_not_affect_its_session() {
    let node = node().await;
    let mut inbox = node.spawn_process("x").unwrap();
    let (mut genuine, session) = join(&node, "").await;
    for position in ["", "0 5", "1 18446744073709551615", "-1 x"] {
        let (mut stranger, other) = join(&node, position).await;
        assert_ne!(other, session);
        send_numbered(&mut stranger, 7..8).await;
        assert_eq!(message(&mut inbox).await.name, "7");
    }
    send_numbered(&mut genuine, 0..1).await;
    assert_eq!(message(&mut inbox).await.name, "0");
}

#[tokio::test]
async fn the_session_of_a_closed_connection_is_kept_for_a_driver_but_not_for_an_executor() {
    let node = node().await;
    let _inbox = node.spawn_process("x").unwrap();

    for (id, is_kept) in [("scheduler-1", true), ("executor(1)", false)] {
        let (mut raw, session) = join_as(&format!("{id}@127.0.0.1:1"), &node, "").await;
        raw.stream.shutdown().await.unwrap();
        raw.closed().await;

        let (_raw, continued) = join(&node, &format!("{session} 0")).await;
        assert_eq!(continued == session, is_kept, "{id}");
    }
}
