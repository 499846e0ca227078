//! Sockets to other nodes: at most one persistent and one temporary socket for each address.
//!
//! A link makes the persistent socket; it stays open, carries every later message, and its end is
//! reported to all who linked anything at that address. A message without it goes over a temporary
//! socket that is shut down as soon as nothing waits. A persistent socket can outlive its TCP [`connection`].
//!
//! Upstream: `SocketManager` in `3rdparty/libprocess/src/process.cpp`.

mod batch;
mod connection;
mod dial;
mod replaced;
mod responses;

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::{Notify, Semaphore, oneshot};

use self::batch::Batch;
use crate::link::{Receiver, SLOW_DIAL};
use crate::node::{LinkMode, NodeInner};
use crate::tag::Tag;
use crate::tls::is_certificate_alert;
use crate::upid::{Address, Upid};

/// The name and sender of the message that tests a new connection. Recipients ignore unknown messages.
pub(crate) const PROBE: &str = "__probe__";

/// Concurrent extra attempts to reach silent peers. This bounds the cost of a large partition.
const ATTEMPTS: usize = 512;

/// When [`Node::reset`](crate::Node::reset) closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    /// If the peer's machine has not received everything. Otherwise the connection stays, and with it the order of messages.
    IfPending,
    /// In any case.
    Always,
}

pub(crate) struct Outbound {
    max_queue: usize,
    peers: Mutex<HashMap<Address, Peer>>,
    /// The processes that have ever linked: the end of any other needs no look at the peers.
    linkers: Mutex<BTreeSet<String>>,
    idle: Notify,
    attempts: Semaphore,
}

#[derive(Default)]
struct Peer {
    persistent: Option<Arc<Socket>>,
    temporary: Option<Arc<Socket>>,
    /// Who linked what at this address.
    links: HashMap<Upid, Vec<String>>,
}

impl Peer {
    fn is_unused(&self) -> bool {
        self.persistent.is_none() && self.temporary.is_none() && self.links.is_empty()
    }

    /// Ends a temporary socket that is still opening, because a new link could overtake it. Returns
    /// the messages for the link to send first. After a slow dial there are none: they may be for
    /// an earlier process at the address.
    fn cancel_temporary(&mut self, address: Address) -> Option<Batch> {
        let socket = self.temporary.clone()?;
        let mut queue = lock(&socket.queue);
        if queue.has_written {
            return None;
        }

        let waiting = std::mem::take(&mut queue.waiting);
        self.temporary = None;
        socket.abort.notify_one();

        if socket.created_at.elapsed() >= SLOW_DIAL {
            let bytes = waiting.bytes;
            tracing::warn!("Dropped {bytes} bytes of messages to {address} that predate its link");
            return None;
        }
        Some(waiting)
    }

    /// Moves the messages that outlive a broken link to a temporary socket.
    fn forward_queue(&mut self, node: &Arc<NodeInner>, address: Address, broken: &Socket) {
        let mut queue = lock(&broken.queue);
        if queue.outlives_link && !queue.waiting.is_empty() {
            let temporary = self.temporary.insert(start(node, address, false));
            temporary.request(|fresh| fresh.waiting = std::mem::take(&mut queue.waiting));
        }
    }
}

struct Socket {
    persistent: bool,
    created_at: Instant,
    queue: Mutex<Queue>,
    wake: Notify,
    /// Closes the socket at once, whatever it is doing.
    abort: Notify,
}

/// Tells a socket that there is something to write, when it is dropped.
pub(crate) struct Wake(Arc<Socket>);

impl Drop for Wake {
    fn drop(&mut self) {
        self.0.wake.notify_one();
    }
}

/// What waits to be written, and requests to the socket's task.
#[derive(Default)]
struct Queue {
    waiting: Batch,
    /// Bytes that the task has taken and not written yet.
    writing: usize,
    /// Whether the task has ever taken a message.
    has_written: bool,
    superseded: Option<Instant>,
    reset: Option<Reset>,
    renewed: bool,
    /// The program is about to exit, so even a stalled connection gets what waits.
    flushed: bool,
    /// See [`crate::link::NotResumed::forwards_queue`].
    outlives_link: bool,
    /// Whether something was dropped since the queue was last empty.
    dropping: bool,
    /// See [`crate::link::Link::knows_peer`].
    knows_peer: bool,
    /// Each holds a registration back until it is dropped. See [`Outbound::verify_peer`].
    registrations: Vec<oneshot::Sender<()>>,
}

impl Queue {
    fn forget_peer(&mut self) {
        self.knows_peer = false;
        self.registrations.clear();
    }

    fn bytes(&self) -> usize {
        self.waiting.bytes + self.writing
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Socket {
    fn new(persistent: bool) -> Arc<Socket> {
        Arc::new(Socket {
            persistent,
            created_at: Instant::now(),
            queue: Mutex::default(),
            wake: Notify::new(),
            abort: Notify::new(),
        })
    }

    fn request(&self, change: impl FnOnce(&mut Queue)) {
        change(&mut lock(&self.queue));
        self.wake.notify_one();
    }
}

impl Outbound {
    pub(crate) fn new(max_queue: usize) -> Outbound {
        Outbound { max_queue, peers: Mutex::default(), linkers: Mutex::default(), idle: Notify::new(), attempts: Semaphore::new(ATTEMPTS) }
    }

    /// Queues a message on the persistent socket, or else on the temporary one.
    pub(crate) fn send(&self, node: &Arc<NodeInner>, from: &Upid, to: &Upid, name: &str, tag: Option<Tag>, body: Bytes) -> Option<Wake> {
        let mut peers = lock(&self.peers);
        let peer = peers.entry(to.address).or_default();
        let socket = match (&peer.persistent, &peer.temporary) {
            (Some(socket), _) | (None, Some(socket)) => Arc::clone(socket),
            (None, None) => Arc::clone(peer.temporary.insert(start(node, to.address, false))),
        };
        let mut queue = lock(&socket.queue);
        if queue.bytes().saturating_add(body.len()) > self.max_queue {
            if !queue.dropping {
                tracing::warn!("dropping messages to {}: {} bytes wait already", to.address, queue.bytes());
            }
            queue.dropping = true;
            node.counters().dropped_messages.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        let first = queue.waiting.is_empty();
        queue.waiting.push(from, to, name, tag, body);
        drop(queue);
        drop(peers);
        first.then(|| Wake(socket))
    }

    /// Registers a link and sees to it that there is a persistent socket.
    pub(crate) fn link(&self, node: &Arc<NodeInner>, linker: &str, to: &Upid, mode: LinkMode) {
        let mut peers = lock(&self.peers);
        let peer = peers.entry(to.address).or_default();
        lock(&self.linkers).insert(linker.to_owned());
        let linkers = peer.links.entry(to.clone()).or_insert_with(|| Vec::with_capacity(1));
        if !linkers.iter().any(|known| known == linker) {
            linkers.push(linker.to_owned());
        }
        if peer.persistent.is_some() && mode == LinkMode::Reuse {
            return;
        }
        let fresh = start(node, to.address, true);
        if let Some(old) = peer.persistent.replace(Arc::clone(&fresh)) {
            old.request(|old| {
                old.superseded = Some(Instant::now());
                fresh.request(|fresh| fresh.waiting = std::mem::take(&mut old.waiting));
            });
        } else if let Some(waiting) = peer.cancel_temporary(to.address) {
            fresh.request(|fresh| fresh.waiting = waiting);
        }
    }

    /// Probes which process has this address, if there is a link that could tell. The receiver
    /// completes after that, and after the exit of an earlier process has been reported.
    pub(crate) fn verify_peer(&self, address: Address) -> Option<oneshot::Receiver<()>> {
        let peers = lock(&self.peers);
        let socket = peers.get(&address)?.persistent.as_ref()?;
        let mut queue = lock(&socket.queue);
        if !queue.knows_peer {
            return None;
        }

        let (sender, receiver) = oneshot::channel();
        queue.registrations.push(sender);
        socket.wake.notify_one();
        Some(receiver)
    }

    pub(crate) fn renew(&self, to: &Upid) {
        let peers = lock(&self.peers);
        let linked = peers.get(&to.address).filter(|peer| peer.links.contains_key(to));
        if let Some(socket) = linked.and_then(|peer| peer.persistent.as_ref()) {
            // The next message or check wakes the task.
            lock(&socket.queue).renewed = true;
        }
    }

    pub(crate) fn reset(&self, address: Address, when: Reset) {
        let mut peers = lock(&self.peers);
        let Some(peer) = peers.get_mut(&address).filter(|peer| self.lasting_links(peer).next().is_none()) else { return };
        if let Some(socket) = peer.temporary.take() {
            socket.abort.notify_one();
        }
        if let Some(socket) = &peer.persistent {
            socket.request(|queue| (queue.waiting, queue.reset) = (Batch::default(), Some(when)));
        }
    }

    /// The linked processes of a peer, without those that only have a `HeldLink`.
    fn lasting_links<'a>(&'a self, peer: &'a Peer) -> impl Iterator<Item = &'a Upid> {
        let lasting = lock(&self.linkers);
        peer.links.iter().filter(move |(_, linkers)| linkers.iter().any(|linker| lasting.contains(linker))).map(|(to, _)| to)
    }

    fn linked_processes(&self, address: Address) -> Vec<String> {
        lock(&self.peers).get(&address).into_iter().flat_map(|peer| self.lasting_links(peer)).map(|to| to.id.clone()).collect()
    }

    fn receiver(&self, address: Address) -> Receiver {
        if self.linked_processes(address).iter().any(|id| id == "master") { Receiver::Master } else { Receiver::Other }
    }

    pub(crate) fn has_link(&self, linker: &str, to: &Upid) -> bool {
        lock(&self.peers).get(&to.address).and_then(|peer| peer.links.get(to)).into_iter().flatten().any(|known| known == linker)
    }

    pub(crate) fn links_of(&self, linker: &str) -> Vec<Upid> {
        let peers = lock(&self.peers);
        let links = peers.values().flat_map(|peer| &peer.links);
        links.filter(|(_, linkers)| linkers.iter().any(|known| known == linker)).map(|(to, _)| to.clone()).collect()
    }

    /// Lets the links of a process outlast it, until [`Outbound::unlink`].
    pub(crate) fn keep_links(&self, linker: &str) {
        lock(&self.linkers).remove(linker);
    }

    /// Ends one link, and with the last one at its address the persistent socket.
    pub(crate) fn unlink(&self, linker: &str, to: &Upid) {
        let mut peers = lock(&self.peers);
        let Some(peer) = peers.get_mut(&to.address) else { return };
        let Some(linkers) = peer.links.get_mut(to) else { return };
        linkers.retain(|known| known != linker);
        if linkers.is_empty() {
            peer.links.remove(to);
        }
        if let Some(socket) = peer.persistent.take_if(|_| peer.links.is_empty()) {
            socket.abort.notify_one();
        }
    }

    /// Whether a process of this node has a link to one at this address.
    pub(crate) fn is_linked(&self, address: Address) -> bool {
        lock(&self.peers).get(&address).is_some_and(|peer| !peer.links.is_empty())
    }

    /// Forgets the links of a process that has ended.
    pub(crate) fn forget(&self, linker: &str) {
        if !lock(&self.linkers).remove(linker) {
            return;
        }
        for peer in lock(&self.peers).values_mut() {
            peer.links.retain(|_, linkers| {
                linkers.retain(|known| known != linker);
                !linkers.is_empty()
            });
        }
    }

    /// Waits until no socket has anything to write.
    pub(crate) async fn flush(&self) {
        for socket in lock(&self.peers).values().filter_map(|peer| peer.persistent.as_ref()) {
            socket.request(|queue| queue.flushed = !queue.waiting.is_empty());
        }
        loop {
            let idle = self.idle.notified();
            let busy = lock(&self.peers)
                .values()
                .flat_map(|peer| [&peer.persistent, &peer.temporary])
                .flatten()
                .any(|socket| lock(&socket.queue).bytes() > 0);
            if !busy {
                return;
            }
            // The timeout only covers a notification that came before we waited for it.
            let _ = tokio::time::timeout(Duration::from_millis(50), idle).await;
        }
    }

    /// The bytes that wait for this address.
    pub(crate) fn unwritten(&self, address: Address) -> usize {
        let peers = lock(&self.peers);
        let sockets = peers.get(&address).into_iter().flat_map(|peer| [&peer.persistent, &peer.temporary]).flatten();
        sockets.map(|socket| lock(&socket.queue).bytes()).sum()
    }

    /// Waits until fewer than this many bytes wait for this address.
    pub(crate) async fn drained(&self, address: Address, below: usize) {
        loop {
            let idle = self.idle.notified();
            if self.unwritten(address) < below {
                return;
            }
            // Only an empty queue is announced.
            let _ = tokio::time::timeout(Duration::from_millis(50), idle).await;
        }
    }

    /// The kernel has accepted so many bytes.
    fn written(&self, socket: &Socket, count: usize) {
        let mut queue = lock(&socket.queue);
        queue.writing = queue.writing.saturating_sub(count);
        if count > 0 && queue.bytes() == 0 {
            queue.dropping = false;
            self.idle.notify_waiters();
        }
    }

    /// Gives up a temporary socket on which nothing waits.
    fn release(&self, address: Address, socket: &Arc<Socket>) -> bool {
        let mut peers = lock(&self.peers);
        if !lock(&socket.queue).waiting.is_empty() {
            return false;
        }
        if let Some(peer) = peers.get_mut(&address) {
            peer.temporary.take_if(|current| Arc::ptr_eq(current, socket));
            if peer.is_unused() {
                peers.remove(&address);
            }
        }
        true
    }

    /// Reports an exit to the linkers although their link continues, so that they make up for a lost message.
    fn report_loss(&self, node: &NodeInner, address: Address) {
        let links = lock(&self.peers).get(&address).map(|peer| peer.links.clone());
        report_exits(node, links.unwrap_or_default());
    }

    /// A socket has ended: what waited on it is dropped or passed on, and linkers are told if it was persistent.
    fn ended(&self, node: &Arc<NodeInner>, address: Address, socket: &Arc<Socket>, error: Option<std::io::Error>) {
        let mut links = HashMap::new();
        let mut peers = lock(&self.peers);
        if let Some(peer) = peers.get_mut(&address) {
            peer.temporary.take_if(|current| Arc::ptr_eq(current, socket));
            if peer.persistent.take_if(|current| Arc::ptr_eq(current, socket)).is_some() {
                links = std::mem::take(&mut peer.links);
                peer.forward_queue(node, address, socket);
            }
            if peer.is_unused() {
                peers.remove(&address);
            }
        }
        drop(peers);
        let dropped = std::mem::take(&mut *lock(&socket.queue));
        if !dropped.waiting.is_empty() {
            tracing::warn!("dropped {} bytes of messages to {address}", dropped.bytes());
        }
        self.idle.notify_waiters();
        match error.filter(|error| !dropped.has_written || is_certificate_alert(error)) {
            Some(error) => report_unreached(node, links, &error.to_string()),
            None => report_exits(node, links),
        }

        // A successor's registration must follow the exits.
        drop(dropped.registrations);
    }
}

fn report_exits(node: &NodeInner, links: HashMap<Upid, Vec<String>>) {
    for (upid, linkers) in links {
        for linker in linkers {
            node.report_exit(linker, upid.clone());
        }
    }
}

fn report_unreached(node: &NodeInner, links: HashMap<Upid, Vec<String>>, reason: &str) {
    for (upid, linkers) in links {
        for linker in linkers {
            node.report_unreached(linker, upid.clone(), reason);
        }
    }
}

/// Makes a socket and the task that dials, writes and watches it.
fn start(node: &Arc<NodeInner>, address: Address, persistent: bool) -> Arc<Socket> {
    let socket = Socket::new(persistent);
    let (node, task) = (Arc::clone(node), Arc::clone(&socket));
    node.reading.clone().spawn(async move {
        let mut stop = node.stop.subscribe();
        let result = tokio::select! {
            result = connection::run(&node, address, &task) => result,
            _ = stop.wait_for(|stop| *stop) => Ok(()),
            () = task.abort.notified() => Ok(()),
        };
        match &result {
            Ok(()) => {}
            Err(error) if task.persistent => tracing::info!("link to {address} ended: {error}"),
            Err(error) => tracing::warn!("failed to send to {address}: {error}"),
        }
        node.outbound.ended(&node, address, &task, result.err());
    });
    socket
}
