//! Where the messages and link events of one process wait.
//!
//! A mailbox counts the bytes of what came from the network: when they exceed its capacity, the
//! connections that bring more are not read until the process has caught up. What this node sends to
//! itself, and link events, are never held back. A reserve lets some kinds of messages pass those
//! connections.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, mpsc};

use crate::budget::Charge;
use crate::message::Message;
use crate::upid::Upid;

/// What a process receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Message(Message),
    /// A process that was linked is gone, or the connection to its node is. The link is forgotten.
    Exited(Upid),
    /// Only for the process that [watches executors](crate::Node::watch_executors).
    Executor(Upid, crate::Outage),
}

/// Bytes that one message costs a mailbox besides its body.
const OVERHEAD: usize = 256;

/// Bytes of network messages that may wait in a mailbox unless told otherwise.
pub const DEFAULT_CAPACITY: usize = 128 * 1024 * 1024;

/// Further room in a full mailbox.
struct Reserve {
    room: Arc<Semaphore>,
    admits: fn(&Message) -> bool,
}

struct Entry {
    event: Event,
    /// Given back when the process takes the event.
    charge: Charge,
}

/// Events that were put into the mailbox together.
enum Entries {
    One(Entry),
    Many(Vec<Entry>),
}

/// The receiving end: owned by the process. Dropping it leaves the process registered; use
/// [`crate::Node::terminate`] to end the process.
pub struct Mailbox {
    entries: mpsc::UnboundedReceiver<Entries>,
    /// The rest of what came together.
    next: std::vec::IntoIter<Entry>,
    room: Arc<Semaphore>,
    reserve: Arc<OnceLock<Reserve>>,
    waiting: Arc<AtomicUsize>,
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        // Connections that wait for room go on: what they bring is thrown away.
        self.room.close();
    }
}

impl Mailbox {
    /// Adds room that only the admitted messages can use once the mailbox is full, so that they do not wait
    /// behind other connections. Only the first call has an effect.
    pub fn add_reserve(&self, bytes: usize, admits: fn(&Message) -> bool) {
        self.reserve.get_or_init(|| Reserve { room: Arc::new(Semaphore::new(bytes)), admits });
    }

    /// The next event, or `None` after the process was terminated and everything was taken.
    pub async fn recv(&mut self) -> Option<Event> {
        std::future::poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Like [`Mailbox::recv`], but the event counts against the limits until the charge is dropped.
    pub async fn recv_charged(&mut self) -> Option<(Event, Charge)> {
        std::future::poll_fn(|cx| self.poll_charged(cx)).await
    }

    /// The first of these; the others come next.
    fn first(&mut self, entries: Entries) -> Option<Entry> {
        match entries {
            Entries::One(entry) => Some(entry),
            Entries::Many(entries) => {
                self.next = entries.into_iter();
                self.next.next()
            }
        }
    }

    fn take(&self, entry: Entry) -> (Event, Charge) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        (entry.event, entry.charge)
    }

    /// An event that is already there.
    pub fn try_recv(&mut self) -> Option<Event> {
        let entry = match self.next.next() {
            Some(entry) => entry,
            None => {
                let entries = self.entries.try_recv().ok()?;
                self.first(entries)?
            }
        };
        Some(self.take(entry).0)
    }

    /// Like [`Mailbox::recv`], for use in `poll` functions.
    pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        self.poll_charged(cx).map(|taken| taken.map(|(event, _)| event))
    }

    fn poll_charged(&mut self, cx: &mut Context<'_>) -> Poll<Option<(Event, Charge)>> {
        if let Some(entry) = self.next.next() {
            return Poll::Ready(Some(self.take(entry)));
        }
        let entries = ready!(self.entries.poll_recv(cx));
        let entry = entries.and_then(|entries| self.first(entries));
        Poll::Ready(entry.map(|entry| self.take(entry)))
    }

    /// Events that wait.
    pub fn len(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The sending end, held by the registry of processes.
#[derive(Clone)]
pub(crate) struct MailboxSender {
    entries: mpsc::UnboundedSender<Entries>,
    room: Arc<Semaphore>,
    reserve: Arc<OnceLock<Reserve>>,
    waiting: Arc<AtomicUsize>,
    capacity: usize,
}

/// One mailbox for many processes, which [`Message::to`] tells apart: see [`crate::Node::spawn_process_in`].
pub struct SharedMailbox(pub(crate) MailboxSender);

impl SharedMailbox {
    /// The mailbox ends when this is dropped and all its processes are terminated.
    pub fn open() -> (Self, Mailbox) {
        let (sender, receiver) = mailbox(DEFAULT_CAPACITY);
        (Self(sender), receiver)
    }
}

pub(crate) fn mailbox(capacity: usize) -> (MailboxSender, Mailbox) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let capacity = capacity.clamp(OVERHEAD, u32::MAX as usize);
    let room = Arc::new(Semaphore::new(capacity));
    let waiting = Arc::new(AtomicUsize::new(0));
    let reserve = Arc::new(OnceLock::new());
    let mailbox = Mailbox {
        entries: receiver,
        next: Vec::new().into_iter(),
        room: Arc::clone(&room),
        reserve: Arc::clone(&reserve),
        waiting: Arc::clone(&waiting),
    };
    (MailboxSender { entries: sender, room, reserve, waiting, capacity }, mailbox)
}

impl MailboxSender {
    /// Room for a message from the network, if there is any now. A message larger than the whole
    /// mailbox needs an empty one.
    fn cost(&self, message: &Message, charge: &Charge) -> u32 {
        let cost = charge.uncovered(message.body.len()).saturating_add(message.name.len()).saturating_add(OVERHEAD);
        u32::try_from(cost.min(self.capacity)).unwrap_or(u32::MAX)
    }

    fn try_take_room(&self, message: &Message, charge: &Charge) -> Result<OwnedSemaphorePermit, TryAcquireError> {
        let cost = self.cost(message, charge);
        match (Arc::clone(&self.room).try_acquire_many_owned(cost), self.reserve.get()) {
            (Err(TryAcquireError::NoPermits), Some(reserve)) if (reserve.admits)(message) => {
                Arc::clone(&reserve.room).try_acquire_many_owned(cost)
            }
            (result, _) => result,
        }
    }

    /// Delivers as soon as there is room.
    pub(crate) async fn deliver(&self, message: Message, mut charge: Charge) {
        charge.room = Arc::clone(&self.room).acquire_many_owned(self.cost(&message, &charge)).await.ok();
        self.push(Event::Message(message), charge);
    }

    /// Delivers without asking for room.
    pub(crate) fn push_local(&self, event: Event) {
        self.push(event, Charge::default());
    }

    fn push(&self, event: Event, charge: Charge) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        if self.entries.send(Entries::One(Entry { event, charge })).is_err() {
            // The process has dropped its mailbox: nobody will read the event.
            self.waiting.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Events that wait.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }
}

/// Messages for one process that it gets together: its task is woken once, and not for each. What is in here when this is dropped
/// is lost.
#[derive(Default)]
pub(crate) struct Together {
    to: Option<MailboxSender>,
    entries: Vec<Entry>,
}

impl Together {
    /// Takes a message along if there is room for it, else gives it back, after what came before was delivered.
    pub(crate) fn add(&mut self, to: &MailboxSender, message: Message, charge: &mut Charge) -> Result<(), Message> {
        if !self.to.as_ref().is_some_and(|current| Arc::ptr_eq(&current.room, &to.room)) {
            self.deliver();
            self.to = Some(to.clone());
        }
        match to.try_take_room(&message, charge) {
            Ok(permit) => {
                charge.room = Some(permit);
                self.entries.push(Entry { event: Event::Message(message), charge: std::mem::take(charge) });
            }
            Err(TryAcquireError::Closed) => {}
            Err(TryAcquireError::NoPermits) => {
                self.deliver();
                return Err(message);
            }
        }
        Ok(())
    }

    /// Delivers all of them.
    pub(crate) fn deliver(&mut self) {
        let entries = std::mem::take(&mut self.entries);
        let Some(to) = self.to.take().filter(|_| !entries.is_empty()) else { return };
        let count = entries.len();
        to.waiting.fetch_add(count, Ordering::Relaxed);
        if to.entries.send(Entries::Many(entries)).is_err() {
            to.waiting.fetch_sub(count, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(size: usize) -> Message {
        Message { from: Upid::default(), source: None, to: "a".into(), name: "n".into(), body: vec![0; size].into(), tag: None }
    }

    fn deliver(to: &MailboxSender, message: Message) -> Result<(), Message> {
        let mut together = Together::default();
        let added = together.add(to, message, &mut Charge::default());
        together.deliver();
        added
    }

    #[tokio::test]
    async fn a_full_mailbox_takes_no_more_until_it_is_read() {
        let (sender, mut mailbox) = mailbox(1000);
        assert!(deliver(&sender, message(600)).is_ok());
        assert!(deliver(&sender, message(600)).is_err());
        assert!(mailbox.recv().await.is_some());
        assert!(deliver(&sender, message(600)).is_ok());
    }

    #[tokio::test]
    async fn a_reserve_is_bounded_and_takes_only_the_admitted_messages() {
        let (sender, mut mailbox) = mailbox(1000);
        mailbox.add_reserve(600, |message| message.body.len() == 1);

        let taken = [700, 2, 1, 1, 1].map(|size| deliver(&sender, message(size)).is_ok());
        assert_eq!(taken, [true, false, true, true, false]);

        while mailbox.try_recv().is_some() {}
        assert!([700, 1, 1].into_iter().all(|size| deliver(&sender, message(size)).is_ok()));
    }

    #[tokio::test]
    async fn a_message_larger_than_the_mailbox_is_taken_by_an_empty_one() {
        let (sender, mut mailbox) = mailbox(1000);
        sender.deliver(message(100_000), Charge::default()).await;
        assert!(deliver(&sender, message(1)).is_err());
        assert!(matches!(mailbox.recv().await, Some(Event::Message(m)) if m.body.len() == 100_000));
    }

    #[tokio::test]
    async fn messages_that_come_together_are_there_in_their_order() {
        let ((sender, mut mailbox), mut together) = (mailbox(1000), Together::default());
        for size in [1, 2, 3] {
            assert!(together.add(&sender, message(size), &mut Charge::default()).is_ok());
        }
        assert!(mailbox.is_empty() && mailbox.try_recv().is_none());
        assert!(together.add(&sender, message(4), &mut Charge::default()).is_err());
        assert_eq!(mailbox.len(), 3);
        sender.push_local(Event::Exited(Upid::default()));
        for size in [1, 2, 3] {
            assert!(matches!(mailbox.recv().await, Some(Event::Message(m)) if m.body.len() == size));
        }
        assert!(matches!(mailbox.try_recv(), Some(Event::Exited(_))) && mailbox.is_empty());
    }

    #[tokio::test]
    async fn local_events_are_never_held_back() {
        let (sender, mut mailbox) = mailbox(300);
        assert!(deliver(&sender, message(10)).is_ok());
        sender.push_local(Event::Exited(Upid::default()));
        assert_eq!(mailbox.len(), 2);
        assert!(matches!(mailbox.try_recv(), Some(Event::Message(_))));
        assert!(matches!(mailbox.try_recv(), Some(Event::Exited(_))));
    }
}
