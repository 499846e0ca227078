//! A report lists a task as ended, although the framework has acknowledged that end and launched the ID again.
//!
//! Either the agent dropped the acknowledgement and the launch, or both are still on their way. Only in the first case does
//! it retry the update after it has read the master's answer, which it [confirms](super::confirmations). Earlier
//! retries prove nothing, and must not end the new task.

use std::collections::BTreeMap;

use super::confirmations::CONFIRMATION_TIMEOUT;
use crate::Instant;
use crate::ids::AgentId;

/// The UUIDs of such updates, each with its agent and the time until which it is ignored.
#[derive(Debug, Default)]
pub(super) struct CrossedEnds(BTreeMap<Vec<u8>, (AgentId, Instant)>);

impl CrossedEnds {
    pub(super) fn add(&mut self, now: Instant, agent: &AgentId, uuid: &[u8]) {
        let until = now + CONFIRMATION_TIMEOUT;
        self.0.insert(uuid.to_vec(), (agent.clone(), until));
    }

    pub(super) fn contains(&self, now: Instant, uuid: &[u8]) -> bool {
        self.0.get(uuid).is_some_and(|(_, until)| now < *until)
    }

    pub(super) fn confirm(&mut self, now: Instant, agent: &AgentId) {
        self.0
            .retain(|_, (other, until)| other != agent && now < *until);
    }
}
