//! Where the headroom for unmet guarantees is kept.
//!
//! Headroom is a sum, which small tasks scatter over all agents. Here it is assigned to the emptiest agents, which then get no new tasks
//! outside guarantees and run empty. The sum still applies, so a guarantee holds in the meantime.

use std::collections::{BTreeMap, BTreeSet};

use resources::{ResourceQuantities, Resources};

use super::is_usable;
use crate::allocator::Allocator;
use crate::chance::Chance;
use crate::ids::AgentKey;
use crate::quota::{Ledger, counted_quantities, counts, shrink};

/// In one of this many intervals, the agents are offered after all others, because a task may need a particular one.
const OPEN_EVERY: u64 = 16;

/// Keeping an agent for other resources would leave its CPUs idle.
const PLACED: [&str; 2] = ["cpus", "gpus"];

#[derive(Clone, Debug, Default)]
pub(super) struct Headroom {
    is_open: bool,
    /// What guarantees lacked when the agents were chosen.
    required: ResourceQuantities,
    kept: BTreeMap<AgentKey, ResourceQuantities>,
}

impl Allocator {
    pub(crate) fn holds_headroom(&self, agent: AgentKey) -> bool {
        self.adaptive
            .as_ref()
            .is_some_and(|adaptive| adaptive.headroom.kept.contains_key(&agent))
    }

    pub(crate) fn is_headroom_open(&self) -> bool {
        self.adaptive
            .as_ref()
            .is_some_and(|adaptive| adaptive.headroom.is_open)
    }

    /// Chooses among all agents.
    pub(crate) fn review_headroom(&mut self) {
        if let Some(adaptive) = &mut self.adaptive {
            adaptive.headroom.is_open = (self.intervals + 1).is_multiple_of(OPEN_EVERY);
            let required = self.open_ledger().unwrap_or_default().required;
            let agents = if required.is_empty() {
                Vec::new()
            } else {
                self.agents.keys().copied().collect()
            };
            self.place_headroom(&required, agents);
        }
    }

    /// Follows a change in what guarantees lack, without looking at all agents.
    pub(crate) fn adjust_headroom(
        &mut self,
        ledger: Option<&Ledger>,
        agents: impl Iterator<Item = AgentKey>,
    ) {
        if let Some((adaptive, ledger)) = self.adaptive.as_ref().zip(ledger)
            && adaptive.headroom.required != ledger.required
        {
            self.place_headroom(&ledger.required, agents);
        }
    }

    /// What may be offered beyond guarantees.
    pub(crate) fn spare(&self, agent: AgentKey, available: Resources) -> Resources {
        let Some(kept) = self
            .adaptive
            .as_ref()
            .and_then(|adaptive| adaptive.headroom.kept.get(&agent))
            .filter(|_| !self.is_headroom_open())
        else {
            return available;
        };
        let (counted, left) = (
            available.filter(counts),
            counted_quantities(&available) - kept,
        );
        let spare = &(&available - &counted) + &shrink(&counted, |name| Some(left.get(name)));
        // An offer of only the remnants would take the agent's ports and memory away from the guarantee.
        let is_useful = is_usable(&spare.scalar_quantities())
            || spare
                .iter()
                .any(|resource| resource.is_reserved() || resource.is_revocable());
        if is_useful { spare } else { Resources::new() }
    }

    /// Chooses again among the agents that hold headroom now and `more`.
    fn place_headroom(
        &mut self,
        required: &ResourceQuantities,
        more: impl IntoIterator<Item = AgentKey>,
    ) {
        let Some(adaptive) = &mut self.adaptive else {
            return;
        };
        let before = std::mem::take(&mut adaptive.headroom.kept);
        let mut kept = BTreeMap::new();
        if !required.is_empty() {
            let candidates: BTreeSet<_> = before.keys().copied().chain(more).collect();
            let mut ranked: Vec<_> = candidates
                .into_iter()
                .filter_map(|key| Some((self.rank_for_headroom(key, required)?, key)))
                .collect();
            ranked.sort_unstable();
            let mut left = ResourceQuantities::new();
            PLACED
                .iter()
                .for_each(|name| left.add_amount(&(*name).into(), required.get(name)));
            for (_, key) in ranked {
                let Some(agent) = self.agents.get(&key).filter(|_| !left.is_empty()) else {
                    break;
                };
                let rest = left.clone() - &counted_quantities(&agent.total);
                if rest != left {
                    kept.insert(key, left - &rest);
                    left = rest;
                }
            }
        }
        let is_open = self.is_headroom_open();
        let released = before.iter().filter(|(key, amount)| {
            (is_open || kept.get(key) != Some(amount)) && self.agents.contains_key(key)
        });
        self.changed.extend(released.map(|(key, _)| *key));
        if let Some(adaptive) = &mut self.adaptive {
            adaptive.headroom = Headroom {
                is_open,
                required: required.clone(),
                kept,
            };
        }
    }

    /// Lower is better. Agents that some tasks cannot do without go last. Equals take turns.
    fn rank_for_headroom(
        &mut self,
        key: AgentKey,
        required: &ResourceQuantities,
    ) -> Option<(bool, u32, u64)> {
        self.is_offerable(key).then_some(())?;
        let agent = self.agents.get_mut(&key)?;
        let is_special = (agent.has_gpu && required.get("gpus").is_zero())
            || agent.total.iter().any(|resource| resource.is_reserved());
        Some((
            is_special,
            agent.fullness(),
            Chance::new(key.0 ^ (self.intervals << 32)).next(),
        ))
    }
}
