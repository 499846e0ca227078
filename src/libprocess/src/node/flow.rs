//! Flow control: the budgets for input, and how much output waits for a peer.

use std::sync::Arc;

use super::{Node, NodeInner};
use crate::budget::Budget;
use crate::upid::Address;

/// The budgets of a node.
#[derive(Default)]
pub(super) struct Budgets {
    own: std::sync::OnceLock<(String, Arc<Budget>)>,
    shared: Arc<Budget>,
}

impl Node {
    /// Gives one process a budget of its own, so that its messages cannot hold up those of the others. They stay charged until
    /// the process drops what [`Mailbox::recv_charged`](crate::Mailbox::recv_charged) returns. A node has at most one such
    /// process: later calls return its budget.
    pub fn separate_budget(&self, id: &str) -> Arc<Budget> {
        let own = &self.inner.budgets.own;
        own.get_or_init(|| (id.to_owned(), Arc::default()))
            .1
            .clone()
    }

    /// Whether a link to a peer exists and has not broken.
    pub fn is_linked(&self, peer: Address) -> bool {
        peer == self.address() || self.inner.outbound.is_linked(peer)
    }

    /// The bytes that wait to be written to a peer.
    pub fn unwritten(&self, peer: Address) -> usize {
        self.inner.outbound.unwritten(peer)
    }

    /// Waits until fewer than this many bytes wait to be written to a peer.
    pub async fn drained(&self, peer: Address, below: usize) {
        self.inner.outbound.drained(peer, below).await;
    }
}

impl NodeInner {
    /// The budget of this process, if it has its own.
    pub(crate) fn own_budget(&self, process: &str) -> Option<&Arc<Budget>> {
        let (id, budget) = self.budgets.own.get()?;
        (id == process).then_some(budget)
    }

    /// The budget for messages to this process. Only daemons, which have a delegate, limit what they receive.
    pub(crate) fn budget(&self, process: &str) -> Option<&Arc<Budget>> {
        let shared = self.config.delegate.as_ref().map(|_| &self.budgets.shared);
        self.own_budget(process).or(shared)
    }
}
