//! Hands a driver's callbacks to the thread that asks for events.
//!
//! The driver waits until each event is freed. This preserves the rules of direct callbacks: they run one at a
//! time, and a status update is acknowledged only after it was handled.

use std::ffi::CStr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// The longest wait for a closed driver to send its last messages.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A callback's name, and its arguments by position.
pub struct Event {
    pub name: &'static CStr,
    pub values: Vec<(usize, Vec<u8>)>,
}

#[derive(Default)]
struct State {
    pending: Option<Event>,
    /// The latest event has not been freed.
    unfinished: bool,
    /// Threads inside `start`, which report a failure without waiting: nobody may be reading yet.
    starting: Vec<ThreadId>,
    closed: bool,
    sender_dropped: bool,
}

#[derive(Default)]
pub struct Channel {
    state: Mutex<State>,
    changed: Condvar,
}

impl Channel {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    /// Waits for `condition`, or until the channel is closed.
    fn wait(&self, condition: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        self.changed
            .wait_while(self.lock(), |state| !state.closed && !condition(state))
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
        let mut state = self.wait(|state| state.pending.is_some() || state.sender_dropped);
        let event = state.pending.take().filter(|_| !state.closed)?;
        Some(Delivery {
            event,
            channel: self.clone(),
        })
    }

    /// Wakes both sides, then waits for the driver's thread to end.
    pub fn close(&self) {
        self.update(|state| state.closed = true);
        drop(
            self.changed
                .wait_timeout_while(self.lock(), FLUSH_TIMEOUT, |state| !state.sender_dropped),
        );
    }
}

/// The driver's end of a channel.
pub struct Sender(pub Arc<Channel>);

impl Sender {
    /// Waits until the event was handled. Returns false if it was not.
    pub fn send<const N: usize>(&self, name: &'static CStr, arguments: [Vec<u8>; N]) -> bool {
        self.send_values(name, arguments.into_iter().enumerate())
    }

    /// Like [`Sender::send`], with explicit positions.
    pub fn send_values(
        &self,
        name: &'static CStr,
        values: impl Iterator<Item = (usize, Vec<u8>)>,
    ) -> bool {
        let event = Event {
            name,
            values: values.collect(),
        };
        self.0
            .update(|state| (state.pending, state.unfinished) = (Some(event), true));
        let current = thread::current().id();
        !self
            .0
            .wait(|state| !state.unfinished || state.starting.contains(&current))
            .unfinished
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
}

impl Drop for Delivery {
    fn drop(&mut self) {
        // After a close, the event counts as not handled.
        self.channel.update(|state| state.unfinished = state.closed);
    }
}
