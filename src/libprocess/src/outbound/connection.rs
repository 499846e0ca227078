//! The task of a [`Socket`]: it opens, writes, watches and replaces the TCP connection.
//!
//! ```text
//! dialing --> open --(reset)--> closed --(a message)--> dialing
//!             |  ^
//!             v  |
//!           resuming --> ended        after an error, or a close by the peer
//! ```
//!
//! While it is open, a [`Link`] decides when to write, probe, replace and resume.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::mem::{MaybeUninit, take};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead as _, AsyncWrite as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::batch::{Copies, advance};
use super::dial::{self, Probed};
use super::replaced::Replaced;
use super::responses::Responses;
use super::{PROBE, Reset, Socket, lock};
use crate::link::{
    CHECK_INTERVAL, CONNECT_TIMEOUT, Check, Link, NotResumed, OtherProcess, PROBE_TIMEOUT,
    Position, Receiver, Replacement, Tcp,
};
use crate::node::NodeInner;
use crate::stream::Stream;
use crate::tcp::{self, Progress};
use crate::upid::Address;

/// After a probe has timed out. It allows as slow a TLS handshake as a new link does.
const SLOW_PROBE_TIMEOUT: Duration = Duration::from_secs(40);

/// How long a socket that was shut down waits for the peer to close it. Closing it ourselves while
/// answers are on their way could destroy what the peer has not read yet.
const LINGER: Duration = Duration::from_secs(30);

/// How long a superseded socket may go on with what it was writing.
const SUPERSEDED: Duration = Duration::from_secs(5);

/// Pieces that are given to the kernel at once.
const SLICES: usize = 64;

/// Returns when the socket has ended.
pub(super) async fn run(
    node: &Arc<NodeInner>,
    address: Address,
    socket: &Arc<Socket>,
) -> io::Result<()> {
    let mut was_reset = false;
    loop {
        while was_reset && lock(&socket.queue).waiting.is_empty() {
            socket.wake.notified().await;
        }
        let dialed_at = node.sessions.uptime();
        // Boxed, so that established connections do not keep the memory.
        if let Some(stream) = Box::pin(open(node, address, socket, was_reset)).await? {
            let mut connection = Connection::new(node, stream, dialed_at);
            let end = loop {
                match connection.serve(node, address, socket).await {
                    Ok(end) => break end,
                    Err(cause) => Box::pin(connection.resume(node, address, socket, cause)).await?,
                }
            };

            lock(&socket.queue).forget_peer();
            if end == End::Finished {
                return Box::pin(connection.finish()).await;
            }
            tcp::reset_on_close(connection.stream.socket());
        }
        lock(&socket.queue).writing = 0;
        was_reset = true;
    }
}

/// `None` if a reset interrupts it.
async fn open(
    node: &NodeInner,
    address: Address,
    socket: &Socket,
    was_reset: bool,
) -> io::Result<Option<Stream>> {
    let reset = async {
        while lock(&socket.queue).reset.take().is_none() {
            socket.wake.notified().await;
        }
    };
    tokio::select! {
        biased;
        () = reset => Ok(None),
        stream = dial::connect(node, address), if !was_reset => stream.map(Some),
        stream = dial::reconnect(node, address), if was_reset => stream.map(Some),
    }
}

#[derive(PartialEq, Eq)]
enum End {
    Finished,
    Reset,
}

type Attempt = Pin<Box<dyn Future<Output = Option<Probed>> + Send>>;

struct Connection {
    link: Link,
    stream: Stream,
    unwritten: VecDeque<Bytes>,
    /// Bytes that the stream has accepted and is still flushing.
    flushing: Option<usize>,
    copies: Copies,
    responses: Responses,
    replaced: Replaced,
    /// When the stream was opened, or last had all its messages answered.
    peer_alive_at: Duration,
    is_finished: bool,
}

impl Connection {
    fn new(node: &NodeInner, stream: Stream, dialed_at: Duration) -> Self {
        let link = Link::new(dialed_at, node.sessions.uptime());
        let mut unwritten = VecDeque::new();
        if link.is_identifying() {
            let mut probe = BytesMut::new();
            dial::encode_probe(node, PROBE, None, &mut probe);
            unwritten.push_back(probe.freeze());
        }
        Self {
            link,
            stream,
            unwritten,
            flushing: None,
            copies: Copies::default(),
            responses: Responses::new(),
            replaced: Replaced::default(),
            peer_alive_at: node.sessions.uptime(),
            is_finished: false,
        }
    }

    fn is_writing(&self) -> bool {
        !self.unwritten.is_empty() || self.flushing.is_some()
    }

    fn tcp(&self) -> Tcp {
        let progress = Progress::of(self.stream.socket());
        Tcp {
            timeouts: progress.timeouts(),
            is_pending: progress.is_pending(),
        }
    }

    async fn serve(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        socket: &Arc<Socket>,
    ) -> io::Result<End> {
        let mut attempt = None;
        let mut verification: Option<Attempt> = None;
        let mut next_check = None;
        loop {
            if let Some(end) = self.follow_queue(socket) {
                return Ok(end);
            }
            if verification.is_none() && !lock(&socket.queue).registrations.is_empty() {
                verification = Some(Box::pin(dial::identify(Arc::clone(node), address)));
            }
            self.copies.keep_last(self.link.kept_size());
            if (socket.persistent && self.is_writing()) || self.link.is_identifying() {
                next_check.get_or_insert_with(|| Instant::now() + CHECK_INTERVAL);
            } else if !socket.persistent
                && !self.is_writing()
                && node.outbound.release(address, socket)
            {
                return Ok(End::Finished);
            }
            tokio::select! {
                biased;
                written = poll_fn(|cx| self.poll_transfer(cx)) => {
                    node.outbound.written(socket, written?);
                    if !self.link.awaits_answer() {
                        next_check = None;
                        self.peer_alive_at = node.sessions.uptime();
                    }
                }
                () = until(next_check) => {
                    let check = self.link.check(node.sessions.uptime(), self.tcp());
                    next_check = (check != Check::Idle).then(|| Instant::now() + CHECK_INTERVAL);
                    if let Check::Probe(position) = check {
                        let node = Arc::clone(node);
                        let even_if_removed = self.link.probes_removed_peer();
                        let probe = async move { dial::probe(&node, address, position, even_if_removed).await };
                        attempt = Some(Box::pin(probe) as Attempt);
                    }
                }
                probed = outcome(&mut attempt) => {
                    attempt = None;
                    // A reset that was requested meanwhile must not be preceded by copies of the messages.
                    if let Some(end) = self.follow_queue(socket) {
                        return Ok(end);
                    }
                    self.follow_probe(node, address, socket, probed)?;
                }
                probed = outcome(&mut verification) => {
                    verification = None;
                    if let Some(probed) = probed {
                        self.link.verify_peer(probed.reply).map_err(io::Error::other)?;
                    }
                    lock(&socket.queue).registrations.clear();
                }
                () = socket.wake.notified() => {}
            }
        }
    }

    /// Continues the session on a new connection, or fails with the reason why the link is broken.
    async fn resume(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        socket: &Socket,
        cause: io::Error,
    ) -> io::Result<()> {
        let inner = cause.get_ref();
        let is_successor = inner.is_some_and(|inner| inner.is::<OtherProcess>());
        if is_successor || lock(&socket.queue).superseded.is_some() {
            return Err(cause);
        }
        let Some(position) = self.link.interrupt(node.sessions.uptime()) else {
            return Err(cause);
        };

        {
            let mut queue = lock(&socket.queue);
            queue.knows_peer = true;
            // A program that is about to exit waits for these messages.
            queue.writing = self.link.kept_size();
        }

        let to = node.outbound.receiver(address);
        match self.find_session(node, address, position, to).await {
            Ok((probed, replacement)) => {
                tracing::info!("Resumed the link to {address} on a new connection: {cause}");
                self.switch(node, address, socket, probed, &replacement);
                Ok(())
            }
            Err(why) => {
                lock(&socket.queue).outlives_link = why.forwards_queue(to);
                Err(io::Error::new(cause.kind(), format!("{cause}, and {why}")))
            }
        }
    }

    /// Probes new connections for as long as the link says.
    async fn find_session(
        &mut self,
        node: &NodeInner,
        address: Address,
        position: Position,
        to: Receiver,
    ) -> Result<(Probed, Replacement), NotResumed> {
        let mut connect_timeout = CONNECT_TIMEOUT;
        let mut probe_timeout = PROBE_TIMEOUT;
        loop {
            let began = Instant::now();
            let attempt = dial::probe_promptly(
                node,
                address,
                Some(position),
                connect_timeout,
                probe_timeout,
            );
            let failure = match attempt.await {
                Ok(probed) => {
                    let replacement = self.link.resume(node.sessions.uptime(), probed.reply)?;
                    return Ok((probed, replacement));
                }
                Err(failure) => failure,
            };

            // Every handshake may be this slow, for example while a name server is down.
            if began.elapsed() >= probe_timeout {
                probe_timeout = SLOW_PROBE_TIMEOUT;
            }

            let retry = self.link.retry(node.sessions.uptime(), failure, to);
            let retry = retry.ok_or(NotResumed::NoAnswer)?;
            connect_timeout = retry.connect_timeout;
            sleep(retry.pause).await;
        }
    }

    /// Carries out the queue's requests, and takes its messages if they can be written.
    fn follow_queue(&mut self, socket: &Socket) -> Option<End> {
        let mut queue = lock(&socket.queue);
        queue.knows_peer = self.link.knows_peer();
        if let Some(reset) = queue.reset.take()
            && (reset == Reset::Always || self.is_writing() || self.tcp().is_pending)
        {
            return Some(End::Reset);
        }
        if take(&mut queue.renewed) {
            self.link.renew();
            self.replaced = Replaced::default();
        }
        if !self.is_writing()
            && !queue.waiting.is_empty()
            && (take(&mut queue.flushed) || self.link.may_write())
        {
            queue.writing = queue.waiting.bytes;
            queue.has_written = true;
            let (messages, pieces) = self.copies.add(take(&mut queue.waiting));
            self.link.write(messages);
            self.unwritten = pieces;
        }
        let superseded = queue.superseded?;
        (!self.is_writing() || superseded.elapsed() > SUPERSEDED).then_some(End::Finished)
    }

    /// Switches to the probed connection if the link says so.
    fn follow_probe(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        socket: &Socket,
        probed: Option<Probed>,
    ) -> io::Result<()> {
        let reply = probed.as_ref().map(|probed| probed.reply);
        let queued = lock(&socket.queue).waiting.strictest();
        let decision = self
            .link
            .probed(node.sessions.uptime(), self.tcp(), reply, queued);
        let (Some(replacement), Some(probed)) = (decision.map_err(io::Error::other)?, probed)
        else {
            return Ok(());
        };
        tracing::info!("Replacing the stalled connection to {address}");
        self.switch(node, address, socket, probed, &replacement);
        Ok(())
    }

    fn switch(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        socket: &Socket,
        probed: Probed,
        replacement: &Replacement,
    ) {
        let old = std::mem::replace(&mut self.stream, probed.stream);
        tcp::reset_on_close(old.socket());
        if replacement.watch_old_socket {
            self.replaced
                .watch(Arc::clone(node), address, old, self.peer_alive_at);
        }
        self.peer_alive_at = node.sessions.uptime();
        self.responses = probed.responses;
        self.flushing = None;
        self.unwritten = self.copies.retain(&replacement.messages);
        lock(&socket.queue).writing = self.link.kept_size();
        if replacement.report_loss {
            node.outbound.report_loss(node, address);
        }
    }

    /// Ready with the number of bytes that were written, or with 0 when the last answer has arrived.
    fn poll_transfer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.replaced.poll(cx)?;
        let written = if self.is_writing() {
            self.poll_write(cx)
                .map_err(|error| self.stream.explain_write_error(error))?
        } else {
            Poll::Pending
        };
        let awaited = self.link.awaits_answer();
        match self.poll_answers(cx) {
            Poll::Ready(error) => Poll::Ready(Err(error)),
            Poll::Pending if written.is_pending() && awaited && !self.link.awaits_answer() => {
                Poll::Ready(Ok(0))
            }
            Poll::Pending => written.map(Ok),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.flushing.is_none() {
            let mut slices = [IoSlice::new(&[]); SLICES];
            for (slice, piece) in slices.iter_mut().zip(&self.unwritten) {
                *slice = IoSlice::new(piece);
            }
            let used = slices.get(..self.unwritten.len()).unwrap_or(&slices);
            let count = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, used))?;
            advance(&mut self.unwritten, count, |_, _| {});
            if self.unwritten.is_empty() {
                self.unwritten = VecDeque::new();
            }
            self.flushing = Some(count);
        }
        Pin::new(&mut self.stream)
            .poll_flush(cx)
            .map_ok(|()| self.flushing.take().unwrap_or_default())
    }

    /// Counts answers until the connection ends, and returns the cause.
    fn poll_answers(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let mut bytes = [const { MaybeUninit::uninit() }; 8192];
        loop {
            let mut read = ReadBuf::uninit(&mut bytes);
            if let Err(error) = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read)) {
                return Poll::Ready(error);
            }
            if read.filled().is_empty() {
                return Poll::Ready(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the peer closed the connection",
                ));
            }
            let mut failure = None;
            self.responses.scan(read.filled(), |_, greeting| {
                if let Err(error) = self.link.answered(greeting) {
                    failure = Some(error);
                }
            });
            if let Some(error) = failure {
                return Poll::Ready(io::Error::other(error));
            }
        }
    }

    /// Ends our half and waits for the peer to end its own.
    async fn finish(&mut self) -> io::Result<()> {
        let closed = async {
            self.stream.shutdown().await?;
            poll_fn(|cx| self.poll_answers(cx)).await;
            Ok(())
        };
        let result = timeout(LINGER, closed).await.unwrap_or(Ok(()));
        // The kernel may still deliver the unanswered messages.
        self.is_finished = true;
        result
    }
}

impl Drop for Connection {
    /// Messages on an abandoned link must not arrive minutes later.
    fn drop(&mut self) {
        if !self.is_finished && self.link.awaits_answer() && self.tcp().timeouts > 1 {
            tcp::reset_on_close(self.stream.socket());
        }
    }
}

async fn outcome(attempt: &mut Option<Attempt>) -> Option<Probed> {
    match attempt {
        Some(attempt) => attempt.await,
        None => pending().await,
    }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}
