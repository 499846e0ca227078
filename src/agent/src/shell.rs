//! The loop around the core: one task owns the [`Agent`], takes inputs in order, and carries out effects in order.
//! It never waits for anything but the next input or timeout; what takes time runs elsewhere and comes back as an
//! event.

mod clock;
mod detection;
mod effects;
mod gateway;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use agent_core::ids::RequestId;
use agent_core::{Agent, Event, Snapshot};
use containerizer::{Containerizer, Notice};
use daemon::Ended;
use daemon::authorization::SharedAuthorizer;
use http_api::ContentType;
use libprocess::Node;
use libprocess::http::Response;
use libprocess::processes::Files;
use tokio::sync::{mpsc, oneshot, watch};
use zookeeper::MasterDetector;

use self::clock::Clock;
use self::detection::Detection;
use crate::hidden_data::RemovalCheck;
use crate::hooks::HookCalls;
use crate::old_sandboxes::OldSandboxes;
use crate::recovery::HistoryReader;
use crate::storage::{Health, Owner, Storage};
use crate::strays::{self, Strays};
use crate::streams::Streams;

/// The process id of every agent; peers and operators rely on it.
pub const PROCESS_ID: &str = "slave(1)";

/// Inputs that may wait for the loop; who brings more waits.
const CAPACITY: usize = 4096;

/// Inputs handled before the readers get a new snapshot.
const BATCH: usize = 256;

/// How long the agent's last messages may take to leave.
const LAST_WORDS: std::time::Duration = std::time::Duration::from_secs(2);

/// How long checkpoints may take when the agent ends.
const LAST_WRITES: std::time::Duration = std::time::Duration::from_secs(30);

/// What comes from outside.
pub enum Input {
    /// Something for the core.
    Event(Event),
    /// An executor's call, answered under its id; a stream has this content type.
    Request { request: RequestId, event: Event, accept: ContentType, answer: oneshot::Sender<Response> },
}

/// The way into the loop.
pub type Inputs = mpsc::Sender<Input>;

/// What HTTP handlers need: the way into the loop, the latest snapshot, and fresh ids.
#[derive(Clone)]
pub struct Handle {
    inputs: Inputs,
    state: watch::Receiver<Arc<Snapshot>>,
    ids: Arc<AtomicU64>,
}

impl Handle {
    /// The latest snapshot. Whoever had an answer from the loop sees at least that.
    pub fn state(&self) -> Arc<Snapshot> {
        self.state.borrow().clone()
    }

    /// Follows the snapshots.
    pub fn watch(&self) -> watch::Receiver<Arc<Snapshot>> {
        self.state.clone()
    }

    /// Hands an executor's call to the core and waits for its answer.
    pub async fn request(&self, accept: ContentType, event: impl FnOnce(RequestId) -> Event) -> Response {
        self.request_in_turn((), accept, event).await
    }

    /// The same; `turn` is dropped once the core has the call before any that is handed to it later.
    pub async fn request_in_turn<T>(&self, turn: T, accept: ContentType, event: impl FnOnce(RequestId) -> Event) -> Response {
        let request = RequestId(self.ids.fetch_add(1, Ordering::Relaxed));
        let (answer, answered) = oneshot::channel();
        let input = Input::Request { request, event: event(request), accept, answer };
        let gone = || Response::service_unavailable("Agent is shutting down");
        if self.inputs.send(input).await.is_err() {
            return gone();
        }
        drop(turn);
        answered.await.unwrap_or_else(|_| gone())
    }

    /// The way into the loop.
    pub fn inputs(&self) -> &Inputs {
        &self.inputs
    }
}

/// What the loop works with.
pub struct Parts {
    /// The decisions.
    pub agent: Agent,
    /// For messages and links; has no process `slave(1)` of anybody else.
    pub node: Node,
    /// With the stream of its notices.
    pub containerizer: (Containerizer, mpsc::UnboundedReceiver<Notice>),
    /// Sandboxes appear here.
    pub files: Files,
    /// Who may see them.
    pub authorizer: SharedAuthorizer,
    /// `--work_dir`, absolute.
    pub work_dir: String,
    /// Notices if that directory is replaced.
    pub owner: Arc<Owner>,
    /// Notices if writes fail or hang.
    pub health: Health,
    /// Who leads.
    pub detector: MasterDetector,
    /// Whom the master is told that this agent belongs to.
    pub credential: Option<watch::Receiver<proto::mesos::Credential>>,
    /// Signs the tokens with which executors tell this agent who they are.
    pub executor_key: Option<Vec<u8>>,
    /// `--hooks`
    pub hooks: containerizer::hooks::Hooks,
    /// The first event: what was recovered.
    pub first: Event,
    /// Reads the rest.
    pub history: HistoryReader,
    /// Knows the sandboxes that must not be collected.
    pub hidden_data: Arc<RemovalCheck>,
    /// For the sandboxes that no checkpoint names.
    pub strays: strays::Settings,
}

/// The loop.
pub struct Shell {
    agent: Agent,
    node: Node,
    containerizer: Containerizer,
    /// Given to the task that forwards them, once containers are recovered.
    notices: Option<mpsc::UnboundedReceiver<Notice>>,
    history: HistoryReader,
    hidden_data: Arc<RemovalCheck>,
    old_sandboxes: Arc<OldSandboxes>,
    pub(crate) strays: Arc<Strays>,
    files: Files,
    authorizer: SharedAuthorizer,
    storage: Storage,
    work_dir: String,
    owner: Arc<Owner>,
    detection: Detection,
    credential: Option<watch::Receiver<proto::mesos::Credential>>,
    executor_key: Option<Vec<u8>>,
    hooks: HookCalls,
    inbox: mpsc::Receiver<Input>,
    /// For timeouts. It does not keep the inbox open.
    own_inputs: mpsc::WeakSender<Input>,
    timeout_queued: bool,
    /// What the outside world answers to effects. Never full: there are no more answers than effects.
    answers: mpsc::UnboundedReceiver<Event>,
    answered: mpsc::UnboundedSender<Event>,
    published: watch::Sender<Arc<Snapshot>>,
    streams: Streams,
    requests: HashMap<RequestId, (ContentType, oneshot::Sender<Response>)>,
    clock: Clock,
    ended: Option<Ended>,
}

impl Shell {
    /// A loop, and the handle for its HTTP side.
    pub fn new(parts: Parts) -> std::io::Result<(Self, Handle)> {
        let (inputs, inbox) = mpsc::channel(CAPACITY);
        let (answered, answers) = mpsc::unbounded_channel();
        let (published, state) = watch::channel(Arc::new(parts.agent.snapshot()));
        let own_inputs = inputs.downgrade();
        let handle = Handle { inputs, state, ids: Arc::new(AtomicU64::new(1)) };
        let recovered: &[_] = if let Event::Recovered(state) = &parts.first { &state.resources } else { &[] };
        let storage = Storage::start(
            &parts.work_dir,
            &parts.owner,
            &parts.health,
            recovered,
            answered.clone(),
        )?;
        // The channel was made just now.
        let _ = answered.send(parts.first);
        let shell = Self {
            agent: parts.agent,
            node: parts.node,
            containerizer: parts.containerizer.0,
            notices: Some(parts.containerizer.1),
            history: parts.history,
            hidden_data: parts.hidden_data,
            old_sandboxes: OldSandboxes::install(&parts.work_dir, &parts.files, &parts.authorizer),
            files: parts.files,
            authorizer: parts.authorizer,
            strays: Strays::new(parts.strays, handle.watch(), storage.clone()),
            storage,
            work_dir: parts.work_dir,
            owner: parts.owner,
            detection: Detection::new(parts.detector),
            credential: parts.credential,
            executor_key: parts.executor_key,
            hooks: HookCalls::new(parts.hooks),
            inbox,
            own_inputs,
            timeout_queued: false,
            answers,
            answered,
            published,
            streams: Streams::default(),
            requests: HashMap::new(),
            clock: Clock::start(),
            ended: None,
        };
        Ok((shell, handle))
    }

    /// Runs until the core ends it.
    pub async fn run(mut self) -> Ended {
        loop {
            self.queue_timeout_if_due();
            let deadline = self.agent.next_timeout().filter(|_| !self.timeout_queued).map(|at| self.clock.instant(at));
            let timeout = async {
                match deadline {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            let first = tokio::select! {
                biased;
                Some(event) = self.answers.recv() => Input::Event(event),
                input = self.inbox.recv() => match input {
                    Some(input) => input,
                    None => return Ended { code: 0, text: "the agent was stopped".to_owned() },
                },
                reason = self.detection.failed() => return Ended { code: 1, text: reason },
                () = timeout => continue,
            };
            self.batch(first);
            if let Some(ended) = self.ended.take() {
                // The next agent here reads what this one decided last, unless the disk stands still.
                let _ = tokio::time::timeout(LAST_WRITES, self.storage.finished()).await;
                // The last messages should leave, but nobody has to take them.
                let _ = tokio::time::timeout(LAST_WORDS, self.node.flush()).await;
                return ended;
            }
            // Lets the other tasks of this thread run, however long the queue is.
            tokio::task::yield_now().await;
        }
    }

    /// A timeout takes the same path as an executor's response: the network thread, then the inbox. The core measures the
    /// agent's own delay by how late it arrives.
    fn queue_timeout_if_due(&mut self) {
        if self.timeout_queued || self.agent.next_timeout().is_none_or(|at| at > self.clock.now()) {
            return;
        }
        self.timeout_queued = true;
        if let Some(inputs) = self.own_inputs.upgrade() {
            self.node.network_thread().spawn(async move { inputs.send(Input::Event(Event::Timeout)).await.is_ok() });
        }
    }

    fn handle(&mut self, event: Event) -> Vec<agent_core::effect::Effect> {
        self.timeout_queued &= !matches!(event, Event::Timeout);
        if let Event::Message { from, message } = &event
            && daemon::hardening::refuses_sender(from, self.agent.impersonated(from, message))
        {
            return Vec::new();
        }
        self.clock.handle(&mut self.agent, event)
    }

    /// Handles what is there, then shows readers the result, then lets the effects out: who gets an answer sees at
    /// least what it is about.
    fn batch(&mut self, first: Input) {
        let mut effects = Vec::new();
        let mut next = Some(first);
        for _ in 0..BATCH {
            let Some(input) = next.take() else { break };
            let event = match input {
                Input::Event(event) => event,
                Input::Request { request, event, accept, answer } => {
                    self.requests.insert(request, (accept, answer));
                    event
                }
            };
            effects.extend(self.handle(event));
            next = match self.answers.try_recv() {
                Ok(event) => Some(Input::Event(event)),
                Err(_) => self.inbox.try_recv().ok(),
            };
        }
        if let Some(input) = next {
            // Taken, but not handled: its turn comes first next time.
            match input {
                Input::Event(event) => effects.extend(self.handle(event)),
                Input::Request { request, event, accept, answer } => {
                    self.requests.insert(request, (accept, answer));
                    effects.extend(self.clock.handle(&mut self.agent, event));
                }
            }
        }
        self.published.send_replace(Arc::new(self.agent.snapshot()));
        for effect in effects {
            self.carry_out(effect);
        }
    }
}
