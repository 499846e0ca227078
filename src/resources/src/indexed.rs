//! A long list of entries, such as all labelled reservations and volumes of a framework.
//!
//! Lookups and changes take logarithmic time. The collections are persistent, so the first change
//! after a clone copies a few nodes and not the list.

use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet, Vector};

use crate::Resource;
use crate::entries::Entry;
use crate::key::Key;

#[derive(Clone, Debug, Default)]
pub(crate) struct Indexed {
    /// In their visible order.
    entries: Vector<(Key, Entry)>,
    /// The key and the position of every entry.
    positions: OrdSet<(Key, usize)>,
    /// The number of entries by allocation role. No number is 0.
    allocations: OrdMap<Arc<str>, usize>,
}

impl Indexed {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn get(&self, at: usize) -> &Entry {
        &self.entries[at].1
    }

    /// For adding and subtracting, which leave the key of a remaining entry as it is.
    pub(crate) fn get_mut(&mut self, at: usize) -> &mut Entry {
        &mut self.entries[at].1
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        if let Some(role) = entry.resource.allocation_role() {
            *self.allocations.entry(role.clone()).or_insert(0) += 1;
        }
        let key = Key::of(&entry.resource);
        self.positions.insert((key, self.len()));
        self.entries.push_back((key, entry));
    }

    /// Removes an entry and moves the last one into its position.
    pub(crate) fn swap_remove(&mut self, at: usize) {
        let Some(mut removed) = self.entries.pop_back() else {
            return;
        };
        self.positions.remove(&(removed.0, self.len()));
        if let Some(gap) = self.entries.get_mut(at) {
            std::mem::swap(gap, &mut removed);
            self.positions.remove(&(removed.0, at));
            self.positions.insert((gap.0, at));
        }
        if let Some(role) = removed.1.resource.allocation_role()
            && let Some(count) = self.allocations.get_mut(role)
        {
            *count -= 1;
            if *count == 0 {
                self.allocations.remove(role);
            }
        }
    }

    /// The first entry that `matches`, among those that may have the metadata of `resource`.
    pub(crate) fn position(
        &self,
        resource: &Resource,
        matches: impl Fn(&Entry) -> bool,
    ) -> Option<usize> {
        let key = Key::of(resource);
        let first = |key| self.with_keys(key..=key).find(|at| matches(self.get(*at)));
        [key, key.fallback()].into_iter().filter_map(first).min()
    }

    /// The positions of the entries that may have the volume's reservation role and persistence ID.
    pub(crate) fn with_volume_id(&self, volume: &Resource) -> impl Iterator<Item = usize> {
        self.with_keys(Key::of(volume).same_volume_id())
    }

    pub(crate) fn has_allocation(&self, role: &str) -> bool {
        self.allocations.contains_key(role)
    }

    fn with_keys(&self, keys: RangeInclusive<Key>) -> impl Iterator<Item = usize> {
        let range = (*keys.start(), 0)..=(*keys.end(), usize::MAX);
        self.positions.range(range).map(|(_, at)| *at)
    }
}

impl FromIterator<Entry> for Indexed {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut indexed = Self::default();
        entries.into_iter().for_each(|entry| indexed.push(entry));
        indexed
    }
}
