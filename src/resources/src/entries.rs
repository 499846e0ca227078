//! What [`Resources`](crate::Resources) consist of: clones share it until one of them changes.

use std::ops::Deref;
use std::sync::Arc;

use crate::Resource;

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) resource: Resource,
    /// Number of copies of a shared resource; 1 for one that is not shared.
    pub(crate) copies: u32,
}

/// A list that costs a counter to clone, and nothing at all while it is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entries(Option<Arc<Vec<Entry>>>);

impl Entries {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self((capacity > 0).then(|| Arc::new(Vec::with_capacity(capacity))))
    }

    /// Whether both are clones of one list.
    pub(crate) fn is(&self, other: &Self) -> bool {
        std::ptr::eq::<[Entry]>(&**self, &**other)
    }

    /// The list of this clone alone.
    pub(crate) fn make_mut(&mut self) -> &mut Vec<Entry> {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl Deref for Entries {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }
}

impl FromIterator<Entry> for Entries {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        Vec::from_iter(entries).into()
    }
}

impl From<Vec<Entry>> for Entries {
    fn from(entries: Vec<Entry>) -> Self {
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }
}

/// Adds the resource to the entry that it can be combined with. Returns whether there is one.
pub(crate) fn combine(entries: &mut [Entry], resource: &Resource, copies: u32) -> bool {
    match entries.iter_mut().find(|entry| entry.resource.name() == resource.name() && entry.resource.is_addable(resource)) {
        Some(entry) if resource.is_shared() => entry.copies = entry.copies.saturating_add(copies),
        Some(entry) => entry.resource.value_mut().add(resource.value()),
        None => return false,
    }
    true
}

/// The place of the entry that the resource can be subtracted from.
pub(crate) fn subtractable(entries: &[Entry], resource: &Resource) -> Option<usize> {
    entries.iter().position(|entry| entry.resource.name() == resource.name() && entry.resource.is_subtractable(resource))
}
