use std::path::Path;

use libprocess::{Config, Node};
use master_core::Event;
use master_core::registrar::VARIABLE;
use proto::mesos::internal::Registry;
use proto::mesos::internal::state::Operation;
use proto::mesos::{SlaveId, SlaveInfo};
use state_store::{LogConfig, LogStorage, State};

use super::*;
use crate::shell::Input;

async fn storage(path: &Path) -> (Node, Storage) {
    let node = Node::bind(Config::loopback()).await.expect("a node");
    let config = LogConfig { path: path.to_owned(), quorum: 1, auto_initialize: true };
    let log = Log::start(node.clone(), config).await.expect("opens");
    let seconds = stout::Duration::from_secs;
    (node, Storage::Log { log, fetch_timeout: seconds(30), store_timeout: seconds(30) })
}

fn master(id: &str) -> MasterInfo {
    MasterInfo { id: id.to_owned(), ip: 1, port: 5050, ..MasterInfo::default() }
}

fn admit(id: u64) -> RegistryOperation {
    let info = SlaveInfo { id: Some(SlaveId { value: id.to_string() }), hostname: "host".to_owned(), ..SlaveInfo::default() };
    RegistryOperation::AdmitSlave(Box::new(info))
}

async fn next(inbox: &mut mpsc::Receiver<Input>) -> Input {
    let limit = std::time::Duration::from_secs(60);
    tokio::time::timeout(limit, inbox.recv()).await.expect("an answer in time").expect("an answer")
}

fn agents(registry: &Registry) -> usize {
    registry.slaves.as_ref().map_or(0, |slaves| slaves.slaves.len())
}

async fn recovered(registrar: &Registrar, id: &str) -> (mpsc::Receiver<Input>, Registry) {
    let (inputs, mut inbox) = mpsc::channel(1024);
    registrar.recover(master(id), inputs);
    match next(&mut inbox).await {
        Input::Event(Event::RegistryRecovered(registry)) => (inbox, *registry),
        Input::Failed(reason) => panic!("{reason}"),
        _ => panic!("something else"),
    }
}

// upstream: RegistrarTest.Recover
// upstream: RegistrarTest.Admit
#[tokio::test]
async fn the_next_term_reads_what_the_last_one_stored() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, storage) = storage(directory.path()).await;
    let registrar = Registrar::new(storage, None);
    let (mut inbox, first) = recovered(&registrar, "first").await;
    assert_eq!(first, Registry::default());
    assert_eq!(registrar.registry().and_then(|registry| Some(registry.rest.master?.info.id)), Some("first".to_owned()));
    for id in 0..200 {
        registrar.apply(Ticket(id), admit(id % 150));
    }
    let mut refused = 0;
    for id in 0..200 {
        match next(&mut inbox).await {
            Input::Event(Event::RegistryApplied { ticket, result }) => {
                assert_eq!(ticket, Ticket(id), "answers come in order");
                assert_eq!(result.is_ok(), id < 150);
                refused += usize::from(result.is_err());
            }
            _ => panic!("something else"),
        }
    }
    assert_eq!(refused, 50);
    registrar.retire();
    let (_inbox, second) = recovered(&registrar, "second").await;
    assert_eq!(second.master.as_ref().map(|master| master.info.id.as_str()), Some("first"));
    assert_eq!(agents(&second), 150);
}

/// How large the entries of the log are, and how many of them are differences.
async fn entries(log: &Log) -> (Vec<usize>, usize) {
    let (from, to) = (log.beginning().await.expect("open"), log.ending().await.expect("open"));
    let read = log.read(from, to).await.expect("read");
    let differs = |bytes: &bytes::Bytes| proto::decode::<Operation>(bytes.clone()).expect("an operation").diff.is_some();
    (read.iter().map(|(_, bytes)| bytes.len()).collect(), read.iter().filter(|(_, bytes)| differs(bytes)).count())
}

#[tokio::test]
async fn single_changes_are_written_as_differences_with_a_whole_registry_now_and_then() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, storage) = storage(directory.path()).await;
    let Storage::Log { log, .. } = storage.clone() else { unreachable!("a log") };
    let registrar = Registrar::new(storage, None);
    let (mut inbox, _) = recovered(&registrar, "first").await;
    for id in 0..260 {
        registrar.apply(Ticket(id), admit(id));
        assert!(matches!(next(&mut inbox).await, Input::Event(Event::RegistryApplied { result: Ok(true), .. })));
    }
    // Those of little registries are no shorter than all of it.
    let (lengths, differences) = entries(&log).await;
    assert!((20..=MAX_DIFFERENCES).contains(&differences) && differences + 1 >= lengths.len(), "{differences} differences of {}", lengths.len());
    assert!(lengths.iter().skip(1).all(|length| *length < 200), "{lengths:?}");
    let (_inbox, second) = recovered(&registrar, "second").await;
    let ids: Vec<String> = second.slaves.into_iter().flat_map(|slaves| slaves.slaves).filter_map(|slave| Some(slave.info.id?.value)).collect();
    assert_eq!(ids, (0..260).map(|id| id.to_string()).collect::<Vec<_>>());
}

// upstream: RegistrarTest.Abort
#[tokio::test]
async fn a_store_after_another_writer_took_the_log_ends_the_master() {
    let directory = tempfile::tempdir().unwrap();
    let (_node, storage) = storage(directory.path()).await;
    let Storage::Log { log, .. } = storage.clone() else { unreachable!("a log") };
    let registrar = Registrar::new(storage, None);
    let (mut inbox, _) = recovered(&registrar, "first").await;
    // Somebody else stores another version.
    let mut other = State::new(LogStorage::new(log));
    let variable = other.fetch(VARIABLE).await.expect("fetched");
    let value = variable.value().clone();
    assert!(other.store(variable.mutate(value)).await.expect("stored").is_some());
    registrar.apply(Ticket(1), admit(1));
    loop {
        match next(&mut inbox).await {
            Input::Failed(reason) => {
                assert_eq!(reason, "Failed to update registry: version mismatch");
                return;
            }
            Input::Event(Event::RegistryApplied { .. }) => panic!("stored over what it does not know"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_leader_that_leads_no_longer_stops_asking_for_votes() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::bind(Config::loopback()).await.expect("a node");
    // The other two replicas never come.
    let config = LogConfig { path: directory.path().to_owned(), quorum: 2, auto_initialize: true };
    let log = Log::start(node, config).await.expect("opens");
    let hour = stout::Duration::from_hours(1);
    let registrar = Registrar::new(Storage::Log { log, fetch_timeout: hour, store_timeout: hour }, None);
    let (inputs, mut inbox) = mpsc::channel(1);
    registrar.recover(master("first"), inputs);
    assert!(tokio::time::timeout(std::time::Duration::from_millis(50), inbox.recv()).await.is_err());
    registrar.retire();
    let limit = std::time::Duration::from_secs(60);
    assert!(tokio::time::timeout(limit, inbox.recv()).await.expect("it ends").is_none());
}

#[tokio::test]
async fn a_registry_in_memory_begins_empty_each_term() {
    let registrar = Registrar::new(Storage::Memory, None);
    let (mut inbox, _) = recovered(&registrar, "first").await;
    registrar.apply(Ticket(1), admit(1));
    assert!(matches!(next(&mut inbox).await, Input::Event(Event::RegistryApplied { result: Ok(true), .. })));
    assert_eq!(recovered(&registrar, "second").await.1, Registry::default());
}
