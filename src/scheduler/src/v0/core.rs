//! The decisions of the driver: inputs in, effects out, in order; no I/O, no clock, no randomness.
//!
//! ```text
//! Disconnected --detected--> Registering (SUBSCRIBE again and again) --registered--> Connected
//!      ^                                                                                |
//!      +------------------------- detected another master, or none ---------------------+
//! ```
//!
//! Messages that do not come from the leading master are ignored.

mod commands;
mod registration;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use libprocess::{Address, Upid};
use proto::mesos::internal as msg;
use proto::mesos::scheduler::{Call, Event, OfferConstraints, call, event};
use proto::mesos::{
    Credential, ExecutorId, FrameworkId, FrameworkInfo, MasterInfo, Offer, OfferId, SlaveId, TaskStatus,
};
use stout::Duration;

use super::message::{Outgoing, Received};
pub use commands::Command;

/// When an input came, and a fresh random number in [0, 1) for the waits that follow from it.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// For timers.
    pub instant: Instant,
    /// For waits.
    pub random: f64,
}

/// What happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The leading master is this one, or there is none.
    Detected(Option<MasterInfo>),
    /// It cannot be known which master leads.
    DetectionFailed(String),
    /// What came of the last [`Effect::Authenticate`]: whether the master accepts, or why that is not known.
    Authenticated(u64, Result<bool, String>),
    /// A message came.
    Received(Upid, Received),
    /// The scheduler wants something.
    Command(Command),
    /// [`Core::next_timeout`] is over.
    Timeout,
}

/// What the scheduler has to hear.
#[derive(Debug, Clone, PartialEq)]
pub enum Callback {
    /// Registered with a master, for the first time or after the scheduler failed over.
    Registered(FrameworkId, MasterInfo),
    /// Registered with another master.
    Reregistered(MasterInfo),
    /// The master is gone.
    Disconnected,
    /// Offers came.
    ResourceOffers(Vec<Offer>),
    /// An offer is no more.
    OfferRescinded(OfferId),
    /// A task changed.
    StatusUpdate(Box<TaskStatus>),
    /// An executor says something.
    FrameworkMessage(ExecutorId, SlaveId, bytes::Bytes),
    /// An agent is gone.
    AgentLost(SlaveId),
    /// An executor ended with this wait status.
    ExecutorLost(ExecutorId, SlaveId, i32),
    /// The driver is of no more use.
    Error(String),
}

/// What to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Keep a connection.
    Link(Upid),
    /// Authenticate with the master for at most this long, then report [`Input::Authenticated`] with this number.
    /// An earlier attempt ends.
    Authenticate(Upid, u64, Duration),
    /// Send.
    Send(Upid, Outgoing),
    /// Send unless the callback before it stopped the driver.
    SendIfRunning(Upid, Outgoing),
    /// Call the scheduler.
    Callback(Callback),
    /// The driver was aborted.
    Abort,
}

/// What the driver is told at the start.
#[derive(Debug, Clone)]
pub struct Options {
    /// Roles that get no offers at first.
    pub suppressed_roles: Vec<String>,
    /// Whether statuses are acknowledged when their callback returns.
    pub implicit_acknowledgements: bool,
    /// The longest wait before the second registration.
    pub registration_backoff_factor: Duration,
    /// How to prove who the framework is; without it the master is not told.
    pub credential: Option<Credential>,
    /// The shortest time that an authentication may take.
    pub authentication_timeout_min: Duration,
    /// The longest.
    pub authentication_timeout_max: Duration,
    /// By how much that time grows, first.
    pub authentication_backoff_factor: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            suppressed_roles: Vec::new(),
            implicit_acknowledgements: true,
            registration_backoff_factor: Duration::from_secs(2),
            credential: None,
            authentication_timeout_min: Duration::from_secs(5),
            authentication_timeout_max: Duration::from_mins(1),
            authentication_backoff_factor: Duration::from_secs(1),
        }
    }
}

/// The leading master.
#[derive(Debug, Clone)]
struct Leader {
    info: MasterInfo,
    upid: Upid,
}

/// Attempts to authenticate with the leading master.
#[derive(Debug, Default)]
struct Authentication {
    /// Counts attempts, so that what comes of an earlier one is told apart.
    attempt: u64,
    /// The longest time that the last attempt may have taken.
    longest: Duration,
    /// When its timeout ends. If it fails earlier, the next attempt waits until then.
    deadline: Option<Instant>,
    succeeded: bool,
}

/// The driver's state.
#[derive(Debug)]
pub struct Core {
    framework: FrameworkInfo,
    suppressed_roles: BTreeSet<String>,
    offer_constraints: OfferConstraints,
    options: Options,
    master: Option<Leader>,
    connected: bool,
    authentication: Authentication,
    /// The scheduler came with an id and was not registered yet.
    failover: bool,
    update_framework_on_connect: bool,
    /// The next registration, and the longest wait after it; or the next authentication, and the range of its timeout.
    retry: Option<(Instant, Duration)>,
    offers: BTreeMap<OfferKey, BTreeMap<String, Upid>>,
    agents: BTreeMap<String, Upid>,
    running: bool,
    effects: Vec<Effect>,
}

/// The value of an offer's id.
type OfferKey = String;

impl Core {
    /// A driver that knows no master.
    pub fn new(framework: FrameworkInfo, options: Options) -> Core {
        let failover = framework.id.as_ref().is_some_and(|id| !id.value.is_empty());
        Core {
            framework,
            suppressed_roles: options.suppressed_roles.iter().cloned().collect(),
            offer_constraints: OfferConstraints::default(),
            options,
            master: None,
            connected: false,
            authentication: Authentication::default(),
            failover,
            update_framework_on_connect: false,
            retry: None,
            offers: BTreeMap::new(),
            agents: BTreeMap::new(),
            running: true,
            effects: Vec::new(),
        }
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        self.retry.map(|(at, _)| at)
    }

    /// Whether there are no effects any more, but for [`Command::Stop`].
    pub fn aborted(&self) -> bool {
        !self.running
    }

    /// Applies one input.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        if !self.running && !matches!(input, Input::Command(Command::Stop { .. })) {
            return Vec::new();
        }
        match input {
            Input::Detected(master) => self.detected(now, master),
            Input::Authenticated(attempt, result) => self.authenticated(now, attempt, result),
            Input::DetectionFailed(why) => self.error(format!("Failed to detect a master: {why}")),
            Input::Received(from, message) => self.receive(&from, message),
            Input::Command(command) => self.command(command),
            Input::Timeout => {
                if let Some((_, longest)) = self.retry.take_if(|(at, _)| *at <= now.instant) {
                    self.try_again(now, longest);
                }
            }
        }
        std::mem::take(&mut self.effects)
    }

    fn callback(&mut self, callback: Callback) {
        self.effects.push(Effect::Callback(callback));
    }

    fn id(&self) -> Option<FrameworkId> {
        self.framework.id.clone().filter(|id| !id.value.is_empty())
    }

    fn call(&self, kind: call::Type) -> Call {
        Call { r#type: Some(kind as i32), framework_id: self.id(), ..Call::default() }
    }

    /// Sends to the leading master, if there is one.
    fn send(&mut self, call: &Call) {
        if let Some(master) = &self.master {
            self.effects.push(Effect::Send(master.upid.clone(), Outgoing::new(call)));
        }
    }

    /// Whether a message counts: from the leading master, and after registration.
    fn accepts(&self, from: &Upid) -> bool {
        self.connected && self.is_leader(from)
    }

    /// Whether this is the leading master. Link to it before each message, in case the link has
    /// broken: without one, calls can overtake each other.
    pub fn is_leader(&self, from: &Upid) -> bool {
        self.master.as_ref().is_some_and(|master| master.upid == *from)
    }

    fn receive(&mut self, from: &Upid, message: Received) {
        match message {
            Received::Event(event) => self.event(from, *event),
            Received::Registered(message) => self.registered(from, message.framework_id, Some(message.master_info)),
            Received::Reregistered(message) => self.reregistered(from, Some(message.master_info)),
            Received::FrameworkMessage(message) => {
                let callback = Callback::FrameworkMessage(message.executor_id, message.slave_id, message.data);
                self.callback(callback);
            }
            Received::Error(message) => self.error(message.message),
            message if !self.accepts(from) => {
                tracing::debug!("ignoring a message from '{from}', which is not the leading master: {message:?}");
            }
            Received::Offers(message) => {
                let pids = message.pids.iter().map(|pid| pid.parse().ok()).collect();
                self.offered(message.offers, pids);
            }
            Received::Rescind(message) => self.rescinded(message.offer_id),
            Received::Update(message) => self.updated(from, *message),
            Received::LostAgent(message) => self.agent_lost(message.slave_id),
            Received::LostExecutor(message) => {
                self.callback(Callback::ExecutorLost(message.executor_id, message.slave_id, message.status));
            }
        }
    }

    fn event(&mut self, from: &Upid, event: Event) {
        let kind = event.r#type();
        let drop = |why: &str| tracing::warn!("Dropping {}: {why}", kind.as_str_name());
        match kind {
            event::Type::Subscribed => match event.subscribed {
                Some(_) if self.master.is_none() => drop("No master detected"),
                Some(subscribed) if self.id().is_none() || self.failover => {
                    self.registered(from, subscribed.framework_id, None);
                }
                Some(_) => self.reregistered(from, None),
                None => drop("Expecting 'subscribed' to be present"),
            },
            event::Type::Offers if self.accepts(from) => match event.offers {
                Some(offers) => {
                    let pids = offers.offers.iter().map(agent_pid).collect();
                    self.offered(offers.offers, pids);
                }
                None => drop("Expecting 'offers' to be present"),
            },
            event::Type::Rescind if self.accepts(from) => match event.rescind {
                Some(rescind) => self.rescinded(rescind.offer_id),
                None => drop("Expecting 'rescind' to be present"),
            },
            event::Type::Update if self.accepts(from) => match event.update {
                // Without the agent's PID, as upstream has it: such an update is never acknowledged.
                Some(update) => {
                    let status = TaskStatus { uuid: None, ..update.status };
                    self.callback(Callback::StatusUpdate(Box::new(status)));
                }
                None => drop("Expecting 'update' to be present"),
            },
            event::Type::Message => match event.message {
                Some(message) => {
                    let callback = Callback::FrameworkMessage(message.executor_id, message.slave_id, message.data);
                    self.callback(callback);
                }
                None => drop("Expecting 'message' to be present"),
            },
            event::Type::Failure if self.accepts(from) => match event.failure {
                Some(event::Failure { slave_id: Some(agent), executor_id: Some(executor), status }) => {
                    self.callback(Callback::ExecutorLost(executor, agent, status.unwrap_or_default()));
                }
                Some(event::Failure { slave_id: Some(agent), .. }) => self.agent_lost(agent),
                _ => drop("Expecting 'slave_id' to be present"),
            },
            event::Type::Error => match event.error {
                Some(error) => self.error(error.message),
                None => drop("Expecting 'error' to be present"),
            },
            event::Type::Unknown => drop("Unknown event"),
            event::Type::Offers
            | event::Type::Rescind
            | event::Type::Update
            | event::Type::Failure
            | event::Type::UpdateOperationStatus
            | event::Type::InverseOffers
            | event::Type::RescindInverseOffer
            | event::Type::Heartbeat => {}
        }
    }

    /// `pids` are the agents' processes, in the order of the offers.
    fn offered(&mut self, offers: Vec<Offer>, pids: Vec<Option<Upid>>) {
        if offers.is_empty() {
            return;
        }
        for (offer, pid) in offers.iter().zip(pids) {
            if let Some(pid) = pid {
                let agents = self.offers.entry(offer.id.value.clone()).or_default();
                agents.insert(offer.slave_id.value.clone(), pid);
            }
        }
        self.callback(Callback::ResourceOffers(offers));
    }

    fn rescinded(&mut self, offer: OfferId) {
        self.offers.remove(&offer.value);
        self.callback(Callback::OfferRescinded(offer));
    }

    fn agent_lost(&mut self, agent: SlaveId) {
        self.agents.remove(&agent.value);
        self.callback(Callback::AgentLost(agent));
    }

    fn updated(&mut self, from: &Upid, message: msg::StatusUpdateMessage) {
        let update = message.update;
        let by_agent = message.pid.as_deref().is_some_and(|pid| pid.parse::<Upid>().is_ok());
        let uuid = update.uuid.filter(|uuid| !uuid.is_empty() && by_agent);
        let status = TaskStatus { uuid: uuid.clone(), ..update.status };
        let acknowledged = uuid.filter(|_| self.options.implicit_acknowledgements).map(|uuid| call::Acknowledge {
            slave_id: update.slave_id.unwrap_or_default(),
            task_id: status.task_id.clone(),
            uuid,
        });
        self.callback(Callback::StatusUpdate(Box::new(status)));
        if let Some(acknowledge) = acknowledged {
            let call = Call { acknowledge: Some(acknowledge), ..self.call(call::Type::Acknowledge) };
            self.effects.push(Effect::SendIfRunning(from.clone(), Outgoing::new(&call)));
        }
    }

    fn error(&mut self, message: String) {
        tracing::info!("Got error '{message}'");
        self.abort();
        self.callback(Callback::Error(message));
    }
}

/// The agent's process in the URL of an offer.
fn agent_pid(offer: &Offer) -> Option<Upid> {
    let url = offer.url.as_ref()?;
    let ip = url.address.ip().parse().ok()?;
    let port = u16::try_from(url.address.port).ok()?;
    Some(Upid::new(url.path().trim_matches('/'), Address::new(ip, port)))
}

#[cfg(test)]
mod tests;
