//! The loop around the core: one thread owns the [`Master`], handles inputs in batches, and executes the effects in order.
//! Nothing that keeps the cluster alive waits for it: sockets, pings, heartbeats, the replicated log and ZooKeeper have other threads.

mod handle;
mod pulse;
mod snapshots;
mod thread;
mod wakeups;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use daemon::authorizer_plugin::AuthorizerPlugin;
use libprocess::http::{Response, StatusCode};
use libprocess::metrics::Timer;
use libprocess::{LinkMode, Node, Reset};
use logging::Log;
use master_core::dispatch::{Batch, Inbox, Next, Source};
use master_core::explain::Extract;
use master_core::ids::RequestId;
use master_core::state::Leadership;
use master_core::{Effect, Event, Master, OperatorEvent, Sender};
use record::Sink as _;
use security::Authenticator;
use tokio::sync::{Notify, mpsc, oneshot};

pub use self::handle::{Handle, Input, Inputs, Origin, PeerInput};
use self::pulse::Pulse;
use self::snapshots::Publisher;
use self::wakeups::{Output, Sleeper};
use crate::clock::Clock;
use crate::delays::Delays;
use crate::hooks::Hooks;
use crate::intake::{self, observer_id};
use crate::links::Links;
use crate::registrar::Registrar;
use crate::streams::Streams;
use crate::subscribers::{NewSubscriber, Subscribers};

/// How often the loop checks whether a scheduler's calls must still be held.
const HOLD_INTERVAL: Duration = Duration::from_millis(10);

/// A longer batch is logged.
const SLOW_BATCH: Duration = Duration::from_secs(5);

/// Why the loop ended.
#[derive(Debug, thiserror::Error)]
pub enum Ended {
    /// The core gave up; the text is logged and the process exits with status 1.
    #[error("{0}")]
    Aborted(String),
    /// The loop has ended without a reason of its own.
    #[error("the master was stopped")]
    Stopped,
    /// A bug; the text has its place in the source.
    #[error("The master's core {0}")]
    Panicked(String),
    /// The core is stuck, and its thread still runs.
    #[error("The master's core has made no progress for {0} (see --max_stall_time)")]
    Stalled(stout::Duration),
}

/// An input that ends its batch, because the shell has to act between it and the next one.
enum Interruption {
    Subscribe(NewSubscriber),
    Demoted(Box<master_core::Config>, oneshot::Sender<()>),
    Failed(String),
}

/// A decoded input.
#[allow(clippy::large_enum_variant, reason = "it is never stored")]
enum Step {
    Take(Event),
    Confirm(oneshot::Sender<()>),
    Explain(oneshot::Sender<Extract>),
    Interrupt(Interruption),
    Skip,
}

/// Where the responses to the requests in the core go.
type Answers = HashMap<RequestId, oneshot::Sender<Response>>;

/// The loop.
pub(crate) struct Shell {
    master: Master,
    parts: Parts,
    handle: Handle,
    clock: Clock,
    arrivals: mpsc::Receiver<Input>,
    inbox: Inbox<Input>,
    publisher: Publisher,
    /// Runs the tasks that effects start.
    workers: tokio::runtime::Handle,
    streams: Streams,
    answers: Answers,
    pulse: Pulse,
    links: Arc<Links>,
}

/// What the loop executes effects with.
pub(crate) struct Parts {
    pub node: Node,
    pub registrar: Registrar,
    /// Of agents and drivers.
    pub authenticator: Authenticator,
    pub authorizer_plugin: Option<AuthorizerPlugin>,
    pub subscribers: Subscribers,
    pub allocation_timers: Option<AllocationTimers>,
    pub hooks: Hooks,
    /// Asks the allocation policy, if there is one, for a new order.
    pub frameworks_changed: Arc<Notify>,
}

/// Metrics of the allocator.
pub struct AllocationTimers {
    /// How long the core took when it allocated.
    pub run: Timer,
    /// By how much an allocation was late. Only those of the interval can be: others are part of the event that
    /// caused them.
    pub latency: Timer,
}

impl Shell {
    /// A loop for a master that has not been elected, and the handle for its HTTP side.
    pub fn new(config: master_core::Config, parts: Parts) -> (Self, Handle) {
        let delays = Delays::default();
        let clock = delays.clock();
        let master = Master::new(config.clone(), clock.now().wall);
        let (publisher, snapshots) = snapshots::channel(&master);
        let (handle, arrivals) = Handle::new(parts.node.clone(), snapshots, delays);
        let shell = Self {
            master,
            pulse: Pulse::start(&config, &parts.node, &handle),
            links: Links::start(&parts.node, &parts.authenticator),
            parts,
            handle: handle.clone(),
            clock,
            arrivals,
            inbox: Inbox::default(),
            publisher,
            workers: tokio::runtime::Handle::current(),
            streams: Streams::default(),
            answers: HashMap::new(),
        };
        (shell, handle)
    }

    /// Runs until the core aborts.
    fn run(&mut self) -> Ended {
        let (workers, sleeper) = (self.workers.clone(), Sleeper::new());
        let _entered = workers.enter();
        loop {
            self.parts.subscribers.keep_pace();
            self.wait(&sleeper);
            if let Err(reason) = self.batch() {
                return Ended::Aborted(reason);
            }
        }
    }

    /// Moves arrivals to the inbox until one of them can be handled, or a timer is due.
    fn wait(&mut self, sleeper: &Sleeper) {
        loop {
            for _ in 0..self.arrivals.len() {
                let Ok(input) = self.arrivals.try_recv() else { break };
                self.enqueue(input);
            }
            let now = self.clock.instant();
            self.master.hold_inputs(&mut self.inbox, now, self.streams.held());
            self.handle.shared.waiting.store(self.inbox.waiting(), Ordering::Relaxed);
            let timer = self.master.next_timeout();
            if self.inbox.is_ready() || timer.is_some_and(|at| at <= now) {
                return;
            }
            let recheck = (self.inbox.waiting() > 0).then(|| now + HOLD_INTERVAL);
            let input = sleeper.receive(&mut self.arrivals, timer.into_iter().chain(recheck).min().map(|at| at - now));
            input.into_iter().for_each(|input| self.enqueue(input));
        }
    }

    fn enqueue(&mut self, input: Input) {
        let (source, arrived) = input.arrival().unwrap_or_else(|| (Source::Master, self.clock.instant()));
        match input {
            Input::Takeover(id, takeover) => self.inbox.push_takeover(id, takeover.0, arrived, takeover.1),
            Input::Cut(id) => self.inbox.cut(id),
            input if input.is_registration() => self.inbox.push_registration(source, arrived, input),
            input => self.inbox.push(source, arrived, input),
        }
    }

    /// Handles some inputs, then shows readers the result, then lets the effects out: who gets an answer sees
    /// at least what it is about.
    fn batch(&mut self) -> Result<(), String> {
        let (Batch { mut effects, began, allocation }, mut interruption) = self.decide();
        // Before any response, which waits for what the audit file has been given.
        Log.put_all(effects.iter().filter_map(|effect| if let Effect::Log(record) = effect { Some(record) } else { None }));
        if let (Some(timers), Some((run, latency))) = (&self.parts.allocation_timers, allocation) {
            timers.run.record(run);
            timers.latency.record(latency);
        }
        match &mut interruption {
            Some(Interruption::Failed(reason)) => return Err(std::mem::take(reason)),
            Some(Interruption::Demoted(config, _)) => {
                // What the old master still wanted to do is not its business any more.
                effects.clear();
                self.forget((**config).clone());
            }
            Some(Interruption::Subscribe(_)) | None => {}
        }
        let _previous = self.publisher.end_batch(&self.master);
        self.handle.shared.waiting.store(self.inbox.waiting(), Ordering::Relaxed);
        let mut output = Output::new(&self.parts.node);
        effects.into_iter().try_for_each(|effect| self.carry_out(effect, &mut output))?;
        output.release(&self.parts.node);
        match interruption {
            // The stream begins with this state: what was published before it is in there, and not told again.
            Some(Interruption::Subscribe(subscriber)) => self.parts.subscribers.add(subscriber, self.handle.state()),
            Some(Interruption::Demoted(_, forgotten)) => _ = forgotten.send(()),
            Some(Interruption::Failed(_)) | None => {}
        }
        let now = self.clock.instant();
        self.master.record_delay(now, now - began);
        if now - began > SLOW_BATCH {
            tracing::warn!("The master's core was busy for {:.1?}; {} inputs are waiting", now - began, self.handle.waiting());
        }
        Ok(())
    }

    fn decide(&mut self) -> (Batch, Option<Interruption>) {
        let Self { master, inbox, answers, handle, clock, publisher, .. } = self;
        master.set_detail(Log.detail());
        master.record_delay(clock.instant(), handle.delays().take());
        let mut interruption = None;
        let batch = master.run_batch(inbox, || clock.now(), |master| publisher.before_other_work(master), |master, now, input| {
            if input.is_large() {
                publisher.before_other_work(master);
            }
            let (step, _charge) = match input {
                Input::Event(event) => (Step::Take(event), None),
                Input::Peer(_, _, input, charge) => (Self::decode(master, *input, answers, handle), charge),
                // `enqueue` has consumed these.
                Input::Takeover(..) | Input::Cut(_) => (Step::Skip, None),
                Input::Probe(probe) => (Step::Confirm(probe), None),
                Input::Failed(reason) => (Step::Interrupt(Interruption::Failed(reason)), None),
                Input::Demoted { config, forgotten } => (Step::Interrupt(Interruption::Demoted(config, forgotten)), None),
            };
            if !matches!(&step, Step::Take(event) if master.is_brief(event)) {
                publisher.before_other_work(master);
            }
            match step {
                Step::Take(event) => master.take(now, event),
                Step::Confirm(probe) => _ = probe.send(()),
                Step::Explain(extract) => drop(extract.send(master.extract(now))),
                Step::Interrupt(reason) => interruption = Some(reason),
                Step::Skip => {}
            }
            if interruption.is_some() { Next::EndBatch } else { Next::Continue }
        });
        (batch, interruption)
    }

    /// Decodes a peer's input.
    fn decode(master: &Master, input: PeerInput, answers: &mut Answers, handle: &Handle) -> Step {
        match input {
            PeerInput::Event(event) => Step::Take(event),
            PeerInput::Message(received) => {
                let Some(event) = received.decode(master, &handle.dropped_fields) else { return Step::Skip };
                if let Event::Message { from, message, .. } = &event
                    && daemon::hardening::refuses_sender(from, master.impersonated(from, message))
                {
                    return Step::Skip;
                }
                Step::Take(event)
            }
            // It was asked while it still led.
            PeerInput::Request(_, answer) if master.state().leadership == Leadership::Follower => {
                _ = answer.send(Response::service_unavailable("No leader elected"));
                Step::Skip
            }
            PeerInput::Request(event, answer) => {
                let request = RequestId(handle.next_id());
                answers.insert(request, answer);
                Step::Take(event(request))
            }
            PeerInput::Subscribe(subscriber) => Step::Interrupt(Interruption::Subscribe(subscriber)),
            PeerInput::Explain(extract) if extract.is_closed() => Step::Skip,
            PeerInput::Explain(extract) => Step::Explain(extract),
        }
    }

    /// Ends everything that the master had begun, and starts another in its place.
    fn forget(&mut self, config: master_core::Config) {
        self.pulse.reset(&config);
        self.master = self.master.successor(config, self.clock.now());
        self.streams = Streams::default();
        self.links.end_term();
        self.parts.subscribers.disconnect();
        self.answers.clear();
    }

    fn carry_out(&mut self, effect: Effect, output: &mut Output) -> Result<(), String> {
        match effect {
            Effect::Send { from, to, message } => {
                let from = match (from, self.streams.queue_of(&to)) {
                    (Sender::Master, Some(queue)) => {
                        queue.send((&message).into());
                        return Ok(());
                    }
                    (Sender::Master, None) => "master".to_owned(),
                    (Sender::Observer(observer), _) => observer_id(observer),
                };
                let Some(to) = intake::upid_of(&to) else { return Ok(()) };
                output.sending.send_tagged(from, &to, message.name(), message.tag(), message.encode_to_vec().into());
            }
            Effect::Reconcile { to, updates } => self.streams.reconcile(to, updates, &self.parts.node, &self.handle),
            Effect::Observe { .. } | Effect::StopObserving(_) => self.pulse.follow(&effect, None),
            Effect::StartHeartbeats(connection) => self.pulse.follow(&effect, self.streams.outlet(connection)),
            Effect::Authenticate { client, pid } => {
                if let (Some(client), Ok(peer)) = (intake::upid_of(&client), pid.parse()) {
                    self.links.authenticate(client, peer);
                }
            }
            Effect::FetchPermissions { principal } => {
                let plugin = self.parts.authorizer_plugin.clone().ok_or("there is no authorizer plug-in")?;
                tokio::spawn(crate::permissions::fetch(plugin, principal, self.handle.inputs().clone()));
            }
            Effect::Link { pid, reconnect } => {
                if let Some(upid) = intake::upid_of(&pid) {
                    let mode = if reconnect { LinkMode::Reconnect } else { LinkMode::Reuse };
                    self.links.link(&upid, mode);
                }
            }
            Effect::Unlink { pid, reset } => {
                if let Some(upid) = intake::upid_of(&pid) {
                    self.links.release(&upid, reset.then_some(Reset::IfPending));
                }
            }
            Effect::Respond { request, response } => {
                let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                let answer = if response.body.is_empty() { Response::empty(status) } else { Response::text(status, response.body) };
                self.answer(request, answer, output);
            }
            Effect::OpenStream { request, stream } => {
                let response = self.streams.open(stream, &self.handle);
                self.answer(request, response, output);
            }
            Effect::StreamEvent { connection, .. } => self.streams.send(connection, &effect),
            Effect::StreamClose { connection } => {
                self.pulse.follow(&effect, None);
                self.streams.close(connection);
            }
            Effect::Publish(event) => {
                if matches!(event, OperatorEvent::FrameworkAdded(_) | OperatorEvent::FrameworkUpdated(_)) {
                    self.parts.frameworks_changed.notify_one();
                }
                self.parts.subscribers.publish(event);
            }
            Effect::ApplyRegistry { ticket, operation } => self.parts.registrar.apply(ticket, operation),
            Effect::Decorate(launch) => self.parts.hooks.decorate(launch, self.handle.inputs().clone()),
            Effect::AgentLost(agent) => self.parts.hooks.agent_lost(&agent),
            Effect::Log(_) => {}
            Effect::Abort { reason } => return Err(reason),
        }
        Ok(())
    }

    fn answer(&mut self, request: RequestId, response: Response, output: &mut Output) {
        if let Some(waiting) = self.answers.remove(&request) {
            output.respond(waiting, response);
        }
    }
}

#[cfg(test)]
mod tests;
