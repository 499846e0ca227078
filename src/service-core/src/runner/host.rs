//! All that a runner needs from outside: time, the master's lists, a subscription, the group's
//! nodes in ZooKeeper, and its files. An implementation makes requests, and decides nothing.

#![expect(async_fn_in_trait, reason = "a runner's futures stay on one thread")]

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use outcomes::runner::Waiting;
use proto::mesos::v1::{FrameworkInfo, OfferId, TaskStatus};

use super::{Error, GroupEvent, Leadership, Reloaded, ServiceEvent};
use crate::Definition;
use crate::capacity::{ListedAgents, ListedRoles};
use crate::definition::Definitions;
use crate::group::lease::Position;
use crate::lists::{Agent, Lists};
use crate::placement::Launch;
use crate::scheduler::{Input, Scheduler, Task};

pub trait Clock {
    /// The time since a moment that is the same for the whole process. It never decreases.
    fn now(&self) -> Duration;
    async fn sleep(&self, time: Duration);
}

pub trait Host: Clock + Sized + 'static {
    type Failure: Clone + Display + From<Error>;
    type Subscription: Subscription<Self::Failure>;
    type Candidacy: Candidacy;
    /// Once it is dropped, its work is never polled again.
    type Task;

    fn spawn(&self, work: impl Future<Output = ()> + 'static) -> Self::Task;
    /// In seconds since 1970. It can jump in both directions.
    fn wall_time(&self) -> i64;
    /// It differs in each call and each process.
    fn unique_id(&self) -> String;
    /// Empty without credentials.
    fn principal(&self) -> String;
    fn note(&self, service: &str, event: ServiceEvent<'_, Self::Failure>);
    fn note_group(&self, event: GroupEvent<'_, Self>);

    /// Whether a master answers in time, and accepts this process's password.
    async fn is_reachable(&self) -> bool;
    /// With the tasks of these services. Waits until a leader's lists can be trusted.
    async fn lists(&self, services: &[&str]) -> Result<Lists, Self::Failure>;
    async fn agents(&self) -> Result<ListedAgents, Self::Failure>;
    async fn roles(&self) -> Result<ListedRoles, Self::Failure>;
    /// How long an agent waits for a ping. `None` if the master does not say.
    async fn agent_timeout(&self) -> Option<Duration>;
    /// Whether the master still lists this agent.
    async fn is_listed(&self, agent: &Agent) -> bool;
    /// The IDs of the frameworks that have a container on this agent, as it reports them itself.
    async fn frameworks_on(&self, agent: &Agent) -> Result<Vec<String>, Self::Failure>;

    /// That of a new service, without labels.
    fn framework(&self, definition: &Definition) -> Result<FrameworkInfo, Self::Failure>;
    /// Begins with suppressed roles. The master gives a framework to whoever subscribes last, so
    /// each SUBSCRIBE must first pass [`Leadership::confirm`].
    fn subscribe(
        &self,
        framework: &FrameworkInfo,
        leadership: Option<Arc<Leadership<Self::Candidacy>>>,
    ) -> Result<Self::Subscription, Self::Failure>;
}

/// One framework's connection, which subscribes again by itself. Dropping it disconnects.
pub trait Subscription<Failure> {
    /// `None` if the framework was torn down. Safe to cancel.
    async fn next(&mut self) -> Result<Option<Received>, Failure>;
    async fn call(&self, call: Call<'_>) -> Result<Delivery, Failure>;
    /// Starts no new subscription until `work` is done, which must make no call.
    async fn pause_during<T>(&self, work: impl Future<Output = T>) -> T;

    /// Looks for the cause of the scheduler's present wait, without delaying it.
    fn follow_wait(&mut self, framework_id: &str, scheduler: &Scheduler);
    /// Why no offer is used, once that has lasted for a while.
    fn cause_of_wait(&self) -> Option<Waiting>;
}

pub enum Received {
    /// With the framework's ID.
    Subscribed(String),
    /// With the cause.
    Disconnected(String),
    Other(Input),
}

#[allow(clippy::large_enum_variant, reason = "it is matched at once")]
pub enum Call<'a> {
    /// The rest of the offer gets no filter, because the next replica may need it.
    Launch(Launch),
    /// With the time of the refusal, unless that is the master's default.
    Decline(Vec<OfferId>, Option<Duration>),
    DeclineInverse(Vec<OfferId>, Duration),
    Acknowledge(Box<TaskStatus>),
    Reconcile(Vec<Task>),
    Kill(Task),
    Revive,
    Suppress,
    /// It also sets the suppressed roles. The master clears filters only if that revives one.
    UpdateFramework {
        framework: &'a FrameworkInfo,
        wants_offers: bool,
    },
    Teardown,
}

#[derive(PartialEq, Eq)]
pub enum Delivery {
    Confirmed,
    /// The call may or may not have arrived, and a new subscription follows.
    Unknown,
}

/// Why ZooKeeper has not done what it was asked for.
pub enum Setback {
    Passing(String),
    Final(String),
}

/// The name and the content of a node.
pub type Node = (String, Vec<u8>);

/// One session in ZooKeeper, with its node among the members. It also writes the records, so
/// ZooKeeper refuses the writes of a leader whose session has expired.
pub trait Candidacy: Clock + 'static {
    fn session_timeout(&self) -> Duration;
    async fn position(&self) -> Result<Position, Setback>;
    /// Returns whether ZooKeeper has confirmed that.
    async fn write_own_node(&self, content: &[u8]) -> bool;
    async fn delete_own_node(&self);
    async fn other_members(&self) -> Result<Vec<Node>, Setback>;
    /// Returns once the group's nodes are closed to clients without its login, if it has one.
    async fn close_nodes(&self);

    async fn read_records(&self) -> Result<Vec<Node>, Setback>;
    async fn write_record(&self, service: &str, content: &[u8]) -> Result<(), Setback>;
    async fn delete_record(&self, service: &str) -> Result<(), Setback>;
}

/// The files of a group's process, and the requests to reload them.
pub trait Reloads<Failure> {
    /// If it is dropped without an answer, its sender learns that the result is unknown.
    type Request;

    /// Returns once a request is pending. Safe to cancel.
    async fn wait(&mut self);
    fn take(&mut self) -> Self::Request;
    fn read_files(&self) -> Result<Definitions, Failure>;
    async fn answer(&self, request: Self::Request, result: Reloaded<Failure>);
}
