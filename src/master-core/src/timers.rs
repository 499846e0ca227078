//! What is due when. A timer that fired late, or for something that is gone, finds out by looking at
//! the state, so clearing it is optional.

use std::collections::BTreeSet;

use crate::ids::{AgentId, FrameworkId, OfferId};
use crate::launches::LaunchId;
use crate::time::Instant;

/// What a timer is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Look at all agents for something to offer.
    Allocation,
    /// `failover_timeout` of a disconnected framework.
    Failover(FrameworkId),
    /// `--agent_reregister_timeout` of a disconnected agent.
    AgentReregister(AgentId),
    /// The same for the agents of the registry, after master failover, with its unextended deadline.
    RecoveredAgents(Instant),
    /// `--offer_timeout`.
    Offer(OfferId),
    /// The same for an inverse offer.
    InverseOffer(OfferId),
    /// `--registry_gc_interval`.
    RegistryGc,
    /// The lifetime of a principal's permissions.
    Permissions(crate::Grantee),
    /// Ask an agent again about a launch that it may have ignored.
    Question(Box<(AgentId, LaunchId)>),
}

/// A set of timers in the order in which they are due.
#[derive(Debug, Default)]
pub(crate) struct Timers(BTreeSet<(Instant, Timer)>);

impl Timers {
    /// Sets a timer.
    pub(crate) fn set(&mut self, at: Instant, timer: Timer) {
        self.0.insert((at, timer));
    }

    /// Forgets a timer if it is set for exactly this time.
    pub(crate) fn clear(&mut self, at: Instant, timer: Timer) {
        self.0.remove(&(at, timer));
    }

    /// How many are set.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The first time at which anything is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.first().map(|(at, _)| *at)
    }

    /// Takes the first timer that is due.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<Timer> {
        if self.next()? > now {
            return None;
        }
        self.0.pop_first().map(|(_, timer)| timer)
    }
}
