//! What may happen to a message in doubt if its receiver cannot recognize a copy.

/// Ordered by how much a message restricts the replacement of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resend {
    /// A copy changes nothing, however late it arrives.
    Harmless,
    /// Recipients expect a copy, but not after later messages.
    InOrder,
    /// A later registration makes up for its loss.
    Obsolete,
    /// A duplicate does less harm than a loss. TCP gets its chance first.
    IfDead,
    /// A loss does less harm than a duplicate. TCP gets its chance first.
    DropIfDead,
    /// The same, and the agent makes up for the loss by reregistering.
    ReportIfDead,
    /// It must be neither lost unnoticed nor duplicated, like a launch. A registration would notice its loss.
    DropIfRenewed,
    /// Nothing makes up for its loss, and it must not reach a successor.
    Never,
}

/// The body of a ping to a connected agent. The other kind makes an agent end tasks.
const CONNECTED: &[u8] = &[8, 1];

impl Resend {
    /// The rule for a message from the process with the ID `sender`.
    pub fn of(sender: &str, name: &str, body: &[u8]) -> Self {
        match name.strip_prefix("mesos.internal.").unwrap_or(name) {
            "PingSlaveMessage" if body == CONNECTED => Self::Harmless,
            "PongSlaveMessage"
            | "StatusUpdateAcknowledgementMessage"
            | "RescindResourceOfferMessage" => Self::Harmless,
            // The master's own updates have no UUID by which a scheduler could recognize a copy.
            "StatusUpdateMessage" if sender == "master" => Self::IfDead,
            "StatusUpdateMessage" => Self::InOrder,
            // A copy would be taken for the exit of the executor's next run.
            "ExitedExecutorMessage" if sender == "master" => Self::DropIfDead,
            "ExitedExecutorMessage" => Self::ReportIfDead,
            "ResourceOffersMessage"
            | "LostSlaveMessage"
            | "FrameworkErrorMessage"
            | "UpdateSlaveMessage"
            | "UpdateOperationStatusMessage" => Self::IfDead,
            "mesos.scheduler.Call"
            | "ExecutorToFrameworkMessage"
            | "FrameworkToExecutorMessage" => Self::DropIfDead,
            name if name.starts_with("log.") => Self::InOrder,
            "ApplyOperationMessage" | "ShutdownMessage" => Self::Never,
            _ => Self::DropIfRenewed,
        }
    }

    /// The rule that decides for all these messages.
    pub fn strictest(rules: impl Iterator<Item = Self>) -> Self {
        rules.max().unwrap_or(Self::Harmless)
    }

    pub(super) fn allows_copy(self) -> bool {
        matches!(self, Self::Harmless | Self::InOrder | Self::IfDead)
    }
}
