//! Calls that wait for a plug-in.
//!
//! The core cannot wait inside a call, so it holds the whole call until the answers are there, and then handles it as if it had
//! just arrived. Every check therefore runs after the wait: an offer that was rescinded, or a framework that was removed, has the
//! same consequences as after a delay in the network. A master that loses leadership drops its queues with the rest of its state.
//!
//! Later calls of the same framework, and its disconnection, are queued behind the call that waits. Other frameworks are not affected.
//! The shell must answer every question once, at the latest when its deadline passes.

mod held;
mod queue;

use std::collections::BTreeMap;

use record::warning;

pub(crate) use held::{Held, HttpCall};
use queue::Queue;

use crate::hooks::Decorations;
use crate::ids::{CallTicket, FrameworkId, OfferId};
use crate::master::Master;
use crate::message::IncomingMessage;

/// A call, and the answers that it has so far.
#[derive(Debug)]
pub(crate) struct Entry<H = Held> {
    pub(crate) ticket: CallTicket,
    pub(crate) held: H,
    pub(crate) decorations: Decorations,
}

impl<H> Entry<H> {
    fn map<I>(self, convert: impl FnOnce(H) -> I) -> Entry<I> {
        Entry {
            ticket: self.ticket,
            held: convert(self.held),
            decorations: self.decorations,
        }
    }
}

impl Entry {
    fn new(ticket: CallTicket, held: Held) -> Self {
        Self {
            ticket,
            held,
            decorations: Decorations::default(),
        }
    }
}

/// All queues. A queue exists only while the call at its head waits for an answer.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    queues: BTreeMap<FrameworkId, Queue>,
    /// The heads of the queues.
    asked: BTreeMap<CallTicket, FrameworkId>,
    next_ticket: u64,
}

impl Waiting {
    /// Empty queues for a successor. Its tickets are new, so that it ignores late answers to this master's questions.
    pub(crate) fn successor(&self) -> Self {
        Self {
            next_ticket: self.next_ticket,
            ..Self::default()
        }
    }

    /// All calls that have arrived so far have lower tickets.
    pub(crate) fn next_ticket(&self) -> CallTicket {
        CallTicket(self.next_ticket)
    }

    pub(crate) fn has_queue(&self, caller: &FrameworkId) -> bool {
        self.queues.contains_key(caller)
    }
}

impl Master {
    /// Handles a call now, or queues it. Only used if [`Config::holds_calls`](crate::Config::holds_calls).
    pub(crate) fn handle_in_order(&mut self, held: Held) {
        let entry = Entry::new(self.waiting.next_ticket(), held);
        self.waiting.next_ticket += 1;
        let Some(caller) = self.caller_of(&entry.held) else {
            return self.handle_held(entry);
        };
        match self.waiting.queues.get_mut(&caller) {
            Some(queue) => {
                if let Some(refused) = queue.push(entry) {
                    self.refuse_held(refused.held);
                }
            }
            None => self.advance(caller, entry, Queue::default()),
        }
    }

    /// Stores an answer in the call that asked for it, handles that call, and continues with its queue.
    pub(crate) fn resume(&mut self, ticket: CallTicket, store: impl FnOnce(&mut Entry)) {
        let Some(caller) = self.waiting.asked.remove(&ticket) else {
            return;
        };
        let Some(mut queue) = self.waiting.queues.remove(&caller) else {
            return;
        };
        let Some(mut entry) = queue.pop() else { return };
        store(&mut entry);
        self.handle_held(entry);
        if let Some(next) = queue.pop() {
            self.advance(caller, next, queue);
        }
    }

    /// Whether a call that waits or is queued accepts the offer.
    pub(crate) fn is_being_accepted(&self, id: &OfferId) -> bool {
        self.state
            .offers
            .get(id)
            .and_then(|offer| self.waiting.queues.get(&offer.framework_id))
            .is_some_and(|queue| queue.accepts(id))
    }

    /// `None` for what has no place in any order: messages of agents, and calls that do not come from the framework that they name.
    fn caller_of(&self, held: &Held) -> Option<FrameworkId> {
        let resubscribed = || {
            held.resubscribes()
                .filter(|id| self.framework(id).is_some())
        };
        match held {
            Held::Http(http) => resubscribed().or_else(|| {
                let framework = self.framework(&http.call.framework_id.as_ref()?.into())?;
                (Some(&framework.http()?.stream_id) == http.stream_id.as_ref())
                    .then(|| framework.id.clone())
            }),
            Held::Message {
                message: IncomingMessage::Authenticate(_),
                ..
            } => None,
            Held::Message { from, .. } => {
                self.framework_pids.get(from).cloned().or_else(resubscribed)
            }
            Held::Exited(pid) => self.framework_pids.get(pid).cloned(),
            Held::StreamClosed(connection) => self.connections.get(connection).cloned(),
        }
    }

    /// Handles `entry` and then the calls of `queue`, until one has to wait.
    fn advance(&mut self, caller: FrameworkId, mut entry: Entry, mut queue: Queue) {
        while !self.ask_hooks(&caller, &entry) {
            self.handle_held(entry);
            let Some(next) = queue.pop() else { return };
            entry = next;
        }
        self.waiting.asked.insert(entry.ticket, caller.clone());
        queue.push_front(entry);
        self.waiting.queues.insert(caller, queue);
    }

    fn handle_held(&mut self, entry: Entry) {
        self.hooks.decorations = entry.decorations;
        match entry.held {
            Held::Http(http) => self.http_call(http),
            Held::Message {
                from,
                message,
                principal,
            } => self.dispatch(from, message, principal.as_ref()),
            Held::Exited(pid) => self.driver_exited(&pid),
            Held::StreamClosed(connection) => self.stream_closed(connection),
        }
        self.hooks.decorations = Decorations::default();
    }

    fn refuse_held(&mut self, held: Held) {
        const REASON: &str = "too many calls of this framework are waiting for a plug-in";
        match held {
            Held::Http(http) => self.respond(http.request, 503, format!("Call refused: {REASON}")),
            Held::Message { from, message, .. } => {
                let text = format!("Message {} dropped: {REASON}", message.name());
                warning!(self, [from], "Framework at {from}: {text}");
                self.refuse(&from, text);
            }
            Held::Exited(_) | Held::StreamClosed(_) => {}
        }
    }
}
