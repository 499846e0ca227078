//! Typed identifiers of everything that the agent decides about.
//!
//! Upstream: include/mesos/type_utils.hpp, libprocess's `UPID`.

use std::fmt;
use std::sync::Arc;

use proto::mesos;

resources::id!(
    /// The id that the master gave this agent.
    SlaveId,
    SlaveId
);
resources::id!(
    /// A framework's id.
    FrameworkId,
    FrameworkId
);
resources::id!(
    /// An executor's id, unique within its framework on this agent.
    ExecutorId,
    ExecutorId
);
resources::id!(
    /// A task's id, unique within its framework.
    TaskId,
    TaskId
);
resources::id!(
    /// The id that this agent gave a resource provider.
    ResourceProviderId,
    ResourceProviderId
);

resources::shared_text!(
    /// The id of a container: of one run of an executor, or, as `parent.child`, of one in it.
    ContainerId
);

impl ContainerId {
    /// That of a container that may be in others.
    pub fn with_parents(id: &mesos::ContainerId) -> Self {
        match &id.parent {
            Some(parent) => Self::new(format!("{}.{}", Self::with_parents(parent), id.value)),
            None => Self::new(&id.value),
        }
    }

    /// The id of an executor's container as it stands in messages.
    pub fn to_proto(&self) -> mesos::ContainerId {
        mesos::ContainerId { value: self.0.to_string(), parent: None }
    }
}

/// A libprocess address as text: `slave(1)@10.0.0.1:5051`.
///
/// The shell hands in only texts that it parsed (or the empty pid, `@0.0.0.0:0`), the core compares them whole.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pid(Arc<str>);

impl Pid {
    /// The pid with this text. An empty text is the empty pid.
    pub fn new(text: impl AsRef<str>) -> Self {
        match text.as_ref() {
            "" => Self(Arc::from("@0.0.0.0:0")),
            text => Self(Arc::from(text)),
        }
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The process id, before the `@`.
    pub fn id(&self) -> &str {
        self.0.split_once('@').map_or(&self.0, |(id, _)| id)
    }

    /// The `ip:port` after the `@`.
    pub fn address(&self) -> &str {
        self.0.split_once('@').map_or("", |(_, address)| address)
    }

    /// The ip part of the address.
    pub fn ip(&self) -> &str {
        self.address().rsplit_once(':').map_or("", |(ip, _)| ip)
    }

    /// Whether this is no address at all (what a v1 framework's `framework.pid` holds).
    pub fn is_empty(&self) -> bool {
        self.id().is_empty() || self.address().is_empty() || self.address() == "0.0.0.0:0"
    }
}

impl fmt::Display for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A raw UUID, as updates carry it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uuid(pub [u8; 16]);

impl Uuid {
    /// The UUID in these bytes; `None` unless they are sixteen.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// The bytes as messages carry them.
    pub fn to_bytes(self) -> bytes::Bytes {
        bytes::Bytes::copy_from_slice(&self.0)
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", uuid::Uuid::from_bytes(self.0))
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// One asked-for action of the outside world whose completion comes back as an event. Counted by the core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// One HTTP request that waits for its answer; if it is answered by a stream, the id of that stream. Counted by
/// the shell, never used twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);
