//! Offer operations change what resources are (upstream: `updateAllocation`, `updateAvailable`).

use proto::mesos::offer::Operation;
use resources::{ResourceConversion, Resources};

use crate::allocator::Allocator;
use crate::{AgentId, FrameworkId};

impl Allocator {
    /// The framework uses something that this allocator did not give it: the agent says so.
    pub fn note_used(&mut self, framework: &FrameworkId, agent: &AgentId, used: &Resources) {
        let keys = self.framework_keys.get(framework).copied().zip(self.agent_keys.get(agent).copied());
        let Some((framework_key, agent_key)) = keys else { return };
        if let Some(record) = self.agents.get_mut(&agent_key) {
            record.increase_allocated(framework, used);
            self.count_anew(agent_key);
            self.changed.insert(agent_key);
            self.track_allocated(agent_key, framework_key, used);
        }
    }

    /// Applies the conversions of a framework's operations to the resources that it was offered (all of one
    /// allocation role) and to the agent's total. A conversion that consumes nothing adds copies of shared
    /// resources and leaves the total alone. Errors leave everything as it was; they are upstream's texts.
    pub fn update_allocation(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        offered: &Resources,
        conversions: &[ResourceConversion],
    ) -> Result<(), String> {
        let (Some(framework_key), Some(agent_key)) =
            (self.framework_keys.get(framework).copied(), self.agent_keys.get(agent).copied())
        else {
            return Ok(());
        };
        let Some(record) = self.agents.get_mut(&agent_key) else { return Ok(()) };
        if !record.allocated.get(framework).is_some_and(|allocated| allocated.contains(offered)) {
            return Err(format!("{offered} is not allocated to the framework on the agent"));
        }
        let updated = offered.apply_conversions(conversions)?;
        let unallocated: Vec<_> = conversions
            .iter()
            .filter(|conversion| !conversion.consumed.is_empty())
            .map(|c| ResourceConversion::new(c.consumed.unallocated(), c.converted.unallocated()))
            .collect();
        let total = record.total.apply_conversions(&unallocated)?;
        record.decrease_allocated(framework, offered);
        record.increase_allocated(framework, &updated);
        self.count_anew(agent_key);
        self.changed.insert(agent_key);
        let (mut old, mut new) = (offered.allocations(), updated.allocations());
        let roles: Vec<_> = old.keys().chain(new.keys()).cloned().collect();
        for role in roles {
            let Some(key) = self.role_keys.get(&role).copied() else { continue };
            let (old, new) = (old.remove(&role).unwrap_or_default(), new.remove(&role).unwrap_or_default());
            self.role_sorter.update(key, agent_key, &old, &new);
            if let Some(role) = self.roles.get_mut(&key) {
                role.sorter.update(framework_key, agent_key, &old, &new);
            }
            self.release_if_nothing_is_left(agent_key, framework_key, key, &role);
        }
        self.set_total(agent_key, total);
        Ok(())
    }

    /// Applies an operator's operations to an agent's available resources. Fails, with upstream's text, if these
    /// are not enough: then some must be recovered first.
    pub fn update_available(&mut self, agent: &AgentId, operations: &[Operation]) -> Result<(), String> {
        let Some(key) = self.agent_keys.get(agent).copied() else { return Ok(()) };
        let Some(record) = self.agents.get_mut(&key) else { return Ok(()) };
        let apply = |resources: Resources| {
            operations.iter().try_fold(resources, |resources, operation| resources.apply_operation(operation))
        };
        // Only a refusal walks the agent's total, which may have thousands of reservations.
        let unused = &record.total - &record.total_allocated.non_shared().unallocated();
        apply(unused).or_else(|_| apply(record.compute_available()))?;
        // Operations change no quantity, so the cluster's totals stay.
        record.total = apply(record.total.clone())?;
        record.available = None;
        self.count_anew(key);
        self.changed.insert(key);
        Ok(())
    }
}
