//! Sockets to other nodes: at most one persistent and one temporary socket for each address.
//!
//! A link makes the persistent socket; it stays open, carries every later message, and its end is
//! reported to all who linked anything at that address. A message without it goes over a temporary
//! socket that is shut down as soon as nothing waits. Answers are read and thrown away.
//!
//! Upstream: `SocketManager` in `3rdparty/libprocess/src/process.cpp`.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead as _, AsyncWrite as _, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::message::{BODY_END, COPY_LIMIT, encode, encode_head};
use crate::node::{LinkMode, NodeInner};
use crate::stream::Stream;
use crate::upid::{Address, Upid};

/// How long a socket that was shut down waits for the peer to close it. Closing it ourselves while
/// answers are on their way could destroy what the peer has not read yet.
const LINGER: Duration = Duration::from_secs(30);

/// How long a replaced socket may go on with what it was writing.
const SUPERSEDED: Duration = Duration::from_secs(5);

/// Pieces that are given to the kernel at once.
const SLICES: usize = 64;

pub(crate) struct Outbound {
    max_queue: usize,
    peers: Mutex<HashMap<Address, Peer>>,
    /// The processes that have ever linked: the end of any other needs no look at the peers.
    linkers: Mutex<BTreeSet<String>>,
    idle: Notify,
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
}

struct Socket {
    persistent: bool,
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

/// What waits to be written. Small messages are put together, large bodies stay as they are.
#[derive(Default)]
struct Queue {
    pieces: VecDeque<Bytes>,
    tail: BytesMut,
    /// Bytes that wait, with those which are being written.
    bytes: usize,
    superseded: bool,
    /// Whether something was dropped since the queue was last empty.
    dropping: bool,
}

impl Queue {
    fn push(&mut self, from: &Upid, to: &Upid, name: &str, body: Bytes) {
        let before = self.tail.len();
        if body.len() < COPY_LIMIT {
            encode(from, &to.id, name, &body, &mut self.tail);
            self.bytes += self.tail.len() - before;
        } else {
            encode_head(from, &to.id, name, body.len(), &mut self.tail);
            self.bytes += self.tail.len() - before + body.len() + BODY_END.len();
            self.pieces.push_back(self.tail.split().freeze());
            self.pieces.push_back(body);
            self.tail.extend_from_slice(BODY_END);
        }
        if self.tail.len() >= 256 * 1024 {
            self.pieces.push_back(std::mem::take(&mut self.tail).freeze());
        }
    }

    fn take(&mut self) -> VecDeque<Bytes> {
        if !self.tail.is_empty() {
            self.pieces.push_back(std::mem::take(&mut self.tail).freeze());
        }
        std::mem::take(&mut self.pieces)
    }

    fn is_empty(&self) -> bool {
        self.pieces.is_empty() && self.tail.is_empty()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Socket {
    fn new(persistent: bool) -> Arc<Socket> {
        Arc::new(Socket { persistent, queue: Mutex::default(), wake: Notify::new(), abort: Notify::new() })
    }
}

impl Outbound {
    pub(crate) fn new(max_queue: usize) -> Outbound {
        Outbound { max_queue, peers: Mutex::default(), linkers: Mutex::default(), idle: Notify::new() }
    }

    /// Queues a message on the persistent socket, or else on the temporary one.
    pub(crate) fn send(&self, node: &Arc<NodeInner>, from: &Upid, to: &Upid, name: &str, body: Bytes) -> Option<Wake> {
        let mut peers = lock(&self.peers);
        let peer = peers.entry(to.address).or_default();
        let socket = match (&peer.persistent, &peer.temporary) {
            (Some(socket), _) | (None, Some(socket)) => Arc::clone(socket),
            (None, None) => Arc::clone(peer.temporary.insert(start(node, to.address, false))),
        };
        let mut queue = lock(&socket.queue);
        if queue.bytes.saturating_add(body.len()) > self.max_queue {
            if !queue.dropping {
                tracing::warn!("dropping messages to {}: {} bytes wait already", to.address, queue.bytes);
            }
            queue.dropping = true;
            node.counters().dropped_messages.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        let first = queue.is_empty();
        queue.push(from, to, name, body);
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
            let mut from = lock(&old.queue);
            from.superseded = true;
            let pieces = from.take();
            let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
            from.bytes = from.bytes.saturating_sub(bytes);
            drop(from);
            old.wake.notify_one();
            let mut queue = lock(&fresh.queue);
            queue.bytes += bytes;
            queue.pieces = pieces;
        }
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
        loop {
            let idle = self.idle.notified();
            let busy = lock(&self.peers)
                .values()
                .flat_map(|peer| [&peer.persistent, &peer.temporary])
                .flatten()
                .any(|socket| lock(&socket.queue).bytes > 0);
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
        sockets.map(|socket| lock(&socket.queue).bytes).sum()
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

    /// Gives up a temporary socket on which nothing waits.
    fn release(&self, address: Address, socket: &Arc<Socket>) -> bool {
        let mut peers = lock(&self.peers);
        if !lock(&socket.queue).is_empty() {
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

    /// A socket has ended: what waited on it is dropped, and linkers are told if it was persistent.
    fn ended(&self, node: &NodeInner, address: Address, socket: &Arc<Socket>) {
        let mut links = HashMap::new();
        let mut peers = lock(&self.peers);
        if let Some(peer) = peers.get_mut(&address) {
            peer.temporary.take_if(|current| Arc::ptr_eq(current, socket));
            if peer.persistent.take_if(|current| Arc::ptr_eq(current, socket)).is_some() {
                links = std::mem::take(&mut peer.links);
            }
            if peer.is_unused() {
                peers.remove(&address);
            }
        }
        drop(peers);
        let mut queue = lock(&socket.queue);
        let dropped = queue.take();
        if !dropped.is_empty() {
            tracing::warn!("dropped {} bytes of messages to {address}", queue.bytes);
        }
        queue.bytes = 0;
        drop(queue);
        self.idle.notify_waiters();
        for (upid, linkers) in links {
            for linker in linkers {
                node.report_exit(linker, upid.clone());
            }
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
            result = run(&node, address, &task) => result,
            _ = stop.wait_for(|stop| *stop) => Ok(()),
            () = task.abort.notified() => Ok(()),
        };
        match result {
            Ok(()) => {}
            Err(error) if task.persistent => tracing::info!("link to {address} ended: {error}"),
            Err(error) => tracing::warn!("failed to send to {address}: {error}"),
        }
        node.outbound.ended(&node, address, &task);
    });
    socket
}

async fn run(node: &Arc<NodeInner>, address: Address, socket: &Arc<Socket>) -> io::Result<()> {
    let mut stream = match &node.tls {
        // Boxed, so that established connections do not keep the memory.
        Some(tls) => Box::pin(tls.connect(SocketAddr::from(address), None)).await?,
        None => TcpStream::connect(SocketAddr::from(address)).await?.into(),
    };
    stream.disable_nagle();
    loop {
        let (mut batch, superseded) = {
            let mut queue = lock(&socket.queue);
            (queue.take(), queue.superseded)
        };
        if !batch.is_empty() {
            write(node, &mut stream, socket, &mut batch).await?;
        } else if superseded || (!socket.persistent && node.outbound.release(address, socket)) {
            return finish(stream).await;
        } else {
            tokio::select! {
                () = socket.wake.notified() => {}
                error = poll_fn(|cx| discard(&mut stream, cx)) => return Err(error),
            }
        }
    }
}

/// Ends our half and waits for the peer to end its own.
async fn finish(mut stream: Stream) -> io::Result<()> {
    let closed = async {
        stream.shutdown().await?;
        poll_fn(|cx| discard(&mut stream, cx)).await;
        Ok(())
    };
    tokio::time::timeout(LINGER, closed).await.unwrap_or(Ok(()))
}

/// Writes all pieces while answers are thrown away.
async fn write(node: &NodeInner, stream: &mut Stream, socket: &Socket, batch: &mut VecDeque<Bytes>) -> io::Result<()> {
    while !batch.is_empty() {
        let mut accepted = None;
        let written = poll_fn(|cx| {
            let written = write_some(stream, batch, &mut accepted, cx)?;
            match discard(stream, cx) {
                Poll::Ready(error) => Poll::Ready(Err(error)),
                Poll::Pending => written.map(Ok),
            }
        });
        let count = tokio::select! {
            biased;
            count = written => count?,
            () = superseded(socket) => return Err(io::ErrorKind::TimedOut.into()),
        };
        let mut queue = lock(&socket.queue);
        queue.bytes = queue.bytes.saturating_sub(count);
        if queue.bytes == 0 {
            queue.dropping = false;
            node.outbound.idle.notify_waiters();
        }
    }
    Ok(())
}

/// Completes when a socket that was replaced has had its time.
async fn superseded(socket: &Socket) {
    while !lock(&socket.queue).superseded {
        socket.wake.notified().await;
    }
    tokio::time::sleep(SUPERSEDED).await;
}

/// Gives the first bytes of the batch to the kernel, and returns their number. `accepted` keeps it while the stream is flushed.
fn write_some(stream: &mut Stream, batch: &mut VecDeque<Bytes>, accepted: &mut Option<usize>, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
    if accepted.is_none() {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut used = 0;
        for (slice, piece) in slices.iter_mut().zip(batch.iter()) {
            *slice = IoSlice::new(piece);
            used += 1;
        }
        let count = ready!(Pin::new(&mut *stream).poll_write_vectored(cx, slices.get(..used).unwrap_or_default()))?;
        advance(batch, count);
        *accepted = Some(count);
    }
    Pin::new(stream).poll_flush(cx).map_ok(|()| accepted.unwrap_or_default())
}

fn advance(batch: &mut VecDeque<Bytes>, mut left: usize) {
    while left > 0 {
        let Some(piece) = batch.front_mut() else { break };
        let step = left.min(piece.len());
        piece.advance(step);
        left -= step;
        if piece.is_empty() {
            batch.pop_front();
        }
    }
}

/// Throws answers away until the connection ends, and returns the cause.
fn discard(stream: &mut Stream, cx: &mut Context<'_>) -> Poll<io::Error> {
    let mut bytes = [const { MaybeUninit::uninit() }; 8192];
    loop {
        let mut answers = ReadBuf::uninit(&mut bytes);
        if let Err(error) = ready!(Pin::new(&mut *stream).poll_read(cx, &mut answers)) {
            return Poll::Ready(error);
        }
        if answers.filled().is_empty() {
            return Poll::Ready(io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection"));
        }
    }
}
