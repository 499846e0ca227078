//! Typed ids of the master's entities and of the things that the shell hands in.
//!
//! Ids that peers choose or see (`AgentId`, `TaskId`, ...) are shared strings: cloning one costs a
//! counter. Ids of the shell (`RequestId`, `ConnectionId`, `Ticket`) are plain numbers.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

pub use allocator::{AgentId, FrameworkId};

resources::id!(
    /// A task's id, chosen by its framework and unique within it.
    TaskId,
    TaskId
);
resources::id!(
    /// An executor's id, chosen by its framework and unique on one agent within it.
    ExecutorId,
    ExecutorId
);
resources::id!(
    /// An offer's id: `<master id>-O<n>`.
    OfferId,
    OfferId
);

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);
    };
}

number_id!(
    /// One HTTP request that waits for its [`Effect::Respond`](crate::Effect::Respond) or
    /// [`Effect::OpenStream`](crate::Effect::OpenStream). Chosen by the shell, never reused.
    RequestId
);
number_id!(
    /// One event stream to a scheduler. Chosen by the shell, never reused.
    ConnectionId
);
number_id!(
    /// One operation handed to the registrar; comes back in `Event::RegistryApplied`.
    Ticket
);
number_id!(
    /// One call that may wait for a plug-in. Later calls have higher tickets.
    CallTicket
);
number_id!(
    /// The number N of the process `slave-observer(N)` that pings one agent.
    ObserverId
);

/// A machine of the maintenance schedule. Host names are compared without regard to case; a machine without an IP
/// is another than one with.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MachineId {
    hostname: Option<String>,
    ip: Option<String>,
}

impl MachineId {
    /// The machine of an agent.
    pub fn of_agent(hostname: &str, pid: &Pid) -> Self {
        Self { hostname: Some(hostname.to_lowercase()), ip: Some(pid.ip()) }
    }
}

impl From<&proto::mesos::MachineId> for MachineId {
    fn from(id: &proto::mesos::MachineId) -> Self {
        Self { hostname: id.hostname.as_ref().map(|name| name.to_lowercase()), ip: id.ip.clone() }
    }
}

/// The id of an operation between master and agent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OperationUuid([u8; 16]);

impl OperationUuid {
    /// The `number`th of the master whose id, a random UUID, is `master`. Agents tell it from Apache's by the missing variant bits.
    pub(crate) fn new(master: &str, number: u64) -> Self {
        let digits: Vec<u8> = master.bytes().filter(u8::is_ascii_hexdigit).collect();
        let mut bytes = [0; 16];
        for (byte, pair) in bytes.iter_mut().zip(digits.chunks_exact(2).take(8)) {
            *byte = std::str::from_utf8(pair).ok().and_then(|pair| u8::from_str_radix(pair, 16).ok()).unwrap_or(0);
        }
        bytes[8..].copy_from_slice(&number.to_be_bytes());
        Self(bytes)
    }

    /// `None` if it does not have 16 bytes.
    pub fn from_proto(uuid: &proto::mesos::Uuid) -> Option<Self> {
        uuid.value.as_ref().try_into().ok().map(Self)
    }

    /// As the message that carries it on the wire.
    pub fn to_proto(self) -> proto::mesos::Uuid {
        proto::mesos::Uuid { value: self.0.to_vec().into() }
    }
}

impl fmt::Display for OperationUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for OperationUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// A process address as it stands in messages: `id@ip:port`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pid {
    /// The process id (`slave(1)`, `scheduler-<uuid>`).
    pub id: Arc<str>,
    /// Where its libprocess listens.
    pub address: SocketAddr,
}

impl Pid {
    /// A pid from its parts.
    pub fn new(id: &str, address: SocketAddr) -> Self {
        Self { id: id.into(), address }
    }

    /// The pid that an unparsable sender gets: no id, address 0.0.0.0:0.
    pub fn empty() -> Self {
        Self::new("", SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0))
    }

    /// Its IP address as text. Most log lines and each offer have one, and `Display` takes five times as long.
    pub fn ip(&self) -> String {
        let IpAddr::V4(ip) = self.address.ip() else { return self.address.ip().to_string() };
        let mut text = String::with_capacity(16);
        for octet in ip.octets() {
            text.push_str(itoa::Buffer::new().format(octet));
            text.push('.');
        }
        text.pop();
        text
    }

    /// Whether this is no process at all.
    pub fn is_empty(&self) -> bool {
        self.id.is_empty() && self.address.port() == 0
    }
}

/// Whether a text of a message names a process. Unlike [`Pid`] it may do so by host name.
pub(crate) fn names_a_process(text: &str) -> bool {
    text.split_once('@').is_some_and(|(id, address)| !id.is_empty() && address.contains(':'))
}

impl fmt::Display for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.address.is_ipv6() {
            return write!(f, "{}@{}", self.id, self.address);
        }
        let mut port = itoa::Buffer::new();
        [&self.id, "@", &self.ip(), ":", port.format(self.address.port())].iter().try_for_each(|text| f.write_str(text))
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Text that is not `id@ip:port`.
#[derive(Debug, thiserror::Error)]
#[error("not a process address")]
pub struct PidError;

impl FromStr for Pid {
    type Err = PidError;

    fn from_str(text: &str) -> Result<Self, PidError> {
        let (id, address) = text.split_once('@').ok_or(PidError)?;
        Ok(Self::new(id, address.parse().map_err(|_| PidError)?))
    }
}

/// What an authenticator plug-in says about a principal, such as its groups.
pub type Claims = std::sync::Arc<std::collections::BTreeMap<String, String>>;

/// The principal that an authenticator established for a request or a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The name; a principal made of claims only has none.
    pub value: Option<String>,
}
