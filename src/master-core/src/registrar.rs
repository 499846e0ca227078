//! The registrar's decisions for one term of one leader, without I/O (upstream: src/master/registrar.cpp).
//!
//! ```text
//! fetch ──▶ store who leads ──▶ truncate ──▶ idle ──▶ store a batch ──▶ answer ──▶ (snapshot) ──▶ truncate ──▶ idle
//! ```
//!
//! One store is in flight at a time. Operations that arrive meanwhile are applied in order to one copy, and answered
//! only after that copy is stored. A failed store ends the term, because the log's content is then unknown.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use proto::mesos::MasterInfo;
use proto::mesos::internal::Registry;
use replicated_log::variables::Change;

use self::versions::Versions;
use crate::ids::Ticket;
use crate::registry::{Contents, OperationError, RegistryOperation};

mod versions;

pub use versions::VARIABLE;

/// The default of [`LogOptions::max_differences`].
pub const MAX_DIFFERENCES: usize = 100;

/// How a registry in the replicated log is accessed.
#[derive(Clone, Copy, Debug)]
pub struct LogOptions {
    /// `--registry_fetch_timeout`.
    pub fetch_timeout: stout::Duration,
    /// `--registry_store_timeout`.
    pub store_timeout: stout::Duration,
    /// The number of differences after which the whole registry is written again.
    pub max_differences: usize,
    /// A random number for this term, from which version UUIDs and backoffs are derived.
    pub seed: u128,
}

/// The log as a newly elected writer reads it.
#[derive(Clone, Debug)]
pub struct LogEntries {
    /// The first position that is not truncated.
    pub beginning: u64,
    /// All appended entries, with their positions.
    pub entries: Vec<(u64, Bytes)>,
}

/// A request to the log. Each request cancels the previous one, whose response must not be delivered.
#[derive(Clone, Debug)]
pub enum Request {
    /// After this delay, become the writer and read the log. Answered by [`Event::Elected`].
    Elect(Duration),
    /// Answered by [`Event::Written`].
    Append(Bytes),
    /// Answered by [`Event::Written`].
    Truncate(u64),
}

/// An input of [`Registrar::handle`].
#[derive(Clone, Debug)]
pub enum Event {
    /// The first event: read the registry and record this leader in it.
    Recover(Box<MasterInfo>),
    /// Operations from the master's `ApplyRegistry` effects.
    Apply(Vec<(Ticket, RegistryOperation)>),
    /// `None` if the election was lost.
    Elected(Option<LogEntries>),
    /// The position of the entry, or `None` if another writer was elected.
    Written(Option<u64>),
    /// The request failed.
    LogFailed(String),
    /// The last [`Effect::Deadline`] has passed.
    TimedOut,
}

/// An output of [`Registrar::handle`], to be carried out in order.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Deliver [`Event::TimedOut`] after this time. Replaces the previous deadline.
    Deadline(Duration),
    Log(Request),
    /// The registry was read and has this many bytes.
    Fetched(usize),
    /// A batch of operations is durable.
    Stored,
    /// Show [`Registrar::registry`] to readers.
    Publish,
    /// Deliver this to the master: `RegistryRecovered` once, then one `RegistryApplied` for each operation.
    Answer(crate::Event),
    /// Truncation failed. The next store finds out whether the log is still usable.
    NotTruncated(String),
    /// The term is over, and the master must stop leading.
    Failed(String),
}

#[derive(Debug)]
struct Batch {
    updated: Contents,
    results: Vec<(Ticket, Result<bool, OperationError>)>,
}

#[derive(Debug)]
enum Job {
    Idle,
    Fetch(Box<MasterInfo>),
    /// Without a batch, the unchanged registry is written whole. The change is set once it is being appended.
    Store(Option<Box<Batch>>, Option<Change>),
    Truncate(u64),
    Failed,
}

/// The registrar of one term.
#[derive(Debug)]
pub struct Registrar {
    /// `None` for a registry in memory.
    log: Option<Versions>,
    registry: Contents,
    /// The registry as it was fetched, until the master is told.
    recovered: Option<Box<Registry>>,
    queue: Vec<(Ticket, RegistryOperation)>,
    job: Job,
    effects: Vec<Effect>,
}

impl Registrar {
    /// Without `log`, the registry is kept in memory and starts empty.
    pub fn new(log: Option<LogOptions>) -> Self {
        Self {
            log: log.map(Versions::new),
            registry: Contents::default(),
            recovered: None,
            queue: Vec::new(),
            job: Job::Idle,
            effects: Vec::new(),
        }
    }

    /// The last version that was stored.
    pub fn registry(&self) -> &Contents {
        &self.registry
    }

    /// Applies one event.
    pub fn handle(&mut self, event: Event) -> Vec<Effect> {
        let result = match event {
            _ if matches!(self.job, Job::Failed) => Ok(()),
            Event::Recover(info) => self.fetch(info),
            Event::Apply(operations) => {
                self.queue.extend(operations);
                Ok(())
            }
            Event::Elected(entries) => self.elected(entries),
            Event::Written(position) => self.written(position),
            Event::LogFailed(reason) => Err(reason),
            Event::TimedOut => self.timed_out(),
        };
        if let Err(reason) = result {
            self.fail(reason);
        }
        if let Err(reason) = self.start_next() {
            self.fail(reason);
        }
        std::mem::take(&mut self.effects)
    }

    fn fetch(&mut self, info: Box<MasterInfo>) -> Result<(), String> {
        let Some(log) = &self.log else {
            return self.fetched(Registry::default(), info);
        };
        self.effects.extend([
            Effect::Deadline(log.options.fetch_timeout.to_std()),
            Effect::Log(Request::Elect(Duration::ZERO)),
        ]);
        self.job = Job::Fetch(info);
        Ok(())
    }

    fn fetched(&mut self, registry: Registry, info: Box<MasterInfo>) -> Result<(), String> {
        self.effects.push(Effect::Fetched(registry.encoded_len()));
        self.registry = registry.clone().into();
        self.recovered = Some(Box::new(registry));
        let mut updated = self.registry.clone();
        RegistryOperation::Recover(info)
            .apply(&mut updated)
            .map_err(|error| error.to_string())?;
        self.store(Some(Box::new(Batch {
            updated,
            results: Vec::new(),
        })))
    }

    fn elected(&mut self, entries: Option<LogEntries>) -> Result<(), String> {
        let (Some(log), Job::Fetch(_) | Job::Store(_, None)) = (&mut self.log, &self.job) else {
            return Ok(());
        };
        let Some(entries) = entries else {
            self.effects
                .push(Effect::Log(Request::Elect(log.backoff())));
            return Ok(());
        };
        log.read(entries)?;
        match &self.job {
            Job::Fetch(info) => {
                let registry = log.fetch()?;
                self.fetched(registry, info.clone())
            }
            _ => self.append(),
        }
    }

    /// When idle: reports the end of recovery, then stores everything that is queued as one batch.
    fn start_next(&mut self) -> Result<(), String> {
        if !matches!(self.job, Job::Idle) {
            return Ok(());
        }
        if let Some(registry) = self.recovered.take() {
            // In this order: a reader that sees the registry may rely on a master that accepts calls.
            self.effects.extend([
                Effect::Answer(crate::Event::RegistryRecovered(registry)),
                Effect::Publish,
            ]);
        }
        if self.queue.is_empty() {
            return Ok(());
        }
        let mut updated = self.registry.clone();
        let results: Vec<_> = self
            .queue
            .drain(..)
            .map(|(ticket, operation)| (ticket, operation.apply(&mut updated)))
            .collect();
        if results.iter().any(|(_, result)| matches!(result, Ok(true))) {
            return self.store(Some(Box::new(Batch { updated, results })));
        }
        self.answer(results);
        Ok(())
    }

    fn store(&mut self, batch: Option<Box<Batch>>) -> Result<(), String> {
        let Some(log) = &self.log else {
            return self.stored(batch);
        };
        self.effects
            .push(Effect::Deadline(log.options.store_timeout.to_std()));
        self.job = Job::Store(batch, None);
        if log.is_writer {
            return self.append();
        }
        self.effects
            .push(Effect::Log(Request::Elect(Duration::ZERO)));
        Ok(())
    }

    fn append(&mut self) -> Result<(), String> {
        let (Some(log), Job::Store(batch, appending)) = (&mut self.log, &mut self.job) else {
            return Ok(());
        };
        let change = log.next(&self.registry, batch.as_ref().map(|batch| &batch.updated))?;
        self.effects
            .push(Effect::Log(Request::Append(change.encode())));
        *appending = Some(change);
        Ok(())
    }

    fn written(&mut self, position: Option<u64>) -> Result<(), String> {
        let Some(log) = &mut self.log else {
            return Ok(());
        };
        match (std::mem::replace(&mut self.job, Job::Idle), position) {
            (Job::Store(batch, Some(change)), Some(position)) => {
                log.appended(position, change);
                return self.stored(batch);
            }
            (Job::Store(_, Some(_)), None) => return Err(versions::MISMATCH.to_owned()),
            (Job::Truncate(to), Some(position)) => log.variables.truncated(position, to),
            (Job::Truncate(_), None) => log.is_writer = false,
            (job, _) => self.job = job,
        }
        Ok(())
    }

    /// Answers first, and only then compacts the log.
    fn stored(&mut self, batch: Option<Box<Batch>>) -> Result<(), String> {
        if let Some(batch) = batch {
            self.registry = batch.updated;
            self.effects.push(Effect::Stored);
            self.answer(batch.results);
        }
        let Some(log) = &self.log else { return Ok(()) };
        if log.needs_snapshot(&self.registry) {
            return self.store(None);
        }
        if let Some(to) = log.variables.truncation() {
            self.effects.extend([
                Effect::Deadline(log.options.store_timeout.to_std()),
                Effect::Log(Request::Truncate(to)),
            ]);
            self.job = Job::Truncate(to);
        }
        Ok(())
    }

    fn answer(&mut self, results: Vec<(Ticket, Result<bool, OperationError>)>) {
        if !results.is_empty() {
            self.effects.push(Effect::Publish);
        }
        let answer =
            |(ticket, result)| Effect::Answer(crate::Event::RegistryApplied { ticket, result });
        self.effects.extend(results.into_iter().map(answer));
    }

    fn timed_out(&self) -> Result<(), String> {
        let Some(log) = &self.log else { return Ok(()) };
        let (what, limit) = match self.job {
            Job::Idle | Job::Failed => return Ok(()),
            Job::Fetch(_) => ("fetch", log.options.fetch_timeout),
            Job::Store(..) => ("store", log.options.store_timeout),
            Job::Truncate(_) => ("truncate", log.options.store_timeout),
        };
        Err(format!("Failed to perform {what} within {limit}"))
    }

    fn fail(&mut self, reason: String) {
        const RECOVERY: &str = "Recovery failed: Failed to recover registrar";
        let reason = match (std::mem::replace(&mut self.job, Job::Failed), &mut self.log) {
            (Job::Truncate(_), Some(log)) => {
                // The next store starts with an election, which settles what was written.
                log.is_writer = false;
                self.job = Job::Idle;
                return self.effects.push(Effect::NotTruncated(reason));
            }
            (Job::Fetch(_), _) => format!("{RECOVERY}: {reason}"),
            _ if self.recovered.is_some() => format!(
                "{RECOVERY}: Failed to persist MasterInfo: Failed to update registry: {reason}"
            ),
            _ => format!("Failed to update registry: {reason}"),
        };
        self.effects.push(Effect::Failed(reason));
    }
}
