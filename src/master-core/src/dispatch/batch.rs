//! One turn of the loop: some inputs, then the timers and one allocation for all of them.

use std::time::Duration;

use super::Inbox;
use crate::effect::Effect;
use crate::master::Master;
use crate::time::{Instant, Now};

/// A batch takes no further input after this time, so that its effects leave soon.
const SHORTEST: Duration = Duration::from_millis(20);

/// If allocation takes longer than that, inputs get the same time, up to this limit. Otherwise they would queue up without end.
const LONGEST: Duration = Duration::from_millis(500);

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
    /// If an allocation ran: how long the timers and the allocation took, and how late the first timer was.
    pub allocation: Option<(Duration, Duration)>,
}

impl Master {
    /// Handles a bounded number of inputs, and then all that is due. `apply` passes one input to [`Master::take`].
    /// `before_due_work` is called before timers, rate-limited calls and allocations, which may take long.
    pub fn run_batch<T>(
        &mut self,
        inbox: &mut Inbox<T>,
        clock: impl Fn() -> Now,
        before_due_work: impl Fn(&Master),
        mut apply: impl FnMut(&mut Master, Now, T) -> Next,
    ) -> Batch {
        let mut now = clock();
        let began = now.instant;
        let end = began + inbox.last_settle.clamp(SHORTEST, LONGEST);
        let oldest = inbox.oldest().map_or(began, |arrived| arrived.min(began));
        let mut next = Next::Continue;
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
        if self.config.offer_timeout.is_some() {
            self.held_back = inbox.held_back();
        }
        let timer_is_due = self.next_timeout().is_some_and(|at| at <= now.instant);
        if timer_is_due || self.allocator.is_allocation_due() {
            before_due_work(self);
        }
        let (runs, due) = (self.state.counters.allocation_runs, self.timers.next());
        let effects = self.settle(now);
        inbox.last_settle = clock().instant - now.instant;
        let lateness = due.map_or(Duration::ZERO, |due| now.instant - due);
        let allocated = self.state.counters.allocation_runs != runs;
        Batch {
            effects,
            began,
            allocation: allocated.then_some((inbox.last_settle, lateness)),
        }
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
        assert_eq!(batch_size(SHORTEST / 4, 1), 4);
        assert_eq!(batch_size(Duration::ZERO, MAX_OUTPUT / 2), 2);
        assert_eq!(batch_size(LONGEST * 9, MAX_OUTPUT * 2), 1);
    }
}
