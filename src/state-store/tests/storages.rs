//! Variables behave alike in a log and in a directory, and outlive whoever wrote them.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use libprocess::{Config, Node};
use state_store::state::Storage;
use state_store::{LevelDbStorage, Log, LogConfig, LogStorage, State, StateError};

/// A new log of one replica.
async fn log(path: PathBuf) -> Log {
    let node = Node::bind(Config::loopback()).await.expect("a node");
    Log::start(node, LogConfig { path, quorum: 1, auto_initialize: true }).await.expect("opens")
}

// upstream: LevelDBStateTest.FetchAndStoreAndFetch
// upstream: LevelDBStateTest.FetchAndStoreAndStoreFailAndFetch
// upstream: LevelDBStateTest.FetchAndStoreAndExpungeAndExpunge
// upstream: LevelDBStateTest.FetchAndStoreAndExpungeAndStoreAndFetch
// upstream: LevelDBStateTest.Names
async fn has_named_versioned_variables<S: Storage>(storage: S) {
    let mut state = State::new(storage);
    assert_eq!(state.names().await.expect("names"), [""; 0]);
    let empty = state.fetch("name").await.expect("fetched");
    assert!(empty.value().is_empty());
    let first = state.store(empty.mutate("one")).await.expect("stored").expect("nobody else writes");
    assert_eq!(state.fetch("name").await.expect("fetched"), first);
    assert_eq!(state.store(empty.mutate("two")).await.expect("answered"), None, "the version is an old one");
    let second = state.store(first.mutate("two")).await.expect("stored").expect("nobody else writes");
    assert!(!state.expunge(&first).await.expect("answered"), "the version is an old one");
    let other = state.fetch("an/other").await.expect("fetched");
    state.store(other.mutate("")).await.expect("stored").expect("nobody else writes");
    assert_eq!(state.names().await.expect("names"), ["an/other", "name"]);
    assert!(state.expunge(&second).await.expect("expunged"));
    assert!(!state.expunge(&second).await.expect("answered"), "it is gone");
    assert_eq!(state.names().await.expect("names"), ["an/other"]);
    assert!(state.store(second.mutate("three")).await.expect("answered").is_some(), "a version of nothing is as good as none");
    state.truncate().await.expect("truncated");
    assert_eq!(&state.fetch("name").await.expect("fetched").value()[..], b"three");
}

#[tokio::test]
async fn a_log_has_variables() {
    let directory = tempfile::tempdir().unwrap();
    has_named_versioned_variables(LogStorage::with_diffs(log(directory.path().to_owned()).await, 3)).await;
}

#[tokio::test]
async fn a_directory_has_variables_which_are_there_again_when_it_is_opened_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("state");
    has_named_versioned_variables(LevelDbStorage::open(path.clone())).await;
    // The thread of the first may not have let go yet.
    let deadline = Instant::now() + Duration::from_secs(30);
    let names = loop {
        match State::new(LevelDbStorage::open(path.clone())).names().await {
            Err(error) if error.to_string().contains("locked") && Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            names => break names,
        }
    };
    assert_eq!(names.expect("names"), ["an/other", "name"]);
}

#[tokio::test]
async fn a_directory_that_cannot_be_used_says_so_at_every_use() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, "text").expect("written");
    let missing = directory.path().join("no/such");
    for (path, reason) in [(&file, "LOCK: Not a directory"), (&missing, "LOCK: No such file or directory")] {
        let mut state = State::new(LevelDbStorage::open(path.clone()));
        for _ in 0..2 {
            let Err(StateError::Storage(text)) = state.fetch("name").await else { panic!("{path:?} was opened") };
            assert!(text.contains(reason), "{text}");
        }
    }
    assert!(!missing.exists());
    let mut first = State::new(LevelDbStorage::open(directory.path().join("state")));
    first.names().await.expect("opened");
    let second = State::new(LevelDbStorage::open(directory.path().join("state"))).names().await;
    assert!(second.is_err_and(|error| error.to_string().contains("locked")));
}

// upstream: LogStateTest.Diff
#[tokio::test]
async fn a_long_value_that_changes_little_costs_little_and_is_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let log = log(directory.path().to_owned()).await;
    let mut state = State::new(LogStorage::with_diffs(log.clone(), 3));
    let mut variable = state.fetch("name").await.expect("fetched");
    let text = |number: usize| format!("{}{number}{}", "a".repeat(5_000), "b".repeat(5_000));
    for number in 0..6 {
        variable = state.store(variable.mutate(text(number))).await.expect("stored").expect("nobody else writes");
    }
    let (from, to) = (log.beginning().await.expect("known"), log.ending().await.expect("known"));
    let sizes: Vec<bool> = log.read(from, to).await.expect("read").iter().map(|(_, entry)| entry.len() > 10_000).collect();
    assert_eq!(sizes, [true, false, false, false, true, false]);
    let mut another = State::new(LogStorage::new(log));
    assert_eq!(another.fetch("name").await.expect("fetched"), variable);
}

/// Stores a long value that ends in `end`.
async fn store(state: &mut State<LogStorage>, name: &str, end: &str) {
    let variable = state.fetch(name).await.expect("fetched");
    let value = format!("{}{end}", "x".repeat(1000));
    state.store(variable.mutate(value)).await.expect("stored").expect("nobody else writes");
}

#[tokio::test]
async fn a_difference_is_never_left_without_its_whole_value() {
    let directory = tempfile::tempdir().unwrap();
    let log = log(directory.path().to_owned()).await;
    let mut state = State::new(LogStorage::with_diffs(log.clone(), 1));
    // Whole, difference, whole, and whole again: what is needed begins between the first two.
    store(&mut state, "other", "0").await;
    let other = state.fetch("other").await.expect("fetched");
    store(&mut state, "name", "1").await;
    store(&mut state, "last", "1").await;
    store(&mut state, "name", "2").await;
    store(&mut state, "name", "3").await;
    assert!(state.expunge(&other).await.expect("expunged"));
    state.truncate().await.expect("truncated");
    let beginning = log.beginning().await.expect("known");
    assert_eq!(beginning, 2, "the first value of 'name', at 2, is as old as its difference at 4");

    // As 1.11.0 truncates: the difference at 4 stays alone.
    let elected = log.elect().await.expect("answered").expect("elected");
    log.truncate(elected.term, 3).await.expect("answered").expect("truncated");
    let mut reader = State::new(LogStorage::new(log));
    assert_eq!(reader.names().await.expect("names"), ["last", "name"]);
    assert!(reader.fetch("name").await.expect("fetched").value().ends_with(b"x3"));
}
