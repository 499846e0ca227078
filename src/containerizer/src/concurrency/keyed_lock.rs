//! One lock for each key, so that a call that hangs blocks only calls for the same volume or container.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, PoisonError};

/// The keys that are locked.
#[derive(Debug)]
pub(crate) struct KeyedLock<K> {
    held: Mutex<BTreeSet<K>>,
    released: Condvar,
}

/// Unlocks its key when it is dropped.
pub(crate) struct KeyGuard<'a, K: Ord>(&'a KeyedLock<K>, K);

impl<K: Ord + Clone> KeyedLock<K> {
    pub(crate) const fn new() -> Self {
        KeyedLock {
            held: Mutex::new(BTreeSet::new()),
            released: Condvar::new(),
        }
    }

    /// Blocks.
    pub(crate) fn lock(&self, key: K) -> KeyGuard<'_, K> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        while !held.insert(key.clone()) {
            held = self
                .released
                .wait(held)
                .unwrap_or_else(PoisonError::into_inner);
        }
        KeyGuard(self, key)
    }
}

impl<K: Ord> Drop for KeyGuard<'_, K> {
    fn drop(&mut self) {
        self.0
            .held
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&self.1);
        self.0.released.notify_all();
    }
}
