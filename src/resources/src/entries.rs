//! What [`Resources`](crate::Resources) consist of: clones share it until one of them changes.

use std::ops::Deref;
use std::sync::Arc;

use crate::Resource;
use crate::store::Store;

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) resource: Resource,
    /// Number of copies of a shared resource; 1 for one that is not shared.
    pub(crate) copies: u32,
}

/// A list that costs a counter to clone, and nothing at all while it is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entries(Option<Arc<Store>>);

impl Entries {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self((capacity > 0).then(|| Arc::new(Store::with_capacity(capacity))))
    }

    /// Whether both are clones of one list.
    pub(crate) fn is(&self, other: &Self) -> bool {
        std::ptr::eq::<Store>(&**self, &**other)
    }

    /// The list of this clone alone.
    pub(crate) fn make_mut(&mut self) -> &mut Store {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl Deref for Entries {
    type Target = Store;

    #[inline]
    fn deref(&self) -> &Store {
        static EMPTY: Store = Store::Short(Vec::new());
        self.0.as_deref().unwrap_or(&EMPTY)
    }
}

impl FromIterator<Entry> for Entries {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        Store::from(Vec::from_iter(entries)).into()
    }
}

impl From<Store> for Entries {
    fn from(entries: Store) -> Self {
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }
}
