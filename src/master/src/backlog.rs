//! How much may wait for a client that reads an event stream: a limit in bytes, so that a burst of small events (the
//! answers to a reconciliation of all tasks) passes and a client that never reads is let go.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

/// Records that may wait, whatever their size.
pub const MAX_RECORDS: usize = 1 << 20;

/// Bytes that may wait.
const MAX_BYTES: usize = 256 << 20;

/// What waits for one client.
#[derive(Clone, Debug, Default)]
pub struct Backlog(Arc<AtomicUsize>);

/// A record that is counted for as long as somebody has it.
struct Counted {
    record: Bytes,
    cost: usize,
    total: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.record
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.total.fetch_sub(self.cost, Ordering::Relaxed);
    }
}

impl Backlog {
    /// The record, counted until it is dropped; `None` if too much waits already.
    pub fn count(&self, record: Bytes) -> Option<Bytes> {
        self.count_up_to(record, MAX_BYTES)
    }

    fn count_up_to(&self, record: Bytes, most: usize) -> Option<Bytes> {
        // One record may exceed the limit, as the snapshot of a large cluster does, and leaves room for the events behind it.
        let cost = record.len().min(most / 2);
        let before = self.0.fetch_add(cost, Ordering::Relaxed);
        let fits = before.saturating_add(cost) <= most;
        // Dropped at once if it does not fit.
        let counted = Bytes::from_owner(Counted { record, cost, total: self.0.clone() });
        fits.then_some(counted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_above_the_limit_passes_with_the_events_behind_it() {
        let backlog = Backlog::default();
        let waiting = [100, 1, 100].map(|size| backlog.count_up_to(vec![0; size].into(), 10));
        assert_eq!(waiting.map(|record| record.is_some()), [true, true, false]);
    }

    #[test]
    fn what_was_written_makes_room_for_more() {
        let backlog = Backlog::default();
        let record = || Bytes::from_static(b"12345");
        let first = backlog.count_up_to(record(), 10);
        let second = backlog.count_up_to(record(), 10);
        assert_eq!(first.as_deref(), Some(&b"12345"[..]));
        assert!(second.is_some() && backlog.count_up_to(record(), 10).is_none());
        drop(first);
        let third = backlog.count_up_to(record(), 10);
        assert!(third.is_some() && backlog.count_up_to(record(), 10).is_none());
        drop((second, third));
        assert_eq!(backlog.0.load(Ordering::Relaxed), 0);
    }
}
