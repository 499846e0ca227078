//! A program from one successful start to its end, as its callers see it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tokio::sync::{Notify, RwLock};
use tokio::time::Instant;

use crate::Kind;
use crate::connection::Connection;

/// After this many missed deadlines in a row, the process is replaced.
pub(crate) const MAX_MISSES: u32 = 3;

#[derive(Debug)]
pub(crate) struct Instance {
    /// Counts the program's successful starts, from 1.
    pub(crate) generation: u64,
    pub(crate) connection: Connection,
    /// What each module declared.
    pub(crate) kinds: BTreeMap<String, Vec<Kind>>,
    /// Calls hold a read lock, so the write lock waits for those in flight.
    pub(crate) calls: RwLock<()>,
    /// Notified at [`MAX_MISSES`].
    pub(crate) stuck: Notify,
    misses: Mutex<Misses>,
}

/// The deadlines missed since the last answer.
#[derive(Debug, Default)]
struct Misses {
    count: u32,
    latest: Option<Instant>,
}

impl Misses {
    /// Concurrent calls count as one: a burst that a healthy program cannot serve in time must not restart it.
    fn add(&mut self, began: Instant, now: Instant) -> u32 {
        if self.latest.is_none_or(|latest| began >= latest) {
            *self = Self {
                count: self.count + 1,
                latest: Some(now),
            };
        }
        self.count
    }
}

impl Instance {
    pub(crate) fn new(
        generation: u64,
        connection: Connection,
        kinds: BTreeMap<String, Vec<Kind>>,
    ) -> Self {
        Self {
            generation,
            connection,
            kinds,
            calls: RwLock::new(()),
            stuck: Notify::new(),
            misses: Mutex::default(),
        }
    }

    pub(crate) fn record_answer(&self) {
        *self.misses.lock().unwrap_or_else(PoisonError::into_inner) = Misses::default();
    }

    /// Records that a call which was sent at `began` missed its deadline.
    pub(crate) fn record_miss(&self, began: Instant) {
        if self
            .misses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .add(began, Instant::now())
            >= MAX_MISSES
        {
            self.stuck.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn concurrent_calls_count_as_one_miss() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut misses = Misses::default();
        assert_eq!(misses.add(at(0), at(5)), 1);
        assert_eq!(misses.add(at(1), at(6)), 1);
        assert_eq!(misses.add(at(5), at(10)), 2);
    }
}
