//! Variables in the replicated log (upstream: src/state/log.cpp): the I/O around [`Variables`].

use std::time::Duration;

use bytes::Bytes;
use proto::mesos::internal::state::Entry;
use replicated_log::svndiff;
use replicated_log::variables::{Change, Variables};

use super::{StateError, Storage};
use crate::log::{Log, Term};

/// Lost elections are tried again after this and up to as much more.
const RETRY: Duration = Duration::from_millis(100);

/// Variables in a log.
pub struct LogStorage {
    log: Log,
    diffs_between_snapshots: usize,
    term: Option<Term>,
    variables: Variables,
}

impl LogStorage {
    /// Writes whole values only.
    pub fn new(log: Log) -> Self {
        Self::with_diffs(log, 0)
    }

    /// Writes up to so many differences between whole values, where they are shorter.
    pub fn with_diffs(log: Log, diffs_between_snapshots: usize) -> Self {
        Self { log, diffs_between_snapshots, term: None, variables: Variables::default() }
    }

    /// Becomes the writer and reads what it has not read.
    async fn start(&mut self) -> Result<(), StateError> {
        if self.term.is_some() {
            return Ok(());
        }
        let elected = loop {
            if let Some(elected) = self.log.elect().await? {
                break elected;
            }
            let spread = uuid::Uuid::new_v4().as_u64_pair().0 % 100;
            tokio::time::sleep(RETRY + Duration::from_millis(spread)).await;
        };
        let beginning = self.log.beginning().await?;
        let entries = self.log.read(self.variables.first_to_read(beginning), elected.position).await?;
        self.variables.read(beginning, entries)?;
        self.term = Some(elected.term);
        Ok(())
    }

    /// The difference to the present value, if one may be written and is shorter than the new one.
    fn difference(&self, entry: &Entry) -> Result<Option<Vec<u8>>, StateError> {
        if self.variables.differences(&entry.name).is_none_or(|count| count >= self.diffs_between_snapshots) {
            return Ok(None);
        }
        let difference = self.variables.get(&entry.name)?.map(|present| svndiff::diff(&present.value, &entry.value));
        Ok(difference.filter(|difference| difference.len() < entry.value.len()))
    }

    async fn append(&mut self, change: Change) -> Result<bool, StateError> {
        // If this is given up half-way, the next use begins with an election, which settles what was written.
        let Some(term) = self.term.take() else { return Ok(false) };
        let Some(position) = self.log.append(term, change.encode()).await? else { return Ok(false) };
        self.term = Some(term);
        self.variables.appended(position, change);
        Ok(true)
    }
}

impl Storage for LogStorage {
    async fn get(&mut self, name: &str) -> Result<Option<Entry>, StateError> {
        self.start().await?;
        Ok(self.variables.get(name)?)
    }

    async fn set(&mut self, entry: &Entry, replaces: &Bytes) -> Result<bool, StateError> {
        self.start().await?;
        if self.variables.version(&entry.name).is_some_and(|version| version != replaces) {
            return Ok(false);
        }
        let change = match self.difference(entry)? {
            Some(difference) => Change::Difference(Entry { value: difference.into(), ..entry.clone() }),
            None => Change::Snapshot(entry.clone()),
        };
        self.append(change).await
    }

    async fn expunge(&mut self, entry: &Entry) -> Result<bool, StateError> {
        self.start().await?;
        if self.variables.version(&entry.name) != Some(&entry.uuid) {
            return Ok(false);
        }
        self.append(Change::Expunge(entry.name.clone())).await
    }

    async fn names(&mut self) -> Result<Vec<String>, StateError> {
        self.start().await?;
        Ok(self.variables.names())
    }

    async fn truncate(&mut self) -> Result<(), StateError> {
        let Some(to) = self.variables.truncation() else { return Ok(()) };
        let Some(term) = self.term.take() else { return Ok(()) };
        if let Some(position) = self.log.truncate(term, to).await? {
            self.term = Some(term);
            self.variables.truncated(position, to);
        }
        Ok(())
    }
}
