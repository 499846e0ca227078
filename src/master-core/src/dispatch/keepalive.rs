//! Sends pings and heartbeats on time, whatever the core is doing.
//!
//! The core says whom to ping, and is told the outcome of each round. It therefore counts the same missed pings, however late it
//! reads the reports.

mod grid;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use proto::mesos::internal::PingSlaveMessage;

use crate::config::Config;
use crate::effect::{Effect, Sender};
use crate::event::Event;
use crate::frameworks::heartbeat;
use crate::ids::{ConnectionId, ObserverId, Pid};
use crate::time::Instant;

/// A timer that is later than this shows that the process was not running, so pongs may be unread.
const LATE: Duration = Duration::from_millis(50);

/// The longest time that is then allowed for reading them.
const GRACE: Duration = Duration::from_secs(1);

/// Rounds without a pong that TLS handshakes can excuse if each wait is shorter than a round. A ping and its pong need only two
/// handshakes, but other clients on a dead agent's host may connect for ever.
const MAX_EXCUSED: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Agent(ObserverId),
    Stream(ConnectionId),
}

#[derive(Debug)]
struct Agent {
    pid: Pid,
    connected: bool,
    /// When the current round began.
    pinged: Instant,
    answered: bool,
    /// The last round that the core was told of was unanswered.
    missed: bool,
    /// The current round has had its [`GRACE`].
    prolonged: bool,
    /// Of [`MAX_EXCUSED`], since the last pong.
    excused: u8,
}

impl Agent {
    /// Whether the master may be the cause that the current round has no pong.
    fn excuse(
        &mut self,
        paused: &BTreeMap<SocketAddr, Instant>,
        briefly_paused: &BTreeMap<SocketAddr, Instant>,
    ) -> bool {
        let nodes = [self.pid.address, SocketAddr::new(self.pid.address.ip(), 0)];
        let in_this_round = |pauses: &BTreeMap<SocketAddr, Instant>| {
            let mut times = nodes.iter().filter_map(|node| pauses.get(node));
            times.any(|at| *at > self.pinged)
        };
        if in_this_round(paused) {
            return true;
        }
        let excused = self.excused < MAX_EXCUSED && in_this_round(briefly_paused);
        self.excused += u8::from(excused);
        excused
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Keepalive {
    ping_interval: Duration,
    heartbeat_interval: Duration,
    agents: BTreeMap<ObserverId, Agent>,
    streams: BTreeSet<ConnectionId>,
    /// Timers of targets that are gone are dropped when they are due.
    timers: BTreeSet<(Instant, Target)>,
    /// When the master last refused to read from these nodes.
    paused: BTreeMap<SocketAddr, Instant>,
    /// When a handshake with these nodes last waited for less than a round.
    briefly_paused: BTreeMap<SocketAddr, Instant>,
}

impl Keepalive {
    /// For a master with this configuration.
    pub fn new(config: &Config) -> Self {
        Self {
            ping_interval: config.agent_ping_timeout,
            heartbeat_interval: config.heartbeat_interval,
            agents: BTreeMap::new(),
            streams: BTreeSet::new(),
            timers: BTreeSet::new(),
            paused: BTreeMap::new(),
            briefly_paused: BTreeMap::new(),
        }
    }

    /// Executes an effect of the core that concerns pings or heartbeats, and ignores any other.
    pub fn follow(&mut self, now: Instant, effect: &Effect) {
        match effect {
            Effect::Observe {
                observer,
                pid,
                connected,
            } => {
                let agent = self.agents.entry(*observer).or_insert_with(|| {
                    self.timers
                        .insert((now + self.ping_interval, Target::Agent(*observer)));
                    Agent {
                        pid: pid.clone(),
                        connected: true,
                        pinged: now,
                        answered: false,
                        missed: false,
                        prolonged: false,
                        excused: 0,
                    }
                });
                (agent.pid, agent.connected) = (pid.clone(), *connected);
            }
            Effect::StopObserving(observer) => drop(self.agents.remove(observer)),
            Effect::StartHeartbeats(connection) if self.streams.insert(*connection) => {
                self.timers
                    .insert((now + self.heartbeat_interval, Target::Stream(*connection)));
            }
            Effect::StreamClose { connection } => _ = self.streams.remove(connection),
            _ => {}
        }
    }

    /// The observers of all agents that are pinged.
    pub fn observers(&self) -> impl Iterator<Item = ObserverId> {
        self.agents.keys().copied()
    }

    /// A pong has arrived. The core is told at once only if it has counted a missed ping.
    pub fn pong(&mut self, observer: ObserverId) -> Option<Event> {
        let agent = self.agents.get_mut(&observer)?;
        (agent.answered, agent.excused) = (true, 0);
        std::mem::take(&mut agent.missed).then_some(Event::Pong(observer))
    }

    /// The master has not been reading from these nodes, so their pongs may be stuck behind their other messages.
    pub fn reading_paused(&mut self, now: Instant, nodes: impl IntoIterator<Item = SocketAddr>) {
        self.paused
            .extend(nodes.into_iter().map(|node| (node, now)));
        self.paused.retain(|_, at| now - *at <= self.ping_interval);
    }

    /// The master has kept TLS handshakes with these nodes waiting for so long. Port 0 stands for every node at an IP address.
    pub fn handshakes_paused(
        &mut self,
        now: Instant,
        waits: impl IntoIterator<Item = (SocketAddr, Duration)>,
    ) {
        for (node, length) in waits {
            if length < self.ping_interval {
                self.briefly_paused.insert(node, now);
            } else {
                self.paused.insert(node, now);
            }
        }
        self.briefly_paused
            .retain(|_, at| now - *at <= self.ping_interval);
    }

    /// When [`Keepalive::run`] must be called again.
    pub fn next_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Returns the pings and heartbeats that are due, and the reports for the core.
    pub fn run(&mut self, now: Instant) -> (Vec<Effect>, Vec<Event>) {
        let (mut effects, mut events) = (Vec::new(), Vec::new());
        for _ in 0..self.timers.len() {
            let Some(&(due, target)) = self.timers.first().filter(|(due, _)| *due <= now) else {
                break;
            };
            self.timers.pop_first();
            let interval = match target {
                Target::Agent(observer) => {
                    self.end_round(observer, now, now - due, &mut effects, &mut events)
                }
                Target::Stream(connection) => self.streams.contains(&connection).then(|| {
                    effects.push(heartbeat(connection));
                    events.push(Event::HeartbeatSent(connection));
                    self.heartbeat_interval
                }),
            };
            self.timers
                .extend(interval.map(|interval| (now + interval, target)));
        }
        (effects, events)
    }

    /// Returns the time until the agent's next timer.
    fn end_round(
        &mut self,
        observer: ObserverId,
        now: Instant,
        lateness: Duration,
        effects: &mut Vec<Effect>,
        events: &mut Vec<Event>,
    ) -> Option<Duration> {
        let agent = self.agents.get_mut(&observer)?;
        let answered = agent.answered;
        if !answered && lateness > LATE && !agent.prolonged {
            agent.prolonged = true;
            return Some(lateness.min(GRACE));
        }
        if answered || !agent.excuse(&self.paused, &self.briefly_paused) {
            agent.missed = !answered;
            events.push(Event::PingRound { observer, answered });
        }
        (agent.pinged, agent.answered, agent.prolonged) = (now, false, false);
        effects.push(Effect::Send {
            from: Sender::Observer(observer),
            to: agent.pid.clone(),
            message: PingSlaveMessage {
                connected: agent.connected,
            }
            .into(),
        });
        Some(self.ping_interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBSERVER: ObserverId = ObserverId(1);

    fn pid() -> Pid {
        "slave(1)@10.0.0.1:5051".parse().unwrap()
    }

    fn at(seconds: u64) -> Instant {
        Instant(0) + Duration::from_secs(seconds)
    }

    fn observing() -> Keepalive {
        let mut keepalive = Keepalive::new(&Config::new(Default::default()));
        let observe = Effect::Observe {
            observer: OBSERVER,
            pid: pid(),
            connected: true,
        };
        keepalive.follow(at(0), &observe);
        keepalive
    }

    fn wait(node: &str, seconds: u64) -> (SocketAddr, Duration) {
        (node.parse().unwrap(), Duration::from_secs(seconds))
    }

    /// The number of pings, and whether the round was reported as answered.
    fn round(keepalive: &mut Keepalive, seconds: u64) -> (usize, Option<bool>) {
        let (pings, events) = keepalive.run(at(seconds));
        let answered = |event: &Event| matches!(event, Event::PingRound { answered: true, .. });
        (pings.len(), events.first().map(answered))
    }

    #[test]
    fn a_pong_that_is_read_after_a_stall_is_in_time() {
        let mut keepalive = observing();
        assert_eq!(round(&mut keepalive, 200), (0, None));
        keepalive.pong(OBSERVER);
        assert_eq!(round(&mut keepalive, 201), (1, Some(true)));
    }

    #[test]
    fn a_dead_agent_misses_pings_even_if_every_timer_is_late() {
        let mut keepalive = observing();
        let rounds = [20, 40, 60, 80].map(|seconds| round(&mut keepalive, seconds));
        assert_eq!(
            rounds,
            [(0, None), (1, Some(false)), (0, None), (1, Some(false))]
        );
    }

    #[test]
    fn a_round_in_which_the_master_did_not_read_is_not_counted() {
        let mut keepalive = observing();
        keepalive.reading_paused(at(14), [pid().address]);
        assert_eq!(round(&mut keepalive, 15), (1, None));
        assert_eq!(round(&mut keepalive, 30), (1, Some(false)));
    }

    #[test]
    fn a_queued_handshake_excuses_only_the_agents_at_its_ip_address() {
        let mut keepalive = observing();
        keepalive.handshakes_paused(at(14), [wait("10.0.0.1:0", 1)]);
        assert_eq!(round(&mut keepalive, 15), (1, None));
        keepalive.handshakes_paused(at(29), [wait("10.0.0.2:0", 1)]);
        assert_eq!(round(&mut keepalive, 30), (1, Some(false)));
    }

    #[test]
    fn other_clients_on_its_host_do_not_excuse_a_dead_agent_for_ever() {
        let (mut keepalive, mut now) = (observing(), 0);
        let mut round_with_wait = |keepalive: &mut Keepalive, seconds| {
            now += 15;
            keepalive.handshakes_paused(at(now - 1), [wait("10.0.0.1:0", seconds)]);
            round(keepalive, now).1
        };
        for _ in 0..2 {
            let rounds = [10; 6].map(|seconds| round_with_wait(&mut keepalive, seconds));
            assert_eq!(rounds, [None, None, None, None, Some(false), Some(false)]);
            // A long wait is always an excuse.
            assert_eq!(round_with_wait(&mut keepalive, 15), None);
            keepalive.pong(OBSERVER);
            assert_eq!(round_with_wait(&mut keepalive, 10), Some(true));
        }
    }

    #[test]
    fn only_the_first_pong_after_a_missed_ping_reaches_the_core() {
        let mut keepalive = observing();
        round(&mut keepalive, 15);
        assert_eq!(
            [0; 2].map(|_| keepalive.pong(OBSERVER).is_some()),
            [true, false]
        );
    }
}
