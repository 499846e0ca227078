//! One turn of the loop: the timers, with either some inputs before them or a slice of allocation after them.

use std::time::Duration;

use super::Inbox;
use super::storm::Turn;
use crate::effect::Effect;
use crate::master::Master;
use crate::time::{Instant, Now};

/// A batch takes no further input after this time, so that its effects leave soon.
const MAX_TIME: Duration = Duration::from_millis(20);

/// A batch takes no further input after this many effects.
const MAX_OUTPUT: usize = 10_000;

/// Whether a batch may take another input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Continue,
    /// The shell has something to do between this input and the next.
    EndBatch,
}

/// The result of [`Master::run_batch`].
#[derive(Debug)]
pub struct Batch {
    /// To be executed in order. The shell then reports the time since `began` to [`Master::record_delay`].
    pub effects: Vec<Effect>,
    pub began: Instant,
    /// If a round of allocation ended: how long its slices took, and how late the timer of the first one was.
    pub allocation: Option<(Duration, Duration)>,
}

impl Master {
    /// Handles a bounded number of inputs or a slice of allocation, and the timers. `apply` passes one input to [`Master::take`].
    /// `before_due_work` is called before timers and rate-limited calls, which may take long.
    pub fn run_batch<T>(
        &mut self,
        inbox: &mut Inbox<T>,
        clock: impl Fn() -> Now,
        before_due_work: impl Fn(&Master),
        mut apply: impl FnMut(&mut Master, Now, T) -> Next,
    ) -> Batch {
        let mut now = clock();
        let began = now.instant;
        let end = began + MAX_TIME;
        let oldest = inbox.oldest().map_or(began, |arrived| arrived.min(began));
        let may_allocate = self.pacing.allows_slice(began, inbox.is_ready());
        inbox.follows = !self.state.is_leading();
        let turn = inbox.begin_batch(began, may_allocate && self.is_allocation_due());
        let takes_inputs = inbox.is_ready() && turn != Turn::Allocation;
        let mut next = Next::EndBatch;
        if takes_inputs {
            self.pacing.record_inputs();
            next = Next::Continue;
        }
        while next == Next::Continue && now.instant < end && self.output < MAX_OUTPUT {
            inbox.follows = !self.state.is_leading();
            let handled = inbox.handle_next(|input| {
                let before = now.instant;
                next = apply(self, now, input);
                if self.throttle.next().is_some_and(|at| at <= now.instant) {
                    before_due_work(self);
                }
                self.run_throttle();
                now = clock();
                now.instant - before
            });
            if !handled {
                break;
            }
        }
        // This also covers the inputs that are left, and those that arrived during the batch.
        self.record_delay(now.instant, now.instant - oldest);
        if self.config.offer_timeout.is_some() || self.config.adaptive_offers {
            self.held_back = inbox.held_back();
        }
        let may_allocate = may_allocate && !takes_inputs;
        if self.next_timer().is_some_and(|at| at <= now.instant) {
            before_due_work(self);
        }
        let allocation = self.run_due_work(now, may_allocate, clock);
        Batch {
            effects: self.take_effects(),
            began,
            allocation,
        }
    }

    /// Returns [`Batch::allocation`].
    fn run_due_work(
        &mut self,
        now: Now,
        may_allocate: bool,
        clock: impl Fn() -> Now,
    ) -> Option<(Duration, Duration)> {
        let lateness = self
            .timers
            .next()
            .map_or(Duration::ZERO, |due| now.instant - due);
        self.now = now;
        self.run_timers();
        if !may_allocate || !self.is_allocation_due() {
            return None;
        }
        let completed = self.allocate_slice();
        self.pacing
            .record_slice(now.instant, clock().instant, lateness);
        completed.then(|| self.pacing.end_round())?
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::dispatch::Source;
    use crate::{Config, WallTime};

    /// How many of 100 inputs the first batch takes, if each needs this time and emits this many effects.
    fn batch_size(time: Duration, effects: usize) -> usize {
        let mut master = Master::new(Config::new(Default::default()), WallTime(0));
        let (mut inbox, now) = (Inbox::default(), Cell::new(Now::default()));
        (0..100).for_each(|_| inbox.push(Source::Master, Instant(0), ()));
        let apply = |master: &mut Master, before: Now, ()| {
            (0..effects).for_each(|_| master.warn(String::new()));
            now.set(Now {
                instant: before.instant + time,
                ..before
            });
            Next::Continue
        };
        master.run_batch(&mut inbox, || now.get(), |_| (), apply);
        100 - inbox.waiting()
    }

    #[test]
    fn a_timer_that_falls_due_during_a_batch_is_announced() {
        let mut master = Master::new(Config::new(Default::default()), WallTime(0));
        let (mut inbox, now) = (Inbox::default(), Cell::new(Now::default()));
        master.take(now.get(), crate::Event::Elected);
        master.take(now.get(), crate::Event::RegistryRecovered(Box::default()));
        master.settle(now.get());
        for (instant, expected) in [(Instant(0), false), (master.next_timeout().unwrap(), true)] {
            let announced = Cell::new(false);
            inbox.push(Source::Master, Instant(0), ());
            let apply = |_: &mut Master, before: Now, ()| {
                now.set(Now { instant, ..before });
                Next::Continue
            };
            master.run_batch(&mut inbox, || now.get(), |_| announced.set(true), apply);
            assert_eq!(announced.get(), expected);
        }
    }

    #[test]
    fn a_batch_is_bounded_by_time_and_by_output() {
        assert_eq!(batch_size(Duration::ZERO, 1), 100);
        assert_eq!(batch_size(MAX_TIME / 4, 1), 4);
        assert_eq!(batch_size(Duration::ZERO, MAX_OUTPUT / 2), 2);
        assert_eq!(batch_size(MAX_TIME * 9, MAX_OUTPUT * 2), 1);
    }
}
