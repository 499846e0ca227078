//! Messages on their way to the loop, in the order in which they came. Large ones are decoded on other threads. Others are decoded
//! by the loop just before their turn, which costs less than handing what is decoded from one processor to another.

use libprocess::{Event as Arrival, Mailbox, Message, Node, Upid};
use master_core::ids::{ObserverId, Pid, Principal};
use master_core::{Event, IncomingMessage, Recipient};
use security::Authenticator;
use tokio::runtime;

use crate::shell::Handle;

/// Bodies from this size on are decoded on another thread.
const LARGE: usize = 32 * 1024;

/// Messages that go to the loop together, and may be decoded at the same time.
const TOGETHER: usize = 64;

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

fn recipient(process: &str) -> Recipient {
    let number = process.strip_prefix("slave-observer(").and_then(|rest| rest.strip_suffix(')')?.parse().ok());
    number.map_or(Recipient::Master, |number| Recipient::Observer(ObserverId(number)))
}

fn decode(Message { from, to, name, body, .. }: &Message, principal: Option<Principal>) -> Option<Event> {
    match IncomingMessage::decode(name, body) {
        Some(Ok(message)) => Some(Event::Message { from: pid_of(from), to: recipient(to), message, principal }),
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

/// What came out of a mailbox.
pub enum Arrived {
    Encoded(Message, Option<Principal>),
    Decoded(Option<Event>),
}

impl Arrived {
    /// `None`: it is no valid message for a master.
    pub fn event(self) -> Option<Event> {
        match self {
            Self::Encoded(message, principal) => decode(&message, principal),
            Self::Decoded(event) => event,
        }
    }
}

/// The authenticator says as whom a peer has authenticated; a peer whose link breaks has to do so again.
fn identified(arrival: Arrival, authenticator: Option<&Authenticator>) -> Arrived {
    match arrival {
        Arrival::Exited(upid) => {
            authenticator.inspect(|authenticator| authenticator.forget(&upid));
            Arrived::Decoded(Some(Event::Exited { pid: pid_of(&upid) }))
        }
        Arrival::Message(message) => {
            let name = authenticator.and_then(|authenticator| authenticator.principal(&message.from));
            Arrived::Encoded(message, name.map(|name| Principal { value: Some(name) }))
        }
    }
}

async fn decode_large(all: &mut [Arrived], workers: &runtime::Handle) {
    let large = all.iter_mut().filter(|arrived| matches!(arrived, Arrived::Encoded(message, _) if message.body.len() >= LARGE));
    let begin = |place: &mut Arrived| {
        let encoded = std::mem::replace(place, Arrived::Decoded(None));
        workers.spawn(async move { encoded.event() })
    };
    let decoding: Vec<_> = large.map(|place| (begin(place), place)).collect();
    for (task, place) in decoding {
        *place = Arrived::Decoded(task.await.ok().flatten());
    }
}

/// Forwards what arrives in `mailbox` until the process is terminated or the loop has ended.
pub fn forward(node: &Node, mut mailbox: Mailbox, shell: Handle, authenticator: Option<Authenticator>) {
    let workers = runtime::Handle::current();
    node.network_thread().spawn(async move {
        while let Some(first) = mailbox.recv().await {
            let mut all = Vec::with_capacity(TOGETHER.min(mailbox.len() + 1));
            let there = std::iter::once(first).chain(std::iter::from_fn(|| mailbox.try_recv()));
            all.extend(there.take(TOGETHER).map(|arrival| identified(arrival, authenticator.as_ref())));
            decode_large(&mut all, &workers).await;
            if !shell.deliver(all).await {
                return;
            }
        }
    });
}
