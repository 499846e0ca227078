//! `--rate_limits`: how many messages a second are taken from frameworks of the scheduler driver, by principal. Others
//! wait, and beyond a capacity the framework gets an error. Calls over HTTP are not limited (upstream:
//! `BoundedRateLimiter` and `Master::consume` of src/master/master.cpp).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use proto::mesos::{FrameworkInfo, RateLimits};
use record::warning;

use crate::config::RateLimit;
use crate::dispatch::Source;
use crate::ids::{Pid, Principal};
use crate::limiter::Limiter;
use crate::master::Master;
use crate::message::{EncodedMessage, IncomingMessage};
use crate::state::MessageCounters;
use crate::time::Instant;

/// How many messages may wait where no capacity is stated. Upstream has no bound there.
const MOST: u64 = 100_000;

/// While more bytes than this wait for one sender, its further messages are held in the inbox.
const MOST_BYTES: usize = 256 << 20;

/// What comes from a framework and may have to wait.
#[derive(Debug, PartialEq)]
pub(crate) enum Arrival {
    Message { from: Pid, message: EncodedMessage, principal: Option<Principal> },
    /// Its link broke; it waits behind the messages that came before, and is not counted.
    Exited(Pid),
}

/// What became of an arrival.
#[derive(Debug, PartialEq)]
pub(crate) enum Held {
    /// It may be handled at once.
    Not(Arrival),
    /// It waits, perhaps only until the end of this event.
    Waits,
    /// So many wait already: it is dropped.
    Exceeds(u64),
}

#[derive(Debug)]
struct Queue {
    /// Has one request for each arrival.
    limiter: Limiter<()>,
    /// By their numbers, which follow the order of arrival.
    arrivals: BTreeMap<u64, Arrival>,
    capacity: u64,
    messages: u64,
    /// No backlog is empty.
    backlogs: BTreeMap<Pid, Backlog>,
}

/// The messages of one sender.
#[derive(Debug, Default)]
struct Backlog {
    numbers: VecDeque<u64>,
    bytes: usize,
}

/// The limits, and what waits for its turn.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// `None` as the value: listed without a limit.
    of_principals: BTreeMap<String, Option<Queue>>,
    /// Shared by frameworks whose principal is not listed.
    shared: Option<Queue>,
    /// The drivers whose successors wait for their messages. They get the next permits, at the usual rate.
    pub(crate) predecessors: Vec<Pid>,
}

impl Queue {
    fn new(qps: f64, capacity: Option<u64>) -> Self {
        const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);
        let period = Duration::try_from_secs_f64(1.0 / qps).unwrap_or(LONGEST).min(LONGEST);
        let limiter = Limiter::new(Some(RateLimit { permits: 1, period }));
        Self { limiter, capacity: capacity.unwrap_or(MOST), messages: 0, arrivals: BTreeMap::new(), backlogs: BTreeMap::new() }
    }

    fn push(&mut self, arrival: Arrival) {
        let number = self.arrivals.last_key_value().map_or(0, |(last, _)| last + 1);
        if let Arrival::Message { from, message, .. } = &arrival {
            self.messages += 1;
            let backlog = self.backlogs.entry(from.clone()).or_default();
            backlog.numbers.push_back(number);
            backlog.bytes += message.body.len();
        }
        self.arrivals.insert(number, arrival);
        self.limiter.ask(());
    }

    fn grant(&mut self, now: Instant, predecessors: &[Pid]) -> Option<Arrival> {
        self.limiter.grant(now)?;
        // The shortest backlog goes first, so that one takeover does not wait for a flood before another.
        let urgent = predecessors.iter().filter_map(|pid| self.backlogs.get(pid)).min_by_key(|backlog| backlog.numbers.len());
        let number = *urgent.and_then(|backlog| backlog.numbers.front()).or(self.arrivals.keys().next())?;
        let arrival = self.arrivals.remove(&number)?;
        if let Arrival::Message { from, message, .. } = &arrival
            && let Some(backlog) = self.backlogs.get_mut(from)
        {
            self.messages -= 1;
            backlog.bytes -= message.body.len();
            backlog.numbers.pop_front();
            if backlog.numbers.is_empty() {
                self.backlogs.remove(from);
            }
        }
        Some(arrival)
    }
}

impl Throttle {
    pub(crate) fn new(limits: &RateLimits) -> Self {
        let queue = |qps: Option<f64>, capacity| qps.map(|qps| Queue::new(qps, capacity));
        Self {
            of_principals: limits.limits.iter().map(|l| (l.principal.clone(), queue(l.qps, l.capacity))).collect(),
            shared: queue(limits.aggregate_default_qps, limits.aggregate_default_capacity),
            predecessors: Vec::new(),
        }
    }

    /// Takes in what a framework with this principal sent.
    pub(crate) fn hold(&mut self, principal: Option<&str>, arrival: Arrival) -> Held {
        let Some(queue) = self.queue_of(principal) else { return Held::Not(arrival) };
        if matches!(arrival, Arrival::Message { .. }) && queue.messages >= queue.capacity {
            return Held::Exceeds(queue.capacity);
        }
        queue.push(arrival);
        Held::Waits
    }

    fn queue_of(&mut self, principal: Option<&str>) -> Option<&mut Queue> {
        let own = principal.and_then(|principal| self.of_principals.get_mut(principal));
        own.map_or(self.shared.as_mut(), Option::as_mut)
    }

    fn queues(&mut self) -> impl Iterator<Item = &mut Queue> {
        self.of_principals.values_mut().flatten().chain(&mut self.shared)
    }

    /// The next arrival whose turn it is.
    pub(crate) fn grant(&mut self, now: Instant) -> Option<Arrival> {
        let mut queues = self.of_principals.values_mut().flatten().chain(&mut self.shared);
        queues.find_map(|queue| queue.grant(now, &self.predecessors))
    }

    pub(crate) fn has_messages_of(&self, source: &Source) -> bool {
        let mut queues = self.of_principals.values().flatten().chain(&self.shared);
        matches!(source, Source::Process(pid) if queues.any(|queue| queue.backlogs.contains_key(pid)))
    }

    /// When the next arrival has its turn.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.of_principals.values().flatten().chain(&self.shared).filter_map(|queue| queue.limiter.next()).min()
    }
}

impl Master {
    /// The limits in force.
    pub fn rate_limits(&self) -> &RateLimits {
        &self.config.rate_limits
    }

    /// The drivers whose messages must stay in the inbox, because so much of theirs waits for `--rate_limits`.
    pub(crate) fn throttled_sources(&self) -> impl Iterator<Item = Source> {
        let senders = self.throttle.of_principals.values().flatten().chain(&self.throttle.shared).flat_map(|queue| &queue.backlogs);
        senders.filter(|(_, backlog)| backlog.bytes > MOST_BYTES).map(|(pid, _)| Source::Process(pid.clone()))
    }

    /// What waits goes on waiting under the new limits, in its order and whatever their capacities.
    pub(crate) fn update_rate_limits(&mut self, limits: RateLimits) {
        let mut old = std::mem::replace(&mut self.throttle, Throttle::new(&limits));
        self.config.rate_limits = limits;
        for arrival in old.queues().flat_map(|queue| std::mem::take(&mut queue.arrivals).into_values()) {
            let (Arrival::Message { from, .. } | Arrival::Exited(from)) = &arrival;
            let sender = self.framework_pids.get(from).and_then(|id| self.state.frameworks.get(id));
            match self.throttle.queue_of(sender.and_then(|sender| sender.info.principal.as_deref())) {
                Some(queue) => queue.push(arrival),
                None => self.arrived(arrival),
            }
        }
    }

    /// A message of a framework: counted, and handled when its turn comes.
    pub(crate) fn receive_from_framework(
        &mut self,
        sender: &FrameworkInfo,
        from: Pid,
        message: IncomingMessage,
        principal: Option<&Principal>,
    ) {
        let name = sender.principal.as_deref();
        self.count_message(name, |counters| &mut counters.received);
        if self.throttle.queue_of(name).is_none() {
            self.process_of_framework(name, from, message, principal);
            return;
        }
        let (kind, pid) = (message.name(), from.clone());
        match self.throttle.hold(name, Arrival::Message { from, message: EncodedMessage::new(&message), principal: principal.cloned() }) {
            Held::Not(arrival) => self.arrived(arrival),
            Held::Waits => {}
            Held::Exceeds(capacity) => {
                let text = format!("Message {kind} dropped: capacity({capacity}) exceeded");
                warning!(self, [pid], "Framework {} at {pid}: {text}", sender.id.as_ref().map_or("", |id| &id.value));
                self.refuse(&pid, text);
            }
        }
    }

    /// The link to a framework broke, after what it sent before.
    pub(crate) fn exited_from_framework(&mut self, pid: &Pid) {
        let Some(framework) = self.framework_pids.get(pid).and_then(|id| self.state.frameworks.get(id)) else { return };
        if let Held::Not(arrival) = self.throttle.hold(framework.info.principal.as_deref(), Arrival::Exited(pid.clone())) {
            self.arrived(arrival);
        }
    }

    /// It is the turn of what a framework sent.
    pub(crate) fn arrived(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Message { from, message, principal } => {
                let sender = self.framework_pids.get(&from).and_then(|id| self.state.frameworks.get(id)).cloned();
                let name = sender.as_ref().and_then(|framework| framework.info.principal.as_deref());
                self.process_of_framework(name, from, message.decode(), principal.as_ref());
            }
            Arrival::Exited(pid) if self.config.holds_calls() => self.handle_in_order(crate::waiting::Held::Exited(pid)),
            Arrival::Exited(pid) => self.driver_exited(&pid),
        }
    }

    pub(crate) fn driver_exited(&mut self, pid: &Pid) {
        if let Some(id) = self.framework_pids.get(pid).cloned() {
            self.framework_exited(&id);
        }
    }

    fn process_of_framework(
        &mut self,
        name: Option<&str>,
        from: Pid,
        message: IncomingMessage,
        principal: Option<&Principal>,
    ) {
        self.process(from, message, principal);
        self.count_message(name, |counters| &mut counters.processed);
    }

    /// Messages of frameworks are counted by principal.
    fn count_message(&mut self, principal: Option<&str>, counter: fn(&mut MessageCounters) -> &mut u64) {
        if let Some(counters) = principal.and_then(|principal| self.state.counters.principals.get_mut(principal)) {
            *counter(counters) += 1;
        }
    }
}
