//! Quota: what a role is guaranteed, and what it may have at most (upstream: `HierarchicalAllocatorProcess`
//! `updateQuota`, and what `__generateOffers` does about quota).
//!
//! While any role has quota every run knows what roles consume: their reservations, and what they were offered or use
//! besides. First the roles with guarantees get what they still lack. Then everybody gets the rest, without
//! what is held back for guarantees that nothing fulfils yet (the headroom).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use resources::{Resource, ResourceLimits, ResourceQuantities, Resources, Scalar};

use crate::allocator::Allocator;
use crate::consumption::Sums;

/// The quota of one role. Names without a guarantee are guaranteed nothing, names without a limit have none.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Quota {
    pub guarantees: ResourceQuantities,
    pub limits: ResourceLimits,
}

impl Quota {
    /// Whether it says nothing.
    pub fn is_default(&self) -> bool {
        self.guarantees.is_empty() && self.limits.is_empty()
    }
}

/// What one run knows of quota.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// As the run found them.
    sums: Arc<Sums>,
    /// What roles with quota were offered since.
    offered: BTreeMap<Arc<str>, ResourceQuantities>,
    /// What guarantees still lack.
    pub(crate) required: ResourceQuantities,
    /// Unreserved and not revocable, on all agents.
    available: ResourceQuantities,
    /// Whether a role without quota is bound by that of its nearest ancestor that has one.
    covers_subroles: bool,
    /// Whether something was kept from a role since this was last set.
    pub(crate) held_back: Cell<bool>,
}

/// Quota counts and limits these only.
pub(crate) fn counts(resource: &Resource) -> bool {
    resource.as_scalar().is_some() && resource.is_unreserved() && !resource.is_revocable()
}

pub(crate) fn counted_quantities(resources: &Resources) -> ResourceQuantities {
    resources.iter().filter(|resource| counts(resource)).collect()
}

/// As much of each scalar as `bound` allows for its name; `None` allows all.
pub(crate) fn shrink(resources: &Resources, mut bound: impl FnMut(&str) -> Option<Scalar>) -> Resources {
    let mut left: BTreeMap<&str, Scalar> = BTreeMap::new();
    let mut result = Resources::new();
    for resource in resources.iter() {
        let name = resource.name().as_str();
        let Some(most) = left.get(name).copied().or_else(|| bound(name)) else {
            result += resource;
            continue;
        };
        let mut part = resource.clone();
        if most > Scalar::ZERO && part.shrink(most) {
            left.insert(name, most - part.as_scalar().unwrap_or(Scalar::ZERO));
            result += &part;
        } else {
            left.insert(name, most);
        }
    }
    result
}

impl Ledger {
    /// The role whose quota applies to this one.
    pub(crate) fn account<'a>(&self, role: &'a str) -> &'a str {
        if !self.covers_subroles {
            return role;
        }
        let mut lineage = std::iter::successors(Some(role), |role| Some(role.rsplit_once('/')?.0));
        lineage.find(|role| self.sums.quotas.contains_key(*role)).unwrap_or(role)
    }

    /// Whether none of what the role holds of a guaranteed resource is beyond its guarantee.
    pub(crate) fn needs_for_guarantee(&self, role: &str, held: &Resources) -> bool {
        let Some(quota) = self.sums.quotas.get(self.account(role)) else { return false };
        let consumed = self.consumed(role);
        counted_quantities(held).iter().any(|(name, _)| consumed.get(name.as_str()) <= quota.guarantees.get(name.as_str()))
    }

    /// What of `available` goes to a role whose guarantees lack something, and how much of it fulfils them.
    pub(crate) fn guarantee(&self, role: &str, available: &Resources) -> Option<(Resources, ResourceQuantities)> {
        let lacking = self.lacking(role)?;
        let counted = available.filter(counts);
        let guaranteed = shrink(&counted, |name| Some(lacking.get(name)));
        if guaranteed.is_empty() {
            return None;
        }
        let fulfilled = guaranteed.scalar_quantities();
        let others = available.filter(|resource| !counts(resource) && (!resource.is_reserved() || resource.is_reserved_to(role)));
        let more = self.bounded(role, &(&counted - &guaranteed), &fulfilled);
        Some((&(&guaranteed + &others) + &more, fulfilled))
    }

    /// Whether all guarantees are fulfilled.
    pub(crate) fn lacks_nothing(&self) -> bool {
        self.required.is_empty()
    }

    /// What the guarantees of a role lack, if anything.
    pub(crate) fn lacking(&self, role: &str) -> Option<ResourceQuantities> {
        let role = self.account(role);
        let mut lacking = self.sums.lacking(role);
        self.offered.get(role).into_iter().for_each(|offered| lacking -= offered);
        (!lacking.is_empty()).then_some(lacking)
    }

    /// What of `available` may go to any role.
    pub(crate) fn allow(&self, role: &str, available: &Resources) -> Resources {
        let counted = available.filter(counts);
        let allowed = self.bounded(role, &counted, &ResourceQuantities::new());
        if allowed == counted {
            return available.clone();
        }
        self.held_back.set(true);
        &(available - &counted) + &allowed
    }

    /// The limit that applies to the role for one resource.
    pub(crate) fn limit(&self, role: &str, name: &str) -> Option<Scalar> {
        self.sums.quotas.get(self.account(role))?.limits.get(name)
    }

    /// Whether the role's limits and the headroom allow this amount.
    pub(crate) fn has_room(&self, role: &str, name: &str, amount: Scalar) -> bool {
        let limit = self.limit(role, name);
        (self.required.is_empty() || self.available.get(name) - self.required.get(name) >= amount)
            && limit.is_none_or(|limit| limit - self.consumed(role).get(name) >= amount)
    }

    /// Within the limits of the role, on top of `more`, and within the headroom.
    fn bounded(&self, role: &str, counted: &Resources, more: &ResourceQuantities) -> Resources {
        let mut result = self.within_limits(role, counted, more);
        if !self.required.is_empty() && !result.is_empty() {
            let free = self.available.clone() - &self.required;
            result = shrink(&result, |name| Some(free.get(name)));
        }
        result
    }

    /// The part of `counted` that the role's limits allow on top of `more`.
    pub(crate) fn within_limits(&self, role: &str, counted: &Resources, more: &ResourceQuantities) -> Resources {
        let role = self.account(role);
        let Some(quota) = self.sums.quotas.get(role).filter(|quota| !quota.limits.is_empty()) else { return counted.clone() };
        let mut left = quota.limits.clone();
        let taken = [self.sums.consumed.get(role), self.offered.get(role), Some(more)];
        taken.into_iter().flatten().for_each(|taken| left -= taken);
        shrink(counted, |name| left.get(name))
    }

    /// What a role with quota has consumed, including what this run has offered it.
    pub(crate) fn consumed(&self, role: &str) -> ResourceQuantities {
        let role = self.account(role);
        let parts = [self.sums.consumed.get(role), self.offered.get(role)];
        parts.into_iter().flatten().fold(ResourceQuantities::new(), |sum, part| sum + part)
    }

    /// Something was offered, of which `fulfilled` counts towards guarantees. What a role without quota of its own was
    /// offered counts for those above it from the next run on, as upstream.
    pub(crate) fn offered(&mut self, role: &str, resources: &Resources, fulfilled: &ResourceQuantities) {
        let role = self.account(role);
        let counted = counted_quantities(resources);
        if self.sums.quotas.contains_key(role) {
            for holder in resources::roles::ancestors(role).into_iter().chain([role]) {
                if let Some((holder, _)) = self.sums.quotas.get_key_value(holder) {
                    *self.offered.entry(holder.clone()).or_default() += &counted;
                }
            }
        }
        self.required -= fulfilled;
        self.available -= &counted;
    }
}

impl Allocator {
    /// Replaces the quota of these roles; a default one removes it. Takes effect with the next run on all agents.
    pub fn update_quotas(&mut self, quotas: impl IntoIterator<Item = (String, Quota)>) {
        let mut all = (*self.quotas).clone();
        for (role, quota) in quotas {
            if quota.is_default() { all.remove(role.as_str()) } else { all.insert(role.into(), quota) };
        }
        self.quotas = Arc::new(all);
        self.count_all_anew();
        self.look_at_everything_again();
    }

    /// The quota of each role that has some.
    pub fn quotas(&self) -> &BTreeMap<Arc<str>, Quota> {
        &self.quotas
    }

    /// What quota allows in the run that begins. `None` while no role has any.
    pub(crate) fn open_ledger(&mut self) -> Option<Ledger> {
        if self.quotas.is_empty() {
            return None;
        }
        let sums = self.consumption();
        let (required, available) = (sums.required.clone(), sums.available.clone());
        Some(Ledger { sums, required, available, covers_subroles: self.options.adaptive, ..Ledger::default() })
    }
}
