//! The loop around the core: one task owns the [`Master`], takes inputs in order, and carries out effects in
//! order. It never waits for anything but the next input or timeout. It runs on the node's network thread, because waking another
//! thread costs more than most calls do.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant as Clock, SystemTime, UNIX_EPOCH};

use daemon::authorizer_plugin::AuthorizerPlugin;
use libprocess::http::{Response, StatusCode};
use libprocess::metrics::Timer;
use libprocess::{LinkMode, Node, Sending, SharedMailbox};
use logging::Log;
use master_core::ids::{ConnectionId, ObserverId, RequestId};
use master_core::state::Leadership;
use master_core::{Effect, Event, Instant, Master, Now, OperatorEvent, Sender, State, WallTime};
use record::Sink as _;
use security::Authenticator;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use crate::hooks::Hooks;
use crate::intake::{self, observer_id};
use crate::registrar::Registrar;
use crate::streams::Streams;
use crate::subscribers::Subscribers;
use crate::views::building::Bodies;

/// Inputs, and messages in them, that may wait for the loop; who brings more waits. Few: pongs and calls wait behind them.
const CAPACITY: usize = 256;

/// Inputs handled before the readers get a new snapshot.
const BATCH: usize = 256;

/// What the loop takes.
pub enum Input {
    /// Something for the core.
    Event(Event),
    /// Messages, and a place for each.
    Arrived(Vec<intake::Arrived>, OwnedSemaphorePermit),
    /// An HTTP request for the core: `event` carries the id under which it is answered.
    Request { request: RequestId, event: Event, answer: oneshot::Sender<Response> },
    /// An operator's event stream begins; its first record shows the state at this moment.
    Subscribe(crate::subscribers::NewSubscriber),
    /// Asks for what is needed to explain offers on another thread.
    Explain(oneshot::Sender<master_core::explain::Extract>),
    /// The registry cannot be read or written: the master ends.
    Failed(String),
    /// This master leads no longer and begins anew, under the id in `config`, as a follower.
    Demoted { config: Box<master_core::Config>, forgotten: oneshot::Sender<()> },
}

/// The way into the loop.
pub type Inputs = mpsc::Sender<Input>;

/// What HTTP handlers need: the way into the loop, the latest snapshot, and fresh ids.
#[derive(Clone)]
pub struct Handle {
    inputs: Inputs,
    state: watch::Receiver<Arc<State>>,
    ids: Arc<AtomicU64>,
    /// For messages that wait.
    places: Arc<Semaphore>,
    /// What is built of the snapshots.
    pub bodies: Bodies,
}

impl Handle {
    /// The latest snapshot. Whoever had an answer from the loop sees at least that.
    pub fn state(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    /// The latest snapshot, unless this master leads no longer: then `before`, from when it did.
    pub fn state_of_leader(&self, before: Arc<State>) -> Arc<State> {
        let latest = self.state();
        if latest.is_leading() { latest } else { before }
    }

    /// Follows the snapshots.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.state.clone()
    }

    fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::Relaxed)
    }

    /// A fresh id for a scheduler's stream.
    pub fn connection_id(&self) -> ConnectionId {
        ConnectionId(self.next_id())
    }

    /// Hands a request to the core and waits for its answer.
    pub async fn request(&self, event: impl FnOnce(RequestId) -> Event) -> Response {
        self.request_in_turn((), event).await
    }

    /// The same; `turn` is dropped once the core has the request before any that is handed to it later.
    pub async fn request_in_turn<T>(&self, turn: T, event: impl FnOnce(RequestId) -> Event) -> Response {
        let request = RequestId(self.next_id());
        let (answer, answered) = oneshot::channel();
        let input = Input::Request { request, event: event(request), answer };
        let gone = || Response::service_unavailable("The master is shutting down");
        if self.inputs.send(input).await.is_err() {
            return gone();
        }
        drop(turn);
        answered.await.unwrap_or_else(|_| gone())
    }

    /// Begins an operator's event stream.
    pub async fn subscribe(&self, subscriber: crate::subscribers::NewSubscriber) -> bool {
        self.inputs.send(Input::Subscribe(subscriber)).await.is_ok()
    }

    /// Hands messages to the loop once there is room. False: it has ended.
    pub(crate) async fn deliver(&self, arrived: Vec<intake::Arrived>) -> bool {
        let Ok(places) = self.places.clone().acquire_many_owned(arrived.len().min(CAPACITY) as u32).await else { return false };
        self.inputs.send(Input::Arrived(arrived, places)).await.is_ok()
    }

    /// How many inputs or messages wait for the loop.
    pub fn waiting(&self) -> usize {
        CAPACITY - self.inputs.capacity().min(self.places.available_permits())
    }

    /// The way into the loop.
    pub fn inputs(&self) -> &Inputs {
        &self.inputs
    }
}

/// Why the loop ended.
#[derive(Debug, thiserror::Error)]
pub enum Ended {
    /// The core gave up; the text is logged and the process exits with status 1.
    #[error("{0}")]
    Aborted(String),
    /// Everything that could bring inputs is gone.
    #[error("the master was stopped")]
    Stopped,
}

/// What is to be done outside once the readers see the state that it follows from.
enum Step {
    Effects(Vec<Effect>),
    /// The stream begins with this state: what was published before it is in there, and not told again.
    Subscribe(crate::subscribers::NewSubscriber, Arc<State>),
    /// Confirms [`Input::Demoted`].
    Forgotten(oneshot::Sender<()>),
}

/// The loop.
pub struct Shell {
    master: Master,
    node: Node,
    inbox: mpsc::Receiver<Input>,
    inputs: Inputs,
    published: watch::Sender<Arc<State>>,
    /// Takes the place of the snapshot during a batch. No reader sees it.
    placeholder: Arc<State>,
    /// Runs the tasks that effects start.
    workers: tokio::runtime::Handle,
    registrar: Option<Registrar>,
    authenticator: Option<Authenticator>,
    authorizer_plugin: Option<AuthorizerPlugin>,
    /// Why this master has to end.
    failed: Option<String>,
    streams: Streams,
    subscribers: Subscribers,
    answers: HashMap<RequestId, oneshot::Sender<Response>>,
    observers: HashSet<ObserverId>,
    /// Of all observers. Not the master's: no pong waits behind thousands of registrations.
    pongs: SharedMailbox,
    allocation_timers: Option<AllocationTimers>,
    hooks: Hooks,
    /// Asks the allocation policy for a new order.
    policy: Option<Arc<Notify>>,
    origin: Clock,
}

/// Metrics of the allocator.
pub struct AllocationTimers {
    /// How long the core took when it allocated.
    pub run: Timer,
    /// By how much an allocation was late. Only those of the interval can be: others are part of the event that
    /// caused them.
    pub latency: Timer,
}

fn wall_time() -> WallTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
}

/// Observers that may be there for nobody.
const OBSERVERS_LEFT_OVER: usize = 100;

impl Shell {
    /// A loop for a master that has not been elected, and the handle for its HTTP side.
    pub fn new(config: master_core::Config, node: Node, subscribers: Subscribers) -> (Self, Handle) {
        let (inputs, inbox) = mpsc::channel(CAPACITY);
        let master = Master::new(config, wall_time());
        let placeholder = Arc::new(master.snapshot());
        let (published, state) = watch::channel(placeholder.clone());
        let places = Arc::new(Semaphore::new(CAPACITY));
        let handle = Handle { inputs: inputs.clone(), state, ids: Arc::new(AtomicU64::new(1)), places, bodies: Bodies::default() };
        let (pongs, mailbox) = SharedMailbox::open();
        intake::forward(&node, mailbox, handle.clone(), None);
        let shell = Self {
            master,
            node,
            inbox,
            inputs,
            published,
            placeholder,
            workers: tokio::runtime::Handle::current(),
            registrar: None,
            authenticator: None,
            authorizer_plugin: None,
            failed: None,
            streams: Streams::default(),
            subscribers,
            answers: HashMap::new(),
            observers: HashSet::new(),
            pongs,
            allocation_timers: None,
            hooks: Hooks::default(),
            policy: None,
            origin: Clock::now(),
        };
        (shell, handle)
    }

    /// Uses this registrar. Must be called before the first input.
    pub fn set_registrar(&mut self, registrar: Registrar) {
        self.registrar = Some(registrar);
    }

    /// Authenticates agents and drivers with this. Must be called before the first input.
    pub fn set_authenticator(&mut self, authenticator: Authenticator) {
        self.authenticator = Some(authenticator);
    }

    /// Fetches permissions from this. Must be called before the first input.
    pub fn set_authorizer_plugin(&mut self, plugin: Option<AuthorizerPlugin>) {
        self.authorizer_plugin = plugin;
    }

    /// Records how long allocations take. Must be called before the first input.
    pub fn set_allocation_timers(&mut self, timers: AllocationTimers) {
        self.allocation_timers = Some(timers);
    }

    /// Uses these hooks and this allocation policy. Must be called before the first input.
    pub(crate) fn set_plugins(&mut self, hooks: Hooks, policy: Option<Arc<Notify>>) {
        (self.hooks, self.policy) = (hooks, policy);
    }

    fn now(&self) -> Now {
        let nanos = u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Now { instant: Instant(nanos), wall: wall_time() }
    }

    /// Runs until the core aborts.
    pub async fn run(mut self) -> Ended {
        let mut rest = None;
        loop {
            let deadline = self.master.next_timeout().map(|at| self.origin + std::time::Duration::from_nanos(at.0));
            let timeout = async {
                match deadline {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            let first = match rest.take() {
                Some(input) => {
                    // Lets the other tasks of this thread run, however long the queue is.
                    tokio::task::yield_now().await;
                    input
                }
                None => tokio::select! {
                    biased;
                    input = self.inbox.recv() => match input {
                        Some(input) => input,
                        None => return Ended::Stopped,
                    },
                    () = timeout => Input::Event(Event::Timeout),
                },
            };
            rest = match self.batch(first) {
                Ok(rest) => rest,
                Err(reason) => return Ended::Aborted(reason),
            };
        }
    }

    /// Handles what is there, then shows readers the result, then lets the effects out: who gets an answer sees
    /// at least what it is about. Gives back an input that was taken but not handled.
    fn batch(&mut self, first: Input) -> Result<Option<Input>, String> {
        let workers = self.workers.clone();
        let _entered = workers.enter();
        let (mut steps, mut next) = (Vec::new(), Ok(None));
        // The core copies whatever it changes that a snapshot shares. So the snapshot is withdrawn, and a reader that asks for it
        // in this moment waits for the next one. That is rare: requests are read by this thread, between batches.
        self.published.clone().send_modify(|snapshot| {
            *snapshot = self.placeholder.clone();
            next = self.decide(first, &mut steps);
            *snapshot = Arc::new(self.master.snapshot());
        });
        let next = next?;
        let mut sending = self.node.sending();
        for step in steps {
            match step {
                Step::Effects(effects) => effects.into_iter().try_for_each(|effect| self.carry_out(effect, &mut sending))?,
                Step::Subscribe(subscriber, state) => self.subscribers.add(subscriber, state),
                Step::Forgotten(forgotten) => _ = forgotten.send(()),
            }
        }
        Ok(next)
    }

    /// Hands the inputs of one batch to the core. Nothing that this calls may use [`Handle::state`].
    fn decide(&mut self, first: Input, steps: &mut Vec<Step>) -> Result<Option<Input>, String> {
        let mut next = Some(first);
        self.master.set_detail(Log.detail());
        let mut handled = 0;
        while let Some(input) = next.take_if(|_| handled < BATCH) {
            handled += if let Input::Arrived(all, _) = &input { all.len() } else { 1 };
            self.input(input, steps);
            if let Some(reason) = self.failed.take() {
                return Err(reason);
            }
            next = self.inbox.try_recv().ok();
        }
        self.settle(self.master.next_timeout(), steps);
        Ok(next)
    }

    fn input(&mut self, input: Input, steps: &mut Vec<Step>) {
        match input {
            Input::Event(event) => self.take(event, steps),
            Input::Arrived(all, _places) => all.into_iter().filter_map(intake::Arrived::event).for_each(|event| self.take(event, steps)),
            Input::Request { answer, .. } if self.master.state().leadership == Leadership::Follower => {
                // It was asked while it still led.
                let _ = answer.send(Response::service_unavailable("No leader elected"));
            }
            Input::Request { request, event, answer } => {
                self.answers.insert(request, answer);
                self.take(event, steps);
            }
            Input::Subscribe(subscriber) => {
                // What the state shows is published before.
                self.settle(self.master.next_timeout(), steps);
                steps.push(Step::Subscribe(subscriber, Arc::new(self.master.snapshot())));
            }
            Input::Explain(extract) => drop(extract.send(self.master.extract(self.now()))),
            Input::Failed(reason) => self.failed = Some(reason),
            Input::Demoted { config, forgotten } => {
                // What the old master still wanted to do is not its business any more.
                steps.clear();
                self.forget(*config);
                steps.push(Step::Forgotten(forgotten));
            }
        }
    }

    /// Ends everything that the master had begun, and starts another in its place.
    fn forget(&mut self, config: master_core::Config) {
        self.master = self.master.successor(config, self.now());
        self.streams = Streams::default();
        self.subscribers.disconnect();
        self.answers.clear();
        for observer in self.observers.drain() {
            self.node.terminate(&observer_id(observer));
        }
    }

    /// Hands an event to the core. What it makes available is offered at the end of the batch, together with what the
    /// others do. What is due is done at once: a long queue must not hold timers up, nor messages that wait for their turn.
    fn take(&mut self, event: Event, steps: &mut Vec<Step>) {
        if let Event::Message { from, message, .. } = &event
            && daemon::hardening::refuses_sender(from, self.master.impersonated(from, message))
        {
            return;
        }
        let (now, due) = (self.now(), self.master.next_timeout());
        self.master.take(now, event);
        if self.master.next_timeout().is_some_and(|at| at <= now.instant) {
            self.settle(due, steps);
        }
    }

    /// Does what is due, the first of it since `due`, and collects the effects of all events since the last time.
    fn settle(&mut self, due: Option<Instant>, steps: &mut Vec<Step>) {
        let runs = self.master.state().counters.allocation_runs;
        let (now, began) = (self.now(), Clock::now());
        let effects = self.master.settle(now);
        // Before any response, which waits for what the audit file has been given.
        Log.put_all(effects.iter().filter_map(|effect| if let Effect::Log(record) = effect { Some(record) } else { None }));
        steps.push(Step::Effects(effects));
        if self.master.state().counters.allocation_runs != runs {
            if let Some(timers) = &self.allocation_timers {
                timers.run.record(began.elapsed());
                timers.latency.record(due.map_or(std::time::Duration::ZERO, |due| now.instant - due));
            }
        }
    }

    fn carry_out(&mut self, effect: Effect, sending: &mut Sending) -> Result<(), String> {
        match effect {
            Effect::Send { from, to, message } => {
                let Some(to) = intake::upid_of(&to) else { return Ok(()) };
                let from = self.sender(from);
                sending.send(from, &to, message.name(), message.encode_to_vec());
            }
            Effect::Authenticate { client, pid } => {
                if let (Some(authenticator), Some(client), Ok(peer)) =
                    (&self.authenticator, intake::upid_of(&client), pid.parse())
                {
                    authenticator.begin(&self.node, client, peer);
                }
            }
            Effect::FetchPermissions { principal } => {
                let plugin = self.authorizer_plugin.clone().ok_or("there is no authorizer plug-in")?;
                tokio::spawn(crate::permissions::fetch(plugin, principal, self.inputs.clone()));
            }
            Effect::Link { pid, reconnect } => {
                if let Some(upid) = intake::upid_of(&pid) {
                    let mode = if reconnect { LinkMode::Reconnect } else { LinkMode::Reuse };
                    self.node.link("master", &upid, mode);
                }
            }
            Effect::Respond { request, response } => {
                let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                let answer = if response.body.is_empty() { Response::empty(status) } else { Response::text(status, response.body) };
                self.answer(request, answer);
            }
            Effect::OpenStream { request, stream } => {
                let response = self.streams.open(stream, &self.inputs);
                self.answer(request, response);
            }
            Effect::StreamEvent { connection, event } => {
                if !self.streams.send(connection, &event) {
                    // The loop must not wait for itself.
                    let inputs = self.inputs.clone();
                    tokio::spawn(async move { inputs.send(Input::Event(Event::StreamClosed { connection })).await.is_ok() });
                }
            }
            Effect::StreamClose { connection } => self.streams.close(connection),
            Effect::Publish(event) => {
                if let (Some(policy), OperatorEvent::FrameworkAdded(_) | OperatorEvent::FrameworkUpdated(_)) = (&self.policy, &event) {
                    policy.notify_one();
                }
                self.subscribers.publish(event);
            }
            Effect::ApplyRegistry { ticket, operation } => match &self.registrar {
                Some(registrar) => registrar.apply(ticket, operation),
                None => return Err("there is no registrar".to_owned()),
            },
            Effect::Decorate(launch) => self.hooks.decorate(launch, self.inputs.clone()),
            Effect::AgentLost(agent) => self.hooks.agent_lost(&agent),
            Effect::FrameworkForgotten(_) | Effect::Log(_) => {}
            Effect::Abort { reason } => return Err(reason),
        }
        Ok(())
    }

    fn answer(&mut self, request: RequestId, response: Response) {
        if let Some(waiting) = self.answers.remove(&request) {
            let _ = waiting.send(response);
        }
    }

    /// The process id of a sender; an observer's process exists from its first message on.
    fn sender(&mut self, sender: Sender) -> String {
        match sender {
            Sender::Master => "master".to_owned(),
            Sender::Observer(observer) => {
                let id = observer_id(observer);
                if self.observers.insert(observer) {
                    let _ = self.node.spawn_process_in(&id, &self.pongs);
                    self.end_observers_of_nobody();
                }
                id
            }
        }
    }

    /// Ends the processes of agents that are gone, once there are more of them than of others.
    fn end_observers_of_nobody(&mut self) {
        let state = self.master.state();
        if self.observers.len() <= 2 * state.agents.len() + OBSERVERS_LEFT_OVER {
            return;
        }
        let needed: HashSet<ObserverId> = state.agents.values().map(|agent| agent.observer).collect();
        for observer in self.observers.extract_if(|observer| !needed.contains(observer)) {
            self.node.terminate(&observer_id(observer));
        }
    }
}

#[cfg(test)]
mod tests;
