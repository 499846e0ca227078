//! What may happen to a message that was written to a stalled connection, when nobody knows whether it has arrived.

/// Ordered by how long a message delays the replacement of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resend {
    /// A later registration makes up for its loss.
    Obsolete,
    /// Recipients expect duplicates.
    Always,
    /// A duplicate does less harm than a loss. TCP gets its chance first.
    IfDead,
    /// A loss does less harm than a duplicate. TCP gets its chance first.
    DropIfDead,
    /// It must be neither lost unnoticed nor duplicated, like a launch. A registration would notice its loss.
    DropIfRenewed,
    /// An operation. The master has applied it, and counts on its arrival for as long as the agent is connected.
    Never,
}

/// The body of a ping to a connected agent. The other kind makes an agent end tasks.
const CONNECTED: &[u8] = &[8, 1];

impl Resend {
    pub(super) fn of(sender: &str, name: &str, body: &[u8]) -> Self {
        match name.strip_prefix("mesos.internal.").unwrap_or(name) {
            "PingSlaveMessage" if body == CONNECTED => Self::Always,
            // The master's own updates have no UUID by which a scheduler could recognize a copy.
            "StatusUpdateMessage" if sender == "master" => Self::IfDead,
            "PongSlaveMessage"
            | "StatusUpdateMessage"
            | "StatusUpdateAcknowledgementMessage"
            | "RescindResourceOfferMessage" => Self::Always,
            "ResourceOffersMessage"
            | "LostSlaveMessage"
            | "ExitedExecutorMessage"
            | "FrameworkErrorMessage"
            | "UpdateSlaveMessage"
            | "UpdateOperationStatusMessage" => Self::IfDead,
            "mesos.scheduler.Call"
            | "ExecutorToFrameworkMessage"
            | "FrameworkToExecutorMessage" => Self::DropIfDead,
            name if name.starts_with("log.") => Self::Always,
            "ApplyOperationMessage" => Self::Never,
            _ => Self::DropIfRenewed,
        }
    }
}
