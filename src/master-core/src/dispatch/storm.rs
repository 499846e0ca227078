//! How the core is shared during a storm of registrations, as after a failover.
//!
//! Each agent is a source of its own, so every step of a task would wait behind all queued
//! registrations. During a storm, some batches therefore take only the other sources:
//!
//! ```text
//! | in order | overtaking | allocation | in order | in order | overtaking | in order | ...
//! ```
//!
//! The time of an overtaking batch and a slice of allocation is then owed to the batches in order,
//! so those get at least half of the core.
//!
//! To the core, an overtaken registration looks like one that the network has delayed. Nothing is
//! reordered in the other direction: if a registration could pass an older input, an agent's dead
//! process could replace its successor at another port. Deadlines need no rule here, because they
//! are [extended](crate::delays) by the wait of the oldest input.

use std::time::Duration;

use proto::numbers::mesos::internal::authenticate_message;

use crate::time::Instant;

/// With fewer waiting agents, the wait is about one batch, and inputs keep their order of arrival.
pub(super) const STORM: usize = 50;

/// Whether a message belongs to an agent's registration, or can come before its end.
///
/// Any other input takes its source's earlier ones along when it overtakes. That is safe because
/// an agent sends the others only after it has been answered.
pub fn is_registration(name: &str, body: &[u8]) -> bool {
    match name.strip_prefix("mesos.internal.") {
        Some("RegisterSlaveMessage" | "ReregisterSlaveMessage") => true,
        // One follows each answer. If they overtook, a failover without schedulers would be slower.
        Some("UpdateSlaveMessage") => true,
        Some("ExitedExecutorMessage" | "UnregisterSlaveMessage") => true,
        // A scheduler's driver must be able to authenticate during a storm.
        Some("AuthenticateMessage") => crate::Fields::new(body)
            .string(authenticate_message::PID)
            .is_some_and(|pid| pid.starts_with("slave")),
        _ => false,
    }
}

/// What a batch does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Turn {
    #[default]
    InOrder,
    /// It passes over the sources that have only registrations.
    Overtaking,
    Allocation,
}

/// The account of the core's time during a storm.
#[derive(Debug, Default)]
pub(super) struct Share {
    turn: Turn,
    /// When the current batch began, if that was during a storm.
    began: Option<Instant>,
    /// The time that is owed to batches in order.
    debt: Duration,
}

impl Share {
    pub(super) fn turn(&self) -> Turn {
        self.turn
    }

    /// Begins a batch outside a storm.
    pub(super) fn begin(&mut self, wants_slice: bool) {
        *self = Self::default();
        if wants_slice {
            self.turn = Turn::Allocation;
        }
    }

    pub(super) fn begin_in_storm(&mut self, now: Instant, wants_slice: bool, others_wait: bool) {
        // The core never idles during a storm, so this time includes the last batch's effects.
        let last_batch = now - self.began.replace(now).unwrap_or(now);
        self.debt = match self.turn {
            Turn::InOrder => self.debt.saturating_sub(last_batch),
            Turn::Overtaking | Turn::Allocation => self.debt + last_batch,
        };

        // Each registration makes a slice due. If allocation went first, it could use up the whole
        // share, so it follows the overtaking batch.
        self.turn = match (self.turn, self.debt.is_zero()) {
            (Turn::Overtaking, _) if wants_slice => Turn::Allocation,
            (_, true) if others_wait => Turn::Overtaking,
            (_, true) if wants_slice => Turn::Allocation,
            _ => Turn::InOrder,
        };
    }
}

#[cfg(test)]
mod tests;
