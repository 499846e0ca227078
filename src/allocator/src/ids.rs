//! The ids of those who have and those who want.

resources::id!(
    /// An agent's id (`SlaveID` on the wire).
    AgentId,
    SlaveId
);
resources::id!(
    /// A framework's id.
    FrameworkId,
    FrameworkId
);

macro_rules! key {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) struct $name(pub(crate) u64);
    };
}

key!(
    /// An agent from `add_agent` to `remove_agent`; never reused. Ordered by time of addition.
    AgentKey
);
key!(
    /// A framework from `add_framework` to `remove_framework`; never reused.
    FrameworkKey
);
key!(
    /// A role while a framework is tracked under it; never reused.
    RoleKey
);

record::about!(AgentId => Agent, FrameworkId => Framework);
