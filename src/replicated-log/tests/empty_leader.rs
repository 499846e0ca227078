//! A member whose disk was replaced has forgotten its promise. If it leads first, its proposal
//! must still exceed those of earlier terms, or a master would exit with `version mismatch`.

use std::collections::VecDeque;
use std::time::Duration;

use replicated_log::{Caller, Config, Effect, Event, Log, Peer, RequestId, Restored};

/// It leads, loses its disk, and leads again.
const REPLACED: usize = 0;
/// It takes part in every election.
const INFORMED: usize = 1;
/// It can miss the elections.
const ABSENT: usize = 2;

/// Three members, whose disks store at once.
struct Network {
    members: Vec<Log>,
    now: Duration,
    /// Each event with its receiver.
    queue: VecDeque<(usize, Event)>,
    /// The sender of each request, by the number of its `Caller`.
    callers: Vec<(usize, RequestId)>,
    /// This member gets a message only when no other member has one.
    slow: usize,
    /// This member gets no requests.
    unreachable: Option<usize>,
    /// The last result of an election or a write.
    result: Option<Effect>,
}

fn empty_member(number: usize) -> Log {
    let config = Config {
        own: Peer(number as u64),
        quorum: 2,
        auto_initialize: true,
        seed: number as u64,
    };
    Log::new(config, Restored::default())
}

impl Network {
    /// A log with the entry `precious`, after the leader has lost its disk and copied the log.
    fn with_replaced_leader(misses_elections: bool) -> Self {
        let mut network = Self {
            members: (0..3).map(empty_member).collect(),
            now: Duration::ZERO,
            queue: VecDeque::new(),
            callers: Vec::new(),
            slow: ABSENT,
            unreachable: None,
            result: None,
        };
        network.start(&[REPLACED, INFORMED, ABSENT]);

        // The second election has a higher proposal than the one that an empty member starts with.
        network.unreachable = misses_elections.then_some(ABSENT);
        network.elect(REPLACED);
        network.members[REPLACED].handle(network.now, Event::Demote);
        network.elect(REPLACED);

        network.unreachable = None;
        assert_eq!(network.append(REPLACED, "precious"), Effect::Written(1));

        network.members[REPLACED] = empty_member(REPLACED);
        network.start(&[REPLACED]);
        network
    }

    fn start(&mut self, members: &[usize]) {
        for &member in members {
            self.handle(member, Event::Peers((0..3).map(Peer).collect()));
            self.handle(member, Event::Recover);
        }
        self.run_until(|network| network.members.iter().all(Log::is_recovered));
    }

    fn ask(&mut self, member: usize, event: Event) -> Effect {
        self.handle(member, event);
        self.run_until(|network| network.result.is_some());
        self.result.take().expect("a result")
    }

    fn elect(&mut self, member: usize) {
        let result = self.ask(member, Event::Elect);
        assert!(matches!(result, Effect::Elected(_)), "{result:?}");
    }

    fn append(&mut self, member: usize, text: &'static str) -> Effect {
        self.ask(member, Event::Append(text.into()))
    }

    fn entries(&self, member: usize) -> Vec<String> {
        let replica = self.members[member].replica();
        let actions = replica.read(0, replica.ending()).expect("all is learned");
        actions
            .into_iter()
            .filter_map(|action| action.append)
            .map(|append| String::from_utf8_lossy(&append.bytes).into_owned())
            .collect()
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        self.deliver_all();
        while !is_done(self) {
            let timeouts = (0..3).filter_map(|at| Some((self.members[at].next_timeout()?, at)));
            let (time, member) = timeouts.min().expect("a member waits for something");
            assert!(time < Duration::from_secs(600), "no progress");

            self.now = self.now.max(time);
            self.handle(member, Event::Timeout);
            self.deliver_all();
        }
    }

    fn deliver_all(&mut self) {
        loop {
            let next = self.queue.iter().position(|(to, _)| *to != self.slow);
            let Some((to, event)) = self.queue.remove(next.unwrap_or(0)) else {
                return;
            };
            self.handle(to, event);
        }
    }

    fn handle(&mut self, member: usize, event: Event) {
        for effect in self.members[member].handle(self.now, event) {
            self.execute(member, effect);
        }
    }

    fn execute(&mut self, member: usize, effect: Effect) {
        match effect {
            Effect::Send { to, .. } if self.unreachable == Some(to.0 as usize) => {}
            Effect::Send {
                to,
                request,
                message,
            } => {
                let event = Event::Request {
                    caller: Caller(self.callers.len() as u64),
                    request: message,
                };
                self.callers.push((member, request));
                self.queue.push_back((to.0 as usize, event));
            }
            Effect::Answer { caller, response } => {
                let (to, request) = self.callers[caller.0 as usize];
                let event = Event::Response {
                    request,
                    peer: Peer(member as u64),
                    response,
                };
                self.queue.push_back((to, event));
            }
            Effect::Tell { to, learned } => {
                let event = Event::Learned(learned);
                self.queue.push_back((to.0 as usize, event));
            }
            Effect::Store { ticket, .. } => self.queue.push_back((member, Event::Stored(ticket))),
            Effect::Forget(_) | Effect::Recovered => {}
            result => self.result = Some(result),
        }
    }
}

#[test]
fn a_replaced_member_keeps_its_first_term_whoever_answers_first() {
    for misses_elections in [true, false] {
        let mut network = Network::with_replaced_leader(misses_elections);
        network.slow = INFORMED;
        network.elect(REPLACED);
        assert_eq!(network.append(REPLACED, "first"), Effect::Written(2));

        // A refusal would now arrive before the vote that makes a quorum.
        network.slow = ABSENT;
        assert_eq!(network.append(REPLACED, "second"), Effect::Written(3));

        network.unreachable = Some(ABSENT);
        assert_eq!(network.append(REPLACED, "third"), Effect::Written(4));
        let entries = ["precious", "first", "second", "third"];
        assert_eq!(network.entries(INFORMED), entries);
    }
}

#[test]
fn a_later_election_of_another_member_still_demotes_it() {
    let mut network = Network::with_replaced_leader(true);
    network.elect(REPLACED);

    network.unreachable = Some(REPLACED);
    network.elect(INFORMED);
    network.unreachable = None;
    assert_eq!(network.append(REPLACED, "late"), Effect::Demoted);
}
