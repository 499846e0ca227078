//! Tells a call that is queued in a program from one that hangs.
//!
//! A server does not say how many calls it works on. But a queued call can only start when one ahead of it ends, so its
//! deadline runs from the latest response to a call ahead of it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// A call that is sent up to this much later may be ahead too: the threads of a server race for its workers.
const REORDERING: Duration = Duration::from_secs(1);

/// A call in a [`Queue`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place(u64);

#[derive(Debug, Clone, Copy)]
struct Response {
    sent: Instant,
    received: Instant,
}

/// The calls in flight to one process. Times must not decrease from one method call to the next.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// When each call was sent.
    calls: BTreeMap<Place, Instant>,
    next: u64,
    /// Those that are the latest for some call. Both of their times ascend.
    responses: VecDeque<Response>,
}

impl Queue {
    pub(crate) fn enter(&mut self, now: Instant) -> Place {
        self.next += 1;
        self.calls.insert(Place(self.next), now);
        Place(self.next)
    }

    pub(crate) fn responded(&mut self, place: Place, now: Instant) {
        let Some(&sent) = self.calls.get(&place) else {
            return;
        };
        let earlier = self.responses.partition_point(|other| other.sent < sent);
        self.responses.truncate(earlier);
        self.responses.push_back(Response {
            sent,
            received: now,
        });
    }

    pub(crate) fn leave(&mut self, place: Place) {
        self.calls.remove(&place);
        let unneeded = match self.calls.first_key_value() {
            Some((_, oldest)) => self.ahead_of(*oldest).saturating_sub(1),
            None => self.responses.len(),
        };
        self.responses.drain(..unneeded);
    }

    /// The latest time at which the program may have started to work on the call.
    pub(crate) fn started(&self, place: Place) -> Option<Instant> {
        let sent = *self.calls.get(&place)?;
        let latest = self.ahead_of(sent).checked_sub(1)?;
        Some(self.responses[latest].received).filter(|received| *received > sent)
    }

    /// How many of the responses are to calls ahead of one that was sent at `sent`.
    fn ahead_of(&self, sent: Instant) -> usize {
        self.responses
            .partition_point(|other| other.sent <= sent + REORDERING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock() -> impl Fn(u64) -> Instant {
        let start = Instant::now();
        move |seconds| start + Duration::from_secs(seconds)
    }

    fn respond(queue: &mut Queue, place: Place, now: Instant) {
        queue.responded(place, now);
        queue.leave(place);
    }

    #[test]
    fn each_response_in_a_burst_restarts_the_deadline_of_the_rest_in_any_order() {
        let (at, mut queue) = (clock(), Queue::default());
        let [first, second, third] = [0, 0, 1].map(|second| queue.enter(at(second)));
        assert_eq!(queue.started(first), None);
        respond(&mut queue, third, at(4));
        assert_eq!(queue.started(first), Some(at(4)));
        respond(&mut queue, first, at(8));
        assert_eq!(queue.started(second), Some(at(8)));
    }

    #[test]
    fn responses_to_later_calls_do_not_excuse_a_call_that_hangs() {
        let (at, mut queue) = (clock(), Queue::default());
        let hangs = queue.enter(at(0));
        for second in 2..10 {
            let later = queue.enter(at(second));
            respond(&mut queue, later, at(second));
        }
        assert_eq!(queue.started(hangs), None);
    }

    #[test]
    fn a_call_that_is_given_up_excuses_no_other() {
        let (at, mut queue) = (clock(), Queue::default());
        let [first, second] = [0, 0].map(|second| queue.enter(at(second)));
        queue.leave(first);
        assert_eq!(queue.started(second), None);
    }

    #[test]
    fn steady_traffic_needs_no_more_memory() {
        let (at, mut queue) = (clock(), Queue::default());
        let mut earlier = queue.enter(at(0));
        for second in 1..1000 {
            let later = queue.enter(at(second));
            respond(&mut queue, earlier, at(second));
            earlier = later;
        }
        assert_eq!(queue.responses.len(), 1);
    }
}
