//! Everything that a master asks of the outside world, to be done in order.

use std::sync::Arc;

use proto::mesos::FrameworkInfo;

use crate::event::NewStream;
use crate::ids::{AgentId, ConnectionId, ObserverId, Pid, RequestId, Ticket};
use crate::message::OutgoingMessage;
use crate::reconciliation::{Destination, Reconciliation};
use crate::registry::RegistryOperation;
use crate::state::{Agent, Framework, Task};

/// The process of this master that a message comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// `master`.
    Master,
    /// `slave-observer(N)`: it exists from [`Effect::Observe`] on.
    Observer(ObserverId),
}

/// An HTTP answer without a stream. The body is `text/plain; charset=utf-8`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// 200, 202, 400, 403, 501, 503 ...
    pub status: u16,
    /// Empty for 200 and 202.
    pub body: String,
}

/// Something that operators who subscribed are told. The shell builds the `mesos.master.Event`
/// from the shared entries, off the loop. Events of tasks do not hold the framework's entry, which would have to be
/// copied for the next task.
#[derive(Clone, Debug)]
pub enum OperatorEvent {
    /// A task was added to a framework.
    TaskAdded { task: Arc<Task>, framework: Arc<FrameworkInfo> },
    /// A task's status changed; `task` is as it is afterwards, and `status` is an encoded `mesos.TaskStatus`.
    TaskUpdated { task: Arc<Task>, framework: Arc<FrameworkInfo>, status: Vec<u8> },
    /// An agent (re-)registered that was not registered before.
    AgentAdded(Arc<Agent>),
    /// An agent was removed (not: became unreachable).
    AgentRemoved(AgentId),
    /// A framework subscribed for the first time, or was recovered and came back.
    FrameworkAdded(Arc<Framework>),
    /// A framework changed its info, connection or state.
    FrameworkUpdated(Arc<Framework>),
    /// A framework was removed.
    FrameworkRemoved(Arc<Framework>),
}

/// An output of [`Master::settle`](crate::Master::settle).
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a message; delivery is best effort.
    Send { from: Sender, to: Pid, message: OutgoingMessage },
    /// Send the updates of a reconciliation, before anything that follows for the same destination.
    Reconcile { to: Destination, updates: Box<Reconciliation> },
    /// Ping an agent at every interval from now on. A repeated effect changes the content of the pings.
    Observe { observer: ObserverId, pid: Pid, connected: bool },
    /// Stop pinging an agent.
    StopObserving(ObserverId),
    /// Send a HEARTBEAT at every interval from now on, until the stream is closed.
    StartHeartbeats(ConnectionId),
    /// Find out who speaks for the process `pid`; its later messages come with the principal.
    Authenticate { client: Pid, pid: String },
    /// Hold a connection to the process and report `Event::Exited` when it breaks. `reconnect`: open
    /// a fresh one in place of the present one, whose end is then not reported.
    /// A repeated link allows the loss of earlier messages on a stalled connection, so only a registration may cause it.
    Link { pid: Pid, reconnect: bool },
    /// End a link without an `Event::Exited`. `reset`: discard the messages that have not arrived.
    Unlink { pid: Pid, reset: bool },
    /// Answer an HTTP request.
    Respond { request: RequestId, response: Response },
    /// Answer a SUBSCRIBE request with 200 and an event stream.
    OpenStream { request: RequestId, stream: NewStream },
    /// One record on a scheduler's stream, an encoded `scheduler.Event`. Unknown and closed connections are ignored.
    StreamEvent { connection: ConnectionId, event: Vec<u8> },
    /// Ends a scheduler's stream after what was queued; no `Event::StreamClosed` follows.
    StreamClose { connection: ConnectionId },
    /// Tell the operators' streams.
    Publish(OperatorEvent),
    /// Hand an operation to the registrar; `Event::RegistryApplied` with the ticket follows.
    ApplyRegistry { ticket: Ticket, operation: RegistryOperation },
    /// Call the launch hooks; `Event::Decorated` must follow.
    Decorate(Box<crate::hooks::LaunchHooks>),
    /// Call the hooks for a lost agent. Nothing waits for them.
    AgentLost(Box<proto::mesos::SlaveInfo>),
    /// Asks the authorizer plug-in. Answered by exactly one [`Event::PermissionsFetched`](crate::Event::PermissionsFetched).
    FetchPermissions {
        /// Of an agent or a framework, if it has one.
        principal: crate::Grantee,
    },
    /// For the log and the audit file.
    Log(record::Record),
    /// The master must exit with status 1 and this text.
    Abort { reason: String },
}
