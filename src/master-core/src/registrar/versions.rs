//! The versions of the registry in the log, most of them written as differences.
//!
//! A difference is small however many agents there are, but the next leader must apply all of them since the last
//! snapshot. So each term starts with a snapshot, and writes another after `max_differences` differences, or when
//! applying them would copy [`MAX_COPIED`] bytes.

use std::time::Duration;

use bytes::Bytes;
use proto::mesos::internal::Registry;
use proto::mesos::internal::state::Entry;
use replicated_log::svndiff::Difference;
use replicated_log::variables::{Change, Variables};

use super::{LogEntries, LogOptions};
use crate::registry::{Contents, Piece};

/// The name of the variable that holds the registry.
pub const VARIABLE: &str = "registry";
/// Another master has written, or is writing, to the log.
pub(super) const MISMATCH: &str = "version mismatch";
/// The most bytes that the next leader copies: each difference produces a whole text.
const MAX_COPIED: usize = 256 << 20;
/// A lost election is retried after one to two times this many milliseconds.
const BACKOFF_MILLIS: u64 = 100;

#[derive(Debug)]
pub(super) struct Versions {
    pub(super) options: LogOptions,
    pub(super) variables: Variables,
    /// Whether this term won the last election that it knows of.
    pub(super) is_writer: bool,
    /// The version that this term fetched or stored last.
    version: Option<Bytes>,
    /// Whether this term has written a snapshot. Another term's text may be laid out differently.
    has_snapshot: bool,
    random: u128,
}

impl Versions {
    pub(super) fn new(options: LogOptions) -> Self {
        Self {
            options,
            variables: Variables::default(),
            is_writer: false,
            version: None,
            has_snapshot: false,
            random: options.seed,
        }
    }

    /// A linear congruential generator with the full period, so that no version repeats.
    fn random(&mut self) -> u128 {
        self.random = self
            .random
            .wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645)
            .wrapping_add(1);
        self.random
    }

    pub(super) fn backoff(&mut self) -> Duration {
        Duration::from_millis(BACKOFF_MILLIS + (self.random() >> 64) as u64 % BACKOFF_MILLIS)
    }

    /// This term was elected as the writer.
    pub(super) fn read(&mut self, log: LogEntries) -> Result<(), String> {
        self.variables
            .read(log.beginning, log.entries)
            .map_err(|error| error.to_string())?;
        self.is_writer = true;
        Ok(())
    }

    /// The current registry, on which this term builds from now on.
    pub(super) fn fetch(&mut self) -> Result<Registry, String> {
        let entry = self
            .variables
            .get(VARIABLE)
            .map_err(|error| error.to_string())?;
        self.version = entry.as_ref().map(|entry| entry.uuid.clone());
        proto::decode(entry.map(|entry| entry.value).unwrap_or_default())
            .map_err(|error| error.to_string())
    }

    /// The entry that turns `stored` into `updated`; without `updated`, a snapshot of `stored`.
    pub(super) fn next(
        &mut self,
        stored: &Contents,
        updated: Option<&Contents>,
    ) -> Result<Change, String> {
        if self.variables.version(VARIABLE) != self.version.as_ref() {
            return Err(MISMATCH.to_owned());
        }
        // 1.11.0 refuses a UUID without a version.
        let mut uuid = self.random().to_be_bytes();
        (uuid[6], uuid[8]) = (uuid[6] & 0x0f | 0x40, uuid[8] & 0x3f | 0x80);
        let entry = |value: Vec<u8>| Entry {
            name: VARIABLE.to_owned(),
            uuid: Bytes::copy_from_slice(&uuid),
            value: value.into(),
        };
        Ok(
            match updated
                .filter(|_| self.has_snapshot)
                .and_then(|updated| difference(stored, updated))
            {
                Some(difference) => Change::Difference(entry(difference)),
                None => Change::Snapshot(entry(updated.unwrap_or(stored).text())),
            },
        )
    }

    pub(super) fn appended(&mut self, position: u64, change: Change) {
        self.variables.appended(position, change);
        self.version = self.variables.version(VARIABLE).cloned();
        self.has_snapshot = true;
    }

    pub(super) fn needs_snapshot(&self, stored: &Contents) -> bool {
        let count = self.variables.differences(VARIABLE).unwrap_or(0);
        count > 0
            && (count >= self.options.max_differences || count * stored.text_length() >= MAX_COPIED)
    }
}

/// The difference from `before` to `after`, if it is less than half as long as `after`.
fn difference(before: &Contents, after: &Contents) -> Option<Vec<u8>> {
    let mut difference = Difference::default();
    after.pieces(before, &mut |piece| match piece {
        Piece::Kept(range) => difference.keep(range),
        Piece::New(bytes) => difference.insert(bytes),
    });
    let difference = difference.finish();
    (difference.len() < after.text_length() / 2).then_some(difference)
}
