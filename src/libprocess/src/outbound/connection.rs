//! The task of a [`Socket`]: it opens, writes, watches and replaces the TCP connection.
//!
//! ```text
//! dialing --> open <--(acknowledged, or replaced)--> stalled        an error or a close by the peer ends the socket
//!    ^          |                                       |
//!    +--(a message)-- closed <--------(reset)-----------+
//! ```
//!
//! A connection is stalled while the kernel retransmits in vain. Further messages then stay in the queue, so that only the first few
//! are in doubt, and their [`Resend`] rules decide on a replacement. A failed replacement changes nothing.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::mem::{MaybeUninit, take};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead as _, AsyncWrite as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, sleep_until, timeout};

use super::batch::{Batch, StatusLines, Unanswered, advance};
use super::resend::Resend;
use super::{Reset, Socket, dial, lock};
use crate::node::NodeInner;
use crate::stream::Stream;
use crate::tcp::{self, Progress};
use crate::upid::Address;

/// How long a socket that was shut down waits for the peer to close it. Closing it ourselves while
/// answers are on their way could destroy what the peer has not read yet.
const LINGER: Duration = Duration::from_secs(30);

/// How long a superseded socket may go on with what it was writing.
const SUPERSEDED: Duration = Duration::from_secs(5);

/// How often the kernel is asked about a link with unanswered messages.
const CHECK: Duration = Duration::from_millis(500);

/// A connection is dead if it stays stalled for this long, and for two retransmissions, while every new one works.
const DEAD: Duration = Duration::from_secs(10);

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
        // Boxed, so that established connections do not keep the memory.
        if let Some(stream) = Box::pin(open(node, address, socket, was_reset)).await? {
            let mut connection = Connection::new(stream);
            if connection.serve(node, address, socket).await? == End::Finished {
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
    while was_reset && lock(&socket.queue).waiting.is_empty() {
        socket.wake.notified().await;
    }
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

type Attempt = Pin<Box<dyn Future<Output = Option<Stream>> + Send>>;

struct Stall {
    attempt: Option<Attempt>,
    next_attempt: Instant,
    /// Since when all attempts have succeeded, and the kernel's count of timeouts then.
    reachable: Option<(Instant, u8)>,
}

impl Stall {
    /// The outcome of the current attempt, if there is one.
    async fn outcome(stall: &mut Option<Self>) -> Option<Stream> {
        match stall.as_mut().and_then(|stall| stall.attempt.as_mut()) {
            Some(attempt) => attempt.await,
            None => pending().await,
        }
    }
}

struct Connection {
    stream: Stream,
    unwritten: VecDeque<Bytes>,
    /// Bytes that the stream has accepted and is still flushing.
    flushing: Option<usize>,
    unanswered: Unanswered,
    answers: StatusLines,
    /// Old releases and some third-party drivers never answer.
    has_answered: bool,
}

impl Connection {
    fn new(stream: Stream) -> Self {
        Self {
            stream,
            unwritten: VecDeque::new(),
            flushing: None,
            unanswered: Unanswered::default(),
            answers: StatusLines::default(),
            has_answered: false,
        }
    }

    fn is_writing(&self) -> bool {
        !self.unwritten.is_empty() || self.flushing.is_some()
    }

    fn progress(&self) -> Progress {
        Progress::of(self.stream.socket())
    }

    async fn serve(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        socket: &Arc<Socket>,
    ) -> io::Result<End> {
        let (mut stall, mut next_check) = (None, None);
        loop {
            if let Some(end) = self.follow_queue(socket, stall.is_some()) {
                return Ok(end);
            }
            if socket.persistent && self.is_writing() {
                next_check.get_or_insert_with(|| Instant::now() + CHECK);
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
                    if self.unanswered.is_empty() {
                        (stall, next_check) = (None, None);
                    }
                }
                () = until(next_check) => {
                    next_check = self.check(node, address, &mut stall).then(|| Instant::now() + CHECK);
                }
                fresh = Stall::outcome(&mut stall) => {
                    // The agent may have restarted, and must not get the operations for its predecessor.
                    let fresh = fresh.filter(|_| lock(&socket.queue).waiting.strictest() < Resend::Never);
                    if let Some(fresh) = stall.as_mut().and_then(|stall| self.judge(stall, fresh)) {
                        tracing::info!("Replacing the stalled connection to {address}");
                        self.replace(fresh, socket);
                        stall = None;
                    }
                }
                () = socket.wake.notified() => {}
            }
        }
    }

    /// Carries out the queue's requests, and takes its messages if they can be written.
    fn follow_queue(&mut self, socket: &Socket, stalled: bool) -> Option<End> {
        let mut queue = lock(&socket.queue);
        if let Some(reset) = queue.reset.take()
            && (reset == Reset::Always || self.is_writing() || self.progress().is_pending())
        {
            return Some(End::Reset);
        }
        if take(&mut queue.renewed) {
            self.unanswered.make_obsolete();
        }
        if !self.is_writing() && !queue.waiting.is_empty() && (take(&mut queue.flushed) || !stalled)
        {
            queue.writing = queue.waiting.bytes;
            self.unwritten = self.unanswered.add(take(&mut queue.waiting));
        }
        let superseded = queue.superseded?;
        (!self.is_writing() || superseded.elapsed() > SUPERSEDED).then_some(End::Finished)
    }

    /// Begins or ends a stall, and starts attempts to replace the connection. Returns whether to check again.
    fn check(
        &mut self,
        node: &Arc<NodeInner>,
        address: Address,
        stall: &mut Option<Stall>,
    ) -> bool {
        let (progress, now) = (self.progress(), Instant::now());
        if progress.timeouts() == 0 {
            *stall = None;
            if !progress.is_pending() && !self.has_answered {
                self.unanswered.forget();
            }
            return progress.is_pending();
        }
        // TCP repairs the loss of a few packets before the first attempt.
        let stall = stall.get_or_insert(Stall {
            attempt: None,
            next_attempt: now + dial::INTERVAL,
            reachable: None,
        });
        if stall.attempt.is_none()
            && now >= stall.next_attempt
            && self.unanswered.strictest() <= Resend::DropIfDead
        {
            let node = Arc::clone(node);
            stall.attempt = Some(Box::pin(
                async move { dial::replacement(&node, address).await },
            ));
            stall.next_attempt = now + dial::INTERVAL;
        }
        true
    }

    /// Returns the result of an attempt if it may replace this connection.
    fn judge(&self, stall: &mut Stall, fresh: Option<Stream>) -> Option<Stream> {
        let timeouts = self.progress().timeouts();
        stall.attempt = None;
        if fresh.is_none() || timeouts == 0 {
            stall.reachable = None;
            return None;
        }
        let (since, earlier) = *stall.reachable.get_or_insert((Instant::now(), timeouts));
        let is_dead = since.elapsed() >= DEAD && timeouts.saturating_sub(earlier) >= 2;
        let allowed = if is_dead {
            Resend::DropIfDead
        } else {
            Resend::Always
        };
        fresh.filter(|_| self.unanswered.strictest() <= allowed)
    }

    fn replace(&mut self, fresh: Stream, socket: &Socket) {
        let resent: Batch = take(&mut self.unanswered).into_resent();
        tcp::reset_on_close(self.stream.socket());
        *self = Self::new(fresh);
        lock(&socket.queue).writing = resent.bytes;
        self.unwritten = self.unanswered.add(resent);
    }

    /// Ready with the number of bytes that were written, or with 0 when the last answer has arrived.
    fn poll_transfer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let written = if self.is_writing() {
            self.poll_write(cx)?
        } else {
            Poll::Pending
        };
        let awaited = !self.unanswered.is_empty();
        match self.poll_answers(cx) {
            Poll::Ready(error) => Poll::Ready(Err(error)),
            Poll::Pending if written.is_pending() && awaited && self.unanswered.is_empty() => {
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
            self.answers.scan(read.filled(), |_| {
                self.has_answered = true;
                self.unanswered.answer();
            });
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
        // The kernel may still deliver them.
        self.unanswered = Unanswered::default();
        result
    }
}

impl Drop for Connection {
    /// Messages on an abandoned link must not arrive minutes later.
    fn drop(&mut self) {
        if !self.unanswered.is_empty() && self.progress().timeouts() > 1 {
            tcp::reset_on_close(self.stream.socket());
        }
    }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}
