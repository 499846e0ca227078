//! Writes to one client in order, and never makes the caller wait.
//!
//! A record goes straight to the [`Transport`] if that has room. Otherwise it is queued in an [`Outbox`], as every reconciliation is,
//! and a task writes the queue as the socket drains.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use master_core::dispatch::{Outbox, Outgoing};
use master_core::reconciliation::{Destination, Reconciliation};
use master_core::{Effect, Instant};
use tokio::sync::watch;

use crate::delays::Delays;
use crate::transport::{Record, Transport};

/// The task writes at most this many records, or about this many bytes, before it lets other tasks run.
const SLICE: (usize, usize) = (128, 64 << 10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// The outbox is empty.
    Direct,
    /// Records are queued until [`Outlet::begin_with`].
    Waiting,
    /// The task is writing the outbox.
    Draining,
    /// Nothing more is written, because a stream must have no gaps.
    Ended,
}

struct State {
    mode: Mode,
    outbox: Outbox<Record>,
    /// Of the reconciliations in the outbox.
    destination: Option<Destination>,
}

struct Shared {
    /// For the log.
    client: String,
    transport: Transport,
    state: Mutex<State>,
    ended: watch::Sender<bool>,
    delays: Delays,
    workers: tokio::runtime::Handle,
}

/// See the module's documentation. A stream ends when all clones are dropped and the queue is written.
#[derive(Clone)]
pub struct Outlet(Arc<Shared>);

impl Outlet {
    /// An outlet whose task runs on the current runtime.
    pub fn new(client: String, transport: Transport, delays: Delays) -> Self {
        let state = State {
            mode: Mode::Direct,
            outbox: Outbox::default(),
            destination: None,
        };
        Self(Arc::new(Shared {
            client,
            transport,
            state: Mutex::new(state),
            ended: watch::Sender::new(false),
            delays,
            workers: tokio::runtime::Handle::current(),
        }))
    }

    /// An outlet that writes nothing before [`Outlet::begin_with`].
    pub fn waiting(client: String, transport: Transport) -> Self {
        let outlet = Self::new(client, transport, Delays::default());
        outlet.state().mode = Mode::Waiting;
        outlet
    }

    /// Writes these records, and then those that were sent while they were being built.
    pub fn begin_with(&self, first: impl IntoIterator<Item = Record>) {
        let mut state = self.state();
        if state.mode == Mode::Waiting && self.0.transport.write(first) {
            state.mode = Mode::Direct;
            self.start_draining(&mut state);
        }
    }

    fn now(&self) -> Instant {
        self.0.delays.clock().instant()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends the event or message of an effect. Returns whether it was queued.
    pub fn send_effect(&self, effect: &Effect) -> bool {
        self.0
            .transport
            .encode(effect)
            .is_some_and(|record| self.send(record))
    }

    /// Sends a record. Returns whether it was queued.
    pub fn send(&self, record: Record) -> bool {
        let mut state = self.state();
        if state.mode == Mode::Ended {
            return false;
        }
        let full = self.0.transport.is_full();
        if state.mode == Mode::Direct && !full {
            self.0.transport.write([record]);
            return false;
        }
        let length = record.body.len();
        state.outbox.push(self.now(), record, length);
        self.start_draining(&mut state);
        if full {
            self.end_on_overflow(state);
        }
        true
    }

    /// Queues the updates of a reconciliation.
    pub fn reconcile(&self, to: Destination, updates: Box<Reconciliation>) {
        let mut state = self.state();
        if state.mode != Mode::Ended {
            state.destination = Some(to);
            state.outbox.push_reconciliation(self.now(), updates);
            self.start_draining(&mut state);
        }
    }

    /// Whether the client's calls must wait. `None` if nothing is queued.
    pub fn holds_calls(&self) -> Option<bool> {
        let state = self.state();
        (state.mode == Mode::Draining).then(|| state.outbox.holds_calls(self.now()))
    }

    /// Nothing more will be sent. What is queued is kept only while the client reads.
    pub fn close(&self) {
        self.state().outbox.close();
    }

    /// Drops the queue and writes nothing more.
    pub fn end(&self) {
        let mut state = self.state();
        state.mode = Mode::Ended;
        let outbox = std::mem::take(&mut state.outbox);
        drop(state);
        self.0.ended.send_replace(true);
        // The caller may be the network thread.
        self.0.workers.spawn(async move { drop(outbox) });
    }

    /// Completes when the client is gone, or the master has given up on it.
    pub async fn ended(&self) {
        let mut ended = self.0.ended.subscribe();
        tokio::select! {
            () = self.0.transport.closed() => {}
            _ = ended.wait_for(|ended| *ended) => {}
        }
    }

    fn end_on_overflow(&self, state: MutexGuard<'_, State>) {
        if state.outbox.overflows() {
            drop(state);
            self.end();
            self.0.transport.disconnect();
            tracing::warn!(
                "Dropping the events that are queued for {}, because it does not read them",
                self.0.client
            );
        }
    }

    fn start_draining(&self, state: &mut State) {
        if state.mode == Mode::Direct {
            state.mode = Mode::Draining;
            self.0.workers.spawn(self.clone().drain());
        }
    }

    async fn drain(self) {
        // Since when the queue has been waiting for this task and not for the client.
        let mut busy_since = std::time::Instant::now();
        loop {
            while self.0.transport.is_full() {
                tokio::select! {
                    biased;
                    () = self.ended() => return self.end(),
                    () = self.0.transport.has_room() => {}
                    () = tokio::time::sleep(Duration::from_secs(1)) => {
                        let mut state = self.state();
                        state.outbox.count_full_second();
                        self.end_on_overflow(state);
                    }
                }
                busy_since = std::time::Instant::now();
            }
            let Some((records, queued)) = self.next_slice() else {
                return;
            };
            if !self.0.transport.write(records) {
                return self.end();
            }
            self.0.delays.record(busy_since.max(queued).elapsed());
            tokio::task::yield_now().await;
        }
    }

    /// The next records, and when the first of them was queued. `None` ends the task.
    fn next_slice(&self) -> Option<(Vec<Record>, std::time::Instant)> {
        let (mut state, mut slice, mut bytes) = (self.state(), Vec::new(), 0);
        if self.0.transport.is_broken() {
            state.outbox.drop_reconciliations();
        }
        let queued = self
            .0
            .delays
            .clock()
            .to_std(state.outbox.oldest().unwrap_or_default());
        while slice.len() < SLICE.0
            && bytes < SLICE.1
            && let Some(next) = state.outbox.pop()
        {
            bytes += if let Outgoing::Record(record) = &next {
                record.body.len()
            } else {
                0
            };
            slice.push(next);
        }
        if slice.is_empty() {
            if state.mode == Mode::Draining {
                state.mode = Mode::Direct;
            }
            return None;
        }
        let destination = state.destination.clone();
        drop(state);
        let encode = |next| match next {
            Outgoing::Record(record) => Some(record),
            Outgoing::Update(update) => self
                .0
                .transport
                .encode(&update.encode(destination.as_ref()?)),
        };
        Some((slice.into_iter().filter_map(encode).collect(), queued))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http_api::ContentType;
    use libprocess::http::Body;
    use master_core::dispatch::WINDOW;

    use super::*;

    #[tokio::test]
    async fn records_keep_their_order_through_the_queue_and_the_stream_ends_after_them() {
        let (transport, response) = Transport::stream(ContentType::Json);
        let outlet = Outlet::new(String::new(), transport, Delays::default());
        let queued: Vec<bool> = (0..9)
            .map(|number| outlet.send(Bytes::from(vec![number; WINDOW / 2]).into()))
            .collect();
        assert_eq!(queued[..3], [false, false, true]);
        drop(outlet);
        let Body::Stream(mut records) = response.body else {
            panic!("no stream")
        };
        let mut numbers = Vec::new();
        while let Some(record) = records.next().await {
            numbers.push(record[0]);
        }
        assert_eq!(numbers, (0..9).collect::<Vec<u8>>());
    }

    #[tokio::test]
    async fn a_client_that_never_reads_is_given_up_at_the_limit() {
        let (transport, _response) = Transport::stream(ContentType::Json);
        let outlet = Outlet::new(String::new(), transport, Delays::default());
        let record = Record::from(Bytes::from(vec![0; 1 << 20]));
        let queued = (0..1000).filter(|_| outlet.send(record.clone())).count();
        assert_eq!(queued, 512);
        outlet.ended().await;
    }
}
