//! The ways into the loop.
//!
//! No sender waits for the loop's channel. The master's own inputs are few, and those of peers are charged to a budget until
//! they are handled: messages by libprocess, and HTTP requests here.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use daemon::DroppedFields;
use libprocess::http::Response;
use libprocess::{Caller, Node};
use master_core::dispatch::{Source, Takeover};
use master_core::explain::Extract;
use master_core::ids::{ConnectionId, FrameworkId, RequestId};
use master_core::{Event, Instant, State};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use super::snapshots::Snapshots;
use crate::delays::Delays;
use crate::intake::{Received, upid_of};
use crate::logins::Logins;
use crate::subscribers::NewSubscriber;
use crate::views::building::Bodies;

/// The memory for requests that wait for the loop: for those up to [`SMALL`], and for larger ones.
const BUDGETS: [usize; 2] = [64 << 20, 256 << 20];
const SMALL: usize = 256 << 10;

/// The memory that a request takes besides its content.
const OVERHEAD: usize = 2048;

/// What the loop takes.
pub enum Input {
    /// An event that the master itself has caused.
    Event(Event),
    /// The input of a peer, and when it arrived.
    Peer(
        Source,
        Instant,
        Box<PeerInput>,
        Option<OwnedSemaphorePermit>,
    ),
    /// A peer's input that subscribes a framework again, with an ID.
    Takeover(u64, Box<(Takeover, Input)>),
    /// The calls that the takeover with this ID must wait for are all queued.
    Cut(u64),
    /// Is confirmed as soon as the loop runs, and causes a snapshot.
    Probe(oneshot::Sender<()>),
    /// The registry cannot be read or written: the master ends.
    Failed(String),
    /// This master leads no longer and begins anew, under the id in `config`, as a follower.
    Demoted {
        config: Box<master_core::Config>,
        forgotten: oneshot::Sender<()>,
    },
}

impl Input {
    /// Whose it is and when it arrived, unless it is the master's own.
    pub(super) fn arrival(&self) -> Option<(Source, Instant)> {
        match self {
            Input::Peer(source, arrived, ..) => Some((source.clone(), *arrived)),
            Input::Takeover(_, takeover) => takeover.1.arrival(),
            _ => None,
        }
    }

    /// Whether it is part of an agent's registration.
    pub(super) fn is_registration(&self) -> bool {
        let Input::Peer(_, _, input, _) = self else {
            return false;
        };
        match &**input {
            PeerInput::Message(received) => received.is_registration(),
            PeerInput::Event(event) => matches!(event, Event::AgentNotAuthenticated { .. }),
            _ => false,
        }
    }

    /// Whether decoding it may take long.
    pub(super) fn is_large(&self) -> bool {
        let Input::Peer(_, _, input, charge) = self else {
            return false;
        };
        let size = match &**input {
            PeerInput::Message(received) => received.size(),
            _ => charge.as_ref().map_or(0, OwnedSemaphorePermit::num_permits),
        };
        size > SMALL
    }
}

/// What a peer has sent or caused. Calls stay encoded until their turn, because they can take a thousand times as much memory
/// once they are decoded.
pub enum PeerInput {
    Event(Event),
    Message(Received),
    /// An HTTP request for the core, and where its response goes.
    Request(
        Box<dyn FnOnce(RequestId) -> Event + Send>,
        oneshot::Sender<Response>,
    ),
    /// An operator's event stream begins; its first record shows the state at this moment.
    Subscribe(NewSubscriber),
    /// Asks for what is needed to explain offers on another thread.
    Explain(oneshot::Sender<Extract>),
}

/// What decides an input's place in the order.
pub struct Origin {
    pub source: Source,
    /// The framework that a SUBSCRIBE names.
    pub resubscribes: Option<FrameworkId>,
}

impl From<Source> for Origin {
    fn from(source: Source) -> Self {
        Self {
            source,
            resubscribes: None,
        }
    }
}

/// The way into the loop.
pub type Inputs = mpsc::Sender<Input>;

/// What the loop shares with its handles.
#[derive(Default)]
pub(super) struct Shared {
    ids: AtomicU64,
    /// Inputs that the loop has taken from the channel and not handled.
    pub(super) waiting: AtomicUsize,
    pub(super) stalled: AtomicBool,
    lag: Mutex<Option<Lag>>,
}

/// The latest time that the loop was far behind.
#[derive(Clone, Copy)]
pub struct Lag {
    /// How long a probe had waited.
    pub length: Duration,
    pub at: Instant,
}

/// What HTTP handlers need: the way into the loop, the latest snapshot, and fresh ids.
#[derive(Clone)]
pub struct Handle {
    node: Node,
    inputs: Inputs,
    snapshots: Snapshots,
    pub(super) shared: Arc<Shared>,
    budgets: [Arc<Semaphore>; 2],
    delays: Delays,
    /// What is built of the snapshots.
    pub bodies: Bodies,
    pub(crate) logins: Logins,
    pub(crate) dropped_fields: DroppedFields,
}

impl Handle {
    /// A handle, and the loop's end of its channel.
    pub(super) fn new(
        node: Node,
        snapshots: Snapshots,
        delays: Delays,
    ) -> (Self, mpsc::Receiver<Input>) {
        let (inputs, receiver) = mpsc::channel(Semaphore::MAX_PERMITS);
        let budgets = BUDGETS.map(|bytes| Arc::new(Semaphore::new(bytes)));
        (
            Self {
                node,
                inputs,
                snapshots,
                shared: Arc::default(),
                budgets,
                delays,
                bodies: Bodies::default(),
                logins: Logins::default(),
                dropped_fields: DroppedFields::default(),
            },
            receiver,
        )
    }

    /// The latest snapshot. It never waits, and may lack the last second's agents, offers and tasks unless [`Handle::catch_up`] came first.
    pub fn state(&self) -> Arc<State> {
        self.snapshots.latest.borrow().clone()
    }

    /// Completes when [`Handle::state`] shows at least what the loop has told anybody. It does not wait for a long call.
    pub async fn catch_up(&self) {
        let probe = || _ = self.inputs.try_send(Input::Probe(oneshot::channel().0));
        self.snapshots.catch_up(probe).await;
    }

    /// The latest snapshot, unless this master leads no longer: then `before`, from when it did.
    pub fn state_of_leader(&self, before: Arc<State>) -> Arc<State> {
        let latest = self.state();
        if latest.is_leading() { latest } else { before }
    }

    /// Follows the snapshots.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.snapshots.latest.clone()
    }

    pub(super) fn next_id(&self) -> u64 {
        self.shared.ids.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// A fresh id for a scheduler's stream.
    pub fn connection_id(&self) -> ConnectionId {
        ConnectionId(self.next_id())
    }

    /// Where the master's own delays are reported.
    pub fn delays(&self) -> &Delays {
        &self.delays
    }

    /// False once the core has made no progress for `--max_stall_time`.
    pub fn is_healthy(&self) -> bool {
        !self.shared.stalled.load(Ordering::Relaxed)
    }

    pub fn lag(&self) -> Option<Lag> {
        *self
            .shared
            .lag
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_lag(&self, length: Duration) {
        let at = self.delays.clock().instant();
        *self
            .shared
            .lag
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(Lag { length, at });
    }

    /// Queues an input that is charged already, or of which there are few. Returns false if the loop has ended.
    pub fn deliver(&self, origin: impl Into<Origin>, input: PeerInput) -> bool {
        self.queue(origin.into(), input, None)
    }

    /// Runs `act` when the calls that have arrived from `source` are queued, and before its later ones are.
    pub fn after_calls_of(&self, source: &Source, act: impl FnOnce(&Self) + Send + 'static) {
        let caller = match source {
            Source::Stream(id) => Some(Caller::Stream(id.clone())),
            Source::Process(pid) => upid_of(pid).map(|upid| Caller::Node(upid.address)),
            Source::Master | Source::Client(_) => None,
        };
        let Some(caller) = caller else {
            return act(self);
        };
        let handle = self.clone();
        self.node.network_thread().spawn(async move {
            let _barrier = handle.node.barrier(caller).await;
            // Lets `intake::forward` empty the mailbox.
            tokio::task::yield_now().await;
            act(&handle);
        });
    }

    /// Queues an input that takes `size` bytes, as soon as the budget allows it. Returns false if the loop has ended.
    pub async fn submit(&self, origin: impl Into<Origin>, size: usize, input: PeerInput) -> bool {
        let class = usize::from(size > SMALL);
        let bytes =
            u32::try_from(size.saturating_add(OVERHEAD).min(BUDGETS[class])).unwrap_or(u32::MAX);
        let budget = &self.budgets[class];
        let charge = match budget.clone().try_acquire_many_owned(bytes) {
            Ok(charge) => Some(charge),
            Err(_) => {
                let _delay = self.delays.begin();
                budget.clone().acquire_many_owned(bytes).await.ok()
            }
        };
        self.queue(origin.into(), input, charge)
    }

    fn queue(
        &self,
        Origin {
            source,
            resubscribes,
        }: Origin,
        input: PeerInput,
        charge: Option<OwnedSemaphorePermit>,
    ) -> bool {
        let now = self.delays.clock().instant();
        let takeover = resubscribes.map(|id| Takeover::new(&self.state(), id, source.clone()));
        let input = Input::Peer(source, now, Box::new(input), charge);
        let Some(takeover) = takeover else {
            return self.inputs.try_send(input).is_ok();
        };
        let (id, predecessor) = (self.next_id(), takeover.predecessor().cloned());
        let queued = self
            .inputs
            .try_send(Input::Takeover(id, Box::new((takeover, input))));
        if let Some(predecessor) = predecessor {
            self.after_calls_of(&predecessor, move |handle| {
                _ = handle.inputs.try_send(Input::Cut(id))
            });
        }
        queued.is_ok()
    }

    /// Hands a request of `size` bytes to the core and waits for the response. `event` runs on the core's thread. `turn` is dropped
    /// once the request is queued.
    pub async fn request<T>(
        &self,
        origin: impl Into<Origin>,
        size: usize,
        turn: T,
        event: impl FnOnce(RequestId) -> Event + Send + 'static,
    ) -> Response {
        let (respond, response) = oneshot::channel();
        self.submit(origin, size, PeerInput::Request(Box::new(event), respond))
            .await;
        drop(turn);
        response
            .await
            .unwrap_or_else(|_| Response::service_unavailable("The master is shutting down"))
    }

    /// How many inputs wait for the loop.
    pub fn waiting(&self) -> usize {
        self.inputs.max_capacity() - self.inputs.capacity()
            + self.shared.waiting.load(Ordering::Relaxed)
    }

    /// The way into the loop.
    pub fn inputs(&self) -> &Inputs {
        &self.inputs
    }
}
