//! Agents come, change and go.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use litemap::LiteMap;
use resources::Resources;

use crate::allocator::{Agent, Allocator, Candidates};
use crate::ids::AgentKey;
use crate::shared::Shared;
use crate::{AgentId, AgentOptions, FrameworkId};

impl Allocator {
    /// Adds an agent that is activated. `used` (with allocation roles) may be of frameworks that will be added
    /// later: they are charged for it then. An agent of a known id is left as it is.
    pub fn add_agent(
        &mut self,
        id: AgentId,
        options: AgentOptions,
        total: Resources,
        used: impl IntoIterator<Item = (FrameworkId, Resources)>,
    ) {
        if self.agent_keys.contains_key(&id) {
            return;
        }
        let key = AgentKey(self.new_key());
        self.agent_keys.insert(id.clone(), key);
        self.totals.change(&Default::default(), &total.scalar_quantities());
        let mut used: LiteMap<_, _> = used.into_iter().collect();
        used.retain(|_, resources| !resources.is_empty());
        let charges: Vec<_> = used
            .iter()
            .filter_map(|(framework, resources)| Some((*self.framework_keys.get(framework)?, resources.clone())))
            .collect();
        let agent = Agent {
            id,
            options,
            activated: true,
            has_gpu: has_gpu(&total),
            total,
            total_allocated: used.values().sum(),
            allocated: used,
            available: None,
            filters: BTreeMap::new(),
        };
        self.agents.insert(key, Shared::new(agent));
        for (framework, resources) in charges {
            self.track_allocated(key, framework, &resources);
        }
        self.count_anew(key);
        self.agent_changed(key);
    }

    /// Removes an agent with all that is allocated on it.
    pub fn remove_agent(&mut self, id: &AgentId) {
        let Some(key) = self.agent_keys.remove(id) else { return };
        self.remove_filters_on_agent(key);
        let Some(agent) = self.agents.remove(&key) else { return };
        for (framework, resources) in &agent.allocated {
            if let Some(framework) = self.framework_keys.get(framework).copied() {
                self.untrack_allocated(key, framework, resources);
            }
        }
        self.totals.change(&agent.total.scalar_quantities(), &Default::default());
        self.count_anew(key);
        self.consumption.held_back.remove(&key);
        self.changed.remove(&key);
        self.leftover.remove(&key);
        self.leaving.remove_agent(key);
        if let Candidates::Some(candidates) = &mut self.candidates {
            candidates.remove(&key);
        }
    }

    /// Replaces what is known of the agent. Other attributes drop all filters on it: a framework that refused
    /// it for lack of one may want it now. `total` is `None` if it stays.
    pub fn update_agent(&mut self, id: &AgentId, options: AgentOptions, total: Option<Resources>) {
        let Some(key) = self.agent_keys.get(id).copied() else { return };
        let Some(agent) = self.agents.get_mut(&key) else { return };
        let other_attributes = agent.options.attributes != options.attributes;
        let mut changed = agent.options != options;
        agent.options = options;
        if other_attributes {
            self.remove_filters_on_agent(key);
            self.leaving.remove_filters_on(key);
        }
        if let Some(total) = total {
            changed |= self.set_total(key, total);
        }
        if changed {
            self.agent_changed(key);
        }
    }

    /// Replaces the agent's total resources, at once offerable.
    pub fn update_agent_total(&mut self, id: &AgentId, total: Resources) {
        let Some(key) = self.agent_keys.get(id).copied() else { return };
        if self.set_total(key, total) {
            self.agent_changed(key);
        }
    }

    /// Offers may be made from the next interval on.
    pub fn activate_agent(&mut self, id: &AgentId) {
        self.set_activated(id, true);
    }

    /// No offers are made; what is allocated stays so.
    pub fn deactivate_agent(&mut self, id: &AgentId) {
        self.set_activated(id, false);
    }

    fn set_activated(&mut self, id: &AgentId, activated: bool) {
        let Some(key) = self.agent_keys.get(id).copied() else { return };
        if let Some(agent) = self.agents.get_mut(&key) {
            agent.activated = activated;
            self.changed.insert(key);
        }
    }

    /// Only agents on these hosts are offered from the next interval on; `None` means all.
    pub fn update_whitelist(&mut self, whitelist: Option<BTreeSet<String>>) {
        self.whitelist = whitelist.map(Arc::new);
        self.look_at_everything_again();
    }

    /// The hosts whose agents may be offered, if not all.
    pub fn whitelist(&self) -> Option<&BTreeSet<String>> {
        self.whitelist.as_deref()
    }

    /// The next [`Allocator::allocate_all`] looks at all agents, whatever is known of them. Changes nothing else:
    /// it finds the same with and without (the tests check that).
    pub fn look_at_everything_again(&mut self) {
        self.changed.extend(self.agents.keys().copied());
    }

    /// Tells whether the total is another one than before.
    pub(crate) fn set_total(&mut self, key: AgentKey, total: Resources) -> bool {
        let Some(agent) = self.agents.get_mut(&key) else { return false };
        if agent.total == total {
            return false;
        }
        self.totals.change(&agent.total.scalar_quantities(), &total.scalar_quantities());
        agent.has_gpu = has_gpu(&total);
        agent.total = total;
        agent.available = None;
        self.count_anew(key);
        self.changed.insert(key);
        true
    }

    /// The agent is to be looked at in the next event-driven allocation.
    pub(crate) fn agent_changed(&mut self, key: AgentKey) {
        self.changed.insert(key);
        match &mut self.candidates {
            Candidates::None => self.candidates = Candidates::Some(BTreeSet::from([key])),
            Candidates::Some(candidates) => {
                candidates.insert(key);
            }
            Candidates::All => {}
        }
    }
}

fn has_gpu(total: &Resources) -> bool {
    total.gpus().is_some_and(|gpus| !gpus.is_zero())
}
