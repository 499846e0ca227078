//! Messages on their way to the loop: decoded and checked before they reach it, large ones on other threads, in
//! the order in which they came.

use bytes::Bytes;
use libprocess::{Event as Arrival, Mailbox, Message, Upid};
use master_core::ids::{ObserverId, Pid, Principal};
use master_core::{Event, IncomingMessage, Recipient};
use security::Authenticator;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::shell::{Input, Inputs};

/// Bodies from this size on are decoded on another thread.
const LARGE: usize = 32 * 1024;

/// Messages that may be decoded at the same time.
const AHEAD: usize = 64;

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

fn decode(from: &Upid, to: Recipient, name: &str, body: &Bytes, principal: Option<Principal>) -> Option<Input> {
    match IncomingMessage::decode(name, body) {
        Some(Ok(message)) => Some(Input::Event(Event::Message { from: pid_of(from), to, message, principal })),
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

enum Decoding {
    Done(Option<Input>),
    Elsewhere(JoinHandle<Option<Input>>),
}

/// Forwards what arrives in `mailbox` until the process is terminated or the loop has ended. The authenticator
/// says as whom a peer has authenticated; a peer whose link breaks has to do so again.
pub fn forward(mut mailbox: Mailbox, inputs: Inputs, authenticator: Option<Authenticator>) {
    let (ordered, mut waiting) = mpsc::channel::<Decoding>(AHEAD);
    tokio::spawn(async move {
        while let Some(arrival) = mailbox.recv().await {
            let principal = |from: &Upid| {
                let name = authenticator.as_ref()?.principal(from)?;
                Some(Principal { value: Some(name) })
            };
            let decoding = match arrival {
                Arrival::Exited(upid) => {
                    if let Some(authenticator) = &authenticator {
                        authenticator.forget(&upid);
                    }
                    Decoding::Done(Some(Input::Event(Event::Exited { pid: pid_of(&upid) })))
                }
                Arrival::Message(Message { from, to, name, body, .. }) if body.len() >= LARGE => {
                    let principal = principal(&from);
                    Decoding::Elsewhere(tokio::spawn(async move { decode(&from, recipient(&to), &name, &body, principal) }))
                }
                Arrival::Message(Message { from, to, name, body, .. }) => {
                    Decoding::Done(decode(&from, recipient(&to), &name, &body, principal(&from)))
                }
            };
            if ordered.send(decoding).await.is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while let Some(decoding) = waiting.recv().await {
            let input = match decoding {
                Decoding::Done(input) => input,
                Decoding::Elsewhere(task) => task.await.ok().flatten(),
            };
            if let Some(input) = input {
                if inputs.send(input).await.is_err() {
                    return;
                }
            }
        }
    });
}
