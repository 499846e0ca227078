//! Which task states are terminal, in both API versions.

macro_rules! is_terminal {
    ($state:ty) => {
        impl $state {
            /// Whether the task has ended and its resources are free. An unreachable task may still run.
            #[inline]
            pub fn is_terminal(self) -> bool {
                match self {
                    Self::TaskFinished
                    | Self::TaskFailed
                    | Self::TaskKilled
                    | Self::TaskLost
                    | Self::TaskError
                    | Self::TaskDropped
                    | Self::TaskGone
                    | Self::TaskGoneByOperator => true,
                    Self::TaskStaging
                    | Self::TaskStarting
                    | Self::TaskRunning
                    | Self::TaskKilling
                    | Self::TaskUnreachable
                    | Self::TaskUnknown => false,
                }
            }
        }
    };
}

#[cfg(any(feature = "whole-schema", not(feature = "scheduler-schema")))]
is_terminal!(crate::mesos::TaskState);
is_terminal!(crate::mesos::v1::TaskState);
