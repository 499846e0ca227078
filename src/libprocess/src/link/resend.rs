//! What may happen to a message in doubt if its receiver cannot recognize a copy.
//!
//! Messages from the first half second of a stall are in doubt, and decide when the sender
//! switches. A connection is dead if it stays stalled although new ones work. An agent registers
//! again after 75 s without a ping, by default. Messages that still wait for a dead connection are
//! then lost. `Never` waits until the agent becomes unreachable, even if such a message is only
//! queued.
//!
//! These rules also apply to a peer of ours that has not yet answered on the connection, or has
//! left too much data unanswered.

use std::hash::{DefaultHasher, Hash, Hasher};

use proto::Fields;
use proto::numbers::mesos::internal::{status_update, status_update_message};
use proto::numbers::mesos::task_status;

/// Ordered by how much a message restricts the replacement of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resend {
    /// A copy changes nothing, however late it arrives.
    Harmless,
    /// Recipients expect a copy, but not after later messages.
    InOrder,
    /// The same, and a later message about the task with this hash supersedes it. An agent sends a task's next update
    /// only after an acknowledgement, and a copy of an acknowledged one would show an ended task as running.
    LatestOfTask(u64),
    /// A later registration or update makes up for its loss.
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
            "StatusUpdateMessage" if sender.starts_with("slave") => {
                task_hash(body).map_or(Self::InOrder, Self::LatestOfTask)
            }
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
        matches!(
            self,
            Self::Harmless | Self::InOrder | Self::LatestOfTask(_) | Self::IfDead
        )
    }
}

/// Identifies the task of a `StatusUpdateMessage`. A collision only delays an update until the agent's next retry.
fn task_hash(body: &[u8]) -> Option<u64> {
    let mut update = Fields::new(body).message(status_update_message::UPDATE)?;
    let framework_id = update.bytes(status_update::FRAMEWORK_ID)?;
    let mut status = update.message(status_update::STATUS)?;
    let task_id = status.bytes(task_status::TASK_ID)?;
    let mut hasher = DefaultHasher::new();
    (framework_id, task_id).hash(&mut hasher);
    Some(hasher.finish())
}
