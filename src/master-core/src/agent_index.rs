//! Finds a framework's entries in a collection that is keyed by agent, without a pass over it.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{AgentId, FrameworkId};

/// For each framework, the agents that have an entry for it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct AgentIndex(BTreeMap<FrameworkId, BTreeSet<AgentId>>);

impl AgentIndex {
    pub(crate) fn insert(&mut self, framework: &FrameworkId, agent: &AgentId) {
        let agents = self.0.entry(framework.clone()).or_default();
        agents.insert(agent.clone());
    }

    pub(crate) fn remove(&mut self, framework: &FrameworkId, agent: &AgentId) {
        let Some(agents) = self.0.get_mut(framework) else {
            return;
        };

        agents.remove(agent);
        if agents.is_empty() {
            self.0.remove(framework);
        }
    }

    /// Removes a framework, and returns its agents.
    pub(crate) fn take(&mut self, framework: &FrameworkId) -> BTreeSet<AgentId> {
        self.0.remove(framework).unwrap_or_default()
    }
}
