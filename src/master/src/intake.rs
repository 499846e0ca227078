//! Messages on their way to the loop, in the order in which they came. The loop decodes each at its turn.

use libprocess::{Charge, Event as Arrival, Mailbox, Message, Node, Upid};
use master_core::dispatch::Source;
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

    /// `None`: it is no valid message for a master.
    pub fn decode(self, master: &Master) -> Option<Event> {
        let Message { from, name, body, .. } = &self.message;
        let sender = pid_of(from);
        match master.decode(&sender, name, body) {
            Some(Ok(message)) => {
                let principal = self.principal.filter(|_| !(self.revoked && subscribes(&message)));
                Some(Event::Message { from: sender, message, principal })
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
fn identified(arrival: Arrival, charge: Charge, authenticator: &Authenticator) -> (Pid, PeerInput) {
    match arrival {
        Arrival::Exited(upid) => {
            authenticator.forget(&upid);
            (pid_of(&upid), PeerInput::Event(Event::Exited { pid: pid_of(&upid) }))
        }
        Arrival::Message(message) => {
            let name = authenticator.principal(&message.from);
            let revoked = name.as_ref().is_some_and(|name| !authenticator.knows(name));
            let principal = name.map(|name| Principal { value: Some(name) });
            (pid_of(&message.from), PeerInput::Message(Received { message, principal, revoked, _charge: charge }))
        }
    }
}

/// While this many inputs wait for the loop, failed authentications are only logged.
const BUSY: usize = 1000;

/// Forwards what arrives in `mailbox` until the process is terminated or the loop has ended.
pub fn forward(node: &Node, mut mailbox: Mailbox, shell: Handle, authenticator: Authenticator) {
    let observed = shell.clone();
    authenticator.on_failure(move |peer, why| {
        // Drivers authenticate too. Anybody can fail at will, and these events are not charged to a budget.
        if peer.id.starts_with("slave") && observed.waiting() < BUSY {
            let event = Event::AgentNotAuthenticated { pid: pid_of(peer), reason: format!("its authentication failed: {why}") };
            observed.deliver(Source::Process(pid_of(peer)), PeerInput::Event(event));
        }
    });
    // Each run empties the mailbox, which `Handle::after_calls_of` relies on.
    node.network_thread().spawn(tokio::task::unconstrained(async move {
        while let Some((arrival, charge)) = mailbox.recv_charged().await {
            let resubscribes = if let Arrival::Message(message) = &arrival { IncomingMessage::resubscribed_framework(&message.name, &message.body) } else { None };
            let (sender, input) = identified(arrival, charge, &authenticator);
            if !shell.deliver(Origin { source: Source::Process(sender), resubscribes }, input) {
                return;
            }
        }
    }));
}
