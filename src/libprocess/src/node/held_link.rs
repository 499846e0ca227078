//! Links that last as long as a value, for short exchanges with peers that are not trusted yet.

use std::sync::Arc;

use super::{LinkMode, Node, NodeInner};
use crate::upid::Upid;

/// Keeps the connection to a peer open. Dropping it closes the connection at once and discards unsent messages, unless another link
/// to that address exists.
#[must_use]
pub struct HeldLink {
    node: Arc<NodeInner>,
    linker: String,
    to: Upid,
}

impl Node {
    /// Like [`Node::link`], but the link ends with the returned value and not with the process `linker`, which has no other links.
    pub fn hold_link(&self, linker: &str, to: &Upid) -> HeldLink {
        self.link(linker, to, LinkMode::Reuse);
        self.inner.outbound.keep_links(linker);
        HeldLink {
            node: Arc::clone(&self.inner),
            linker: linker.to_owned(),
            to: to.clone(),
        }
    }
}

impl Drop for HeldLink {
    fn drop(&mut self) {
        self.node.outbound.unlink(&self.linker, &self.to);
    }
}
