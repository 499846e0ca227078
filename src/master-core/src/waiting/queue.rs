//! The calls of one caller, in order of arrival and within limits.

use std::collections::{BTreeSet, VecDeque};

use super::held::Encoded;
use super::{Entry, Held};
use crate::ids::OfferId;

/// How many calls may be queued behind the one that waits.
const MAX_CALLS: usize = 100_000;
/// The limit of their total encoded size.
const MAX_BYTES: usize = 256 << 20;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Each with its size.
    entries: VecDeque<(Entry<Encoded>, usize)>,
    bytes: usize,
    /// The offers that the queued calls accept.
    offers: BTreeSet<OfferId>,
}

impl Queue {
    /// Adds a call at the end, or returns it if the queue is full.
    pub(super) fn push(&mut self, entry: Entry) -> Option<Entry> {
        self.push_within(entry, MAX_CALLS, MAX_BYTES)
    }

    fn push_within(&mut self, entry: Entry, max_calls: usize, max_bytes: usize) -> Option<Entry> {
        let offers: Vec<OfferId> = entry.held.offers().iter().map(OfferId::from).collect();
        let entry = entry.map(Held::encode);
        let size = entry.held.size();
        if size.is_some_and(|size| self.entries.len() > max_calls || self.bytes + size > max_bytes)
        {
            return Some(entry.map(Encoded::decode));
        }
        let size = size.unwrap_or(0);
        self.bytes += size;
        self.offers.extend(offers);
        self.entries.push_back((entry, size));
        None
    }

    /// Puts the call that waits at the head. It is always accepted.
    pub(super) fn push_front(&mut self, entry: Entry) {
        self.offers
            .extend(entry.held.offers().iter().map(OfferId::from));
        self.entries.push_front((entry.map(Held::encode), 0));
    }

    pub(super) fn pop(&mut self) -> Option<Entry> {
        let (entry, size) = self.entries.pop_front()?;
        let entry = entry.map(Encoded::decode);
        self.bytes -= size;
        for offer in entry.held.offers() {
            self.offers.remove(&OfferId::from(offer));
        }
        Some(entry)
    }

    pub(super) fn accepts(&self, offer: &OfferId) -> bool {
        self.offers.contains(offer)
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::internal::FrameworkToExecutorMessage;

    use super::*;
    use crate::ids::{CallTicket, ConnectionId, Pid};

    fn call(bytes: usize) -> Entry {
        let message = FrameworkToExecutorMessage {
            data: vec![0; bytes].into(),
            ..Default::default()
        };
        Entry::new(
            CallTicket(0),
            Held::Message {
                from: Pid::empty(),
                message: message.into(),
                principal: None,
            },
        )
    }

    #[test]
    fn a_full_queue_refuses_calls_but_accepts_a_disconnection() {
        let mut queue = Queue::default();
        queue.push_front(call(0));
        let accepted = [0; 3].map(|bytes| queue.push_within(call(bytes), 2, 1000).is_none());
        assert_eq!(accepted, [true, true, false]);
        let closed = Entry::new(CallTicket(0), Held::StreamClosed(ConnectionId(1)));
        assert!(queue.push_within(closed, 2, 0).is_none());
    }

    #[test]
    fn a_call_that_leaves_frees_its_bytes() {
        let mut queue = Queue::default();
        assert!(queue.push_within(call(600), 10, 1000).is_none());
        assert!(queue.push_within(call(600), 10, 1000).is_some());
        queue.pop();
        assert!(queue.push_within(call(600), 10, 1000).is_none());
    }
}
