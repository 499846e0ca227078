//! Named, versioned variables stored as operations in the log (upstream: src/state/log.cpp).
//!
//! A value is written whole as a snapshot, optionally followed by differences. Everything before the oldest snapshot
//! that is still needed can be truncated. [`Variables`] tracks this without I/O; its owner reads and writes the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use proto::mesos::internal::state::{Entry, Operation, operation};

use crate::svndiff;

/// The log does not contain valid variables.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VariablesError {
    /// An entry of the log is not an operation on variables.
    #[error("Failed to deserialize Operation at position {position} of the log: {reason}")]
    Operation { position: u64, reason: String },
    /// A difference does not apply to the value before it.
    #[error("Failed to apply the diff at position {position} of the log")]
    Diff { position: u64 },
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// A new version with its whole value.
    Snapshot(Entry),
    /// A new version whose value is a difference in the format of [`svndiff`].
    Difference(Entry),
    /// Removes the variable of this name.
    Expunge(String),
}

impl Change {
    /// The bytes to append to the log.
    pub fn encode(&self) -> Bytes {
        let mut operation = Operation::default();
        let kind = match self.clone() {
            Self::Snapshot(entry) => {
                operation.snapshot = Some(operation::Snapshot { entry });
                operation::Type::Snapshot
            }
            Self::Difference(entry) => {
                operation.diff = Some(operation::Diff { entry });
                operation::Type::Diff
            }
            Self::Expunge(name) => {
                operation.expunge = Some(operation::Expunge { name });
                operation::Type::Expunge
            }
        };
        operation.r#type = kind.into();
        operation.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<Self, String> {
        let operation: Operation = proto::decode(bytes).map_err(|error| error.to_string())?;
        let kind = operation::Type::try_from(operation.r#type).map_err(|_| "unknown operation")?;
        let change = match kind {
            operation::Type::Snapshot => operation
                .snapshot
                .map(|snapshot| Self::Snapshot(snapshot.entry)),
            operation::Type::Diff => operation.diff.map(|diff| Self::Difference(diff.entry)),
            operation::Type::Expunge => {
                operation.expunge.map(|expunge| Self::Expunge(expunge.name))
            }
        };
        change.ok_or_else(|| "it is incomplete".to_owned())
    }
}

#[derive(Debug)]
struct Snapshot {
    /// The position of the whole value.
    position: u64,
    /// The current version, with the value of the snapshot.
    entry: Entry,
    /// The differences since the snapshot, in order, with their positions.
    differences: Vec<(u64, Bytes)>,
}

/// The variables in the part of a log that was read or written so far.
#[derive(Debug, Default)]
pub struct Variables {
    /// The last position that was read or written.
    index: Option<u64>,
    truncated: u64,
    snapshots: BTreeMap<String, Snapshot>,
    /// For each replaced snapshot that had differences: its position and that of its last difference.
    replaced: Vec<(u64, u64)>,
}

impl Variables {
    /// The position from which a log that starts at `beginning` must be read.
    pub fn first_to_read(&self, beginning: u64) -> u64 {
        self.index.map_or(beginning, |index| index.max(beginning))
    }

    /// Applies the entries of a log that starts at `beginning`, skipping those that are already known.
    pub fn read(
        &mut self,
        beginning: u64,
        entries: Vec<(u64, Bytes)>,
    ) -> Result<(), VariablesError> {
        if self.index.is_none_or(|index| index < beginning) {
            // The entries that were truncated unread may have removed variables.
            *self = Self {
                truncated: beginning,
                ..Self::default()
            };
        }
        // 1.11.0 truncates a replaced snapshot and leaves its differences. They are an error only if no snapshot follows.
        let mut baseless = BTreeMap::new();
        for (position, bytes) in entries {
            if self.index.is_some_and(|index| position <= index) {
                continue;
            }
            let change = Change::decode(bytes)
                .map_err(|reason| VariablesError::Operation { position, reason })?;
            match &change {
                Change::Snapshot(Entry { name, .. }) | Change::Expunge(name) => {
                    baseless.remove(name);
                }
                Change::Difference(entry) if self.snapshots.contains_key(&entry.name) => {}
                Change::Difference(entry) => {
                    baseless.insert(entry.name.clone(), position);
                }
            }
            self.appended(position, change);
        }
        match baseless.into_values().next() {
            Some(position) => {
                self.index = None;
                Err(VariablesError::Diff { position })
            }
            None => Ok(()),
        }
    }

    /// Records a change that the log holds at `position`.
    pub fn appended(&mut self, position: u64, change: Change) {
        self.index = self.index.max(Some(position));
        match change {
            Change::Snapshot(entry) => {
                self.forget(&entry.name);
                self.snapshots.insert(
                    entry.name.clone(),
                    Snapshot {
                        position,
                        entry,
                        differences: Vec::new(),
                    },
                );
            }
            Change::Difference(entry) => {
                if let Some(snapshot) = self.snapshots.get_mut(&entry.name) {
                    snapshot.differences.push((position, entry.value));
                    snapshot.entry.uuid = entry.uuid;
                }
            }
            Change::Expunge(name) => self.forget(&name),
        }
    }

    fn forget(&mut self, name: &str) {
        let Some(before) = self.snapshots.remove(name) else {
            return;
        };
        if let Some((last, _)) = before.differences.last() {
            self.replaced.push((before.position, *last));
        }
    }

    /// The current version and value of a variable. Each difference since its snapshot costs a copy of the value.
    pub fn get(&self, name: &str) -> Result<Option<Entry>, VariablesError> {
        let Some(snapshot) = self.snapshots.get(name) else {
            return Ok(None);
        };
        let mut value = snapshot.entry.value.clone();
        for (position, difference) in &snapshot.differences {
            value = svndiff::patch(&value, difference)
                .map_err(|_| VariablesError::Diff {
                    position: *position,
                })?
                .into();
        }
        Ok(Some(Entry {
            value,
            ..snapshot.entry.clone()
        }))
    }

    /// The current version of a variable.
    pub fn version(&self, name: &str) -> Option<&Bytes> {
        self.snapshots
            .get(name)
            .map(|snapshot| &snapshot.entry.uuid)
    }

    /// The number of differences since a variable's snapshot.
    pub fn differences(&self, name: &str) -> Option<usize> {
        self.snapshots
            .get(name)
            .map(|snapshot| snapshot.differences.len())
    }

    /// The names of all variables, sorted.
    pub fn names(&self) -> Vec<String> {
        self.snapshots.keys().cloned().collect()
    }

    /// The position to which the log can be truncated, if that removes anything.
    pub fn truncation(&self) -> Option<u64> {
        let mut to = self
            .snapshots
            .values()
            .map(|snapshot| snapshot.position)
            .min()?;
        // 1.11.0 aborts on a difference whose snapshot is gone.
        while let Some((whole, _)) = self
            .replaced
            .iter()
            .find(|(whole, last)| *whole < to && to <= *last)
        {
            to = *whole;
        }
        (to > self.truncated).then_some(to)
    }

    /// Records that the entry at `position` truncated the log to `to`.
    pub fn truncated(&mut self, position: u64, to: u64) {
        self.truncated = to;
        self.replaced.retain(|(whole, _)| *whole >= to);
        self.index = self.index.max(Some(position));
    }
}
