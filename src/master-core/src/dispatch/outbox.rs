//! What waits for one client while its socket is full or a reconciliation is being sent, and the limits on that.
//!
//! The shell writes at most [`WINDOW`] bytes ahead of the socket. It queues everything else here, in order.

use std::collections::VecDeque;
use std::time::Duration;

use crate::reconciliation::{Reconciliation, Update};
use crate::time::Instant;

/// The number of unwritten bytes at which a client's socket counts as full.
pub const WINDOW: usize = 1 << 20;

/// Above this many bytes, the client's calls are held, and it is disconnected if it does not read.
const SOFT_LIMIT: usize = 256 << 20;

/// Above this many bytes, a client whose socket is full is disconnected even if it reads.
const HARD_LIMIT: usize = 512 << 20;

/// A client does not read if its socket has been full for this many seconds.
const NOT_READING: u32 = 30;

/// The bytes that a record takes besides its content.
const RECORD_OVERHEAD: usize = 128;

/// A scheduler that has more updates outstanding than this, from several reconciliations, is slowed down.
const MANY_UPDATES: usize = 50_000;

/// How long its next call is then held.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum Item<T> {
    Record(T),
    Reconciliation(Box<Reconciliation>),
}

/// The next thing to write.
#[derive(Debug)]
pub enum Outgoing<T> {
    Record(T),
    /// It still has to be encoded.
    Update(Update),
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Outbox<T> {
    /// Each with its size, and the time at which it was queued.
    items: VecDeque<(Item<T>, usize, Instant)>,
    bytes: usize,
    reconciliations: usize,
    updates: usize,
    last_reconciliation: Instant,
    /// Counted by the shell, so that a time in which the master did not run adds at most one.
    seconds_full: u32,
    closed: bool,
}

impl<T> Default for Outbox<T> {
    fn default() -> Self {
        Self {
            items: VecDeque::new(),
            bytes: 0,
            reconciliations: 0,
            updates: 0,
            last_reconciliation: Instant(0),
            seconds_full: 0,
            closed: false,
        }
    }
}

impl<T> Outbox<T> {
    /// Queues a record of this length. One that is larger than the limits, such as the state of a large cluster, still fits.
    pub fn push(&mut self, now: Instant, record: T, length: usize) {
        self.add(
            now,
            Item::Record(record),
            RECORD_OVERHEAD + length.min(SOFT_LIMIT / 2),
        );
    }

    /// Queues the updates of a reconciliation.
    pub fn push_reconciliation(&mut self, now: Instant, reconciliation: Box<Reconciliation>) {
        self.reconciliations += 1;
        self.updates += reconciliation.remaining();
        self.last_reconciliation = now;
        let size = RECORD_OVERHEAD + reconciliation.size().min(SOFT_LIMIT / 2);
        self.add(now, Item::Reconciliation(reconciliation), size);
    }

    fn add(&mut self, now: Instant, item: Item<T>, size: usize) {
        self.bytes += size;
        self.items.push_back((item, size, now));
    }

    /// When the next record or update was queued.
    pub fn oldest(&self) -> Option<Instant> {
        self.items.front().map(|(_, _, queued)| *queued)
    }

    /// Takes the next record or update, because the socket has room.
    pub fn pop(&mut self) -> Option<Outgoing<T>> {
        self.seconds_full = 0;
        loop {
            if let (Item::Reconciliation(reconciliation), ..) = self.items.front_mut()?
                && let Some(update) = reconciliation.next()
            {
                self.updates -= 1;
                return Some(Outgoing::Update(update));
            }
            let (item, size, _) = self.items.pop_front()?;
            self.bytes -= size;
            match item {
                Item::Record(record) => return Some(Outgoing::Record(record)),
                Item::Reconciliation(_) => self.reconciliations -= 1,
            }
        }
    }

    /// Drops the updates of all reconciliations, because the scheduler that asked for them is gone.
    pub fn drop_reconciliations(&mut self) {
        if self.reconciliations > 0 {
            self.items
                .retain(|(item, ..)| matches!(item, Item::Record(_)));
            self.bytes = self.items.iter().map(|(_, size, _)| size).sum();
            (self.reconciliations, self.updates) = (0, 0);
        }
    }

    /// The stream ends after what is queued. A client that does not read loses that, whatever its size.
    pub fn close(&mut self) {
        self.closed = true;
    }

    /// The socket has been full for another second.
    pub fn count_full_second(&mut self) {
        self.seconds_full = self.seconds_full.saturating_add(1);
    }

    /// Whether the client's calls must wait. Below the limits they never wait for long, because a scheduler may read its stream
    /// only between its calls.
    pub fn holds_calls(&self, now: Instant) -> bool {
        let paced = self.reconciliations > 1
            && self.updates > MANY_UPDATES
            && self.seconds_full == 0
            && now < self.last_reconciliation + LONGEST_PAUSE;
        paced || self.bytes > SOFT_LIMIT
    }

    /// Whether the master gives up on a client whose socket is full.
    pub fn overflows(&self) -> bool {
        self.bytes > HARD_LIMIT
            || (self.seconds_full >= NOT_READING && (self.closed || self.bytes > SOFT_LIMIT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outbox_of(mebibytes: usize) -> Outbox<()> {
        let mut outbox = Outbox::default();
        (0..mebibytes).for_each(|_| outbox.push(Instant(0), (), 1 << 20));
        outbox
    }

    fn wait(outbox: &mut Outbox<()>, seconds: u32) {
        (0..seconds).for_each(|_| outbox.count_full_second());
    }

    #[test]
    fn below_the_soft_limit_a_client_need_not_read() {
        let mut outbox = outbox_of(255);
        wait(&mut outbox, 1000);
        assert!(!outbox.overflows() && !outbox.holds_calls(Instant(0)));
    }

    #[test]
    fn above_the_soft_limit_only_a_client_that_does_not_read_is_disconnected() {
        let mut outbox = outbox_of(300);
        assert!(outbox.holds_calls(Instant(0)));
        wait(&mut outbox, NOT_READING - 1);
        outbox.pop();
        wait(&mut outbox, NOT_READING - 1);
        assert!(!outbox.overflows());
        wait(&mut outbox, 1);
        assert!(outbox.overflows());
    }

    #[test]
    fn a_closed_stream_is_not_kept_for_a_client_that_does_not_read() {
        let mut outbox = outbox_of(1);
        outbox.close();
        assert!(!outbox.overflows());
        wait(&mut outbox, NOT_READING);
        assert!(outbox.overflows());
    }

    #[test]
    fn the_hard_limit_bounds_a_slow_reader() {
        assert_eq!(
            [511, 512].map(|size| outbox_of(size).overflows()),
            [false, true]
        );
    }

    #[test]
    fn one_record_above_the_limits_fits_with_the_events_behind_it() {
        let mut outbox = outbox_of(100);
        outbox.push(Instant(0), (), 2 * HARD_LIMIT);
        wait(&mut outbox, NOT_READING);
        assert!(!outbox.overflows());
    }
}
