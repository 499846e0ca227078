//! Frameworks come, change their wishes and go.

use std::collections::{BTreeMap, BTreeSet};

use resources::Resources;

use crate::allocator::{Allocator, Candidates, Framework};
use crate::ids::FrameworkKey;
use crate::{AgentId, FrameworkId, FrameworkOptions};

impl Allocator {
    /// Adds a framework. `used` tells what it has on agents: the agents' records know it already (from
    /// `add_agent`), agents that are not known are left out. A framework of a known id is left as it is.
    pub fn add_framework(
        &mut self,
        id: FrameworkId,
        options: FrameworkOptions,
        used: &BTreeMap<AgentId, Resources>,
        active: bool,
    ) {
        if self.framework_keys.contains_key(&id) {
            return;
        }
        let key = FrameworkKey(self.new_key());
        self.framework_keys.insert(id.clone(), key);
        let roles: Vec<String> = options.roles.iter().cloned().collect();
        let framework = Framework { id, options, active, tracked: BTreeMap::new(), filtered: BTreeMap::new() };
        self.frameworks.insert(key, framework);
        for role in &roles {
            self.track_framework(key, role);
        }
        for (agent, resources) in used {
            if let Some(agent) = self.agent_keys.get(agent).copied() {
                self.track_allocated(agent, key, resources);
            }
        }
        if active {
            self.activate_wanted_roles(key);
            self.candidates = Candidates::All;
        }
    }

    /// Removes a framework; all that is allocated to it is free again.
    pub fn remove_framework(&mut self, id: &FrameworkId) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        self.remove_filters_of_framework(key, None);
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        // From now on no role is subscribed: each ceases to be tracked when its last resources go.
        framework.options.roles.clear();
        let agents: BTreeSet<_> = framework.tracked.values().flatten().copied().collect();
        for agent_key in agents {
            let Some(agent) = self.agents.get_mut(&agent_key) else { continue };
            let Some(resources) = agent.allocated.get(id).cloned() else { continue };
            agent.decrease_allocated(id, &resources);
            self.count_anew(agent_key);
            self.untrack_allocated(agent_key, key, &resources);
            self.changed.insert(agent_key);
        }
        let left: Vec<_> = self.frameworks.get(&key).into_iter().flat_map(|f| f.tracked.keys().copied()).collect();
        for role in left {
            self.try_untrack_framework(key, role);
        }
        self.eager.retain(|(_, framework)| *framework != key);
        self.leaving.remove_framework(key);
        self.frameworks.remove(&key);
        self.framework_keys.remove(id);
    }

    /// The framework is connected again: offers for the roles that it did not suppress.
    pub fn activate_framework(&mut self, id: &FrameworkId) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        framework.active = true;
        self.activate_wanted_roles(key);
        self.candidates = Candidates::All;
    }

    /// The framework is not connected: no offers; its filters are forgotten, what it has is kept.
    pub fn deactivate_framework(&mut self, id: &FrameworkId) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        framework.active = false;
        for role in framework.tracked.keys() {
            if let Some(role) = self.roles.get_mut(role) {
                role.sorter.deactivate(key);
            }
        }
        self.remove_filters_of_framework(key, None);
        self.leaving.remove_filters_of(key);
    }

    /// Replaces roles, suppressed roles, capabilities and minima. Filters of roles that are no longer suppressed
    /// or subscribed are forgotten. Offers follow at the next interval.
    pub fn update_framework(&mut self, id: &FrameworkId, options: FrameworkOptions) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        let old = std::mem::replace(&mut framework.options, options.clone());
        for role in options.roles.difference(&old.roles) {
            self.track_framework(key, role);
        }
        for role in old.roles.difference(&options.roles) {
            let Some(role) = self.role_keys.get(role.as_str()).copied() else { continue };
            if let Some(role) = self.roles.get_mut(&role) {
                role.sorter.deactivate(key);
            }
            self.remove_filters_of_framework(key, Some(role));
            self.try_untrack_framework(key, role);
        }
        for role in old.suppressed_roles.difference(&options.suppressed_roles) {
            if let Some(role) = self.role_keys.get(role.as_str()).copied() {
                self.remove_filters_of_framework(key, Some(role));
            }
        }
        for role in &options.suppressed_roles {
            self.deactivate_role(key, role);
        }
        self.leaving.remove_filters_of(key);
        self.activate_wanted_roles(key);
    }

    /// No offers for these roles (all subscribed if empty) until they are revived.
    pub fn suppress(&mut self, id: &FrameworkId, roles: &BTreeSet<String>) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        let roles = if roles.is_empty() { framework.options.roles.clone() } else { roles.clone() };
        framework.options.suppressed_roles.extend(roles.iter().cloned());
        for role in &roles {
            self.deactivate_role(key, role);
        }
    }

    /// Forgets the filters of these roles (all subscribed if empty) and offers for them again.
    pub fn revive(&mut self, id: &FrameworkId, roles: &BTreeSet<String>) {
        let Some(key) = self.framework_keys.get(id).copied() else { return };
        let Some(framework) = self.frameworks.get_mut(&key) else { return };
        let roles = if roles.is_empty() { framework.options.roles.clone() } else { roles.clone() };
        for role in &roles {
            framework.options.suppressed_roles.remove(role);
        }
        for role in &roles {
            if let Some(role) = self.role_keys.get(role.as_str()).copied() {
                self.remove_filters_of_framework(key, Some(role));
            }
        }
        self.leaving.remove_filters_of(key);
        self.activate_wanted_roles(key);
        self.candidates = Candidates::All;
    }

    fn deactivate_role(&mut self, framework: FrameworkKey, role: &str) {
        let Some(role) = self.role_keys.get(role).copied() else { return };
        self.eager.remove(&(role, framework));
        if let Some(role) = self.roles.get_mut(&role) {
            role.sorter.deactivate(framework);
        }
    }

    /// Puts an active framework into the order of every subscribed role that is not suppressed, and has all
    /// agents asked for it.
    fn activate_wanted_roles(&mut self, key: FrameworkKey) {
        let Some(framework) = self.frameworks.get(&key).filter(|framework| framework.active) else { return };
        for role in framework.options.roles.difference(&framework.options.suppressed_roles) {
            let Some(role) = self.role_keys.get(role.as_str()).copied() else { continue };
            if let Some(record) = self.roles.get_mut(&role) {
                record.sorter.activate(key);
                self.eager.insert((role, key));
                self.adaptive.iter_mut().for_each(|adaptive| adaptive.record_demand((role, key)));
            }
        }
    }
}
