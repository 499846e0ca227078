//! Connections that can be closed when descriptors run short: those that have said nothing, or only GET.
//!
//! Peers take the end of any other connection for the death of this node, and may end tasks over it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

/// So many are never closed.
const KEPT: usize = 32;

/// At most so many of the newest are passed over: they may be about to speak.
const NEWEST: usize = 256;

/// Closed for each new connection, since what comes by that may need descriptors, too.
const AT_ONCE: usize = 4;

const SILENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Table {
    /// By age.
    connections: BTreeMap<u64, Arc<Notify>>,
    count: u64,
    logged: Option<Instant>,
}

/// The spare connections of one listener.
#[derive(Clone, Default)]
pub(crate) struct Spares(Arc<Mutex<Table>>);

/// A place in the table, until it is dropped.
struct Place(Spares, u64);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.table().connections.remove(&self.1);
    }
}

tokio::task_local! {
    static PLACE: std::cell::Cell<Option<Place>>;
    static CLOSE: Arc<Notify>;
}

/// Closes the connection that the calling task serves, whether it is spare or not.
pub(crate) fn close_signal() -> Option<Arc<Notify>> {
    CLOSE.try_with(Arc::clone).ok()
}

/// The connection that the calling task serves must stay open.
pub(crate) fn keep() {
    // Local sockets have no place.
    let _ = PLACE.try_with(std::cell::Cell::take);
}

impl Spares {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Serves a connection to its end, or until its descriptor is needed.
    pub(crate) async fn serve(self, connection: impl Future<Output = ()>) {
        let closed = Arc::new(Notify::new());
        let number = {
            let mut table = self.table();
            table.count += 1;
            let number = table.count;
            table.connections.insert(number, Arc::clone(&closed));
            number
        };
        let connection = CLOSE.scope(Arc::clone(&closed), connection);
        tokio::select! {
            biased;
            () = closed.notified() => {}
            () = PLACE.scope(Some(Place(self, number)).into(), connection) => {}
        }
    }

    /// Closes some, but not the oldest: those were there before the shortage.
    pub(crate) fn close_some(&self) {
        let mut table = self.table();
        let count = table.connections.len();
        if count <= KEPT {
            return;
        }
        let numbers = table.connections.keys().rev().skip(NEWEST.min(count / 2));
        for number in numbers.take(AT_ONCE).copied().collect::<Vec<_>>() {
            table
                .connections
                .remove(&number)
                .inspect(|closed| closed.notify_one());
        }
        if table.logged.is_none_or(|at| at.elapsed() >= SILENCE) {
            table.logged = Some(Instant::now());
            tracing::warn!(
                "Too many open files: closing some of {count} connections that are silent or only read; raise the hard limit"
            );
        }
    }
}
