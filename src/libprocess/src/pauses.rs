//! Records the times in which a node made its peers wait, so that those do not count against them.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::metrics::lock;
use crate::upid::Address;

/// A time in which a node's connection was not read, or its TLS handshake was queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The sender, as its message names it. For an incoming handshake only the IP address is known, and the port is 0.
    pub node: Address,
    pub length: Duration,
    /// It waited for something that all connections share, and not for its own earlier messages.
    pub shared: bool,
}

#[derive(Debug, Default)]
struct Records {
    /// The start of each, and whether it is shared.
    current: BTreeMap<(Address, u64), (Instant, bool)>,
    /// `None` until somebody asks for pauses.
    ended: Option<Vec<Pause>>,
    next: u64,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Mutex<Records>);

/// Records a pause until it is dropped.
pub(crate) struct Paused<'a>(&'a Pauses, (Address, u64));

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        let Self(pauses, key) = self;
        let mut records = lock(&pauses.0);
        if let (Some((since, shared)), Some(ended)) =
            (records.current.remove(key), &mut records.ended)
        {
            ended.push(Pause {
                node: key.0,
                length: since.elapsed(),
                shared,
            });
        }
    }
}

impl Pauses {
    pub(crate) fn begin(&self, node: Address, shared: bool) -> Paused<'_> {
        let mut records = lock(&self.0);
        records.next += 1;
        let key = (node, records.next);
        records.current.insert(key, (Instant::now(), shared));
        Paused(self, key)
    }

    /// The pauses that last, and those that have ended since the previous call.
    pub(crate) fn take(&self) -> Vec<Pause> {
        let mut records = lock(&self.0);
        let mut all = records.ended.replace(Vec::new()).unwrap_or_default();
        let now = Instant::now();
        let current = records.current.iter();
        all.extend(current.map(|(&(node, _), &(since, shared))| Pause {
            node,
            shared,
            length: now - since,
        }));
        all
    }

    /// Whether any peer is waiting for something shared.
    pub(crate) fn any_shared(&self) -> bool {
        lock(&self.0).current.values().any(|(_, shared)| *shared)
    }

    /// Whether this peer is waiting.
    pub(crate) fn includes(&self, node: Address) -> bool {
        lock(&self.0)
            .current
            .range((node, 0)..=(node, u64::MAX))
            .next()
            .is_some()
    }
}
