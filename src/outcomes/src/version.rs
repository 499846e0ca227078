//! The versions of a service of `mesos run`, as its framework's labels and its task IDs show them.
//!
//! The framework has a label with the hash of each task option. A hash of those labels is the
//! *version*, which is part of each replica's ID, because a status has no task labels. Running
//! services depend on these hashes, so they must never change.

use std::collections::BTreeSet;

use proto::mesos::FrameworkInfo;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The prefix of the labels for task options.
pub const LABEL_PREFIX: &str = "mesos.run.";
/// The label of a service that has the option `--pull`.
pub const PULL_LABEL: &str = "mesos.run.pull";
/// The label with the version whose update has failed.
pub const FAILED_VERSION_LABEL: &str = "mesos.run-failed-version";
/// The label with a random ID of the process that subscribed last.
pub const PROCESS_LABEL: &str = "mesos.run-process";
/// The label of the frameworks that run from service files. Its value identifies the group.
pub const GROUP_LABEL: &str = "mesos.run-group";

/// What the labels of a service's framework say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The version that the scheduler launches.
    pub current: String,
    /// Whether the update to `current` has failed.
    pub has_failed: bool,
}

impl Versions {
    /// From the keys and values of a framework's labels. `None` unless `mesos run` wrote them.
    pub fn read<'a>(labels: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> Option<Self> {
        if !labels.clone().any(|(key, _)| key.starts_with(LABEL_PREFIX)) {
            return None;
        }

        let current = of_labels(labels.clone());
        Some(Self {
            has_failed: value_of(labels, FAILED_VERSION_LABEL) == Some(&current),
            current,
        })
    }

    /// [`Versions::read`] for the labels in this message.
    pub fn of(info: &FrameworkInfo) -> Option<Self> {
        Self::read(labels_in(info))
    }

    /// Whether the replica with this ID has another version than the current one. An ID without a
    /// version counts as current.
    pub fn is_old(&self, task_id: &str) -> bool {
        of_task(task_id).is_some_and(|version| version != self.current)
    }
}

/// The ID of the `mesos run` process that sent this message.
pub fn process_of(info: &FrameworkInfo) -> Option<&str> {
    value_of(labels_in(info), PROCESS_LABEL)
}

pub(crate) fn labels_in(info: &FrameworkInfo) -> impl Iterator<Item = (&str, &str)> + Clone {
    let labels = info.labels.iter().flat_map(|list| &list.labels);
    labels.map(|label| (label.key.as_str(), label.value()))
}

pub(crate) fn value_of<'a>(
    mut labels: impl Iterator<Item = (&'a str, &'a str)>,
    wanted: &str,
) -> Option<&'a str> {
    let (_, value) = labels.find(|(key, _)| *key == wanted)?;
    Some(value)
}

/// The hash of an option, or of all options' labels.
pub fn hash(value: &Value) -> u64 {
    let digest = Sha256::digest(value.to_string());
    digest
        .iter()
        .take(8)
        .fold(0, |hash, byte| (hash << 8) | u64::from(*byte))
}

/// From the keys and values of a framework's labels.
pub fn of_labels<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let options: BTreeSet<_> = labels
        .filter(|(key, _)| key.starts_with(LABEL_PREFIX))
        .collect();
    format!("{:08x}", hash(&json!(options)) >> 32)
}

/// From an ID of the form `NAME.VERSION-RANDOM`.
pub fn of_task(id: &str) -> Option<&str> {
    let (_, suffix) = id.rsplit_once('.')?;
    Some(suffix.split_once('-')?.0)
}
