//! Dominant resource fairness: the smallest share of any one resource first
//! (upstream: src/master/allocator/mesos/sorter/drf/sorter.cpp).

use std::cmp::Ordering;
use std::sync::Arc;

use resources::ResourceQuantities;

use super::tree::{Kind, NodeId};
use super::{Sorter, Totals};

impl<K: Copy + Ord> Sorter<K> {
    pub(super) fn calculate_share(&self, id: NodeId, totals: &Totals) -> f64 {
        let node = self.tree.node(id);
        let returned = &node.allocation.returned;
        let with_returned = (!returned.is_empty()).then(|| node.allocation.totals.clone() + returned);
        self.share_of(id, with_returned.as_ref().unwrap_or(&node.allocation.totals), totals)
    }

    /// Whether `rich` would still have the larger share after it has `lost` and `poor` has `gained`. Compares the subtrees in which their paths part.
    pub(crate) fn exceeds(&self, rich: K, poor: K, (lost, gained): &(ResourceQuantities, ResourceQuantities), totals: &Totals) -> bool {
        let path = |client| std::iter::successors(self.tree.find(client), |id| self.tree.node(*id).parent);
        let sibling = |rich| Some((rich, path(poor).find(|poor| self.tree.node(*poor).parent == self.tree.node(rich).parent)?));
        let allocated = |id| self.tree.node(id).allocation.totals.clone();
        path(rich).find_map(sibling).is_some_and(|(rich, poor)| {
            self.share_of(rich, &(allocated(rich) - lost), totals) > self.share_of(poor, &(allocated(poor) + gained), totals)
        })
    }

    fn share_of(&self, id: NodeId, allocated: &ResourceQuantities, totals: &Totals) -> f64 {
        let node = self.tree.node(id);
        let mut share: f64 = 0.0;
        for (name, amount) in allocated.iter() {
            if let Some((_, total)) = totals.counted.iter().find(|(counted, _)| counted == name) {
                share = share.max(amount.value() / total);
            }
        }
        share / self.weight(&node.path)
    }

    fn compare(&self, left: NodeId, right: NodeId) -> Ordering {
        let (left, right) = (self.tree.node(left), self.tree.node(right));
        left.share
            .total_cmp(&right.share)
            .then_with(|| left.allocation.count.cmp(&right.allocation.count))
            .then_with(|| left.path.cmp(&right.path))
    }

    pub(super) fn sort_by_share(&mut self, totals: &Totals) -> Arc<[K]> {
        if self.dirty || self.totals_version != totals.version {
            self.sort_children(NodeId::ROOT, totals);
            self.dirty = false;
            self.totals_version = totals.version;
            self.order = None;
        }
        if let Some(order) = &self.order {
            return order.clone();
        }
        let mut active = Vec::with_capacity(self.tree.len());
        self.collect_active(NodeId::ROOT, &mut active);
        let order = self.ranked(active);
        self.order = Some(order.clone());
        order
    }

    fn sort_children(&mut self, id: NodeId, totals: &Totals) {
        let node = self.tree.node_mut(id);
        let active = node.active;
        let mut children = std::mem::take(&mut node.children);
        for child in children.iter().take(active) {
            let share = self.calculate_share(*child, totals);
            self.tree.node_mut(*child).share = share;
        }
        if let Some(active) = children.get_mut(..active) {
            active.sort_unstable_by(|left, right| self.compare(*left, *right));
        }
        for child in children.iter().take(active) {
            if self.tree.node(*child).kind == Kind::Internal {
                self.sort_children(*child, totals);
            }
        }
        self.tree.node_mut(id).children = children;
    }

    fn collect_active(&self, id: NodeId, active: &mut Vec<K>) {
        let node = self.tree.node(id);
        for child in node.children.iter().take(node.active) {
            match (self.tree.node(*child).kind, self.tree.node(*child).client) {
                (Kind::Internal, _) => self.collect_active(*child, active),
                (Kind::ActiveLeaf, Some(client)) => active.push(client),
                (Kind::ActiveLeaf | Kind::InactiveLeaf, _) => {}
            }
        }
    }

    /// Moves one node to its place among its sorted siblings; tells whether it moved.
    pub(super) fn reposition(&mut self, id: NodeId, totals: &Totals) -> bool {
        if self.tree.node(id).kind == Kind::InactiveLeaf {
            return false;
        }
        let share = self.calculate_share(id, totals);
        self.tree.node_mut(id).share = share;
        let Some(parent) = self.tree.node(id).parent else { return false };
        let node = self.tree.node_mut(parent);
        let active = node.active;
        let Some(from) = node.children.iter().position(|child| *child == id) else { return false };
        let mut children = std::mem::take(&mut node.children);
        children.remove(from);
        let siblings = children.get(..active.saturating_sub(1)).unwrap_or(&[]);
        let to = siblings.partition_point(|sibling| self.compare(*sibling, id) == Ordering::Less);
        children.insert(to, id);
        self.tree.node_mut(parent).children = children;
        to != from
    }
}
