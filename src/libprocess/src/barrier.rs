//! Separates the calls that have arrived from one caller from its later ones, on all of its connections.
//!
//! A connection handles its input in order, so complete calls can wait in its buffer and in the kernel. A [`Barrier`] puts a mark
//! behind the bytes that each connection has received. A connection reads only when it has handled every complete call, so it has
//! reached its mark when it asks for the bytes behind it.

use std::collections::{BTreeMap, HashMap};
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::libc;
use tokio::sync::{OwnedMutexGuard, mpsc};

use crate::node::Node;
use crate::upid::Address;

/// The earlier calls may need a budget that the barrier's owner holds, so the wait for them must end.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// The rounds of the network thread until a new connection has named its caller: notice, accept, register, read.
const ROUNDS: usize = 4;

/// Whose calls a connection carries.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Caller {
    /// Requests with this value in [`stream_header`](crate::http::EndpointOptions::stream_header).
    Stream(Arc<str>),
    /// Messages from this node.
    Node(Address),
}

/// Locked for as long as its barrier exists. Calls pass in the order in which they came.
type Gate = Arc<tokio::sync::Mutex<()>>;

#[derive(Default)]
struct Entry {
    connections: BTreeMap<u64, Arc<Mutex<Progress>>>,
    gates: BTreeMap<u64, Gate>,
}

/// The callers that have a connection or a barrier.
#[derive(Default)]
pub(crate) struct Callers {
    entries: Mutex<HashMap<Caller, Entry>>,
    next_id: AtomicU64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Callers {
    fn change(&self, caller: &Caller, change: impl FnOnce(&mut Entry)) {
        let mut entries = lock(&self.entries);
        let entry = entries.entry(caller.clone()).or_default();
        change(entry);
        if entry.connections.is_empty() && entry.gates.is_empty() {
            entries.remove(caller);
        }
    }
}

/// The caller's later calls wait until this is dropped.
#[must_use]
pub struct Barrier {
    callers: Arc<Callers>,
    caller: Caller,
    id: u64,
    _closed: OwnedMutexGuard<()>,
}

impl Drop for Barrier {
    fn drop(&mut self) {
        self.callers
            .change(&self.caller, |entry| _ = entry.gates.remove(&self.id));
    }
}

impl Node {
    /// Completes when the caller's complete requests are answered, or its complete messages are in their mailbox. It does not wait
    /// for a client that has stopped reading its responses. Run it on the [network thread](Node::network_thread).
    pub async fn barrier(&self, caller: Caller) -> Barrier {
        for _ in 0..ROUNDS {
            tokio::task::yield_now().await;
        }
        let (callers, gate) = (self.inner.callers.clone(), Gate::default());
        let barrier = Barrier {
            id: callers.next_id.fetch_add(1, Ordering::Relaxed),
            _closed: gate.clone().lock_owned().await,
            callers,
            caller,
        };
        let (unreached, mut reached) = mpsc::channel(1);
        barrier.callers.change(&barrier.caller, |entry| {
            entry.gates.insert(barrier.id, gate);
            for connection in entry.connections.values() {
                lock(connection).mark(barrier.id, &unreached);
            }
        });
        drop(unreached);
        if tokio::time::timeout(LONGEST_WAIT, reached.recv())
            .await
            .is_err()
        {
            tracing::warn!(
                "Stopped waiting for a scheduler's earlier calls after {LONGEST_WAIT:?}"
            );
        }
        barrier
    }
}

struct Mark {
    /// The bytes before it that the connection has not read.
    distance: usize,
    _unreached: mpsc::Sender<()>,
}

#[derive(Default)]
struct Progress {
    socket: RawFd,
    caller: Option<Caller>,
    /// At most this many bytes have left the kernel and are not read.
    buffered: usize,
    /// The last read found nothing.
    idle: bool,
    /// The client does not read its responses.
    stalled: bool,
    /// By barrier.
    marks: BTreeMap<u64, Mark>,
}

impl Progress {
    /// With TLS this is more than the bytes that they decrypt to.
    fn bytes_in_kernel(&self) -> usize {
        let mut count: libc::c_int = 0;
        // SAFETY: FIONREAD writes one int, and changes nothing else.
        unsafe { libc::ioctl(self.socket, libc::FIONREAD, &raw mut count) };
        usize::try_from(count).unwrap_or(0)
    }

    fn mark(&mut self, barrier: u64, unreached: &mpsc::Sender<()>) {
        let distance = self.buffered + self.bytes_in_kernel();
        if !self.stalled && (distance > 0 || !self.idle) {
            self.marks.insert(
                barrier,
                Mark {
                    distance,
                    _unreached: unreached.clone(),
                },
            );
        }
    }
}

/// How far one connection has come in its input.
pub(crate) struct Position {
    callers: Arc<Callers>,
    id: u64,
    progress: Arc<Mutex<Progress>>,
}

impl Position {
    /// `socket` must stay open for as long as this exists.
    pub(crate) fn new(callers: &Arc<Callers>, socket: RawFd) -> Self {
        Self {
            callers: callers.clone(),
            id: callers.next_id.fetch_add(1, Ordering::Relaxed),
            progress: Arc::new(Mutex::new(Progress {
                socket,
                ..Progress::default()
            })),
        }
    }

    /// Names the caller of the current call. The previous caller's barriers stop waiting for this connection.
    pub(crate) fn set_caller(&self, caller: Option<Caller>) {
        let mut progress = lock(&self.progress);
        if progress.caller == caller {
            return;
        }
        progress.marks.clear();
        let previous = std::mem::replace(&mut progress.caller, caller.clone());
        drop(progress);
        if let Some(previous) = previous {
            self.callers
                .change(&previous, |entry| _ = entry.connections.remove(&self.id));
        }
        if let Some(caller) = caller {
            self.callers.change(&caller, |entry| {
                _ = entry.connections.insert(self.id, self.progress.clone())
            });
        }
    }

    /// Records that all complete calls are handled. Returns how many bytes the next read may take.
    pub(crate) fn before_read(&self) -> usize {
        let marks = &mut lock(&self.progress).marks;
        marks.retain(|_, mark| mark.distance > 0);
        marks
            .values()
            .map(|mark| mark.distance)
            .min()
            .unwrap_or(usize::MAX)
    }

    /// Records the length of a read, which is 0 if it found nothing, and the bytes that are still buffered.
    pub(crate) fn after_read(&self, count: usize, buffered: usize) {
        let mut progress = lock(&self.progress);
        progress.idle = count == 0;
        progress.buffered = if progress.idle { 0 } else { buffered };
        for mark in progress.marks.values_mut() {
            mark.distance = mark.distance.saturating_sub(count);
        }
        if progress.idle && !progress.marks.is_empty() && progress.bytes_in_kernel() == 0 {
            progress.marks.clear();
        }
    }

    pub(crate) fn set_buffered(&self, buffered: usize) {
        lock(&self.progress).buffered = buffered;
    }

    /// Records whether the socket is too full for a response.
    pub(crate) fn set_stalled(&self, stalled: bool) {
        let mut progress = lock(&self.progress);
        progress.stalled = stalled;
        if stalled {
            progress.marks.clear();
        }
    }

    /// Waits for the barriers that are older than the bytes which were read last.
    pub(crate) async fn pass_barriers(&self) {
        for gate in self.gates_ahead().unwrap_or_default() {
            drop(gate.lock().await);
        }
    }

    fn gates_ahead(&self) -> Option<Vec<Gate>> {
        let (entries, progress) = (lock(&self.callers.entries), lock(&self.progress));
        let gates = &entries.get(progress.caller.as_ref()?)?.gates;
        let first_unreached = progress.marks.keys().next().copied().unwrap_or(u64::MAX);
        Some(
            gates
                .range(..first_unreached)
                .map(|(_, gate)| gate.clone())
                .collect(),
        )
    }
}

impl Drop for Position {
    fn drop(&mut self) {
        self.set_caller(None);
    }
}
