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
        let entries: Vec<Entry> = entries.into_iter().collect();
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }
}
