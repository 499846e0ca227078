//! Messages on their way to the loop, in the order in which they came. The loop decodes each at its turn.

use libprocess::http::observe::Exchange;
use libprocess::http::{Body, Response};
use libprocess::{Charge, Event as Arrival, Mailbox, Message, Node, Upid};
use master_core::dispatch::{Source, is_registration};
use master_core::ids::{ObserverId, Pid, Principal};
use master_core::{Event, IncomingMessage, Master};
use proto::mesos::scheduler::call::Type;
use security::Authenticator;

use crate::shell::{Handle, Origin, PeerInput};

/// A core pid from a UPID.
pub fn pid_of(upid: &Upid) -> Pid {
    Pid::new(&upid.id, std::net::SocketAddr::from((upid.address.ip, upid.address.port)))
}

/// The UPID of a core pid; agents and frameworks are reached over IPv4 only.
pub fn upid_of(pid: &Pid) -> Option<Upid> {
    match pid.address {
        std::net::SocketAddr::V4(address) => {
            Some(Upid::new(&*pid.id, libprocess::Address { ip: *address.ip(), port: address.port() }))
        }
        std::net::SocketAddr::V6(_) => None,
    }
}

/// The id of an observer's process.
pub fn observer_id(observer: ObserverId) -> String {
    format!("slave-observer({})", observer.0)
}

/// The observer whose process has this id.
pub fn observer_of(process: &str) -> Option<ObserverId> {
    process.strip_prefix("slave-observer(")?.strip_suffix(')')?.parse().ok().map(ObserverId)
}

/// A message that counts against the limits on input until it is decoded.
pub struct Received {
    message: Message,
    principal: Option<Principal>,
    /// The principal was removed after the sender had authenticated.
    revoked: bool,
    _charge: Charge,
}

impl Received {
    /// The length of its body.
    pub fn size(&self) -> usize {
        self.message.body.len()
    }

    pub(crate) fn is_registration(&self) -> bool {
        is_registration(&self.message.name, &self.message.body)
    }

    /// `None`: it is no valid message for a master.
    pub fn decode(self, master: &Master, dropped: &daemon::DroppedFields) -> Option<Event> {
        let Message { from, name, body, tag, .. } = &self.message;
        let sender = pid_of(from);
        let mut unknown = proto::UnknownFields::default();
        match master.decode(&sender, name, body, &mut unknown) {
            Some(Ok(message)) => {
                dropped.record(&unknown, format_args!("'{name}' from {from}"));
                let principal = self.principal.filter(|_| !(self.revoked && subscribes(&message)));
                Some(Event::Message { from: sender, message: message.with_tag(*tag), principal })
            }
            Some(Err(error)) => {
                tracing::error!("Failed to deserialize '{name}' from {from}: {error}");
                None
            }
            None => {
                tracing::debug!("Dropping unknown message '{name}' from {from}");
                None
            }
        }
    }
}

fn subscribes(message: &IncomingMessage) -> bool {
    match message {
        IncomingMessage::Call(call) => call.r#type() == Type::Subscribe,
        other => matches!(other, IncomingMessage::RegisterFramework(_) | IncomingMessage::ReregisterFramework(_)),
    }
}

/// The authenticator says as whom a peer has authenticated; a peer whose link breaks has to do so again.
fn identified(arrival: Arrival, charge: Charge, authenticator: &Authenticator) -> Option<(Pid, PeerInput)> {
    match arrival {
        Arrival::Executor(..) => None,
        Arrival::Exited(upid) => {
            authenticator.forget(&upid);
            Some((pid_of(&upid), PeerInput::Event(Event::Exited { pid: pid_of(&upid) })))
        }
        Arrival::Message(message) => {
            let name = authenticator.principal(&message.from);
            let revoked = name.as_ref().is_some_and(|name| !authenticator.knows(name));
            let principal = name.map(|name| Principal { value: Some(name) });
            Some((pid_of(&message.from), PeerInput::Message(Received { message, principal, revoked, _charge: charge })))
        }
    }
}

/// While this many inputs wait for the loop, failed authentications are only logged.
const BUSY: usize = 1000;

/// Anybody can be refused at will, and these events are not charged to a budget.
fn report_refusal(shell: &Handle, source: Source, event: Event) {
    if shell.waiting() < BUSY {
        shell.deliver(source, PeerInput::Event(event));
    }
}

/// Tells the core of refused requests to the scheduler API, many of which reach no handler.
pub struct RefusedRequests(pub Handle);

impl std::fmt::Debug for RefusedRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RefusedRequests")
    }
}

impl daemon::requests::Refusals for RefusedRequests {
    fn refused(&self, exchange: &Exchange, response: &Response) {
        let Self(shell) = self;
        if exchange.method != "POST" || !exchange.uri.path().ends_with("/api/v1/scheduler") {
            return;
        }
        let message = match &response.body {
            Body::Bytes(body) if response.status != 401 => String::from_utf8_lossy(&body[..body.len().min(1000)]).into_owned(),
            _ => String::new(),
        };
        let mut what = format!("HTTP {}", response.status);
        if response.status == 401 {
            what += " (authentication failed)";
        }
        if let Some(id) = exchange.call.get().and_then(|(_, fields)| fields.get(record::Field::Framework)) {
            let state = shell.state();
            if let Some(framework) = state.frameworks.get(&master_core::ids::FrameworkId::from(id)) {
                what += &format!(" for framework {:.100}", framework.info.name);
            }
        }
        report_refusal(shell, Source::Client(exchange.client), Event::SchedulerRefused { ip: exchange.client.ip(), what, message });
    }
}

/// The registrations of a large cluster fill the mailbox. Without room of their own, status updates and
/// drivers' calls would wait behind all of them before they reach the inbox.
const RESERVE: usize = 8 << 20;

/// Forwards what arrives in `mailbox` until the process is terminated or the loop has ended.
pub fn forward(node: &Node, mut mailbox: Mailbox, shell: Handle, authenticator: Authenticator) {
    mailbox.add_reserve(RESERVE, |message| !is_registration(&message.name, &message.body));
    let observed = shell.clone();
    authenticator.on_failure(move |peer, why| {
        let (pid, reason) = (pid_of(peer), format!("its authentication failed: {why}"));
        let event = if peer.id.starts_with("slave") {
            Event::AgentNotAuthenticated { pid: pid.clone(), reason }
        } else {
            Event::SchedulerRefused { ip: pid.address.ip(), what: reason, message: String::new() }
        };
        report_refusal(&observed, Source::Process(pid), event);
    });
    // Each run empties the mailbox, which `Handle::after_calls_of` relies on.
    node.network_thread().spawn(tokio::task::unconstrained(async move {
        while let Some((arrival, charge)) = mailbox.recv_charged().await {
            let resubscribes = if let Arrival::Message(message) = &arrival { IncomingMessage::resubscribed_framework(&message.name, &message.body) } else { None };
            let Some((sender, input)) = identified(arrival, charge, &authenticator) else { continue };
            if !shell.deliver(Origin { source: Source::Process(sender), resubscribes }, input) {
                return;
            }
        }
    }));
}
