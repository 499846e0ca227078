//! The output that a destination has not accepted yet. Above a limit, new output is dropped and a line says how much.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Bytes that are kept.
const CAPACITY: usize = 4 << 20;
/// Bytes that are taken at a time. A small piece makes a slow destination's progress visible.
const PIECE: usize = 4096;
/// How long a destination may make no progress after the end of the stream.
const DRAIN_PATIENCE: Duration = Duration::from_secs(30);

#[derive(Default)]
struct State {
    bytes: VecDeque<u8>,
    /// Bytes dropped since the last notice.
    dropped: u64,
    closed: bool,
    served: bool,
}

impl State {
    fn note_dropped(&mut self) {
        if self.dropped > 0 {
            let notice = format!(
                "\nMesos: {} bytes of output were dropped because the log destination was too slow\n",
                self.dropped
            );
            self.bytes.extend(notice.as_bytes());
            self.dropped = 0;
        }
    }
}

/// Between the thread that reads the container's pipe and the one that serves the destination.
#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits up to `patience` for room. If none comes, drops everything without waiting until the queue is half empty.
    pub(super) fn push(&self, piece: &[u8], patience: Duration) {
        let is_full = |state: &State| {
            state.bytes.len() + piece.len()
                > if state.dropped > 0 {
                    CAPACITY / 2
                } else {
                    CAPACITY
                }
        };
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), patience, |state| {
                state.dropped == 0 && is_full(state)
            });
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if is_full(&state) {
            state.dropped += piece.len() as u64;
        } else {
            state.note_dropped();
            state.bytes.extend(piece);
            self.changed.notify_all();
        }
    }

    /// The next piece; empty at the end of the stream.
    pub(super) fn pop(&self) -> Vec<u8> {
        let waited = self.changed.wait_while(self.lock(), |state| {
            state.bytes.is_empty() && state.dropped == 0 && !state.closed
        });
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        if state.bytes.is_empty() {
            state.note_dropped();
        }
        let length = state.bytes.len().min(PIECE);
        self.changed.notify_all();
        state.bytes.drain(..length).collect()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    /// Nothing more will be taken.
    pub(super) fn served(&self) {
        self.lock().served = true;
        self.changed.notify_all();
    }

    /// Ends the stream and waits as long as the destination makes progress. Returns false if it hangs.
    pub(super) fn finish(&self) -> bool {
        let mut state = self.lock();
        state.closed = true;
        self.changed.notify_all();
        while !state.served {
            let (next, wait) = self
                .changed
                .wait_timeout(state, DRAIN_PATIENCE)
                .unwrap_or_else(PoisonError::into_inner);
            state = next;
            if wait.timed_out() {
                break;
            }
        }
        state.served
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_delivered_or_counted_as_dropped() {
        let queue = Queue::default();
        for _ in 0..CAPACITY / PIECE + 3 {
            queue.push(&[b'x'; PIECE], Duration::ZERO);
        }
        assert!((0..CAPACITY / PIECE).all(|_| queue.pop().len() == PIECE));
        let notice = String::from_utf8(queue.pop()).unwrap();
        assert!(
            notice.starts_with(&format!("\nMesos: {} bytes", 3 * PIECE)),
            "{notice}"
        );
        queue.push(b"more", Duration::ZERO);
        assert_eq!(queue.pop(), b"more");
    }
}
