//! Memory stays bounded whatever a peer does. One test at a time: they all measure this program.

mod wire;

use libprocess::{Config, Node};
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use wire::*;

const FROM: &str = "peer@127.0.0.1:1234";

static ALONE: Mutex<()> = Mutex::const_new(());

#[tokio::test]
async fn a_peer_that_never_reads_its_answers_is_still_heard_and_gets_them_all_later() {
    const COUNT: usize = 400_000;
    let _alone = ALONE.lock().await;
    let node = node().await;
    let mut inbox = node.spawn_process_with("p", 1 << 20).unwrap();
    let mut peer = Raw::connect(&node).await;
    let batch = post(FROM, "p", "m", b"").repeat(1000);
    let before = resident();
    let reader = tokio::spawn(async move {
        for _ in 0..COUNT {
            message(&mut inbox).await;
        }
    });
    for _ in 0..COUNT / 1000 {
        soon(peer.say(&batch)).await;
    }
    soon(reader).await.unwrap();
    let grown = resident().saturating_sub(before);
    assert!(grown < 64 << 20, "memory grew by {grown} bytes");
    // All answers come, and whole. Each has four lines, and the first also has the greeting.
    let mut left = COUNT * 4 + 1;
    let mut buffer = vec![0; 1 << 20];
    while left > 0 {
        let count = soon(peer.stream.read(&mut buffer)).await.unwrap();
        assert!(count > 0, "{left} lines of answers are missing");
        left -= memchr::memchr_iter(b'\n', &buffer[..count]).count();
    }
}

#[tokio::test]
async fn a_compressed_body_that_explodes_is_refused() {
    let _alone = ALONE.lock().await;
    let config = Config { max_body: 1 << 20, ..Config::loopback() };
    let node = Node::bind(config).await.unwrap();
    let mut inbox = node.spawn_process("p").unwrap();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    std::io::Write::write_all(&mut gzip, &vec![0; 64 << 20]).unwrap();
    let gzip = gzip.finish().unwrap();
    let mut peer = Raw::connect(&node).await;
    peer.say(format!(
        "POST /p/m HTTP/1.1\r\nLibprocess-From: {FROM}\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n",
        gzip.len()
    ))
    .await;
    let before = resident();
    peer.say(&gzip).await;
    peer.closed().await;
    let grown = resident().saturating_sub(before);
    assert!(grown < 32 << 20, "memory grew by {grown} bytes");
    assert!(inbox.try_recv().is_none());
}

#[tokio::test]
async fn an_announced_body_costs_only_what_has_arrived() {
    let _alone = ALONE.lock().await;
    let node = node().await;
    let _inbox = node.spawn_process("p").unwrap();
    let before = resident();
    let mut peers = Vec::new();
    for _ in 0..200 {
        let mut peer = Raw::connect(&node).await;
        peer.say(format!("POST /p/m HTTP/1.1\r\nLibprocess-From: {FROM}\r\nContent-Length: 200000000\r\n\r\nx")).await;
        peers.push(peer);
    }
    let mut probe = Raw::connect(&node).await;
    probe.say(post(FROM, "p", "m", b"")).await;
    probe.statuses(1).await;
    let grown = resident().saturating_sub(before);
    assert!(grown < 200 * 200_000, "memory grew by {grown} bytes");
}

#[tokio::test]
async fn idle_connections_hold_no_buffers() {
    const COUNT: usize = 400;
    let _alone = ALONE.lock().await;
    let node = node().await;
    let _inbox = node.spawn_process("p").unwrap();
    let before = resident();
    let mut peers = Vec::new();
    for _ in 0..COUNT {
        let mut peer = Raw::connect(&node).await;
        peer.say(post(FROM, "p", "m", &[b'x'; 50_000])).await;
        peer.statuses(1).await;
        peers.push(peer);
    }
    let grown = resident().saturating_sub(before);
    // 50,000 bytes came on each connection, and wait in the mailbox.
    assert!(grown < COUNT * (50_000 + 12_000), "memory grew by {} bytes for each connection", grown / COUNT);
}
