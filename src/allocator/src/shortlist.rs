//! Which roles and agents a slice can skip, because matching them would produce no offer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use resources::{Name, ResourceQuantities, Resources};

use crate::allocator::{Allocator, Role};
use crate::ids::RoleKey;
use crate::quota::{Ledger, counts};

/// The minima of all frameworks. No framework is offered an agent that reaches none of them.
pub(crate) struct Minima(Vec<ResourceQuantities>);

impl Minima {
    pub(crate) fn of(allocator: &Allocator) -> Self {
        let own = allocator
            .frameworks
            .values()
            .flat_map(|framework| framework.options.min_allocatable_resources.values());
        let mut all = Vec::new();
        for minima in [&allocator.options.min_allocatable_resources]
            .into_iter()
            .chain(own)
        {
            if minima.is_empty() {
                return Self(vec![ResourceQuantities::new()]);
            }
            if !all.ends_with(minima) {
                all.extend_from_slice(minima);
            }
        }
        Self(all)
    }

    pub(crate) fn admit(&self, available: &Resources) -> bool {
        !available.is_empty()
            && self
                .0
                .iter()
                .any(|minimum| available.contains_quantities(minimum))
    }
}

/// For each role that wants offers, what its guarantees lack.
pub(crate) type Unmet = BTreeMap<RoleKey, ResourceQuantities>;

/// The roles that want offers, while one slice offers what guarantees leave.
///
/// A role is *capped* if its limits or the headroom leave less than each minimum of its frameworks. Only resources that quota does
/// not count, such as reservations, can still make an offer for it. Quota only gets tighter within a slice.
pub(crate) struct Shortlist {
    /// Sorted.
    open: Vec<RoleKey>,
    capped: BTreeMap<Arc<str>, RoleKey>,
    /// The resources of which quota leaves too little to the capped roles.
    scarce: BTreeSet<Name>,
}

impl Shortlist {
    pub(crate) fn of(allocator: &Allocator) -> Self {
        let wanting = allocator
            .roles
            .iter()
            .filter(|(_, role)| !role.sorter.is_idle());
        Self {
            open: wanting.map(|(key, _)| *key).collect(),
            capped: BTreeMap::new(),
            scarce: BTreeSet::new(),
        }
    }

    pub(crate) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(crate) fn has_capped(&self) -> bool {
        !self.capped.is_empty()
    }

    pub(crate) fn is_open(&self, role: RoleKey) -> bool {
        self.open.binary_search(&role).is_ok()
    }

    /// The capped roles for which an agent has scarce resources that quota does not count. Sorted.
    pub(crate) fn exempt(&self, available: &Resources) -> Vec<RoleKey> {
        let uncounted = available
            .iter()
            .filter(|resource| self.scarce.contains(resource.name()) && !counts(resource));
        // All roles start with the empty prefix. A role that only shares the prefix is matched in vain, which is harmless.
        let prefixes: BTreeSet<&str> = uncounted
            .map(|resource| resource.reservation_role().unwrap_or(""))
            .collect();
        let mut roles = Vec::new();
        for prefix in prefixes {
            let from = self.capped.range(Arc::<str>::from(prefix)..);
            roles.extend(
                from.take_while(|(name, _)| name.starts_with(prefix))
                    .map(|(_, key)| *key),
            );
        }
        roles.sort_unstable();
        roles
    }

    /// To be called after matching a role. Returns whether quota withheld anything, and if so checks whether the role is capped.
    pub(crate) fn review(
        &mut self,
        allocator: &Allocator,
        ledger: Option<&Ledger>,
        key: RoleKey,
    ) -> bool {
        let Some(ledger) = ledger.filter(|ledger| ledger.held_back.take()) else {
            return false;
        };
        if let Ok(position) = self.open.binary_search(&key)
            && let Some(role) = allocator.roles.get(&key)
            && let Some(scarce) = allocator.scarce_for(role, ledger)
        {
            self.open.remove(position);
            self.capped.insert(role.name.clone(), key);
            self.scarce.extend(scarce.into_iter().cloned());
        }
        true
    }
}

impl Allocator {
    /// For each minimum in the role, a resource of which quota allows too little. `None` if quota allows one of the minima.
    fn scarce_for(&self, role: &Role, ledger: &Ledger) -> Option<Vec<&Name>> {
        let mut scarce = Vec::new();
        for key in role
            .frameworks
            .iter()
            .filter(|key| role.sorter.is_active(**key))
        {
            let minima = self.minima(role, self.frameworks.get(key)?);
            if minima.is_empty() {
                return None;
            }
            for minimum in minima {
                let (name, _) = minimum
                    .iter()
                    .find(|(name, amount)| !ledger.has_room(&role.name, name.as_str(), *amount))?;
                scarce.push(name);
            }
        }
        Some(scarce)
    }

    pub(crate) fn unmet_guarantees(&self, ledger: Option<&Ledger>) -> Unmet {
        let Some(ledger) = ledger.filter(|ledger| !ledger.lacks_nothing()) else {
            return Unmet::new();
        };
        let wanting = self.roles.iter().filter(|(_, role)| !role.sorter.is_idle());
        wanting
            .filter_map(|(key, role)| Some((*key, ledger.lacking(&role.name)?)))
            .collect()
    }
}
