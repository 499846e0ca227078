//! States and other enumerations. A value that only a fork or a later release knows is kept as it was sent.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The first value is the default.
macro_rules! open_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $text:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
        #[serde(from = "String", into = "String")]
        pub enum $name {
            #[default]
            $($variant,)+
            Other(String),
        }

        impl $name {
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)+
                    Self::Other(text) => text,
                }
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                match text {
                    $($text => Self::$variant,)+
                    _ => Self::Other(text.to_owned()),
                }
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                text.as_str().into()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

open_enum! {
    /// An agent lists its queued tasks without a state: they are staging.
    TaskState {
        Staging = "TASK_STAGING",
        Starting = "TASK_STARTING",
        Running = "TASK_RUNNING",
        Killing = "TASK_KILLING",
        Unreachable = "TASK_UNREACHABLE",
        Finished = "TASK_FINISHED",
        Failed = "TASK_FAILED",
        Killed = "TASK_KILLED",
        Error = "TASK_ERROR",
        Lost = "TASK_LOST",
        Dropped = "TASK_DROPPED",
        Gone = "TASK_GONE",
        GoneByOperator = "TASK_GONE_BY_OPERATOR",
        Unknown = "TASK_UNKNOWN",
    }
}

impl TaskState {
    pub fn is_launching(&self) -> bool {
        matches!(self, Self::Staging | Self::Starting)
    }

    /// Whether the task holds resources on a registered agent.
    pub fn is_active(&self) -> bool {
        self.is_launching() || matches!(self, Self::Running | Self::Killing)
    }

    pub fn has_ended(&self) -> bool {
        !self.is_active() && *self != Self::Unreachable
    }
}

open_enum! {
    /// `Recovering` agents are those that a new leader waits for.
    AgentState {
        Recovering = "recovering",
        Active = "active",
        Disconnected = "disconnected",
        Deactivated = "deactivated",
        Draining = "draining",
        Drained = "drained",
        Unreachable = "unreachable",
        Gone = "gone",
    }
}

impl AgentState {
    /// Whether the agent has no connection to the leader, but may return.
    pub fn is_away(&self) -> bool {
        matches!(
            self,
            Self::Disconnected | Self::Recovering | Self::Unreachable
        )
    }
}

open_enum! {
    FrameworkState {
        Disconnected = "disconnected",
        Active = "active",
        Inactive = "inactive",
        Completed = "completed",
    }
}

open_enum! {
    /// Who generated a status update.
    Source {
        Master = "SOURCE_MASTER",
        Agent = "SOURCE_AGENT",
        Executor = "SOURCE_EXECUTOR",
    }
}
