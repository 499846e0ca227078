//! A peer's exit must not overtake the messages that it sent before, and that this node has put off reading.
//!
//! The two arrive on different connections. While a connection is behind, the [`Event::Exited`] of its sender is deferred for the
//! process with a budget of its own. It is delivered when that connection has caught up or ended, or when the peer opens a new one.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use super::{NodeInner, lock};
use crate::mailbox::Event;
use crate::upid::{Address, Upid};

#[derive(Default)]
struct Peer {
    connections: usize,
    /// Each with the process that linked to it.
    exits: Vec<(String, Upid)>,
}

/// The peers that have a connection which is behind.
#[derive(Default)]
pub(super) struct Unread(Mutex<HashMap<Address, Peer>>);

/// A connection is behind until this is dropped.
pub(crate) struct Behind(Arc<NodeInner>, Address);

impl Drop for Behind {
    fn drop(&mut self) {
        let Self(node, address) = self;
        let mut peers = lock(&node.unread.0);
        let Some(peer) = peers.get_mut(address) else {
            return;
        };
        peer.connections -= 1;
        if peer.connections == 0 {
            let exits = peers.remove(address).unwrap_or_default().exits;
            drop(peers);
            node.deliver_exits(exits);
        }
    }
}

impl NodeInner {
    /// Notes that a connection of this peer is not read although it has messages.
    pub(crate) fn fall_behind(self: &Arc<Self>, peer: Address) -> Behind {
        lock(&self.unread.0).entry(peer).or_default().connections += 1;
        Behind(self.clone(), peer)
    }

    /// Tells `linker` that its link has broken, now or after the peer's unread messages.
    pub(crate) fn report_exit(&self, linker: String, process: Upid) {
        let exit = (linker, process);
        if self.own_budget(&exit.0).is_some()
            && let Some(peer) = lock(&self.unread.0).get_mut(&exit.1.address)
        {
            return peer.exits.push(exit);
        }
        self.deliver_exits(vec![exit]);
    }

    /// The first message of a new connection may be from the peer's successor, which must not be taken for the one that exited.
    pub(crate) fn peer_connected(&self, peer: Address) {
        let exits = lock(&self.unread.0)
            .get_mut(&peer)
            .map(|peer| std::mem::take(&mut peer.exits));
        self.deliver_exits(exits.unwrap_or_default());
    }

    fn deliver_exits(&self, exits: Vec<(String, Upid)>) {
        for (linker, process) in exits {
            self.push(&linker, Event::Exited(process));
        }
    }
}
