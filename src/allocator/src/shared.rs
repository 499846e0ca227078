//! A record that the allocator shares with its extracts until it changes.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// Cloning costs a counter. Mutable access copies the record if a clone of it exists.
#[derive(Clone, Debug)]
pub(crate) struct Shared<T>(Arc<T>);

impl<T> Shared<T> {
    pub(crate) fn new(record: T) -> Self {
        Self(Arc::new(record))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Clone> DerefMut for Shared<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(&mut self.0)
    }
}
