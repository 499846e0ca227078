//! Collects the delays that the master causes outside its core. The core extends its peers' deadlines by them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use master_core::Instant;

use crate::clock::Clock;

#[derive(Debug, Default)]
struct Recorded {
    /// Of those that have ended since the core last asked.
    longest: Duration,
    /// The beginning of each delay that has not ended, with a unique number.
    current: BTreeSet<(Instant, u64)>,
    next_number: u64,
}

/// See the module's documentation. Clones share their records.
#[derive(Clone, Debug, Default)]
pub struct Delays {
    clock: Clock,
    recorded: Arc<Mutex<Recorded>>,
}

/// A delay that ends when this is dropped.
#[must_use]
pub struct Delay(Delays, (Instant, u64));

impl Drop for Delay {
    fn drop(&mut self) {
        let Self(delays, key) = self;
        delays.record(delays.clock.instant() - key.0);
        delays.recorded().current.remove(key);
    }
}

impl Delays {
    fn recorded(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The master's clock.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Records a delay of this length.
    pub fn record(&self, delay: Duration) {
        let mut recorded = self.recorded();
        recorded.longest = recorded.longest.max(delay);
    }

    /// Records a delay that begins now.
    pub fn begin(&self) -> Delay {
        self.begin_at(self.clock.instant())
    }

    /// Records a delay that begins at this time, unless it is dropped before.
    pub fn begin_at(&self, start: Instant) -> Delay {
        let mut recorded = self.recorded();
        recorded.next_number += 1;
        let key = (start, recorded.next_number);
        recorded.current.insert(key);
        Delay(self.clone(), key)
    }

    /// The longest delay that is going on, or has ended since the previous call.
    pub fn take(&self) -> Duration {
        let mut recorded = self.recorded();
        let current = recorded
            .current
            .first()
            .map(|(start, _)| self.clock.instant() - *start);
        std::mem::take(&mut recorded.longest).max(current.unwrap_or_default())
    }
}
