//! Keeps a framework's calls in order when another scheduler takes the framework over.
//!
//! ```text
//! predecessor:  KILL  KILL  KILL │             TEARDOWN (refused)
//! successor:                     │ SUBSCRIBE
//!                             the cut
//! ```
//!
//! The two are different sources, and some of the predecessor's calls may still be on its connections when the SUBSCRIBE is queued. So
//! the shell reports the cut separately. The SUBSCRIBE waits for the calls before it, also through `--rate_limits`, where they pass
//! those of other frameworks. The calls behind it and the failover timeout wait for the SUBSCRIBE.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use record::warning;

use super::{Inbox, Source};
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::State;
use crate::time::Instant;

/// A longer wait is logged.
const LONG_WAIT: Duration = Duration::from_secs(10);

/// A SUBSCRIBE that names a framework.
#[derive(Clone, Debug)]
pub struct Takeover {
    framework: FrameworkId,
    successor: Source,
    predecessor: Option<Source>,
}

impl Takeover {
    /// `state` is that at the SUBSCRIBE's arrival.
    pub fn new(state: &State, framework: FrameworkId, successor: Source) -> Self {
        let connected = state
            .frameworks
            .get(&framework)
            .filter(|framework| framework.connected());
        let predecessor = connected
            .and_then(|framework| Source::of(framework))
            .filter(|source| *source != successor);
        Self {
            framework,
            successor,
            predecessor,
        }
    }

    /// The scheduler that is replaced. If there is one, the shell must call [`Inbox::cut`].
    pub fn predecessor(&self) -> Option<&Source> {
        self.predecessor.as_ref()
    }
}

/// A takeover whose SUBSCRIBE is in the inbox.
#[derive(Debug)]
pub(super) struct Queued {
    takeover: Takeover,
    /// The SUBSCRIBE's number in the order of arrival.
    number: u64,
    /// The first number behind the cut.
    cut: Option<u64>,
    warn_at: Option<Instant>,
}

impl<T> Inbox<T> {
    /// Like [`Inbox::push`], for a SUBSCRIBE. `id` must be higher than those of the takeovers that wait.
    pub fn push_takeover(&mut self, id: u64, takeover: Takeover, arrived: Instant, input: T) {
        let (number, source) = (self.upcoming_number(), &takeover.successor);
        self.push(source.clone(), arrived, input);
        let others = || self.takeovers.values().map(|queued| &queued.takeover);
        let waits = takeover.predecessor.is_some()
            || others().any(|other| other.framework == takeover.framework);
        // Such a source has its place in the order already. A second one could make takeovers wait for each other.
        let is_involved = || {
            others().any(|other| other.successor == *source || other.predecessor() == Some(source))
        };
        if waits && !is_involved() {
            self.takeovers.insert(
                id,
                Queued {
                    takeover,
                    number,
                    cut: None,
                    warn_at: Some(arrived + LONG_WAIT),
                },
            );
        }
    }

    /// Reports that all calls which had arrived from the predecessor before this takeover have been pushed.
    pub fn cut(&mut self, id: u64) {
        let number = self.upcoming_number();
        self.takeovers
            .entry(id)
            .and_modify(|queued| _ = queued.cut.get_or_insert(number));
    }
}

impl Master {
    /// Decides which inputs the next batch passes over. `slow_readers` are the schedulers with too many unwritten events.
    pub fn hold_inputs<T>(
        &mut self,
        inbox: &mut Inbox<T>,
        now: Instant,
        mut slow_readers: BTreeSet<Source>,
    ) {
        let mut takeovers = std::mem::take(&mut inbox.takeovers);
        takeovers.retain(|_, queued| {
            inbox.has_input_before(&queued.takeover.successor, queued.number + 1)
        });
        let (mut held, mut blocked) = (BTreeMap::<Source, u64>::new(), BTreeSet::new());
        let mut hold = |source: &Source, from: u64| {
            let first = held.entry(source.clone()).or_insert(from);
            *first = from.min(*first);
        };
        self.taken_over.clear();
        self.throttle.predecessors.clear();
        for Queued {
            takeover,
            number,
            cut,
            warn_at,
        } in takeovers.values_mut()
        {
            let is_first = self.taken_over.insert(takeover.framework.clone());
            if let Some(predecessor) = &takeover.predecessor {
                // A scheduler is often replaced because it hangs.
                slow_readers.remove(predecessor);
                if let Source::Process(pid) = predecessor {
                    self.throttle.predecessors.push(pid.clone());
                }
                if let (true, Some(cut)) = (is_first, *cut) {
                    hold(predecessor, cut);
                }
                if cut.is_none_or(|cut| inbox.has_input_before(predecessor, cut))
                    || self.throttle.has_messages_of(predecessor)
                {
                    blocked.insert(takeover.framework.clone());
                }
            }
            if blocked.contains(&takeover.framework) {
                hold(&takeover.successor, *number);
                if warn_at.take_if(|at| *at <= now).is_some() {
                    let id = &takeover.framework;
                    warning!(
                        self,
                        [id],
                        "A SUBSCRIBE of framework {id} is still waiting for the calls of its previous scheduler; check --rate_limits"
                    );
                }
            }
        }
        for source in slow_readers.into_iter().chain(self.throttled_sources()) {
            hold(&source, 0);
        }
        inbox.takeovers = takeovers;
        inbox.hold(now, held);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timers::Timer;
    use crate::{Config, WallTime};

    /// Each letter is an input and names its source. A capital one is a SUBSCRIBE.
    struct Loop(Master, Inbox<char>);

    fn source(name: char) -> Source {
        Source::Stream(name.to_lowercase().to_string().into())
    }

    impl Loop {
        fn new() -> Self {
            Self(
                Master::new(Config::new(Default::default()), WallTime(0)),
                Inbox::default(),
            )
        }

        fn push(&mut self, inputs: &str) {
            inputs
                .chars()
                .for_each(|input| self.1.push(source(input), Instant(0), input));
        }

        fn subscribe(&mut self, id: u64, framework: &str, successor: char, predecessor: char) {
            let takeover = Takeover {
                framework: framework.into(),
                successor: source(successor),
                predecessor: Some(source(predecessor)),
            };
            self.1.push_takeover(id, takeover, Instant(0), successor);
        }

        /// Every input uses up its source's time slice.
        fn run(&mut self, slow_readers: &str) -> String {
            let mut order = String::new();
            loop {
                self.0.hold_inputs(
                    &mut self.1,
                    Instant(0),
                    slow_readers.chars().map(source).collect(),
                );
                if !self.1.is_ready() {
                    return order;
                }
                while self.1.handle_next(|input| {
                    order.push(input);
                    Duration::from_secs(1)
                }) {}
            }
        }
    }

    #[test]
    fn a_subscription_and_the_failover_timeout_wait_exactly_for_the_calls_before_the_cut() {
        let (mut shell, timer) = (Loop::new(), Timer::Failover("f".into()));
        shell.push("aa");
        shell.subscribe(1, "f", 'B', 'a');
        shell.push("bx");
        assert_eq!(shell.run(""), "axa");
        assert!(shell.0.extended(&timer).is_some());
        shell.push("aa");
        shell.1.cut(1);
        shell.push("a");
        assert_eq!(shell.run(""), "aaBba");
        assert_eq!(shell.0.extended(&timer), None);
    }

    #[test]
    fn successors_keep_their_order_and_do_not_wait_for_the_predecessor_to_read() {
        let mut shell = Loop::new();
        shell.push("aa");
        assert_eq!(shell.run("a"), "");
        shell.subscribe(1, "f", 'B', 'a');
        shell.subscribe(2, "f", 'C', 'a');
        shell.1.cut(2);
        assert_eq!(shell.run("a"), "aa");
        shell.1.cut(1);
        assert_eq!(shell.run("a"), "BC");
    }

    #[test]
    fn takeovers_never_wait_for_each_other() {
        let mut seed = 1u64;
        let mut below = |limit: u64| {
            seed = seed
                .wrapping_mul(6364136223846793005)
                .wrapping_add(1442695040888963407);
            (seed >> 33) % limit
        };
        for _ in 0..3000 {
            let mut shell = Loop::new();
            for id in 0..20 {
                let (sender, offset) = (below(5), 1 + below(4));
                let [sender, other] =
                    [sender, (sender + offset) % 5].map(|index| char::from(b'a' + index as u8));
                match below(7) {
                    0..2 => shell.push(&sender.to_string()),
                    2..4 => shell.subscribe(id, &below(3).to_string(), sender, other),
                    4..6 => shell.1.cut(below(id + 1)),
                    _ => drop(shell.run("")),
                }
            }
            (0..20).for_each(|id| shell.1.cut(id));
            shell.run("");
            assert!(
                shell.1.waiting() == 0 && shell.1.takeovers.is_empty(),
                "{:?}",
                shell.1
            );
        }
    }
}
