//! The records of an event stream that were handed to the HTTP server and are not written yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use master_core::dispatch::WINDOW;
use tokio::sync::Notify;

#[derive(Debug, Default)]
struct Total {
    bytes: AtomicUsize,
    has_room: Notify,
}

/// What waits for one client.
#[derive(Clone, Debug, Default)]
pub struct Backlog(Arc<Total>);

/// A record that is counted for as long as somebody has it.
struct Counted {
    record: Bytes,
    total: Arc<Total>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.record
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let before = self.total.bytes.fetch_sub(self.record.len(), Ordering::Relaxed);
        if before >= WINDOW && before - self.record.len() < WINDOW {
            self.total.has_room.notify_one();
        }
    }
}

impl Backlog {
    /// The record, counted until it is dropped.
    pub fn count(&self, record: Bytes) -> Bytes {
        self.0.bytes.fetch_add(record.len(), Ordering::Relaxed);
        Bytes::from_owner(Counted { record, total: self.0.clone() })
    }

    /// Whether further records should wait.
    pub fn is_full(&self) -> bool {
        self.0.bytes.load(Ordering::Relaxed) >= WINDOW
    }

    /// Completes when it is not full. For one task at a time.
    pub async fn has_room(&self) {
        while self.is_full() {
            self.0.has_room.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_was_written_makes_room_for_more() {
        let backlog = Backlog::default();
        let [first, _second] = [0; 2].map(|_| backlog.count(vec![0; WINDOW / 2].into()));
        assert!(backlog.is_full());
        tokio::join!(biased; backlog.has_room(), async move { drop(first) });
        assert!(!backlog.is_full());
    }
}
