//! Three members on real sockets and disks.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use libprocess::{Config, Node};
use state_store::{Log, LogConfig, LogStorage, State};

async fn member(path: PathBuf) -> (Node, Log) {
    let node = Node::bind(Config::loopback()).await.expect("a node");
    let config = LogConfig { path, quorum: 2, auto_initialize: true };
    let log = Log::start(node.clone(), config).await.expect("opens");
    (node, log)
}

fn introduce(logs: &[&Log]) {
    let peers: BTreeSet<_> = logs.iter().map(|log| log.replica().clone()).collect();
    logs.iter().for_each(|log| log.set_peers(peers.clone()));
}

async fn recovered(log: &Log) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !log.status().recovered {
        assert!(Instant::now() < deadline, "the replica does not vote");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

// upstream: RecoverTest.AutoInitialization
// upstream: LogTest.WriteRead
#[tokio::test(flavor = "multi_thread")]
async fn what_a_quorum_has_stored_survives_its_writer_and_reaches_a_member_without_a_disk() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let (first_node, first) = member(path("first")).await;
    let (_second_node, second) = member(path("second")).await;
    let (third_node, third) = member(path("third")).await;
    introduce(&[&first, &second, &third]);
    for log in [&first, &second, &third] {
        recovered(log).await;
    }
    let mut writer = State::new(LogStorage::new(first.clone()));
    let mut variable = writer.fetch("registry").await.expect("fetched");
    for number in 0..50 {
        variable = writer.store(variable.mutate(format!("value {number}"))).await.expect("stored").expect("the only writer");
        writer.truncate().await.expect("truncated");
    }

    // Another one takes over while the first still lives: the first must not store any more.
    let mut successor = State::new(LogStorage::new(second.clone()));
    let present = successor.fetch("registry").await.expect("fetched");
    assert_eq!(&present.value()[..], b"value 49");
    let present = successor.store(present.mutate("of the successor")).await.expect("stored").expect("the only writer");
    assert_eq!(writer.store(variable.mutate("too late")).await.expect("answered"), None);
    assert_eq!(&writer.fetch("registry").await.expect("fetched").value()[..], b"of the successor");

    // The first is gone; two are a quorum, and the first is not: the next store settles what was begun.
    first_node.shutdown();
    drop((writer, first));
    introduce(&[&second, &third]);
    let again = successor.fetch("registry").await.expect("fetched");
    assert_eq!(again, present);
    let stored = loop {
        let again = successor.fetch("registry").await.expect("fetched");
        // Lost to the election of the first: as good as any, the next one is won.
        if let Some(stored) = successor.store(again.mutate("without the first")).await.expect("stored") {
            break stored;
        }
    };

    // A member whose disk is empty catches up, and then makes the quorum with the one that is left.
    let (_fresh_node, fresh) = member(path("fresh")).await;
    introduce(&[&second, &third, &fresh]);
    recovered(&fresh).await;
    third_node.shutdown();
    drop(third);
    introduce(&[&second, &fresh]);
    let mut last = State::new(LogStorage::new(fresh));
    assert_eq!(last.fetch("registry").await.expect("fetched"), stored);
    assert!(last.store(stored.mutate("last")).await.expect("stored").is_some());
}

#[tokio::test]
async fn variables_are_named_versioned_and_forgotten() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::bind(Config::loopback()).await.expect("a node");
    let config = LogConfig { path: directory.path().to_owned(), quorum: 1, auto_initialize: true };
    let log = Log::start(node, config).await.expect("opens");
    let mut state = State::new(LogStorage::new(log.clone()));
    // upstream: LogStateTest.FetchAndStoreAndFetch
    let empty = state.fetch("name").await.expect("fetched");
    assert!(empty.value().is_empty());
    let first = state.store(empty.mutate("one")).await.expect("stored").expect("the first");
    // upstream: LogStateTest.FetchAndStoreAndStoreFailAndFetch
    assert_eq!(state.store(empty.mutate("two")).await.expect("answered"), None);
    // upstream: LogStateTest.Names
    let other = state.fetch("other").await.expect("fetched");
    state.store(other.mutate("x")).await.expect("stored").expect("the first");
    assert_eq!(state.names().await.expect("names"), ["name", "other"]);
    state.truncate().await.expect("truncated");
    // upstream: LogStateTest.FetchAndStoreAndExpungeAndExpunge
    assert!(state.expunge(&first).await.expect("expunged"));
    assert!(!state.expunge(&first).await.expect("answered"));
    assert_eq!(State::new(LogStorage::new(log)).names().await.expect("names"), ["other"], "another reader sees the same");
}
