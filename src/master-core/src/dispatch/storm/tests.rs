use std::cell::Cell;
use std::collections::BTreeMap;

use prost::Message as _;
use proto::mesos::internal::AuthenticateMessage;

use super::*;
use crate::dispatch::{Inbox, Next, Source};
use crate::timers::Timer;
use crate::{Config, Event, Master, Now, WallTime};

const MILLISECOND: Duration = Duration::from_millis(1);
const BATCH: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug)]
struct Input {
    /// In the order of arrival.
    number: usize,
    sender: usize,
    is_registration: bool,
    cost: Duration,
}

/// The loop around a leader, in which inputs take time and do nothing.
struct Core {
    master: Master,
    inbox: Inbox<Input>,
    now: Cell<Instant>,
    pushed: Vec<Input>,
    handled: Vec<Input>,
}

impl Core {
    fn new() -> Self {
        let mut master = Master::new(Config::new(Default::default()), WallTime(0));
        master.take(Now::default(), Event::Elected);
        master.take(Now::default(), Event::RegistryRecovered(Box::default()));

        Self {
            master,
            inbox: Inbox::default(),
            now: Cell::default(),
            pushed: Vec::new(),
            handled: Vec::new(),
        }
    }

    fn push(&mut self, sender: usize, is_registration: bool, cost: Duration) {
        let source = Source::Stream(sender.to_string().into());
        let input = Input {
            number: self.pushed.len(),
            sender,
            is_registration,
            cost,
        };

        self.pushed.push(input);
        if is_registration {
            self.inbox.push_registration(source, self.now.get(), input);
        } else {
            self.inbox.push(source, self.now.get(), input);
        }
    }

    /// The agents are the senders from 0.
    fn storm(&mut self, agents: usize) {
        (0..agents).for_each(|agent| self.push(agent, true, MILLISECOND));
    }

    /// Returns the inputs that the batch handled.
    fn batch(&mut self) -> Vec<Input> {
        let (time, mut handled) = (&self.now, Vec::new());
        let clock = || Now {
            instant: time.get(),
            ..Now::default()
        };

        let apply = |_: &mut Master, _, input: Input| {
            time.set(time.get() + input.cost);
            handled.push(input);
            Next::Continue
        };
        self.master.run_batch(&mut self.inbox, clock, |_| (), apply);

        self.handled.extend(&handled);
        handled
    }

    fn drain(&mut self) {
        for _ in 0..2 * self.inbox.waiting() {
            self.batch();
        }
        assert_eq!(self.inbox.waiting(), 0);
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005);
        self.0 = self.0.wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % limit
    }

    fn cost(&mut self, most_micros: usize) -> Duration {
        Duration::from_micros(1 + self.below(most_micros) as u64)
    }
}

fn numbers(inputs: &[Input]) -> Vec<usize> {
    inputs.iter().map(|input| input.number).collect()
}

fn time_of(inputs: &[Input], registrations: bool) -> Duration {
    let chosen = inputs.iter().filter(|i| i.is_registration == registrations);
    chosen.map(|input| input.cost).sum()
}

#[test]
fn a_call_is_answered_in_a_batch_of_its_own_before_the_storm_ends() {
    let mut core = Core::new();
    core.storm(1000);

    for _ in 0..10 {
        core.push(5000, false, MILLISECOND);
        assert_eq!(numbers(&core.batch()), [core.pushed.len() - 1]);
        assert_eq!(time_of(&core.batch(), true), BATCH);
    }
}

#[test]
fn nothing_overtakes_a_few_registrations() {
    let mut core = Core::new();
    core.storm(STORM - 1);
    core.push(5000, false, MILLISECOND);

    core.drain();
    assert!(numbers(&core.handled).is_sorted());
}

#[test]
fn without_other_inputs_a_storm_keeps_its_order_and_full_batches() {
    let mut core = Core::new();
    core.storm(300);
    core.storm(300);

    for _ in 0..30 {
        assert_eq!(time_of(&core.batch(), true), BATCH);
    }
    assert_eq!(numbers(&core.handled), Vec::from_iter(0..600));
}

#[test]
fn an_update_takes_along_its_agents_earlier_registration_but_no_later_one() {
    let mut core = Core::new();
    core.storm(100);
    core.push(70, false, MILLISECOND);
    core.push(70, true, MILLISECOND);

    assert_eq!(numbers(&core.batch()), [70, 100]);
    core.drain();
    assert_eq!(core.handled.last().unwrap().number, 101);
}

#[test]
fn nothing_overtakes_while_the_master_does_not_lead() {
    let mut core = Core::new();
    core.master = Master::new(Config::new(Default::default()), WallTime(0));
    core.storm(100);
    core.push(5000, false, MILLISECOND);

    core.drain();
    assert!(numbers(&core.handled).is_sorted());
}

#[test]
fn the_deadline_of_recovered_agents_waits_for_an_overtaken_registration() {
    let mut core = Core::new();
    let deadline = Instant(0) + core.master.config.agent_reregister_timeout;
    core.now.set(Instant(deadline.0 - 1));
    core.storm(200);

    while core.handled.iter().all(|input| input.sender != 199) {
        core.push(5000, false, 5 * BATCH);
        core.batch();
        let timer = Timer::RecoveredAgents(deadline);
        assert!(core.now.get() < deadline || core.master.extended(&timer).is_some());
    }
}

/// The first letters of the turns, if a slice is always due and takes twice as long as a batch.
fn turns(others_wait: bool) -> String {
    let (mut share, mut now, mut letters) = (Share::default(), Instant(0), String::new());
    for _ in 0..10 {
        share.begin_in_storm(now, true, others_wait);
        let (letter, time) = match share.turn() {
            Turn::InOrder => ('i', BATCH),
            Turn::Overtaking => ('o', BATCH),
            Turn::Allocation => ('a', 2 * BATCH),
        };
        letters.push(letter);
        now = now + time;
    }
    letters
}

#[test]
fn allocation_shares_the_other_half_and_starves_nobody() {
    assert_eq!(turns(true), "oaiiioaiii");
    assert_eq!(turns(false), "aiiaiiaiia");
}

#[test]
fn registrations_and_a_flood_of_calls_each_get_half_of_the_core() {
    for seed in 0..20 {
        let (mut core, mut random) = (Core::new(), Random(seed));
        let (agents, schedulers) = (1500, 1 + random.below(50));
        (0..agents).for_each(|agent| core.push(agent, true, random.cost(2000)));

        let (mut registrations, mut calls) = (Duration::ZERO, Duration::ZERO);
        let (mut waiting_agents, mut waiting_calls) = (agents, 0);
        while waiting_agents >= STORM {
            for _ in waiting_calls..100 {
                core.push(agents + random.below(schedulers), false, random.cost(3000));
            }

            let batch = core.batch();
            let handled_calls = batch.iter().filter(|input| !input.is_registration).count();
            waiting_calls = 100 - handled_calls;
            waiting_agents -= batch.len() - handled_calls;
            registrations += time_of(&batch, true);
            calls += time_of(&batch, false);

            assert!(calls <= registrations + 2 * BATCH, "seed {seed}");
        }

        // Registrations repay in whole batches, which can give them two for one.
        assert!(calls * 2 >= registrations, "seed {seed}");
    }
}

#[test]
fn every_input_is_handled_once_in_its_senders_order_and_no_registration_overtakes() {
    for seed in 0..40 {
        let (mut core, mut random) = (Core::new(), Random(seed));
        for _ in 0..30 {
            for _ in 0..random.below(80) {
                // So cheap that no sender uses up its time slice.
                core.push(random.below(300), random.below(5) > 0, random.cost(900));
            }
            if random.below(2) == 0 {
                core.batch();
            }
        }
        core.drain();

        let mut order = numbers(&core.handled);
        assert!(!order.is_sorted(), "seed {seed} had no storm");
        order.sort();
        assert_eq!(order, numbers(&core.pushed), "seed {seed}");
        check_order(&core.handled, seed);

        // No memory is left behind.
        let state = format!("{:?}", core.inbox);
        assert!(!state.contains("Stream"), "seed {seed}: {state}");
    }
}

fn check_order(handled: &[Input], seed: u64) {
    // What is handled later: each sender's next input, and its last other input.
    let (mut next, mut other) = (BTreeMap::new(), BTreeMap::new());
    let mut oldest = usize::MAX;

    for input in handled.iter().rev() {
        let later = next.insert(input.sender, input.number);
        assert!(later.is_none_or(|n| n > input.number), "seed {seed}");

        if !input.is_registration {
            other.insert(input.sender, input.number);
        }
        let may_overtake = other.contains_key(&input.sender);
        assert!(may_overtake || input.number < oldest, "seed {seed}");
        oldest = oldest.min(input.number);
    }
}

#[test]
fn only_an_agents_authentication_is_part_of_a_registration() {
    let judged = ["slave(1)@10.0.0.1:5051", "scheduler-1@10.0.0.1:1"].map(|pid| {
        let body = AuthenticateMessage { pid: pid.into() }.encode_to_vec();
        is_registration("mesos.internal.AuthenticateMessage", &body)
    });

    assert_eq!(judged, [true, false]);
    assert!(!is_registration(
        "mesos.internal.AuthenticateMessage",
        b"\n\xff"
    ));
    assert!(!is_registration("mesos.internal.StatusUpdateMessage", b""));
}
