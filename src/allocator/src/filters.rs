//! Refused resources are not offered to the same framework in the same role again for a while.
//!
//! A filter ends after its time, but not before all agents were looked at once since
//! it was set up. It also ends when the framework revives the role, leaves it, is
//! deactivated or goes, and when the agent goes or gets other attributes.

use std::time::Duration;

use resources::Resources;

use crate::allocator::{Agent, Allocator};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::{AgentId, FrameworkId};

/// What of an agent was refused; everything within it is filtered.
#[derive(Clone, Debug)]
pub(crate) struct Filter {
    pub(crate) refused: Resources,
    pub(crate) ends: (Duration, u64),
    /// How many rounds of intervals had begun when it was set up.
    pub(crate) since: u64,
}

impl Allocator {
    /// Gives back what a framework was offered or used. `refuse` (see [`crate::refuse_timeout`]) sets up a
    /// filter on it. Nothing is offered before the next interval.
    pub fn recover_resources(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &Resources,
        refuse: Option<Duration>,
        now: Duration,
    ) {
        let Some(agent_key) = self.agent_keys.get(agent).copied() else { return };
        let framework_key = self.framework_keys.get(framework).copied();
        let Some(agent) = self.agents.get_mut(&agent_key) else { return };
        let held = agent.allocated.get(framework).is_some_and(|held| held.contains(resources));
        if resources.is_empty() || !held {
            return;
        }
        agent.decrease_allocated(framework, resources);
        self.count_anew(agent_key);
        self.changed.insert(agent_key);
        let Some(framework_key) = framework_key else { return };
        self.untrack_allocated(agent_key, framework_key, resources);
        if let Some(refuse) = refuse {
            let ends = now + refuse.max(self.options.allocation_interval);
            for (role, resources) in resources.each_allocation() {
                self.add_filter(agent_key, framework_key, &role, resources.unallocated(), ends);
            }
        }
    }

    fn add_filter(
        &mut self,
        agent: AgentKey,
        framework: FrameworkKey,
        role: &str,
        refused: Resources,
        ends: Duration,
    ) {
        let (number, since) = (self.new_key(), self.intervals_begun());
        let Some((name, role_key)) = self.role_keys.get_key_value(role).map(|(name, key)| (name.clone(), *key)) else { return };
        let Some(record) = self.frameworks.get_mut(&framework) else { return };
        let Some(agent_record) = self.agents.get_mut(&agent) else { return };
        if !record.options.roles.contains(role) {
            return;
        }
        let ends = (ends, number);
        let filters = agent_record.filters.entry((framework, role_key)).or_default();
        filters.retain(|old| {
            let superseded = old.ends <= ends && refused.contains(&old.refused);
            if superseded {
                self.expirations.remove(&old.ends);
            }
            !superseded
        });
        filters.push(Filter { refused, ends, since });
        record.filtered.entry(role_key).or_default().insert(agent);
        self.expirations.insert(ends, (agent, framework, role_key), name);
    }

    /// Forgets the filters that ended before `now`, or at `now` if `inclusive`.
    pub(crate) fn expire_filters(&mut self, now: Duration, inclusive: bool) {
        for (ends, (agent, framework, role)) in self.expirations.until((now, if inclusive { u64::MAX } else { 0 })) {
            let Some(record) = self.agents.get_mut(&agent) else { continue };
            let Some(filters) = record.filters.get_mut(&(framework, role)) else { continue };
            let intervals = self.intervals;
            filters.retain(|filter| filter.ends != ends || filter.since == intervals);
            if filters.iter().any(|filter| filter.ends == ends) {
                continue;
            }
            self.expirations.remove(&ends);
            self.changed.insert(agent);
            if filters.is_empty() {
                record.filters.remove(&(framework, role));
                if record.filters.is_empty() {
                    // An emptied map keeps its node.
                    record.filters.clear();
                }
                self.forget_filtered(framework, role, agent);
            }
        }
    }

    fn forget_filtered(&mut self, framework: FrameworkKey, role: RoleKey, agent: AgentKey) {
        let Some(record) = self.frameworks.get_mut(&framework) else { return };
        if let Some(agents) = record.filtered.get_mut(&role) {
            agents.remove(&agent);
            if agents.is_empty() {
                record.filtered.remove(&role);
            }
        }
    }

    /// Forgets a framework's filters in one role, or all.
    pub(crate) fn remove_filters_of_framework(&mut self, key: FrameworkKey, role: Option<RoleKey>) {
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        let filtered = match role {
            Some(role) => framework.filtered.remove(&role).map(|agents| (role, agents)).into_iter().collect(),
            None => std::mem::take(&mut framework.filtered),
        };
        for (role, agents) in filtered {
            for agent in agents {
                let Some(record) = self.agents.get_mut(&agent) else { continue };
                for filter in record.filters.remove(&(key, role)).into_iter().flatten() {
                    self.expirations.remove(&filter.ends);
                }
            }
        }
    }

    pub(crate) fn remove_filters_on_agent(&mut self, key: AgentKey) {
        let Some(agent) = self.agents.get_mut(&key) else { return };
        for ((framework, role), filters) in std::mem::take(&mut agent.filters) {
            for filter in filters {
                self.expirations.remove(&filter.ends);
            }
            self.forget_filtered(framework, role, key);
        }
    }
}

impl Agent {
    /// Whether the framework refused all of this, and maybe more.
    pub(crate) fn is_refused(&self, framework: FrameworkKey, role: RoleKey, resources: &Resources) -> bool {
        self.refusals(framework, role, resources).next().is_some()
    }

    /// The framework's filters that cover all of `resources`.
    pub(crate) fn refusals(&self, framework: FrameworkKey, role: RoleKey, resources: &Resources) -> impl Iterator<Item = &Filter> {
        let filters = self.filters.get(&(framework, role)).map_or(&[][..], Vec::as_slice);
        filters.iter().filter(|filter| filter.refused.contains(resources))
    }
}
