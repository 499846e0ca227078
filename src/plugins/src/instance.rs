//! A program from one successful start to its end, as its callers see it.
//!
//! Each answer restarts the deadlines of the calls behind it. Calls that were sent within a second
//! of each other may be answered in any order. Any response resets the count of missed deadlines.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::Kind;
use crate::link::Link;
use crate::queue::{Place, Queue};

/// After this many missed deadlines in a row, the process is replaced.
pub(crate) const MAX_MISSES: u32 = 3;

#[derive(Debug)]
pub(crate) struct Instance {
    /// Counts the program's successful starts, from 1.
    pub(crate) generation: u64,
    pub(crate) link: Link,
    /// What each module declared.
    pub(crate) kinds: BTreeMap<String, Vec<Kind>>,
    /// Each [`Lease`] has a receiver.
    leases: watch::Sender<()>,
    /// Notified at [`MAX_MISSES`].
    pub(crate) stuck: Notify,
    misses: Mutex<Misses>,
    queue: Mutex<Queue>,
}

/// Keeps a replaced process running for a call.
pub(crate) struct Lease {
    pub(crate) instance: Arc<Instance>,
    _held: watch::Receiver<()>,
}

/// A call in flight. Dropping it leaves the queue.
pub(crate) struct Queued<'a>(&'a Instance, Place);

impl Queued<'_> {
    /// See [`Queue::started`].
    pub(crate) fn started(&self) -> Option<Instant> {
        self.0.queue().started(self.1)
    }

    pub(crate) fn responded(self) {
        self.0.queue().responded(self.1, Instant::now());
        *self.0.misses.lock().unwrap_or_else(PoisonError::into_inner) = Misses::default();
    }
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        self.0.queue().leave(self.1);
    }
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
    pub(crate) fn new(generation: u64, link: Link) -> Self {
        Self {
            generation,
            link,
            kinds: BTreeMap::new(),
            leases: watch::Sender::new(()),
            stuck: Notify::new(),
            misses: Mutex::default(),
            queue: Mutex::default(),
        }
    }

    pub(crate) fn declares(&self, module: &str, kind: Kind) -> bool {
        self.kinds
            .get(module)
            .is_some_and(|kinds| kinds.contains(&kind))
    }

    pub(crate) fn lease(self: &Arc<Self>) -> Lease {
        Lease {
            instance: self.clone(),
            _held: self.leases.subscribe(),
        }
    }

    /// Completes when there is no lease.
    pub(crate) async fn idle(&self) {
        self.leases.closed().await;
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn enter_queue(&self) -> Queued<'_> {
        Queued(self, self.queue().enter(Instant::now()))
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
