//! The order of an allocation policy. It decides who is asked first, and nothing else: quota, reservations and filters still apply.

use std::collections::{BTreeMap, HashMap};

use crate::{Allocator, FrameworkId};

/// Roles and frameworks in tiers, the first of which is served first.
///
/// The sorter orders the members of a tier. What is not listed forms the last tier, so an empty order changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Order {
    /// Full names. The tier of a role does not apply to the roles nested in it.
    pub roles: Vec<Vec<String>>,
    /// Applies within each role.
    pub frameworks: Vec<Vec<FrameworkId>>,
}

fn ranked<T>(tiers: &[Vec<T>]) -> impl Iterator<Item = (&T, usize)> {
    tiers
        .iter()
        .enumerate()
        .flat_map(|(rank, tier)| tier.iter().map(move |member| (member, rank)))
}

impl Allocator {
    /// Replaces the previous order from the next allocation on. Roles and frameworks that do not exist now count as not listed.
    pub fn set_order(&mut self, order: &Order) {
        let roles = ranked(&order.roles)
            .filter_map(|(name, rank)| Some((*self.role_keys.get(name.as_str())?, rank)));
        self.role_sorter.set_ranks(roles.collect());
        let frameworks: HashMap<_, _> = ranked(&order.frameworks)
            .filter_map(|(id, rank)| Some((*self.framework_keys.get(id)?, rank)))
            .collect();
        for role in self.roles.values_mut() {
            let ranks: BTreeMap<_, _> = role
                .frameworks
                .iter()
                .filter_map(|key| Some((*key, *frameworks.get(key)?)))
                .collect();
            role.sorter.set_ranks(ranks);
        }
    }
}
