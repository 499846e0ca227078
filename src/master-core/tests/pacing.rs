//! Inputs and slices of allocation take turns.

mod support;

use std::cell::Cell;
use std::time::Duration;

use master_core::config::Work;
use master_core::dispatch::{Inbox, Next, Source};
use master_core::{Event, Instant, Master, Now, WallTime};
use support::harness::Harness;

/// The time of a slice, and of an input.
const STEP: Duration = Duration::from_millis(10);

struct Core {
    master: Master,
    inbox: Inbox<()>,
    now: Instant,
}

impl Core {
    /// A master with three slices of a round still to run.
    fn new() -> Self {
        let mut harness = Harness::new();
        harness.config.allocation_slice = Work::VISIT;
        harness.master = Master::new(harness.config.clone(), WallTime(0));
        harness.run("start");
        for number in 1..=4 {
            harness.run(&format!(
                "register slave(1)@10.0.0.{number}:5051 cpus:2;mem:512 host=h{number}"
            ));
            harness.run("store");
        }
        harness.run("subscribe 1 caps=MULTI_ROLE roles=a");
        Self {
            master: harness.master,
            inbox: Inbox::default(),
            now: Instant(0),
        }
    }

    fn push(&mut self, inputs: usize) {
        (0..inputs).for_each(|_| self.inbox.push(Source::Master, self.now, ()));
    }

    /// Runs a batch in which everything takes `step`. Returns the numbers of its inputs and offers.
    fn batch(&mut self, step: Duration) -> (usize, usize) {
        let (waiting, offers) = (self.inbox.waiting(), self.master.state().offers.len());
        let last = Cell::new(None);
        let clock = || {
            last.set(Some(
                last.get().map_or(self.now, |last: Instant| last + step),
            ));
            Now {
                instant: last.get().unwrap(),
                ..Now::default()
            }
        };
        self.master.run_batch(
            &mut self.inbox,
            clock,
            |_| (),
            |master, now, ()| {
                master.take(now, Event::Timeout);
                Next::Continue
            },
        );
        self.now = last.get().unwrap();
        (
            waiting - self.inbox.waiting(),
            self.master.state().offers.len() - offers,
        )
    }
}

#[test]
fn slices_follow_each_other_at_once_without_inputs() {
    let mut core = Core::new();
    for _ in 0..3 {
        assert!(core.master.next_timeout().unwrap() <= core.now);
        assert_eq!(core.batch(STEP), (0, 1));
    }
    assert!(core.master.next_timeout().unwrap() > core.now);
}

#[test]
fn constant_inputs_and_allocation_alternate_and_never_share_a_batch() {
    let mut core = Core::new();
    core.push(100);
    for _ in 0..3 {
        assert_eq!([core.batch(STEP), core.batch(STEP)], [(2, 0), (0, 1)]);
    }
}

#[test]
fn a_client_that_waits_for_each_response_gets_as_much_time_as_the_slice() {
    let mut core = Core::new();
    assert_eq!(core.batch(STEP), (0, 1));
    let pause_ends = core.now + STEP;
    for _ in 0..10 {
        core.push(1);
        assert_eq!(core.batch(STEP / 10), (1, 0));
        assert_eq!(core.master.next_timeout(), Some(pause_ends));
    }
    core.push(1);
    assert_eq!(core.batch(STEP), (0, 1));
}
