//! The later life of a link: renewal, reset and end.
//!
//! A peer draws no conclusion when a connection that it accepted ends. All of this is therefore invisible to it.

use std::sync::atomic::Ordering;

use super::{LinkMode, Node, NodeInner};
use crate::outbound::Reset;
use crate::stream::Stream;
use crate::tcp;
use crate::upid::{Address, Upid};

impl Node {
    /// Declares that a registration makes up for the messages that were written to a linked process so far. If their connection
    /// is stalled, it is replaced as soon as a new one works. They are lost only if the [session](crate::link) cannot be continued.
    pub fn renew(&self, to: &Upid) {
        self.inner.outbound.renew(to);
    }

    /// Links to a master in order to register: renews an existing link, and ends those to earlier leaders.
    pub fn link_to_leader(&self, linker: &str, leader: &Upid) {
        for linked in self.links_of(linker) {
            if linked == *leader {
                self.renew(leader);
            } else if linked.id == leader.id {
                self.unlink(linker, &linked);
            }
        }
        self.link(linker, leader, LinkMode::Reuse);
    }

    /// Ends a link without an event. The last link to an address takes the connection and its unsent messages with it.
    pub fn unlink(&self, linker: &str, to: &Upid) {
        self.inner.outbound.unlink(linker, to);
    }

    /// Discards the messages for a peer, including those in the kernel, unless a link other than a [`HeldLink`](super::HeldLink)
    /// still needs them. The next message opens a new connection, and a partition that delays it breaks no link.
    pub fn reset(&self, peer: Address, when: Reset) {
        self.inner.outbound.reset(peer, when);
    }

    /// Whether `linker` has an unbroken link to this process of another node.
    pub fn has_link(&self, linker: &str, to: &Upid) -> bool {
        self.inner.outbound.has_link(linker, to)
    }

    /// The processes of other nodes that `linker` is linked to.
    pub fn links_of(&self, linker: &str) -> Vec<Upid> {
        self.inner.outbound.links_of(linker)
    }

    /// Closes accepted connections whose peer has vanished. Only a master may do this: a master takes the end of its own
    /// connection for the exit of the agent or driver.
    pub fn expire_accepted_connections(&self) {
        self.inner.expires_accepted.store(true, Ordering::Relaxed);
    }
}

impl NodeInner {
    /// For an accepted connection that carries messages. The probes also keep a firewall's entry alive.
    pub(crate) fn watch_sender(&self, stream: &Stream) {
        self.watch_accepted(stream, 60);
    }

    /// For one that carries HTTP. A scheduler gives up its subscription when any of its connections ends, so probes are rare.
    pub(crate) fn watch_client(&self, stream: &Stream) {
        self.watch_accepted(stream, 3600);
    }

    fn watch_accepted(&self, stream: &Stream, idle_seconds: u32) {
        if self.expires_accepted.load(Ordering::Relaxed) {
            tcp::keep_alive(stream.socket(), idle_seconds);
        }
    }
}
