//! How inputs and allocation share the core.
//!
//! A batch either handles inputs or runs one slice of allocation, so no response waits for the allocation that its call has caused.
//! While both have work they alternate. If inputs follow a slice, they keep the core for as long as the slice took, even if the inbox
//! runs empty: a client that waits for each response would otherwise get one call per slice.

use std::time::Duration;

use crate::time::Instant;

/// No pause follows a shorter slice, because timers are not that precise.
const SHORTEST_PAUSE: Duration = Duration::from_millis(2);

const LONGEST_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Pacing {
    /// Whether inputs were handled since the last slice.
    served_inputs: bool,
    pause_ends: Instant,
    /// The total time of the current round's slices, and how late the first one was.
    round: Option<(Duration, Duration)>,
}

impl Pacing {
    /// When the next slice may begin if no input waits.
    pub(crate) fn next_slice(&self) -> Instant {
        if self.served_inputs {
            self.pause_ends
        } else {
            Instant(0)
        }
    }

    pub(super) fn allows_slice(&self, now: Instant, inputs_wait: bool) -> bool {
        now >= self.next_slice() && (self.served_inputs || !inputs_wait)
    }

    pub(super) fn record_inputs(&mut self) {
        self.served_inputs = true;
    }

    pub(super) fn record_slice(&mut self, began: Instant, ended: Instant, lateness: Duration) {
        let time = ended - began;
        self.served_inputs = false;
        self.pause_ends = if time < SHORTEST_PAUSE {
            ended
        } else {
            ended + time.min(LONGEST_PAUSE)
        };
        self.round.get_or_insert((Duration::ZERO, lateness)).0 += time;
    }

    pub(super) fn end_round(&mut self) -> Option<(Duration, Duration)> {
        self.round.take()
    }
}
