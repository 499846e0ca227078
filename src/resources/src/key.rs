//! The key under which a long list indexes a resource.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::RangeInclusive;

use proto::mesos::Labels;

use crate::Resource;

/// Hashes of what distinguishes a resource. An entry can be equal to a resource, contain it or be
/// combined with it only if it has the resource's key or that key's [`Key::fallback`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// The reservation role and the persistence ID.
    volume: u64,
    details: u64,
}

impl Key {
    pub(crate) fn of(resource: &Resource) -> Self {
        Self {
            volume: hash(resource.volume_id()),
            details: details(resource).unwrap_or(0),
        }
    }

    /// The key of similar resources that repeat a label. Their labels cannot be hashed: as in
    /// Apache Mesos, the labels `a, a` are equal to `a, b` and to `a, c`.
    pub(crate) fn fallback(self) -> Self {
        Self { details: 0, ..self }
    }

    /// The keys of all resources with this reservation role and persistence ID.
    pub(crate) fn same_volume_id(self) -> RangeInclusive<Self> {
        self.fallback()..=Self {
            details: u64::MAX,
            ..self
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// `None` if the resource repeats a label.
fn details(resource: &Resource) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    let provider = resource.provider_id().map(|id| &id.value);
    (resource.name(), resource.allocation_role(), provider).hash(&mut hasher);
    (resource.is_revocable(), resource.is_shared()).hash(&mut hasher);
    for reservation in resource.reservations() {
        let labels = label_hashes(reservation.labels.as_ref())?;
        (reservation.role(), &reservation.principal, labels).hash(&mut hasher);
    }
    if let Some(source) = resource.disk().and_then(|disk| disk.source.as_ref()) {
        let path = source.path.as_ref().map(|path| &path.root);
        let mount = source.mount.as_ref().map(|mount| &mount.root);
        let metadata = label_hashes(source.metadata.as_ref())?;
        (source.r#type, path, mount, metadata).hash(&mut hasher);
        (&source.vendor, &source.id, &source.profile).hash(&mut hasher);
    }
    // These match only with the same size, which never changes in a list.
    if resource.is_shared() || !resource.is_addable(resource) {
        let size = resource.as_scalar().map(|size| size.value().to_bits());
        size.hash(&mut hasher);
    }
    Some(hasher.finish())
}

/// Sorted, because the order of labels does not matter. `None` if a label is repeated.
fn label_hashes(labels: Option<&Labels>) -> Option<Vec<u64>> {
    let labels = labels.into_iter().flat_map(|labels| &labels.labels);
    let mut hashes: Vec<u64> = labels
        .map(|label| hash((&label.key, &label.value)))
        .collect();
    hashes.sort_unstable();
    hashes.is_sorted_by(|a, b| a < b).then_some(hashes)
}
