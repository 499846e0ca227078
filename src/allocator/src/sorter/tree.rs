//! The tree of clients along the slashes of their names.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::allocation::Allocation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeId(usize);

impl NodeId {
    pub(super) const ROOT: Self = Self(0);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Internal,
    ActiveLeaf,
    InactiveLeaf,
}

#[derive(Clone, Debug)]
pub(super) struct Node<K> {
    /// `a/b`; `a/.` for the virtual leaf of `a`; empty for the root.
    pub(super) path: Arc<str>,
    pub(super) kind: Kind,
    /// Who this leaf is.
    pub(super) client: Option<K>,
    pub(super) parent: Option<NodeId>,
    /// Internal nodes and active leaves, then inactive leaves.
    pub(super) children: Vec<NodeId>,
    /// How many of the children are not inactive leaves.
    pub(super) active: usize,
    pub(super) share: f64,
    pub(super) allocation: Allocation,
}

impl<K> Node<K> {
    pub(super) fn is_active_leaf(&self) -> bool {
        self.kind == Kind::ActiveLeaf
    }
}

/// Nodes in an arena. Every [`NodeId`] that is stored in the tree is of a live node.
#[derive(Clone, Debug)]
pub(super) struct Tree<K> {
    nodes: Vec<Node<K>>,
    free: Vec<NodeId>,
    by_path: HashMap<Arc<str>, NodeId>,
    clients: BTreeMap<K, NodeId>,
}

impl<K: Copy + Ord> Tree<K> {
    pub(super) fn new() -> Self {
        let mut tree = Self { nodes: Vec::new(), free: Vec::new(), by_path: HashMap::new(), clients: BTreeMap::new() };
        tree.insert_node("", Kind::Internal, None);
        tree
    }

    pub(super) fn node(&self, id: NodeId) -> &Node<K> {
        &self.nodes[id.0]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node<K> {
        &mut self.nodes[id.0]
    }

    pub(super) fn nodes_mut(&mut self) -> &mut [Node<K>] {
        &mut self.nodes
    }

    /// The leaf of a client.
    pub(super) fn find(&self, client: K) -> Option<NodeId> {
        self.clients.get(&client).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.clients.len()
    }

    /// Adds an inactive leaf, and internal nodes above it where they are missing.
    pub(super) fn add(&mut self, path: &str, client: K) {
        if self.clients.contains_key(&client) {
            return;
        }
        let mut current = NodeId::ROOT;
        let ends = path.match_indices('/').map(|(at, _)| at);
        for end in ends {
            let prefix = path.get(..end).unwrap_or(path);
            current = match self.by_path.get(prefix).copied() {
                Some(id) => {
                    self.make_internal(id);
                    id
                }
                None => self.insert_child(current, prefix, Kind::Internal),
            };
        }
        let leaf = match self.by_path.get(path).copied() {
            Some(id) => {
                self.make_internal(id);
                self.insert_child(id, &format!("{path}/."), Kind::InactiveLeaf)
            }
            None => self.insert_child(current, path, Kind::InactiveLeaf),
        };
        self.node_mut(leaf).client = Some(client);
        self.clients.insert(client, leaf);
    }

    /// Removes a leaf, then what it leaves without purpose above it.
    pub(super) fn remove(&mut self, client: K) {
        let Some(leaf) = self.clients.remove(&client) else { return };
        let rest = self.node(leaf).allocation.totals.clone();
        let mut current = leaf;
        while let Some(parent) = self.node(current).parent {
            self.node_mut(parent).allocation.totals -= &rest;
            match self.node(current).children.as_slice() {
                [] => self.remove_node(current, parent),
                [only] => {
                    let only = *only;
                    self.collapse(current, only, parent);
                }
                _ => {}
            }
            current = parent;
        }
    }

    /// Changes whether the client is in the order; tells whether that was a change.
    pub(super) fn set_active(&mut self, client: K, active: bool) -> bool {
        let kind = if active { Kind::ActiveLeaf } else { Kind::InactiveLeaf };
        let Some(id) = self.find(client).filter(|id| self.node(*id).kind != kind) else {
            return false;
        };
        self.change_kind(id, kind);
        true
    }

    fn insert_node(&mut self, path: &str, kind: Kind, parent: Option<NodeId>) -> NodeId {
        let path: Arc<str> = path.into();
        let node = Node {
            path: path.clone(),
            kind,
            client: None,
            parent,
            children: Vec::new(),
            active: 0,
            share: 0.0,
            allocation: Allocation::default(),
        };
        let id = match self.free.pop() {
            Some(id) => {
                *self.node_mut(id) = node;
                id
            }
            None => {
                self.nodes.push(node);
                NodeId(self.nodes.len() - 1)
            }
        };
        self.by_path.insert(path, id);
        id
    }

    fn insert_child(&mut self, parent: NodeId, path: &str, kind: Kind) -> NodeId {
        let id = self.insert_node(path, kind, Some(parent));
        self.attach(id, parent);
        id
    }

    /// Puts a node where its kind belongs; its exact place among the active is the next sort's business.
    fn attach(&mut self, id: NodeId, parent: NodeId) {
        let inactive = self.node(id).kind == Kind::InactiveLeaf;
        let parent = self.node_mut(parent);
        if inactive {
            parent.children.push(id);
        } else {
            parent.children.insert(0, id);
            parent.active += 1;
        }
    }

    fn detach(&mut self, id: NodeId, parent: NodeId) {
        let inactive = self.node(id).kind == Kind::InactiveLeaf;
        let parent = self.node_mut(parent);
        if let Some(at) = parent.children.iter().position(|child| *child == id) {
            parent.children.remove(at);
            parent.active -= usize::from(!inactive);
        }
    }

    fn change_kind(&mut self, id: NodeId, kind: Kind) {
        let parent = self.node(id).parent;
        if let Some(parent) = parent {
            self.detach(id, parent);
        }
        self.node_mut(id).kind = kind;
        if let Some(parent) = parent {
            self.attach(id, parent);
        }
    }

    /// Gives a leaf a virtual leaf that takes over its client.
    fn make_internal(&mut self, id: NodeId) {
        let kind = self.node(id).kind;
        if kind == Kind::Internal {
            return;
        }
        self.change_kind(id, Kind::Internal);
        let path = format!("{}/.", self.node(id).path);
        let leaf = self.insert_child(id, &path, kind);
        let allocation = self.node(id).allocation.clone();
        let client = self.node_mut(id).client.take();
        let node = self.node_mut(leaf);
        node.allocation = allocation;
        node.client = client;
        if let Some(client) = client {
            self.clients.insert(client, leaf);
        }
    }

    /// Makes an internal node whose only child is its virtual leaf a leaf again.
    fn collapse(&mut self, id: NodeId, only: NodeId, parent: NodeId) {
        if !self.node(only).path.ends_with("/.") || self.node(id).kind != Kind::Internal {
            return;
        }
        let (kind, client) = (self.node(only).kind, self.node(only).client);
        self.remove_node(only, id);
        self.detach(id, parent);
        let node = self.node_mut(id);
        node.kind = kind;
        node.client = client;
        self.attach(id, parent);
        if let Some(client) = client {
            self.clients.insert(client, id);
        }
    }

    fn remove_node(&mut self, id: NodeId, parent: NodeId) {
        self.detach(id, parent);
        let path = self.node(id).path.clone();
        self.by_path.remove(&path);
        self.node_mut(id).children = Vec::new();
        self.node_mut(id).allocation = Allocation::default();
        self.free.push(id);
    }

    /// What is wrong with the tree, if anything: the children of a node sum up to it, and the active are first.
    pub(super) fn inconsistency(&self) -> Option<String> {
        let mut left = vec![NodeId::ROOT];
        while let Some(id) = left.pop() {
            let node = self.node(id);
            let active = |id: &NodeId| self.node(*id).kind != Kind::InactiveLeaf;
            if node.children.iter().take_while(|id| active(id)).count() != node.active
                || node.children.iter().filter(|id| active(id)).count() != node.active
            {
                return Some(format!("active children of '{}' are not first", node.path));
            }
            let mut sum = resources::ResourceQuantities::new();
            for child in &node.children {
                sum += &self.node(*child).allocation.totals;
                left.push(*child);
            }
            // A resource that two children share counts once above them.
            if node.kind == Kind::Internal && !sum.contains(&node.allocation.totals) {
                return Some(format!("'{}' has {} but its children {sum}", node.path, node.allocation.totals));
            }
        }
        None
    }
}
