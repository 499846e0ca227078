//! What must hold after every call.

use std::collections::{BTreeMap, BTreeSet};

use resources::{ResourceQuantities, Resources};

use crate::allocator::Allocator;

impl Allocator {
    /// The first invariant that does not hold, in words.
    pub fn check_invariants(&self) -> Result<(), String> {
        let mut total = ResourceQuantities::new();
        let mut charged: BTreeMap<_, ResourceQuantities> = BTreeMap::new();
        let in_round: BTreeSet<_> = self.round.iter().flat_map(|round| round.remaining()).collect();
        for (key, agent) in &self.agents {
            let sum: Resources = agent.allocated.values().sum();
            if sum != agent.total_allocated {
                return Err(format!("{}: allocations sum up to {sum}, not {}", agent.id, agent.total_allocated));
            }
            let is_known = self.changed.contains(key) || self.leftover.contains(key) || in_round.contains(key);
            if !is_known && !agent.compute_available().is_empty() {
                return Err(format!("{} would be forgotten", agent.id));
            }
            total += &agent.total.scalar_quantities();
            for (framework, resources) in &agent.allocated {
                let Some(framework) = self.framework_keys.get(framework) else { continue };
                for (role, resources) in resources.allocations() {
                    let tracked = self.frameworks.get(framework).zip(self.role_keys.get(&role)).is_some_and(
                        |(framework, role)| framework.tracked.get(role).is_some_and(|agents| agents.contains(key)),
                    );
                    if !tracked {
                        return Err(format!("{}: {resources} is not tracked", agent.id));
                    }
                    *charged.entry((*framework, role)).or_default() += &resources.scalar_quantities();
                }
            }
            for ((framework, role), filters) in &agent.filters {
                if filters.iter().any(|f| self.expirations.get(&f.ends) != Some(&(*key, *framework, *role))) {
                    return Err(format!("{}: a filter never ends", agent.id));
                }
            }
        }
        if total != *self.totals.quantities() {
            return Err(format!("agents sum up to {total}, not {}", self.totals.quantities()));
        }
        let filters = self.agents.values().flat_map(|agent| agent.filters.values()).map(Vec::len).sum::<usize>();
        if filters != self.expirations.len() {
            return Err(format!("{filters} filters, but {} to end", self.expirations.len()));
        }
        if !self.leaving.are_known(&self.agents, &self.frameworks) {
            return Err("who is gone is asked to leave".into());
        }
        self.check_consumption()?;
        self.check_sorters(&charged)
    }

    fn check_sorters(
        &self,
        charged: &BTreeMap<(crate::ids::FrameworkKey, std::sync::Arc<str>), ResourceQuantities>,
    ) -> Result<(), String> {
        if let Some(problem) = self.role_sorter.inconsistency() {
            return Err(problem);
        }
        for (key, role) in &self.roles {
            if let Some(problem) = role.sorter.inconsistency() {
                return Err(problem);
            }
            if role.frameworks.is_empty() || !self.role_sorter.is_active(*key) {
                return Err(format!("role {} has no reason to be", role.name));
            }
            for framework in &role.frameworks {
                let Some(record) = self.frameworks.get(framework) else {
                    return Err(format!("role {} has a framework that is gone", role.name));
                };
                let wanted = record.active
                    && record.options.roles.contains(&*role.name)
                    && !record.options.suppressed_roles.contains(&*role.name);
                if role.sorter.is_active(*framework) != wanted {
                    return Err(format!("{} should be active in {}: {wanted}", record.id, role.name));
                }
                let expected = charged.get(&(*framework, role.name.clone())).cloned().unwrap_or_default();
                if role.sorter.allocation(*framework) != Some(&expected) {
                    return Err(format!("{} in {} is charged for {expected} wrongly", record.id, role.name));
                }
            }
            if *role.sorter.allocated_total() != *self.role_sorter.allocation(*key).unwrap_or(&Default::default()) {
                return Err(format!("role {} is charged for something else than its frameworks", role.name));
            }
        }
        Ok(())
    }
}
