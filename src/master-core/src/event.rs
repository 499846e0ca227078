//! Everything that can happen to a master.

use std::collections::BTreeSet;

use proto::mesos::internal::Registry;
use proto::mesos::scheduler;

use crate::ids::{ConnectionId, ObserverId, Pid, Principal, RequestId, Ticket};
use crate::message::IncomingMessage;
use crate::operator::OperatorCall;
use crate::registry::OperationError;

/// Form of the records on an event stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentType {
    /// `application/json`.
    Json,
    /// `application/x-protobuf`.
    Protobuf,
}

/// What the shell prepared for a SUBSCRIBE over HTTP: the core opens the stream or refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewStream {
    /// The stream, should it be opened.
    pub connection: ConnectionId,
    /// A fresh random UUID for the `Mesos-Stream-Id` header.
    pub stream_id: String,
    /// The negotiated form of its records.
    pub content_type: ContentType,
    /// Of the subscriber. The authorizer plug-in gets them for as long as the stream lasts.
    pub claims: crate::ids::Claims,
}

/// An input of [`Master::take`](crate::Master::take).
#[derive(Clone, Debug)]
pub enum Event {
    /// The detector says that this master leads. The shell now recovers the registry.
    Elected,
    /// The registrar read the registry (the content before this master's own entry).
    RegistryRecovered(Box<Registry>),
    /// An [`Effect::ApplyRegistry`](crate::Effect::ApplyRegistry) is stored (`Ok(mutated)`) or was
    /// refused. A registrar that cannot store is a reason to exit, which is the shell's decision.
    RegistryApplied {
        /// As in the effect.
        ticket: Ticket,
        /// Whether the operation changed the registry.
        result: Result<bool, OperationError>,
    },
    /// A libprocess message. Drops for "not elected" and "not recovered" happen in the core.
    Message {
        /// The sender as it names itself.
        from: Pid,
        /// The message.
        message: IncomingMessage,
        /// The principal that authenticated as `from`, if any.
        principal: Option<Principal>,
    },
    /// The time for an agent's response to a ping is over, and the next ping was sent.
    PingRound {
        /// As in [`Effect::Observe`](crate::Effect::Observe).
        observer: ObserverId,
        /// Whether a pong arrived in time.
        answered: bool,
    },
    /// An agent that has missed a ping responds again.
    Pong(ObserverId),
    /// An agent's attempt to authenticate has failed.
    AgentNotAuthenticated {
        /// As it names itself.
        pid: Pid,
        /// For operators.
        reason: String,
    },
    /// A HEARTBEAT was sent on this stream.
    HeartbeatSent(ConnectionId),
    /// A link (see [`Effect::Link`](crate::Effect::Link)) broke.
    Exited {
        /// The linked process.
        pid: Pid,
    },
    /// A call on the scheduler HTTP API that passed method, content type and body parsing (devolved
    /// to v0). Answered by exactly one `Respond` or `OpenStream`.
    SchedulerCall {
        /// The other end of its connection.
        client: std::net::SocketAddr,
        /// To answer with.
        request: RequestId,
        /// The call.
        call: Box<scheduler::Call>,
        /// The `Mesos-Stream-Id` header.
        stream_id: Option<String>,
        /// Present for SUBSCRIBE only.
        stream: Option<NewStream>,
        /// The authenticated principal.
        principal: Option<Principal>,
    },
    /// The scheduler closed its event stream, or was too slow to keep it.
    StreamClosed {
        /// Which.
        connection: ConnectionId,
    },
    /// An operator changes something. Answered by one `Respond`.
    OperatorCall {
        /// To answer with.
        request: RequestId,
        /// What to change.
        call: Box<OperatorCall>,
        /// The authenticated principal.
        principal: Option<Principal>,
        /// What an authorizer plug-in grants to that principal with its claims.
        permissions: Option<authorizer::Permissions>,
    },
    /// The answer to [`Effect::FetchPermissions`](crate::Effect::FetchPermissions).
    PermissionsFetched {
        /// As in the effect.
        principal: crate::Grantee,
        /// `None`: the plug-in gave no valid answer.
        grant: Option<crate::Grant>,
    },
    /// An authenticator plug-in keeps a subscription from reaching the core. Repeated while that lasts.
    SubscriptionDelayed {
        /// The subscription has failed, so the scheduler has to retry.
        failed: bool,
    },
    /// A scheduler failed to authenticate, or its HTTP request was refused.
    SchedulerRefused {
        ip: std::net::IpAddr,
        what: String,
        message: String,
    },
    /// `--whitelist` names other hosts than before: only their agents are offered. `None` means all.
    Whitelist(Option<BTreeSet<String>>),
    /// The file of `--acls` was reloaded.
    Acls(authorizer::Authorizer),
    /// The credential of a connected scheduler was revoked, or it has a valid one again.
    CredentialChanged { scheduler: crate::reconciliation::Destination, valid: bool },
    /// The file of `--rate_limits` was read again.
    RateLimits(Box<proto::mesos::RateLimits>),
    /// The hooks of an [`Effect::Decorate`](crate::Effect::Decorate) were called.
    Decorated(Box<crate::hooks::LaunchHooks>),
    /// The allocation policy's latest order. It replaces the previous one; an empty order leaves everything to the sorters.
    AllocationOrder(Box<crate::Order>),
    /// Only advances the clock.
    Timeout,
}
