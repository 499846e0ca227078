//! An agent confirms each `SlaveReregisteredMessage` with an `UpdateSlaveMessage`. Whatever arrives before a confirmation
//! was sent before the agent read any message that followed that answer.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Instant;
use crate::ids::AgentId;

/// A confirmation is sent only once, and can be lost.
pub(super) const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Awaited {
    count: usize,
    until: Instant,
    /// The agent has confirmed nothing since the master readmitted it.
    readmission: bool,
}

/// The confirmations that the master still expects from each agent.
#[derive(Debug, Default)]
pub(super) struct Confirmations(BTreeMap<AgentId, Awaited>);

impl Confirmations {
    fn awaited(&self, now: Instant, agent: &AgentId) -> Option<&Awaited> {
        self.0.get(agent).filter(|awaited| now < awaited.until)
    }

    pub(super) fn expect_first(&mut self, now: Instant, agent: &AgentId) {
        let awaited = Awaited {
            count: 1,
            until: now + CONFIRMATION_TIMEOUT,
            readmission: true,
        };
        self.0.insert(agent.clone(), awaited);
    }

    pub(super) fn expect_another(&mut self, now: Instant, agent: &AgentId) {
        let awaited = Awaited {
            count: self.awaited(now, agent).map_or(0, |earlier| earlier.count) + 1,
            until: now + CONFIRMATION_TIMEOUT,
            readmission: self.awaits_first(now, agent),
        };
        self.0.insert(agent.clone(), awaited);
    }

    pub(super) fn awaits_first(&self, now: Instant, agent: &AgentId) -> bool {
        self.awaited(now, agent)
            .is_some_and(|awaited| awaited.readmission)
    }

    /// Counts a confirmation. Returns whether the agent has now confirmed every answer.
    pub(super) fn receive(&mut self, agent: &AgentId) -> bool {
        if let Some(awaited) = self.0.get_mut(agent).filter(|awaited| awaited.count > 1) {
            awaited.count -= 1;
            awaited.readmission = false;
            return false;
        }
        self.forget(agent);
        true
    }

    pub(super) fn forget(&mut self, agent: &AgentId) {
        self.0.remove(agent);
    }
}
