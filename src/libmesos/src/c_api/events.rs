//! Hands a driver's callbacks to the thread that asks for events.
//!
//! This preserves the rules of direct callbacks: they run one at a time, none begins after a stop
//! or an abort, and a status update is acknowledged only after it was handled. The driver therefore
//! waits until each event is freed. It only runs ahead of updates that are not acknowledged,
//! and only while their callbacks are so quick that waking two threads costs more.

use std::collections::VecDeque;
use std::ffi::CStr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// The longest wait for a closed driver to send its last messages.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// The scheduler's calls are not sent while the driver waits for this many callbacks.
const MOST_AHEAD: usize = 32;
/// After a longer callback, the driver waits for each one, so that a KILL leaves in between.
const QUICK: Duration = Duration::from_millis(1);

pub const STATUS_UPDATE: &CStr = c"statusUpdate";

/// A callback's name, and its arguments by position.
pub struct Event {
    pub name: &'static CStr,
    pub values: Vec<(usize, Vec<u8>)>,
}

#[derive(Default)]
struct State {
    pending: VecDeque<Event>,
    /// An event has been read, and not freed.
    is_handling: bool,
    /// The driver has not waited for its latest event, or is waiting for the one behind that.
    is_ahead: bool,
    /// The latest callback was a quick one for an update.
    is_quick: bool,
    /// The program has stopped or aborted the driver.
    ended: bool,
    /// Threads inside `start`, which report a failure without waiting: nobody may be reading yet.
    starting: Vec<ThreadId>,
    closed: bool,
    sender_dropped: bool,
}

impl State {
    fn is_idle(&self) -> bool {
        self.pending.is_empty() && !self.is_handling
    }

    /// With direct callbacks, the driver would have seen its end before it made these events.
    fn discards(&self) -> bool {
        self.ended && self.is_ahead
    }
}

#[derive(Default)]
pub struct Channel {
    state: Mutex<State>,
    /// For the threads that ask for events.
    readable: Condvar,
    /// For the threads that wait until all events are freed, or until the driver is gone.
    idle: Condvar,
}

impl Channel {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        let is_idle = state.is_idle() || state.closed;
        drop(state);

        self.readable.notify_all();
        if is_idle {
            self.idle.notify_all();
        }
    }

    /// Waits for `condition`, or until the channel is closed.
    fn wait(&self, on: &Condvar, condition: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        on.wait_while(self.lock(), |state| !state.closed && !condition(state))
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub fn while_starting<T>(&self, start: impl FnOnce() -> T) -> T {
        let current = thread::current().id();
        self.lock().starting.push(current);
        let result = start();
        self.lock().starting.retain(|id| *id != current);
        result
    }

    /// Waits for an event. Returns `None` if there will be no more.
    pub fn receive(self: &Arc<Self>) -> Option<Delivery> {
        let mut state = self.wait(&self.readable, |state| match state.pending.is_empty() {
            true => state.sender_dropped,
            false => !state.is_handling,
        });
        let event = state.pending.pop_front().filter(|_| !state.closed)?;
        state.is_handling = true;
        Some(Delivery {
            event,
            channel: self.clone(),
            began: Instant::now(),
        })
    }

    /// To be called after the program has stopped or aborted the driver.
    pub fn end(&self) {
        self.update(|state| {
            state.ended = true;
            if state.discards() {
                state.pending.clear();
            }
        });
    }

    /// Waits for the events that the driver has not waited for. Returns whether they are freed.
    pub fn catch_up(&self, timeout: Duration) -> bool {
        let is_behind = |state: &mut State| state.is_ahead && !state.is_idle() && !state.closed;
        let waited = (self.idle).wait_timeout_while(self.lock(), timeout, is_behind);
        !is_behind(&mut waited.unwrap_or_else(PoisonError::into_inner).0)
    }

    /// Wakes both sides, then waits for the driver's thread to end.
    pub fn close(&self) {
        self.update(|state| state.closed = true);
        drop(
            self.idle
                .wait_timeout_while(self.lock(), FLUSH_TIMEOUT, |state| !state.sender_dropped),
        );
    }
}

/// The driver's end of a channel.
pub struct Sender(pub Arc<Channel>);

impl Sender {
    /// Waits until the event was handled. Returns false if it may not have been.
    pub fn send<const N: usize>(&self, name: &'static CStr, arguments: [Vec<u8>; N]) -> bool {
        self.send_values(name, arguments.into_iter().enumerate())
    }

    /// Like [`Sender::send`], with explicit positions.
    pub fn send_values(
        &self,
        name: &'static CStr,
        values: impl Iterator<Item = (usize, Vec<u8>)>,
    ) -> bool {
        self.push(name, values.collect());

        let current = thread::current().id();
        let is_over = |state: &State| state.is_idle() || state.starting.contains(&current);
        let mut state = self.0.wait(&self.0.idle, is_over);
        // Once events are discarded, all later ones must be too.
        state.is_ahead = state.discards();
        state.is_idle() && !state.is_ahead
    }

    /// Passes on an update that nobody acknowledges, and may return before it is handled.
    pub fn send_ahead(&self, status: Vec<u8>) {
        let mut state = self.0.lock();
        state.is_ahead = true;
        let must_wait = !state.is_quick || state.pending.len() >= MOST_AHEAD;
        drop(state);

        self.push(STATUS_UPDATE, vec![(0, status)]);
        if must_wait {
            drop(self.0.wait(&self.0.idle, State::is_idle));
        }
    }

    /// The driver has aborted itself, so the calls of those callbacks would fail.
    pub fn discard_unread(&self) {
        self.0.update(|state| state.pending.clear());
    }

    fn push(&self, name: &'static CStr, values: Vec<(usize, Vec<u8>)>) {
        self.0.update(|state| {
            if !state.discards() {
                state.pending.push_back(Event { name, values });
            }
        });
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.0.update(|state| state.sender_dropped = true);
    }
}

/// An event that is being handled. Dropping it lets the driver continue.
pub struct Delivery {
    pub event: Event,
    channel: Arc<Channel>,
    began: Instant,
}

impl Drop for Delivery {
    fn drop(&mut self) {
        let is_quick = self.event.name == STATUS_UPDATE && self.began.elapsed() < QUICK;
        // After a close, the event counts as not handled.
        self.channel
            .update(|state| (state.is_handling, state.is_quick) = (state.closed, is_quick));
    }
}
