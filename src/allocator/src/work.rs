//! The size of a slice. Work is counted instead of timed, so that the machine's load does not decide which offers share a message.

use std::ops::AddAssign;

use resources::Resources;

use crate::SorterKind;

/// An amount of work. A unit takes very roughly 10 ns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Work(usize);

impl Work {
    /// Enough to offer 1,000 agents with the usual four resources.
    pub const SLICE: Self = Self(1_500_000);
    pub const UNLIMITED: Self = Self(usize::MAX);
    /// Looking at one agent. As a limit, it makes the shortest slices.
    pub const VISIT: Self = Self(60);

    /// Ordering roles or frameworks, and going through them.
    pub(crate) fn ordering(clients: usize, sorter: SorterKind) -> Self {
        match sorter {
            SorterKind::Drf => Self(2 * clients),
            SorterKind::Random => Self(12 * clients),
        }
    }

    /// Deciding what one role or framework may have of these resources.
    pub(crate) fn matching(resources: &Resources) -> Self {
        Self(10 + 5 * resources.len())
    }

    /// Cutting resources down to what quota allows.
    pub(crate) fn limiting(resources: &Resources) -> Self {
        Self(50 + 40 * resources.len())
    }

    /// Recording an allocation, and the master's work to offer it.
    pub(crate) fn offering(resources: &Resources) -> Self {
        Self(600 + 100 * resources.len())
    }
}

impl AddAssign for Work {
    fn add_assign(&mut self, more: Self) {
        self.0 = self.0.saturating_add(more.0);
    }
}
