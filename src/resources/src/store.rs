//! The storage of a list of entries: a vector while the list is short, with an index once it is long.
//!
//! Both forms keep the same order and give the same results.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::entries::Entry;
use crate::indexed::Indexed;
use crate::{Resource, Scalar};

/// Up to this length, a scan is cheaper than an index.
const LONGEST_SCANNED: usize = 64;

#[derive(Clone, Debug)]
pub(crate) enum Store {
    Short(Vec<Entry>),
    Long(Box<Indexed>),
}

impl Default for Store {
    fn default() -> Self {
        Self::Short(Vec::new())
    }
}

impl From<Vec<Entry>> for Store {
    fn from(entries: Vec<Entry>) -> Self {
        if entries.len() <= LONGEST_SCANNED {
            Self::Short(entries)
        } else {
            Self::Long(Box::new(entries.into_iter().collect()))
        }
    }
}

impl Store {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self::Short(Vec::with_capacity(capacity.min(LONGEST_SCANNED + 1)))
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Short(entries) => entries.len(),
            Self::Long(indexed) => indexed.len(),
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub(crate) fn iter(&self) -> Iter<'_> {
        match self {
            Self::Short(entries) => Iter::Short(entries.iter()),
            Self::Long(indexed) => Iter::Long(indexed, 0..indexed.len()),
        }
    }

    /// The first entry that `matches`, which must accept only entries with the metadata of `resource`.
    pub(crate) fn find(
        &self,
        resource: &Resource,
        matches: impl Fn(&Entry) -> bool,
    ) -> Option<&Entry> {
        let at = self.position(resource, matches)?;
        Some(match self {
            Self::Short(entries) => &entries[at],
            Self::Long(indexed) => indexed.get(at),
        })
    }

    /// The position of the entry that the resource can be subtracted from.
    pub(crate) fn subtractable(&self, resource: &Resource) -> Option<usize> {
        self.position(resource, |entry| entry.resource.is_subtractable(resource))
    }

    pub(crate) fn has_allocation(&self, role: &str) -> bool {
        match self {
            Self::Short(entries) => entries
                .iter()
                .filter_map(|entry| entry.resource.allocation_role())
                .any(|own| **own == *role),
            Self::Long(indexed) => indexed.has_allocation(role),
        }
    }

    /// The volumes that have the reservation role and persistence ID of one in `others`, in order.
    pub(crate) fn volumes_with_ids_of(&self, others: &Self) -> Vec<Entry> {
        let volumes = || {
            let resources = others.iter().map(|entry| &entry.resource);
            resources.filter(|resource| resource.is_persistent_volume())
        };
        let ids: BTreeSet<_> = volumes().map(Resource::volume_id).collect();
        let wanted = |entry: &&Entry| ids.contains(&entry.resource.volume_id());
        match self {
            Self::Short(entries) => entries.iter().filter(wanted).cloned().collect(),
            Self::Long(indexed) => {
                let positions: BTreeSet<usize> = volumes()
                    .flat_map(|volume| indexed.with_volume_id(volume))
                    .collect();
                let entries = positions.into_iter().map(|at| indexed.get(at));
                entries.filter(wanted).cloned().collect()
            }
        }
    }

    /// Appends an entry that cannot be combined with another.
    pub(crate) fn push(&mut self, entry: Entry) {
        match self {
            Self::Short(entries) => {
                entries.push(entry);
                if entries.len() > LONGEST_SCANNED {
                    *self = std::mem::take(entries).into();
                }
            }
            Self::Long(indexed) => indexed.push(entry),
        }
    }

    /// Adds the resource to the entry that it can be combined with. Returns whether there is one.
    pub(crate) fn combine(&mut self, resource: &Resource, copies: u32) -> bool {
        // Equal volumes of many agents have one key, and none of them can be combined.
        if resource.disk().is_some() && !resource.is_addable(resource) {
            return false;
        }
        let Some(at) = self.position(resource, |entry| entry.resource.is_addable(resource)) else {
            return false;
        };
        let entry = self.get_mut(at);
        if resource.is_shared() {
            entry.copies = entry.copies.saturating_add(copies);
        } else {
            entry.resource.value_mut().add(resource.value());
        }
        true
    }

    /// Subtracts the resource. The last entry takes the position of one that becomes empty or negative.
    pub(crate) fn subtract(&mut self, resource: &Resource, copies: u32) {
        let Some(at) = self.subtractable(resource) else {
            return;
        };
        let entry = self.get_mut(at);
        let gone = if resource.is_shared() {
            entry.copies = entry.copies.saturating_sub(copies);
            entry.copies == 0
        } else {
            entry.resource.value_mut().subtract(resource.value());
            let amount = entry.resource.as_scalar();
            entry.resource.is_empty() || amount.is_some_and(|amount| amount < Scalar::ZERO)
        };
        match self {
            _ if !gone => {}
            Self::Short(entries) => drop(entries.swap_remove(at)),
            Self::Long(indexed) => indexed.swap_remove(at),
        }
    }

    /// Changes or reorders all entries, and indexes them again.
    pub(crate) fn rewrite(&mut self, change: impl FnOnce(&mut [Entry])) {
        match self {
            Self::Short(entries) => change(entries),
            Self::Long(_) => {
                let mut entries: Vec<Entry> = self.iter().cloned().collect();
                change(&mut entries);
                *self = entries.into();
            }
        }
    }

    fn position(&self, resource: &Resource, matches: impl Fn(&Entry) -> bool) -> Option<usize> {
        match self {
            Self::Short(entries) => entries
                .iter()
                .position(|entry| entry.resource.name() == resource.name() && matches(entry)),
            Self::Long(indexed) => indexed.position(resource, matches),
        }
    }

    fn get_mut(&mut self, at: usize) -> &mut Entry {
        match self {
            Self::Short(entries) => &mut entries[at],
            Self::Long(indexed) => indexed.get_mut(at),
        }
    }
}

pub(crate) enum Iter<'a> {
    Short(std::slice::Iter<'a, Entry>),
    Long(&'a Indexed, Range<usize>),
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a Entry;

    #[inline]
    fn next(&mut self) -> Option<&'a Entry> {
        match self {
            Self::Short(entries) => entries.next(),
            Self::Long(indexed, positions) => positions.next().map(|at| indexed.get(at)),
        }
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Self::Short(entries) => entries.size_hint(),
            Self::Long(_, positions) => positions.size_hint(),
        }
    }
}

impl ExactSizeIterator for Iter<'_> {}

#[cfg(test)]
mod tests;
