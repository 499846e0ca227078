//! What is allocated to one node of a sorter.

use std::collections::BTreeMap;

use resources::{ResourceQuantities, Resources};

use crate::ids::AgentKey;

/// Resources of one agent, split into what always counts and what counts once.
#[derive(Clone, Debug)]
pub(crate) struct Charge {
    pub(super) quantities: ResourceQuantities,
    shared: Resources,
}

impl Charge {
    pub(crate) fn of(resources: &Resources) -> Self {
        let counts = |r: &&resources::Resource| r.as_scalar().is_some() && !r.is_shared();
        let has_shared = resources.iter().any(resources::Resource::is_shared);
        Self {
            quantities: resources.iter().filter(counts).collect(),
            shared: if has_shared { resources.shared() } else { Resources::new() },
        }
    }
}

/// The sum of allocations below and at a node. A shared resource counts once per agent, however often it is
/// allocated.
#[derive(Clone, Debug, Default)]
pub(crate) struct Allocation {
    /// How often something was allocated; breaks ties between equal shares.
    pub(crate) count: u64,
    pub(crate) totals: ResourceQuantities,
    /// No longer allocated, but part of the share until the current round ends.
    pub(super) returned: ResourceQuantities,
    shared: BTreeMap<AgentKey, Resources>,
}

impl Allocation {
    pub(crate) fn add(&mut self, agent: AgentKey, charge: &Charge) {
        self.count += 1;
        self.totals += &charge.quantities;
        if charge.shared.is_empty() {
            return;
        }
        let known = self.shared.entry(agent).or_default();
        for resource in charge.shared.iter() {
            if let Some(amount) = resource.as_scalar().filter(|_| !known.contains_resource(resource)) {
                self.totals.add_amount(resource.name(), amount);
            }
        }
        *known += &charge.shared;
    }

    pub(crate) fn subtract(&mut self, agent: AgentKey, charge: &Charge) {
        self.totals -= &charge.quantities;
        if charge.shared.is_empty() {
            return;
        }
        let Some(known) = self.shared.get_mut(&agent) else { return };
        for resource in charge.shared.iter() {
            let was_known = known.contains_resource(resource);
            (0..charge.shared.count(resource)).for_each(|_| *known -= resource);
            if let Some(amount) = resource.as_scalar().filter(|_| was_known && !known.contains_resource(resource)) {
                self.totals.subtract_amount(resource.name(), amount);
            }
        }
        if known.is_empty() {
            self.shared.remove(&agent);
        }
    }
}
