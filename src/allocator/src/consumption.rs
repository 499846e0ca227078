//! What counts for quota on all agents together, as running sums: what is free, what roles with quota consume, and what
//! their guarantees lack.
//!
//! The part of each agent in the sums is kept, and counted anew when something changed on the agent. So a run costs what
//! changed since the one before, whatever the size of the cluster.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use resources::{Resource, ResourceQuantities};

use crate::allocator::{Agent, Allocator};
use crate::ids::AgentKey;
use crate::quota::{Quota, counts};
use crate::shared::Shared;

type ByRole = BTreeMap<Arc<str>, ResourceQuantities>;

/// The sums, and what is needed to keep them right. Empty while no role has quota.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumption {
    sums: Arc<Sums>,
    parts: HashMap<AgentKey, Part>,
    /// Agents whose part is to be counted anew.
    changed: BTreeSet<AgentKey>,
    /// How often that was done.
    version: u64,
    /// Agents of which quota kept something from somebody when they were last asked. What others have left nobody wants,
    /// whatever quota allows.
    pub(crate) held_back: BTreeSet<AgentKey>,
    /// The version at which all of those were last asked.
    asked_at: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Sums {
    pub(crate) quotas: Arc<BTreeMap<Arc<str>, Quota>>,
    /// Unreserved and not revocable, and neither offered nor used.
    pub(crate) available: ResourceQuantities,
    /// Reservations of each role with quota and of its subroles, used or not, and what else they were offered or use.
    pub(crate) consumed: ByRole,
    /// What guarantees still lack.
    pub(crate) required: ResourceQuantities,
}

/// What one agent adds to the sums.
#[derive(Clone, Debug, Default)]
struct Part {
    available: ResourceQuantities,
    consumed: ByRole,
}

impl Part {
    fn of(agent: &mut Shared<Agent>, quotas: &BTreeMap<Arc<str>, Quota>) -> Self {
        let available = agent
            .available()
            .iter()
            .filter(|resource| counts(resource))
            .collect();
        let mut consumed = ByRole::new();
        let mut add = |role: &str, resource: &Resource| {
            let Some(amount) = resource.as_scalar() else {
                return;
            };
            for holder in resources::roles::ancestors(role).into_iter().chain([role]) {
                if let Some((holder, _)) = quotas.get_key_value(holder) {
                    consumed
                        .entry(holder.clone())
                        .or_default()
                        .add_amount(resource.name(), amount);
                }
            }
        };
        for resource in agent.total.iter() {
            resource
                .reservation_role()
                .into_iter()
                .for_each(|role| add(role, resource));
        }
        for resource in agent
            .total_allocated
            .iter()
            .filter(|resource| counts(resource))
        {
            resource
                .allocation_role()
                .into_iter()
                .for_each(|role| add(role, resource));
        }
        Self {
            available,
            consumed,
        }
    }
}

impl Sums {
    fn new(quotas: Arc<BTreeMap<Arc<str>, Quota>>) -> Self {
        let mut required = ResourceQuantities::new();
        quotas
            .values()
            .for_each(|quota| required += &quota.guarantees);
        Self {
            quotas,
            required,
            ..Self::default()
        }
    }

    /// What the guarantee of a role lacks.
    pub(crate) fn lacking(&self, role: &str) -> ResourceQuantities {
        let Some(quota) = self.quotas.get(role) else {
            return ResourceQuantities::new();
        };
        match self.consumed.get(role) {
            Some(consumed) => quota.guarantees.clone() - consumed,
            None => quota.guarantees.clone(),
        }
    }

    fn replace(&mut self, old: &Part, new: &Part) {
        self.available -= &old.available;
        self.available += &new.available;
        for (part, is_new) in [(new, true), (old, false)] {
            for (role, amount) in &part.consumed {
                self.required -= &self.lacking(role);
                let consumed = self.consumed.entry(role.clone()).or_default();
                if is_new {
                    *consumed += amount
                } else {
                    *consumed -= amount
                }
                self.required += &self.lacking(role);
            }
        }
    }
}

impl Consumption {
    /// A copy with only what cannot be counted again; see [`Allocator::recount`].
    pub(crate) fn without_sums(&self) -> Self {
        Self {
            held_back: self.held_back.clone(),
            version: self.version + u64::from(!self.changed.is_empty()),
            asked_at: self.asked_at,
            ..Self::default()
        }
    }
}

impl Allocator {
    /// Counts the sums of an extract. Its next run asks the same agents as the original's would.
    pub(crate) fn recount(&mut self) {
        let kept = std::mem::take(&mut self.consumption);
        self.count_all_anew();
        self.consumption();
        self.consumption.held_back = kept.held_back;
        if kept.version == kept.asked_at {
            self.all_are_asked();
        }
    }

    /// Something is free, reserved or allocated on the agent that was not, or the other way round; or the agent is gone.
    pub(crate) fn count_anew(&mut self, agent: AgentKey) {
        if !self.quotas.is_empty() {
            self.consumption.changed.insert(agent);
        }
    }

    /// Other roles have quota than before, or another one.
    pub(crate) fn count_all_anew(&mut self) {
        self.consumption = Consumption {
            sums: Arc::new(Sums::new(self.quotas.clone())),
            ..Consumption::default()
        };
        if !self.quotas.is_empty() {
            self.consumption.changed = self.agents.keys().copied().collect();
        }
    }

    /// The sums as they are now.
    pub(crate) fn consumption(&mut self) -> Arc<Sums> {
        let Consumption {
            sums,
            parts,
            changed,
            version,
            ..
        } = &mut self.consumption;
        if !changed.is_empty() {
            *version += 1;
            let sums = Arc::make_mut(sums);
            for key in std::mem::take(changed) {
                let old = parts.remove(&key).unwrap_or_default();
                let new = self
                    .agents
                    .get_mut(&key)
                    .map(|agent| Part::of(agent, &sums.quotas));
                sums.replace(&old, new.as_ref().unwrap_or(&Part::default()));
                new.and_then(|new| parts.insert(key, new));
            }
        }
        sums.clone()
    }

    /// Whether quota may allow what it did not when the agents were last asked from which it held something back.
    pub(crate) fn may_quota_allow_more(&mut self) -> bool {
        self.consumption();
        self.consumption.version != self.consumption.asked_at
    }

    /// All agents from which quota held something back are asked, with the sums as they are.
    pub(crate) fn all_are_asked(&mut self) {
        self.consumption.asked_at = self.consumption.version;
    }

    /// Compares the sums with those that a walk over all agents finds.
    pub(crate) fn check_consumption(&self) -> Result<(), String> {
        if self.quotas.is_empty() {
            return Ok(());
        }
        let sums = self.clone().consumption();
        let mut expected = Sums::new(self.quotas.clone());
        expected.required = ResourceQuantities::new();
        for agent in self.agents.values() {
            expected.available += &agent.compute_available().filter(counts).scalar_quantities();
            for role in self.quotas.keys() {
                let allocated = agent
                    .total_allocated
                    .allocated_to_role_subtree(role)
                    .filter(counts);
                let consumed = agent
                    .total
                    .reserved_to_role_subtree(role)
                    .scalar_quantities()
                    + &allocated.scalar_quantities();
                if !consumed.is_empty() {
                    *expected.consumed.entry(role.clone()).or_default() += &consumed;
                }
            }
        }
        self.quotas
            .keys()
            .for_each(|role| expected.required += &expected.lacking(role));
        let mut found = (*sums).clone();
        found.consumed.retain(|_, consumed| !consumed.is_empty());
        if found != expected {
            return Err(format!("counted for quota: {found:?}, not {expected:?}"));
        }
        Ok(())
    }
}
