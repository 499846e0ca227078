//! By chance in proportion to weight (upstream: src/master/allocator/mesos/sorter/random/sorter.cpp).

use std::sync::Arc;

use super::Sorter;
use super::tree::{Kind, NodeId};
use crate::chance::Chance;

impl<K: Copy + Ord> Sorter<K> {
    /// A new order at every call.
    pub(super) fn sort_by_chance(&mut self, chance: &mut Chance) -> Arc<[K]> {
        let mut clients = Vec::with_capacity(self.tree.len());
        self.collect_weighted(NodeId::ROOT, 1.0, &mut clients);
        chance.weighted_shuffle(&mut clients);
        self.ranked(clients.into_iter().map(|(client, _)| client).collect())
    }

    /// A node shares its parent's weight with its siblings that have something active in them.
    fn collect_weighted(&self, id: NodeId, weight: f64, clients: &mut Vec<(K, f64)>) {
        let node = self.tree.node(id);
        match (node.kind, node.client) {
            (Kind::ActiveLeaf, Some(client)) => clients.push((client, weight)),
            (Kind::ActiveLeaf | Kind::InactiveLeaf, _) => {}
            (Kind::Internal, _) => {
                let eligible = || node.children.iter().copied().filter(|child| self.has_active(*child));
                let sum: f64 = eligible().map(|child| self.weight(&self.tree.node(child).path)).sum();
                for child in eligible() {
                    let share = weight * self.weight(&self.tree.node(child).path) / sum;
                    self.collect_weighted(child, share, clients);
                }
            }
        }
    }

    fn has_active(&self, id: NodeId) -> bool {
        let node = self.tree.node(id);
        match node.kind {
            Kind::ActiveLeaf => true,
            Kind::InactiveLeaf => false,
            Kind::Internal => node.children.iter().any(|child| self.has_active(*child)),
        }
    }
}
