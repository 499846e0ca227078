//! The accepted connections that carry messages, by the node that sends them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::{Address, Node};

/// The sender's own address, and that of its socket.
type Key = (Address, SocketAddr);

#[derive(Clone, Default)]
pub(crate) struct Accepted(Arc<Mutex<BTreeMap<Key, Arc<Notify>>>>);

/// A connection is listed until this is dropped.
pub(crate) struct Listing(Accepted, Key);

impl Drop for Listing {
    fn drop(&mut self) {
        self.0.table().remove(&self.1);
    }
}

impl Accepted {
    fn table(&self) -> MutexGuard<'_, BTreeMap<Key, Arc<Notify>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists the connection that the calling task serves.
    pub(crate) fn list(&self, sender: Address, socket: SocketAddr) -> Option<Listing> {
        let close = crate::spare::close_signal()?;
        self.table().insert((sender, socket), close);
        Some(Listing(self.clone(), (sender, socket)))
    }
}

impl Node {
    /// Closes the connections on which that node sends messages. It sees its links to this node break.
    pub fn close_accepted(&self, sender: Address) {
        let table = self.inner.accepted.table();
        for (_, close) in table.iter().filter(|(key, _)| key.0 == sender) {
            close.notify_one();
        }
    }
}
