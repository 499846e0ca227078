//! Whom agents ask to leave because their machines will be unavailable (upstream: `generateInverseOffers`,
//! `updateInverseOffer` of src/master/allocator/mesos/hierarchical.cpp).
//!
//! An agent asks each framework that has something on it, and asks again when the question ended and the filter of
//! the answer is over. Agents that stay cost nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::allocator::{Agent, Allocator, Candidates, Framework};
use crate::ids::{AgentKey, FrameworkKey};
use crate::shared::Shared;
use crate::{AgentId, FrameworkId};

/// The agents that will be unavailable.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leaving {
    agents: BTreeMap<AgentKey, Asked>,
    /// Those that the last allocation looked at.
    due: BTreeSet<AgentKey>,
}

#[derive(Clone, Debug, Default)]
struct Asked {
    outstanding: BTreeSet<FrameworkKey>,
    /// Until when frameworks do not want to be asked again.
    refused: BTreeMap<FrameworkKey, Duration>,
}

impl Leaving {
    /// An allocation looks at these agents.
    pub(crate) fn look_at(&mut self, candidates: &Candidates) {
        if self.agents.is_empty() {
            return;
        }
        match candidates {
            Candidates::None => {}
            Candidates::Some(agents) => self.due.extend(agents.iter().filter(|agent| self.agents.contains_key(agent))),
            Candidates::All => self.due.extend(self.agents.keys()),
        }
    }

    pub(crate) fn remove_agent(&mut self, agent: AgentKey) {
        self.agents.remove(&agent);
        self.due.remove(&agent);
    }

    pub(crate) fn remove_framework(&mut self, framework: FrameworkKey) {
        for asked in self.agents.values_mut() {
            asked.outstanding.remove(&framework);
            asked.refused.remove(&framework);
        }
    }

    /// Whether all that is kept is of agents and frameworks that are there.
    pub(crate) fn are_known(&self, agents: &BTreeMap<AgentKey, Shared<Agent>>, frameworks: &BTreeMap<FrameworkKey, Framework>) -> bool {
        let named = |asked: &Asked| asked.outstanding.iter().chain(asked.refused.keys()).all(|key| frameworks.contains_key(key));
        self.due.iter().all(|key| self.agents.contains_key(key))
            && self.agents.iter().all(|(key, asked)| agents.contains_key(key) && named(asked))
    }

    /// The framework may be asked again, whatever it answered.
    pub(crate) fn remove_filters_of(&mut self, framework: FrameworkKey) {
        for asked in self.agents.values_mut() {
            asked.refused.remove(&framework);
        }
    }

    pub(crate) fn remove_filters_on(&mut self, agent: AgentKey) {
        if let Some(asked) = self.agents.get_mut(&agent) {
            asked.refused.clear();
        }
    }
}

impl Allocator {
    /// Another time is planned at which the agent will be unavailable, or none: all questions and answers about the
    /// old one are void. The agent is looked at in the next event-driven allocation.
    pub fn update_unavailability(&mut self, id: &AgentId, is_planned: bool) {
        let Some(key) = self.agent_keys.get(id).copied() else { return };
        self.leaving.remove_agent(key);
        if is_planned {
            self.leaving.agents.insert(key, Asked::default());
        }
        self.agent_changed(key);
    }

    /// Who is now asked to leave which agents, by framework. To be called after the allocations are offered: they
    /// count as something to lose. A question stands until [`Allocator::inverse_offer_ended`].
    pub fn inverse_offers(&mut self, now: Duration) -> Vec<(FrameworkId, Vec<AgentId>)> {
        let mut questions: BTreeMap<FrameworkKey, Vec<AgentId>> = BTreeMap::new();
        for key in std::mem::take(&mut self.leaving.due) {
            let (Some(agent), Some(asked)) = (self.agents.get(&key), self.leaving.agents.get_mut(&key)) else { continue };
            if !agent.activated {
                continue;
            }
            asked.refused.retain(|_, until| *until > now);
            for framework in agent.allocated.keys() {
                let Some(framework) = self.framework_keys.get(framework) else { continue };
                let is_active = self.frameworks.get(framework).is_some_and(|framework| framework.active);
                if is_active && !asked.refused.contains_key(framework) && asked.outstanding.insert(*framework) {
                    questions.entry(*framework).or_default().push(agent.id.clone());
                }
            }
        }
        let named = |(key, agents)| Some((self.frameworks.get(&key)?.id.clone(), agents));
        questions.into_iter().filter_map(named).collect()
    }

    /// A question was answered, or taken back; `refuse` (see [`crate::refuse_timeout`]) is how long it is not to be
    /// asked again.
    pub fn inverse_offer_ended(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        refuse: Option<Duration>,
        now: Duration,
    ) {
        let keys = self.framework_keys.get(framework).zip(self.agent_keys.get(agent));
        let Some((framework, asked)) = keys.and_then(|(f, a)| Some((*f, self.leaving.agents.get_mut(a)?))) else { return };
        asked.outstanding.remove(&framework);
        if let Some(refuse) = refuse {
            let until = asked.refused.entry(framework).or_default();
            *until = (*until).max(now + refuse);
        }
    }

    /// Whether the agent waits for the framework's answer.
    pub fn is_asked_to_leave(&self, framework: &FrameworkId, agent: &AgentId) -> bool {
        let keys = self.framework_keys.get(framework).zip(self.agent_keys.get(agent));
        keys.is_some_and(|(f, a)| self.leaving.agents.get(a).is_some_and(|asked| asked.outstanding.contains(f)))
    }
}
