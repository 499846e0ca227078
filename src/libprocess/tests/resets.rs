//! Links between two nodes whose connections a proxy resets or closes.

mod wire;

use std::net::SocketAddr;
use std::time::Duration;

use libprocess::{Config, LinkMode, Mailbox, Node, Upid};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use wire::*;

#[derive(Clone, Copy, PartialEq)]
enum Cut {
    Reset,
    Close,
}

async fn forward(mut near: TcpStream, target: SocketAddr, mut cuts: watch::Receiver<Cut>) {
    let Ok(mut far) = TcpStream::connect(target).await else {
        return;
    };
    tokio::select! {
        biased;
        _ = cuts.changed() => {}
        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => return,
    }

    if *cuts.borrow() == Cut::Reset {
        for socket in [near, far] {
            rustix::net::sockopt::set_socket_linger(socket, Some(Duration::ZERO)).unwrap();
        }
    }
}

/// The process `a` has a link to the process `x` through a proxy, and has been greeted.
struct Linked {
    sender: Node,
    events: Mailbox,
    receiver: Node,
    received: Mailbox,
    to: Upid,
    cuts: watch::Sender<Cut>,
    /// Where new connections go.
    target: watch::Sender<SocketAddr>,
}

impl Linked {
    async fn new() -> Self {
        Self::to_process("x").await
    }

    async fn to_process(id: &str) -> Self {
        let sender = node().await;
        let config = Config {
            max_body: 1 << 20,
            ..Config::loopback()
        };
        let receiver = Node::bind(config).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut linked = Self {
            events: sender.spawn_process("a").unwrap(),
            received: receiver.spawn_process(id).unwrap(),
            to: format!("{id}@{address}").parse().unwrap(),
            cuts: watch::Sender::new(Cut::Close),
            target: watch::Sender::new(receiver.listening()),
            sender,
            receiver,
        };

        let cuts = linked.cuts.clone();
        let target = linked.target.subscribe();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(forward(near, *target.borrow(), cuts.subscribe()));
            }
        });

        linked.sender.link("a", &linked.to, LinkMode::Reuse);
        // All tasks share a thread, so the first answer returns while the next messages travel.
        for _ in 0..3 {
            linked.exchange().await;
        }
        linked
    }

    async fn exchange(&mut self) {
        self.sender.send("a", &self.to, "hello", "");
        assert_eq!(message(&mut self.received).await.name, "hello");
    }

    async fn start_successor(&self) -> Mailbox {
        let successor = node().await;
        self.target.send_replace(successor.listening());
        successor.spawn_process("x").unwrap()
    }

    /// Registers from the proxy's address, on a new connection.
    async fn register(&self) -> Raw {
        let mut raw = Raw::connect(&self.sender).await;
        let name = "mesos.internal.ReregisterSlaveMessage";
        raw.say(post(&self.to.to_string(), "a", name, b"")).await;
        raw
    }
}

#[tokio::test]
async fn every_message_arrives_once_and_in_order_across_resets_and_closes() {
    let mut linked = Linked::new().await;
    for round in 0..40 {
        for number in 0..20 {
            let name = number.to_string();
            let body = vec![0; number * round * 100];
            linked.sender.send("a", &linked.to, &name, body);
        }

        for number in 0..20 {
            if number == round / 2 {
                let cut = [Cut::Reset, Cut::Close][round % 2];
                linked.cuts.send_replace(cut);
            }
            assert_eq!(message(&mut linked.received).await.name, number.to_string());
        }
        linked.exchange().await;
    }
    assert!(linked.events.is_empty());
}

#[tokio::test]
async fn a_receiver_that_closes_a_connection_on_purpose_breaks_the_link() {
    let mut linked = Linked::new().await;
    linked.cuts.send_replace(Cut::Reset);
    linked.exchange().await;

    linked.receiver.close_accepted(linked.sender.address());
    assert_eq!(exited(&mut linked.events).await, linked.to);
}

#[tokio::test]
async fn a_message_that_is_too_large_breaks_the_link() {
    let mut linked = Linked::new().await;
    linked.sender.send("a", &linked.to, "m", vec![0; 2 << 20]);
    assert_eq!(exited(&mut linked.events).await, linked.to);
}

#[tokio::test]
async fn a_successor_resumes_no_link_and_gets_none_of_its_messages() {
    let mut linked = Linked::new().await;
    let successor = linked.start_successor().await;
    linked.cuts.send_replace(Cut::Reset);
    linked.sender.send("a", &linked.to, "shutdown", "");

    assert_eq!(exited(&mut linked.events).await, linked.to);
    assert!(successor.is_empty());
}

#[tokio::test]
async fn the_exit_of_a_silent_peer_is_reported_before_the_registration_of_its_successor() {
    let mut linked = Linked::new().await;
    let _successor = linked.start_successor().await;
    let _connection = linked.register().await;

    assert_eq!(exited(&mut linked.events).await, linked.to);
    assert_eq!(message(&mut linked.events).await.from, linked.to);
}

#[tokio::test]
async fn a_registration_in_the_name_of_a_living_peer_breaks_no_link() {
    let mut linked = Linked::new().await;
    let _connection = linked.register().await;

    assert_eq!(message(&mut linked.events).await.from, linked.to);
    linked.exchange().await;
    assert!(linked.events.is_empty());
}

#[tokio::test]
async fn a_successor_is_recognized_although_the_first_probe_fails() {
    let mut linked = Linked::new().await;
    let failing = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let successor = node().await;
    linked.target.send_replace(failing.local_addr().unwrap());
    let _connection = linked.register().await;

    drop(soon(failing.accept()).await.unwrap());
    linked.target.send_replace(successor.listening());
    assert_eq!(exited(&mut linked.events).await, linked.to);
}

#[tokio::test]
async fn a_link_is_resumed_although_the_first_attempts_fail() {
    let mut linked = Linked::new().await;
    let failing = TcpListener::bind("127.0.0.1:0").await.unwrap();
    linked.target.send_replace(failing.local_addr().unwrap());
    linked.cuts.send_replace(Cut::Reset);

    drop(soon(failing.accept()).await.unwrap());
    linked.target.send_replace(linked.receiver.listening());

    linked.exchange().await;
    assert!(linked.events.is_empty());
}

/// Sends a message while the link waits for the answer to its probe, and then tells it that the
/// session is gone.
async fn send_during_a_failed_resumption(linked: &mut Linked) {
    let slow = TcpListener::bind("127.0.0.1:0").await.unwrap();
    linked.target.send_replace(slow.local_addr().unwrap());
    linked.receiver.close_accepted(linked.sender.address());
    let (mut probe, _) = soon(slow.accept()).await.unwrap();

    linked.sender.send("a", &linked.to, "queued", "");
    linked.target.send_replace(linked.receiver.listening());
    let mut far = TcpStream::connect(linked.receiver.listening())
        .await
        .unwrap();
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut probe, &mut far).await });
    assert_eq!(exited(&mut linked.events).await, linked.to);
}

#[tokio::test]
async fn a_master_gets_the_messages_that_waited_for_a_failed_resumption() {
    let mut linked = Linked::to_process("master").await;
    send_during_a_failed_resumption(&mut linked).await;

    assert_eq!(message(&mut linked.received).await.name, "queued");
}

#[tokio::test]
async fn other_peers_do_not_get_the_messages_that_waited_for_a_failed_resumption() {
    let mut linked = Linked::new().await;
    send_during_a_failed_resumption(&mut linked).await;

    linked.exchange().await;
}

#[tokio::test]
async fn a_tag_arrives_with_its_message_and_with_no_other() {
    let mut linked = Linked::new().await;
    linked.cuts.send_replace(Cut::Reset);
    let sent = [(Some([u64::MAX, 1]), 0), (None, 5), (Some([0, 2]), 100_000)];
    for (tag, size) in sent {
        let body = vec![0; size].into();
        linked.sender.send_tagged("a", &linked.to, "m", tag, body);
    }

    for expected in sent {
        let message = message(&mut linked.received).await;
        assert_eq!((message.tag, message.body.len()), expected);
    }
}

#[tokio::test]
async fn a_link_to_a_master_is_resumed_although_every_new_connection_is_slow() {
    let mut linked = Linked::to_process("master").await;
    let slow = TcpListener::bind("127.0.0.1:0").await.unwrap();
    linked.target.send_replace(slow.local_addr().unwrap());
    linked.cuts.send_replace(Cut::Reset);

    let _unanswered = soon(slow.accept()).await.unwrap();
    let (second, _) = slow.accept().await.unwrap();
    tokio::time::sleep(Duration::from_secs(11)).await;
    let master = linked.receiver.listening();
    tokio::spawn(forward(second, master, linked.cuts.subscribe()));

    linked.exchange().await;
}
