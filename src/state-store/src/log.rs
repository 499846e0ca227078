//! One member of the replicated log at work: the core between its disk and the network (upstream: src/log/log.cpp,
//! src/log/network.hpp).
//!
//! The replica is the process `log-replica(1)`, what was agreed on is told by `log-network(1)`, and each question to
//! one member is a process `__req_res__(N)` that ends with the answer. N is random, so only who was asked can answer.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use libprocess::{Node, Upid};
use tokio::sync::{mpsc, oneshot, watch};
use zookeeper::{GroupError, ReplicaGroup};

use crate::leveldb::{Storage, StorageError};

mod actor;
mod hold;
mod senders;

/// Where the log is and who has to agree.
#[derive(Clone, Debug)]
pub struct LogConfig {
    /// The directory, `<work_dir>/replicated_log`; created if it is not there.
    pub path: PathBuf,
    /// How many replicas have to agree. At least 1.
    pub quorum: usize,
    /// Whether empty replicas that are all together may begin a log.
    pub auto_initialize: bool,
}

/// Why the log cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    /// A write failed; the log is silent until it is opened again.
    #[error("{0}")]
    Storage(Arc<StorageError>),
    #[error(transparent)]
    Process(Arc<libprocess::SpawnError>),
    #[error("{0}")]
    Read(#[from] replicated_log::ReadError),
    /// Nothing was written yet.
    #[error("Recovered only 1 position, cannot catch-up")]
    NothingToCatchUp,
    /// The log was shut down.
    #[error("the log is closed")]
    Closed,
}

/// What metrics and operators may ask.
#[derive(Clone, Debug, Default)]
pub struct LogStatus {
    /// Whether this replica votes.
    pub recovered: bool,
    /// How many members the network has, this one included.
    pub ensemble_size: usize,
    /// The write that failed. The replica is silent from then on.
    pub failure: Option<LogError>,
}

/// The time between two elections on this log; who was elected in an earlier one may not write any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term(u64);

/// A won election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elected {
    /// What allows to write.
    pub term: Term,
    /// The last position so far.
    pub position: u64,
}

/// What the actor is asked.
enum Command {
    Elect(oneshot::Sender<Result<Option<Elected>, LogError>>),
    Append(Term, Bytes, oneshot::Sender<Result<Option<u64>, LogError>>),
    Truncate(Term, u64, oneshot::Sender<Result<Option<u64>, LogError>>),
    CatchUp(oneshot::Sender<Result<Option<u64>, LogError>>),
    Read(u64, u64, oneshot::Sender<Result<Vec<(u64, Bytes)>, LogError>>),
    Beginning(oneshot::Sender<u64>),
    Ending(oneshot::Sender<u64>),
    Peers(BTreeSet<Upid>),
}

/// The way to a log. Clones are the same log; it ends with the last of them.
#[derive(Clone)]
pub struct Log {
    commands: mpsc::UnboundedSender<Command>,
    status: watch::Receiver<LogStatus>,
    replica: Upid,
    started_empty: bool,
}

impl Log {
    /// Opens the log and begins to join the others. Waits for the disk, not for the others.
    pub async fn start(node: Node, config: LogConfig) -> Result<Self, LogError> {
        Self::start_held(node, config, None).await
    }

    /// Like [`Log::start`], but the replica stays silent until `release` completes.
    pub async fn start_held(node: Node, config: LogConfig, release: Option<oneshot::Receiver<()>>) -> Result<Self, LogError> {
        let (stored, done) = mpsc::unbounded_channel();
        let path = config.path.clone();
        let open = move || Storage::open(&path, move |result| drop(stored.send(result)));
        let opened = tokio::task::spawn_blocking(open).await.map_err(|_| LogError::Closed)?;
        let (storage, restored) = opened.map_err(|error| LogError::Storage(Arc::new(error)))?;
        let started_empty = restored.status() == proto::mesos::internal::log::metadata::Status::Empty;
        let (commands, inbox) = mpsc::unbounded_channel();
        let (published, status) = watch::channel(LogStatus { recovered: false, ensemble_size: 1, failure: None });
        let replica = actor::spawn(node, &config, storage, restored, (inbox, release), done, published)
            .map_err(|error| LogError::Process(Arc::new(error)))?;
        Ok(Self { commands, status, replica, started_empty })
    }

    /// Whether the replica had never taken part in a log when it was opened.
    pub fn started_empty(&self) -> bool {
        self.started_empty
    }

    /// The address of this replica, as it is announced to the others.
    pub fn replica(&self) -> &Upid {
        &self.replica
    }

    /// What is known now.
    pub fn status(&self) -> LogStatus {
        self.status.borrow().clone()
    }

    /// These replicas form the network, with this one.
    pub fn set_peers(&self, peers: BTreeSet<Upid>) {
        let _ = self.commands.send(Command::Peers(peers));
    }

    /// Takes part in a group of replicas: makes this one known and follows the others. Ends with the group.
    pub async fn join(&self, group: &ReplicaGroup) -> GroupError {
        let mut replicas = group.watch();
        let follow = async {
            while let Some(found) = replicas.recv().await {
                match found {
                    Ok(peers) => self.set_peers(peers),
                    Err(error) => return error,
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            error = group.join(&self.replica) => error,
            error = follow => error,
        }
    }

    /// Waits until the replica votes: before that its log may be behind.
    pub async fn recovered(&self) -> Result<(), LogError> {
        self.status.clone().wait_for(|status| status.recovered).await.map(|_| ()).map_err(|_| LogError::Closed)
    }

    /// Waits until a write has failed, and returns its error. A slow write is no failure, and neither is one into the reserve.
    pub async fn failed(&self) -> LogError {
        let mut status = self.status.clone();
        let failed = status.wait_for(|status| status.failure.is_some()).await;
        failed.ok().and_then(|status| status.failure.clone()).unwrap_or(LogError::Closed)
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Result<T, LogError> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).map_err(|_| LogError::Closed)?;
        answered.await.map_err(|_| LogError::Closed)
    }

    /// Becomes the writer, or none if another was faster. Waits until the replica votes.
    pub async fn elect(&self) -> Result<Option<Elected>, LogError> {
        self.ask(Command::Elect).await?
    }

    /// Writes an entry; its position, or none if another writes now.
    pub async fn append(&self, term: Term, bytes: Bytes) -> Result<Option<u64>, LogError> {
        self.ask(|answer| Command::Append(term, bytes, answer)).await?
    }

    /// Gives up what is before a position; answers as [`Log::append`].
    pub async fn truncate(&self, term: Term, to: u64) -> Result<Option<u64>, LogError> {
        self.ask(|answer| Command::Truncate(term, to, answer)).await?
    }

    /// Learns what the others have written, without being the writer. Gives the last position that can be read then:
    /// one less than there are, since the last may be about to be written.
    pub async fn catch_up(&self) -> Result<u64, LogError> {
        self.ask(Command::CatchUp).await??.ok_or(LogError::NothingToCatchUp)
    }

    /// The entries between two positions, both included.
    pub async fn read(&self, from: u64, to: u64) -> Result<Vec<(u64, Bytes)>, LogError> {
        self.ask(|answer| Command::Read(from, to, answer)).await?
    }

    /// The first position that is not truncated.
    pub async fn beginning(&self) -> Result<u64, LogError> {
        self.ask(Command::Beginning).await
    }

    /// The last position that this replica knows.
    pub async fn ending(&self) -> Result<u64, LogError> {
        self.ask(Command::Ending).await
    }
}

/// Numbers for addresses, and back.
#[derive(Default)]
struct Addresses {
    numbers: HashMap<Upid, u64>,
    addresses: HashMap<u64, Upid>,
}

impl Addresses {
    fn number(&mut self, upid: &Upid) -> u64 {
        let next = self.numbers.len() as u64;
        let number = *self.numbers.entry(upid.clone()).or_insert(next);
        self.addresses.entry(number).or_insert_with(|| upid.clone());
        number
    }

    fn address(&self, number: u64) -> Option<&Upid> {
        self.addresses.get(&number)
    }
}
