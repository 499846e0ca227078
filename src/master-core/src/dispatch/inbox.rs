//! The inputs that wait for the core.
//!
//! They are handled in order of arrival, with four exceptions. The leader's own inputs come first. A source that has used its time
//! slice moves behind everything that is waiting, so that a flood delays only its sender. A source that is held is passed over.
//! During a [storm](super::storm) of registrations, other sources may overtake it.
//! The inputs of one source always stay in order, and [`super::takeover`] orders those of a framework that changes its source.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::storm::{STORM, Share, Turn};
use super::takeover::Queued;
use crate::ids::Pid;
use crate::state::Framework;
use crate::time::Instant;

/// The core's time that a source may use while others wait.
const TIME_SLICE: Duration = Duration::from_millis(10);

/// Whose inputs stay in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The election, the registrar, plug-ins, pings and reloads.
    Master,
    /// An agent or a scheduler driver.
    Process(Pid),
    /// An HTTP scheduler, by `Mesos-Stream-Id`.
    Stream(Arc<str>),
    /// An HTTP connection without a stream.
    Client(SocketAddr),
}

impl Source {
    /// Where a framework's calls come from.
    pub(crate) fn of(framework: &Framework) -> Option<Self> {
        Some(match framework.http() {
            Some(http) => Self::Stream(http.stream_id.as_str().into()),
            None => Self::Process(framework.pid()?.clone()),
        })
    }
}

#[derive(Debug)]
struct Queue<T> {
    /// Each with its number in the order of arrival, and its time of arrival.
    inputs: VecDeque<(u64, Instant, T)>,
    /// Its inputs are treated as if they had at least this number.
    place: u64,
    /// Earlier waiting is not the master's delay, because the source was held.
    released: Instant,
    used: Duration,
    /// The number of its last input that is not part of a registration.
    last_other: u64,
}

impl<T> Queue<T> {
    /// The place in line of the first input, and since when it has been waiting for the master.
    fn head(&self) -> Option<(u64, Instant)> {
        let (number, arrived, _) = self.inputs.front()?;
        Some((self.place.max(*number), self.released.max(*arrived)))
    }

    fn may_overtake(&self) -> bool {
        let first = self.inputs.front();
        first.is_some_and(|(number, ..)| *number <= self.last_other)
    }

    fn is_held(&self, from: Option<&u64>) -> bool {
        from.zip(self.inputs.front())
            .is_some_and(|(from, (number, ..))| number >= from)
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Inbox<T> {
    /// Each with the number of the last other input before it.
    own: VecDeque<(u64, Instant, T)>,
    queues: BTreeMap<Source, Queue<T>>,
    /// The sources that have inputs and are not held, by place.
    line: BTreeMap<u64, Source>,
    /// The places of those that have more than registrations.
    overtakers: BTreeSet<u64>,
    /// So many sources with only registrations are a storm.
    storm_size: usize,
    share: Share,
    /// The heads of the same sources, by age.
    ages: BTreeSet<(Instant, u64)>,
    /// Each with the number from which its inputs are held.
    held: BTreeMap<Source, u64>,
    pub(super) takeovers: BTreeMap<u64, Queued>,
    next_number: u64,
    len: usize,
    /// The master does not lead yet. Its election must not overtake older messages, which were meant for an earlier term.
    pub(super) follows: bool,
}

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        Self {
            own: VecDeque::new(),
            queues: BTreeMap::new(),
            line: BTreeMap::new(),
            overtakers: BTreeSet::new(),
            storm_size: STORM,
            share: Share::default(),
            ages: BTreeSet::new(),
            held: BTreeMap::new(),
            takeovers: BTreeMap::new(),
            next_number: 0,
            len: 0,
            follows: false,
        }
    }
}

impl<T> Inbox<T> {
    /// For a simulated cluster, which is too small for a real storm.
    pub fn set_storm_size(&mut self, agents: usize) {
        self.storm_size = agents;
    }

    /// Adds an input that arrived at this time.
    pub fn push(&mut self, source: Source, arrived: Instant, input: T) {
        self.add(source, arrived, input, false);
    }

    /// Like [`Inbox::push`], for a [part of a registration](super::is_registration).
    pub fn push_registration(&mut self, source: Source, arrived: Instant, input: T) {
        self.add(source, arrived, input, true);
    }

    fn add(&mut self, source: Source, arrived: Instant, input: T, is_registration: bool) {
        self.len += 1;
        if source == Source::Master {
            return self.own.push_back((self.next_number, arrived, input));
        }
        self.next_number += 1;
        let entry = (self.next_number, arrived, input);
        let last_other = if is_registration { 0 } else { self.next_number };
        if let Some(queue) = self.queues.get_mut(&source) {
            queue.last_other = queue.last_other.max(last_other);
            if !is_registration && !queue.is_held(self.held.get(&source)) {
                self.overtakers.extend(queue.head().map(|(place, _)| place));
            }
            return queue.inputs.push_back(entry);
        }
        let queue = Queue {
            inputs: VecDeque::from([entry]),
            place: 0,
            released: Instant(0),
            used: Duration::ZERO,
            last_other,
        };
        self.line_up(source, queue);
    }

    /// Inputs that are pushed from now on have at least this number.
    pub(super) fn upcoming_number(&self) -> u64 {
        self.next_number + 1
    }

    pub(super) fn has_input_before(&self, source: &Source, number: u64) -> bool {
        let first = self
            .queues
            .get(source)
            .and_then(|queue| queue.inputs.front());
        first.is_some_and(|(first, ..)| *first < number)
    }

    /// Holds exactly these sources from now on, each from the input with that number.
    pub(super) fn hold(&mut self, now: Instant, sources: BTreeMap<Source, u64>) {
        if sources == self.held {
            return;
        }
        let before = std::mem::replace(&mut self.held, sources);
        let all = before.keys().chain(self.held.keys());
        let changed: BTreeSet<Source> = all
            .filter(|source| before.get(source) != self.held.get(source))
            .cloned()
            .collect();
        for source in changed {
            let Some(mut queue) = self.queues.remove(&source) else {
                continue;
            };
            match queue.head() {
                Some(head) if !queue.is_held(before.get(&source)) => self.leave_line(head),
                _ => queue.released = now,
            }
            self.line_up(source, queue);
        }
    }

    /// How many inputs wait, including those of held sources.
    pub fn waiting(&self) -> usize {
        self.len
    }

    /// Whether an input can be handled now.
    pub fn is_ready(&self) -> bool {
        !self.own.is_empty() || !self.line.is_empty()
    }

    /// When the oldest input that waits for the master arrived.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let own = self.own.front().map(|(_, arrived, _)| *arrived);
        let other = self.ages.first().map(|(arrived, _)| *arrived);
        own.into_iter().chain(other).min()
    }

    /// The sources that are or were held, each with the arrival of its next input.
    pub(super) fn held_back(&self) -> BTreeMap<Source, Instant> {
        let held_back = |(source, queue): (&Source, &Queue<T>)| {
            let (_, arrived, _) = queue.inputs.front()?;
            (queue.is_held(self.held.get(source)) || *arrived < queue.released)
                .then(|| (source.clone(), *arrived))
        };
        self.queues.iter().filter_map(held_back).collect()
    }

    fn has_input_before_own(&self) -> bool {
        let Some((last, ..)) = self.own.front() else {
            return false;
        };
        self.line
            .values()
            .filter_map(|source| self.queues.get(source)?.inputs.front())
            .any(|(number, ..)| number <= last)
    }

    /// Decides what the batch does.
    pub(super) fn begin_batch(&mut self, now: Instant, wants_slice: bool) -> Turn {
        let registering = self.line.len() - self.overtakers.len();
        if self.follows || registering < self.storm_size {
            self.share.begin(wants_slice);
        } else {
            let others_wait = !self.overtakers.is_empty();
            self.share.begin_in_storm(now, wants_slice, others_wait);
        }

        self.share.turn()
    }

    /// Passes the next input to `handle`, which returns how long it took. Returns false if there is none.
    pub(super) fn handle_next(&mut self, handle: impl FnOnce(T) -> Duration) -> bool {
        let waits = self.follows && self.has_input_before_own();
        if !waits && let Some((_, _, input)) = self.own.pop_front() {
            self.len -= 1;
            handle(input);
            return true;
        }
        let first = match self.share.turn() {
            Turn::Overtaking => self.overtakers.first().and_then(|at| self.line.get(at)),
            Turn::InOrder | Turn::Allocation => self.line.values().next(),
        };
        let Some((source, mut queue)) = first.and_then(|source| self.queues.remove_entry(source))
        else {
            return false;
        };
        if let Some((head, (_, _, input))) = queue.head().zip(queue.inputs.pop_front()) {
            self.leave_line(head);
            self.len -= 1;
            queue.used += handle(input);
        }
        if queue.used >= TIME_SLICE {
            self.next_number += 1;
            (queue.place, queue.used) = (self.next_number, Duration::ZERO);
        }
        self.line_up(source, queue);
        true
    }

    fn line_up(&mut self, source: Source, queue: Queue<T>) {
        let Some((place, since)) = queue.head() else {
            return;
        };
        if !queue.is_held(self.held.get(&source)) {
            self.line.insert(place, source.clone());
            self.ages.insert((since, place));
            if queue.may_overtake() {
                self.overtakers.insert(place);
            }
        }
        self.queues.insert(source, queue);
    }

    fn leave_line(&mut self, (place, since): (u64, Instant)) {
        self.line.remove(&place);
        self.overtakers.remove(&place);
        self.ages.remove(&(since, place));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is an input, and names its source. `m` is the master's own.
    fn inbox(inputs: &str) -> Inbox<char> {
        let mut inbox = Inbox::default();
        for (at, input) in (1..).zip(inputs.chars()) {
            inbox.push(source(input), Instant(at), input);
        }
        inbox
    }

    fn source(name: char) -> Source {
        match name {
            'm' => Source::Master,
            _ => Source::Stream(name.to_string().into()),
        }
    }

    fn handled(inbox: &mut Inbox<char>, each: Duration) -> String {
        let mut order = String::new();
        while inbox.handle_next(|input| {
            order.push(input);
            each
        }) {}
        order
    }

    #[test]
    fn cheap_inputs_keep_their_order_behind_the_masters_own() {
        assert_eq!(handled(&mut inbox("abamcab"), Duration::ZERO), "mabacab");
    }

    #[test]
    fn a_flood_yields_after_each_time_slice() {
        assert_eq!(
            handled(&mut inbox("aaaaaabcbb"), TIME_SLICE / 2),
            "aabcbaabaa"
        );
    }

    #[test]
    fn new_sources_do_not_starve_one_that_has_yielded() {
        let mut inbox = inbox("aab");
        inbox.handle_next(|_| TIME_SLICE);
        inbox.push(source('c'), Instant(9), 'c');
        assert_eq!(handled(&mut inbox, Duration::ZERO), "bac");
    }

    #[test]
    fn the_wait_of_a_held_source_is_not_the_masters_delay() {
        let mut inbox = inbox("aba");
        inbox.hold(Instant(5), [(source('a'), 0)].into());
        assert_eq!(inbox.oldest(), Some(Instant(2)));
        assert_eq!(handled(&mut inbox, Duration::ZERO), "b");
        assert_eq!((inbox.is_ready(), inbox.waiting()), (false, 2));
        inbox.hold(Instant(9), BTreeMap::new());
        assert_eq!(inbox.oldest(), Some(Instant(9)));
        assert_eq!(handled(&mut inbox, Duration::ZERO), "aa");
        assert_eq!((inbox.oldest(), inbox.waiting()), (None, 0));
    }
}
