//! Why a framework gets no offers: the allocator's reasons, and those that only the master knows.
//!
//! [`Master::extract`] runs on the master's loop and changes nothing. Everything else runs on the reader's thread.

use std::sync::Arc;
use std::time::Duration;

use allocator::Allocation;
pub use allocator::explain::{Mismatch, Question, Reason, ResourceCapability, Rival};

use crate::offers::{HoldOffers, has_most_executors};
use crate::state::{Agent, Framework, Offer};
use crate::{Master, Now, Resources, State, WallTime};

/// What keeps an offer from a framework.
#[derive(Clone, Debug, PartialEq)]
pub enum Cause {
    /// The framework was removed.
    Completed,
    /// The framework has lost its connection, or has not subscribed to this leader.
    Disconnected,
    NoRoles,
    NoAgents,
    /// After a failover with quota, nothing is offered until enough agents are back.
    LeaderRecovering {
        missing_agents: usize,
        until: WallTime,
    },
    AgentDisconnected,
    Draining,
    /// The agent has reached `--max_executors_per_agent`.
    ExecutorLimit,
    Allocator(Reason),
}

/// The master's state and the allocator's, from one moment.
#[derive(Debug)]
pub struct Extract {
    pub state: State,
    allocator: allocator::explain::Extract,
    hold: Option<HoldOffers>,
    executor_limit: Option<usize>,
    now: Now,
}

impl Master {
    /// What an [`Explainer`] needs. See [`allocator::Allocator::extract`] for the cost.
    pub fn extract(&self, now: Now) -> Extract {
        Extract {
            state: self.snapshot(),
            allocator: self.allocator.extract(),
            hold: self.hold_offers,
            executor_limit: self.config.max_executors_per_agent,
            now,
        }
    }
}

/// Answers questions about one [`Extract`].
pub struct Explainer {
    pub state: State,
    pub now: Now,
    allocator: allocator::explain::Explainer,
    /// Oldest first.
    offers: Vec<Arc<Offer>>,
    hold: Option<HoldOffers>,
    executor_limit: Option<usize>,
}

impl Explainer {
    pub fn new(extract: Extract) -> Self {
        let Extract {
            state,
            allocator,
            hold,
            executor_limit,
            now,
        } = extract;
        let mut offers: Vec<_> = state.offers.values().cloned().collect();
        offers.sort_by_key(|offer| offer.made);
        let allocations = offers.iter().map(|offer| Allocation {
            framework: offer.framework_id.clone(),
            role: offer.role.as_str().into(),
            agent: offer.agent_id.clone(),
            resources: offer.resources.clone(),
        });
        let allocator = allocator::explain::Explainer::new(allocator, allocations.collect());
        Self {
            state,
            now,
            allocator,
            offers,
            hold,
            executor_limit,
        }
    }

    /// The offer that a [`Reason`] refers to.
    pub fn offer(&self, position: usize) -> Option<&Offer> {
        self.offers.get(position).map(Arc::as_ref)
    }

    /// Converts a time of the allocator's clock.
    pub fn wall_time(&self, time: Duration) -> WallTime {
        let ahead = time.saturating_sub(Duration::from_nanos(self.now.instant.0));
        WallTime(
            self.now
                .wall
                .0
                .saturating_add(i64::try_from(ahead.as_nanos()).unwrap_or(i64::MAX)),
        )
    }

    /// The cause that applies to all roles and agents alike, if there is one.
    pub fn cause_for_all(&self, framework: &Framework) -> Option<Cause> {
        let agents = self.state.agents.len();
        if !self.state.frameworks.contains_key(&framework.id) {
            Some(Cause::Completed)
        } else if !framework.connected() {
            Some(Cause::Disconnected)
        } else if framework.roles.is_empty() {
            Some(Cause::NoRoles)
        } else if let Some(hold) = self
            .hold
            .filter(|hold| hold.applies(agents, self.now.instant))
        {
            let until = self.wall_time(Duration::from_nanos(hold.until.0));
            Some(Cause::LeaderRecovering {
                missing_agents: hold.expected - agents,
                until,
            })
        } else {
            None
        }
    }

    /// See [`allocator::explain::Explainer::ask`].
    pub fn ask(
        &self,
        framework: &Framework,
        role: &str,
        wanted: &Resources,
    ) -> Option<Question<'_>> {
        self.allocator.ask(&framework.id, role, wanted)
    }

    /// The first cause on one registered agent.
    pub fn cause(&self, question: &Question<'_>, agent: &Agent) -> Cause {
        match question.reason(&agent.id) {
            Some(Reason::AgentDeactivated) if agent.drain_info.is_some() => Cause::Draining,
            Some(Reason::AgentDeactivated) if !agent.deactivated => Cause::AgentDisconnected,
            Some(reason @ (Reason::AgentDeactivated | Reason::Offered { .. })) => {
                Cause::Allocator(reason)
            }
            Some(_) if has_most_executors(agent, self.executor_limit) => Cause::ExecutorLimit,
            Some(reason) => Cause::Allocator(reason),
            None => Cause::AgentDisconnected,
        }
    }
}
