//! What a task may use of its offers.

use std::fmt;

use resources::{Abridged, Resource, Resources};

/// The exclusive resources of one list and the shared resources of another. The union is built only
/// for an error message, so checking a task does not depend on the size of the offers.
#[derive(Clone, Copy)]
pub(crate) struct Available<'a> {
    pub(crate) exclusive_of: &'a Resources,
    pub(crate) shared_of: &'a Resources,
}

impl Available<'_> {
    pub(crate) fn contains(&self, wanted: &Resources) -> bool {
        self.exclusive_of.contains(&wanted.non_shared())
            && self.shared_of.contains(&wanted.shared())
    }
}

impl fmt::Display for Available<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = self.exclusive_of.excerpt(|resource| !resource.is_shared());
        if shown.len() <= Abridged::SHOWN {
            shown += self.shared_of.excerpt(Resource::is_shared);
        }
        Abridged(&shown).fmt(f)
    }
}
