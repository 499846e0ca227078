//! Who is served first (upstream: src/master/allocator/mesos/sorter/).
//!
//! A [`Sorter`] keeps its clients in a tree along the slashes of their names and knows what is allocated to
//! each. `a` and `a/b` may both be clients: then `a` has a virtual leaf `a/.` beside `b`.
//!
//! ```text
//!   add            activate             deactivate          remove
//!    ──▶ inactive ──────────▶ active ──────────▶ inactive ──────────▶
//! ```
//!
//! Only active clients are in the order. Allocations are kept while a client is inactive.

mod allocation;
mod drf;
mod random;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use resources::{Name, ResourceQuantities, Resources};

pub(crate) use allocation::Charge;
use tree::{NodeId, Tree};

use crate::SorterKind;
use crate::chance::Chance;
use crate::ids::AgentKey;

/// What all agents together have, for shares. One for all sorters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Totals {
    quantities: ResourceQuantities,
    excluded: BTreeSet<Name>,
    /// Name and amount of what counts for shares.
    counted: Vec<(Name, f64)>,
    version: u64,
}

impl Totals {
    pub(crate) fn new(excluded: &BTreeSet<String>) -> Self {
        let excluded = excluded.iter().map(|name| Name::from(name.as_str())).collect();
        Self { excluded, ..Self::default() }
    }

    pub(crate) fn quantities(&self) -> &ResourceQuantities {
        &self.quantities
    }

    pub(crate) fn change(&mut self, removed: &ResourceQuantities, added: &ResourceQuantities) {
        self.quantities -= removed;
        self.quantities += added;
        self.version += 1;
        self.counted = self
            .quantities
            .iter()
            .filter(|(name, _)| !self.excluded.contains(name))
            .map(|(name, amount)| (name.clone(), amount.value()))
            .collect();
    }
}

/// Clients in the order in which they are to be served.
#[derive(Clone, Debug)]
pub(crate) struct Sorter<K> {
    kind: SorterKind,
    tree: Tree<K>,
    weights: HashMap<String, f64>,
    /// The order must be computed anew.
    dirty: bool,
    /// Which totals the shares belong to.
    totals_version: u64,
    order: Option<Arc<[K]>>,
    /// Set by an allocation policy. Lower ranks go first, clients without a rank go last, and the sorter orders equals.
    ranks: BTreeMap<K, usize>,
}

impl<K: Copy + Ord> Sorter<K> {
    pub(crate) fn new(kind: SorterKind) -> Self {
        Self { kind, tree: Tree::new(), weights: HashMap::new(), dirty: true, totals_version: 0, order: None, ranks: BTreeMap::new() }
    }

    /// Adds an inactive client; does nothing if there is one of this key.
    pub(crate) fn add(&mut self, path: &str, client: K) {
        self.tree.add(path, client);
        self.touch();
    }

    /// Removes a client to which nothing is allocated any more.
    pub(crate) fn remove(&mut self, client: K) {
        self.tree.remove(client);
        self.touch();
    }

    pub(crate) fn is_active(&self, client: K) -> bool {
        self.tree.find(client).is_some_and(|id| self.tree.node(id).is_active_leaf())
    }

    /// True only if no client is active.
    pub(crate) fn is_idle(&self) -> bool {
        self.tree.node(NodeId::ROOT).active == 0
    }

    pub(crate) fn activate(&mut self, client: K) {
        if self.tree.set_active(client, true) {
            self.touch();
        }
    }

    pub(crate) fn deactivate(&mut self, client: K) {
        if self.tree.set_active(client, false) {
            self.order = None;
            self.dirty |= self.kind == SorterKind::Random;
        }
    }

    /// Sets the weight of a path, whether or not there is such a client.
    pub(crate) fn update_weight(&mut self, path: &str, weight: f64) {
        self.weights.insert(path.to_owned(), weight);
        self.touch();
    }

    pub(crate) fn weight(&self, path: &str) -> f64 {
        if self.weights.is_empty() { 1.0 } else { self.weights.get(path).copied().unwrap_or(1.0) }
    }

    pub(crate) fn set_ranks(&mut self, ranks: BTreeMap<K, usize>) {
        if ranks != self.ranks {
            self.ranks = ranks;
            self.order = None;
        }
    }

    pub(crate) fn rank(&self, client: K) -> usize {
        self.ranks.get(&client).copied().unwrap_or(usize::MAX)
    }

    /// Applies the policy's ranks to the sorter's own order.
    fn ranked(&self, mut clients: Vec<K>) -> Arc<[K]> {
        if !self.ranks.is_empty() {
            clients.sort_by_cached_key(|client| self.rank(*client));
        }
        clients.into()
    }

    /// Charges the client and those above it; keeps the order if it is known.
    pub(crate) fn allocated(&mut self, client: K, agent: AgentKey, charge: &Charge, totals: &Totals) {
        let sorted = self.kind == SorterKind::Drf && !self.dirty && self.totals_version == totals.version;
        let mut current = self.tree.find(client);
        while let Some(id) = current {
            self.tree.node_mut(id).allocation.add(agent, charge);
            current = self.tree.node(id).parent;
            if sorted && current.is_some() && self.reposition(id, totals) {
                self.order = None;
            }
        }
        self.dirty |= self.kind == SorterKind::Drf && !sorted;
    }

    pub(crate) fn unallocated(&mut self, client: K, agent: AgentKey, charge: &Charge) {
        let mut current = self.tree.find(client);
        while let Some(id) = current {
            let node = self.tree.node_mut(id);
            node.allocation.subtract(agent, charge);
            current = node.parent;
        }
        self.dirty |= self.kind == SorterKind::Drf;
    }

    /// Keeps resources in the shares of the client and its ancestors until [`Sorter::forget_returned`].
    pub(crate) fn count_returned(&mut self, client: K, charge: &Charge) {
        let mut current = self.tree.find(client);
        while let Some(id) = current {
            let node = self.tree.node_mut(id);
            node.allocation.returned += &charge.quantities;
            current = node.parent;
        }
    }

    /// Returns whether any share included returned resources.
    pub(crate) fn forget_returned(&mut self) -> bool {
        let any = !self.tree.node(NodeId::ROOT).allocation.returned.is_empty();
        if any {
            self.tree.nodes_mut().iter_mut().for_each(|node| node.allocation.returned = ResourceQuantities::new());
            self.touch();
        }
        any
    }

    /// Replaces what an operation changed; the number of allocations stays.
    pub(crate) fn update(&mut self, client: K, agent: AgentKey, old: &Resources, new: &Resources) {
        let (old, new) = (Charge::of(old), Charge::of(new));
        let mut current = self.tree.find(client);
        while let Some(id) = current {
            let node = self.tree.node_mut(id);
            node.allocation.subtract(agent, &old);
            node.allocation.add(agent, &new);
            node.allocation.count -= 1;
            current = node.parent;
        }
        self.dirty |= self.kind == SorterKind::Drf;
    }

    /// The amounts allocated to one client, its subtree not included.
    pub(crate) fn allocation(&self, client: K) -> Option<&ResourceQuantities> {
        self.tree.find(client).map(|id| &self.tree.node(id).allocation.totals)
    }

    /// The amounts allocated to all clients.
    pub(crate) fn allocated_total(&self) -> &ResourceQuantities {
        &self.tree.node(NodeId::ROOT).allocation.totals
    }

    /// The dominant share of a client divided by its weight.
    pub(crate) fn share(&self, client: K, totals: &Totals) -> Option<f64> {
        self.tree.find(client).map(|id| self.calculate_share(id, totals))
    }

    /// The active clients in the order in which they are to be served.
    pub(crate) fn sort(&mut self, totals: &Totals, chance: &mut Chance) -> Arc<[K]> {
        match self.kind {
            SorterKind::Drf => self.sort_by_share(totals),
            SorterKind::Random => self.sort_by_chance(chance),
        }
    }

    fn touch(&mut self) {
        self.dirty = true;
        self.order = None;
    }

    /// What is wrong with the sums of the tree, if anything.
    pub(crate) fn inconsistency(&self) -> Option<String> {
        self.tree.inconsistency()
    }
}
