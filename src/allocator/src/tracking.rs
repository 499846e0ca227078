//! Who is charged for what, and which roles exist because of whom.
//!
//! A framework is tracked under a role from its subscription, or from the first allocation to it in that role,
//! until it is neither subscribed nor has anything allocated there.

use std::sync::Arc;

use resources::Resources;

use crate::allocator::{Allocator, Role};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::sorter::{Charge, Sorter};

impl Allocator {
    /// The key of the role, which comes into being if need be; the framework is an inactive client of it.
    pub(crate) fn track_framework(&mut self, framework: FrameworkKey, role: &str) -> Option<RoleKey> {
        let record = self.frameworks.get_mut(&framework)?;
        let id = record.id.clone();
        let key = match self.role_keys.get(role) {
            Some(key) => *key,
            None => self.add_role(role),
        };
        if let Some(framework) = self.frameworks.get_mut(&framework) {
            framework.tracked.entry(key).or_default();
        }
        if let Some(role) = self.roles.get_mut(&key)
            && role.frameworks.insert(framework)
        {
            role.sorter.add(id.as_str(), framework);
        }
        Some(key)
    }

    fn add_role(&mut self, name: &str) -> RoleKey {
        let key = RoleKey(self.new_key());
        let name: Arc<str> = name.into();
        self.role_keys.insert(name.clone(), key);
        self.role_sorter.add(&name, key);
        self.role_sorter.activate(key);
        let sorter = Sorter::new(self.options.framework_sorter);
        self.roles.insert(key, Role { name, frameworks: Default::default(), sorter });
        key
    }

    /// Stops tracking unless something is still allocated; a role without frameworks ceases to be.
    pub(crate) fn try_untrack_framework(&mut self, framework: FrameworkKey, key: RoleKey) {
        let Some(record) = self.frameworks.get_mut(&framework) else { return };
        if record.tracked.get(&key).is_none_or(|agents| !agents.is_empty()) {
            return;
        }
        record.tracked.remove(&key);
        let Some(role) = self.roles.get_mut(&key) else { return };
        role.frameworks.remove(&framework);
        role.sorter.remove(framework);
        if role.frameworks.is_empty() {
            self.role_sorter.remove(key);
            self.role_keys.remove(&*role.name);
            self.roles.remove(&key);
        }
    }

    /// Charges a framework in the sorters for resources that the agent's record already has.
    pub(crate) fn track_allocated(&mut self, agent: AgentKey, framework: FrameworkKey, resources: &Resources) {
        for (role, resources) in resources.each_allocation() {
            let Some(key) = self.track_framework(framework, &role) else { return };
            let charge = Charge::of(&resources);
            self.role_sorter.allocated(key, agent, &charge, &self.totals);
            if let Some(role) = self.roles.get_mut(&key) {
                role.sorter.allocated(framework, agent, &charge, &self.totals);
            }
            if let Some(record) = self.frameworks.get_mut(&framework) {
                record.tracked.entry(key).or_default().insert(agent);
            }
        }
    }

    /// Takes the charge off the sorters. The agent's record no longer has the resources.
    pub(crate) fn untrack_allocated(&mut self, agent: AgentKey, framework: FrameworkKey, resources: &Resources) {
        for (role, resources) in resources.each_allocation() {
            let Some(key) = self.role_keys.get(&role).copied() else { continue };
            let charge = Charge::of(&resources);
            self.role_sorter.unallocated(key, agent, &charge);
            if let Some(role) = self.roles.get_mut(&key) {
                role.sorter.unallocated(framework, agent, &charge);
                if self.round.is_some() {
                    role.sorter.count_returned(framework, &charge);
                    self.role_sorter.count_returned(key, &charge);
                }
            }
            self.release_if_nothing_is_left(agent, framework, key, &role);
        }
    }

    pub(crate) fn release_if_nothing_is_left(
        &mut self,
        agent: AgentKey,
        framework: FrameworkKey,
        key: RoleKey,
        role: &str,
    ) {
        let Some(record) = self.frameworks.get_mut(&framework) else { return };
        if self.agents.get(&agent).is_some_and(|agent| agent.has_allocated(&record.id, role)) {
            return;
        }
        if let Some(agents) = record.tracked.get_mut(&key) {
            agents.remove(&agent);
        }
        if !record.options.roles.contains(role) {
            self.try_untrack_framework(framework, key);
        }
    }
}
