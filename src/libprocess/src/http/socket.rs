//! The server's end of an HTTP connection, in the shape that hyper asks for.
//!
//! On its own, hyper drops the current request and all pipelined ones when the client closes. Here it sees the end of the input only
//! after the last request, and never a failed write. The server learns of the close from [`Socket::poll_close`] instead.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use hyper::rt::{Read, ReadBufCursor, Write};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop::has_budget_remaining;

use crate::barrier::{Callers, Position};
use crate::stream::Stream;

/// Bytes that are read at once, and that are read ahead to find the end of the input.
const READ: usize = 16 * 1024;

/// Bytes that a connection writes before others have their turn: many are served by one thread.
const TURN: usize = 256 * 1024;

/// See the module's documentation. Only the connection's task uses it.
pub(super) struct Socket {
    pub(super) position: Position,
    /// Whether the client has closed the connection, or its sending half.
    pub(super) closed: Arc<AtomicBool>,
    state: Mutex<State>,
}

struct State {
    stream: Stream,
    /// Read from the stream, and not yet by hyper.
    ahead: BytesMut,
    /// hyper is waiting for input, and so finds its end without help.
    awaited: bool,
    /// Output is discarded.
    muted: bool,
    /// Bytes written in this turn.
    written: usize,
}

impl State {
    fn buffered(&self) -> usize {
        self.ahead.len() + self.stream.buffered()
    }
}

impl Socket {
    /// `ahead` was read from the stream already.
    pub(super) fn new(callers: &Arc<Callers>, ahead: BytesMut, stream: Stream) -> Self {
        Self {
            position: Position::new(callers, stream.as_raw_fd()),
            closed: Arc::default(),
            state: Mutex::new(State {
                stream,
                ahead,
                awaited: false,
                muted: false,
                written: 0,
            }),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    /// Discards all further output.
    pub(super) fn mute(&self) {
        self.state().muted = true;
    }

    /// Looks for the end of the input while hyper is busy with a request.
    pub(super) fn poll_close(&self, cx: &mut Context<'_>) -> Poll<()> {
        let state = &mut *self.state();
        while !self.is_closed() {
            if state.awaited || state.ahead.len() >= READ {
                return Poll::Pending;
            }
            ready!(self.receive(&mut state.stream, cx, READ, |bytes| {
                state.ahead.extend_from_slice(bytes)
            }));
            self.position.set_buffered(state.buffered());
        }
        Poll::Ready(())
    }

    /// Passes up to `limit` bytes to `take`, and returns their number. An error counts as the end of the input.
    fn receive(
        &self,
        stream: &mut Stream,
        cx: &mut Context<'_>,
        limit: usize,
        take: impl FnOnce(&[u8]),
    ) -> Poll<usize> {
        let mut bytes = [const { MaybeUninit::uninit() }; READ];
        let mut buffer = ReadBuf::uninit(bytes.get_mut(..limit.min(READ)).unwrap_or_default());
        if let Err(error) = ready!(Pin::new(stream).poll_read(cx, &mut buffer)) {
            tracing::debug!("failed to read from an HTTP client: {error}");
        }
        match buffer.filled() {
            [] => self.closed.store(true, Ordering::Relaxed),
            bytes => take(bytes),
        }
        Poll::Ready(buffer.filled().len())
    }

    /// Runs a write or a flush. If output is discarded, the result is `discarded`.
    fn send<T>(
        &self,
        state: &mut State,
        discarded: T,
        send: impl FnOnce(Pin<&mut Stream>) -> Poll<io::Result<T>>,
    ) -> Poll<T> {
        let sent = if state.muted {
            Poll::Ready(None)
        } else {
            send(Pin::new(&mut state.stream)).map(Result::ok)
        };
        // Without a budget, tokio only makes the task yield.
        self.position
            .set_stalled(sent.is_pending() && has_budget_remaining());
        Poll::Ready(ready!(sent).unwrap_or_else(|| {
            state.muted = true;
            self.closed.store(true, Ordering::Relaxed);
            discarded
        }))
    }
}

impl Read for &Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut cursor: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.state();
        let limit = self.position.before_read().min(cursor.remaining());
        let read = if state.ahead.is_empty() {
            self.receive(&mut state.stream, cx, limit, |bytes| {
                cursor.put_slice(bytes)
            })
        } else {
            let count = state.ahead.len().min(limit);
            cursor.put_slice(state.ahead.get(..count).unwrap_or_default());
            state.ahead.advance(count);
            Poll::Ready(count)
        };
        state.awaited = read.is_pending();
        let count = if let Poll::Ready(count) = read {
            count
        } else {
            0
        };
        self.position.after_read(count, state.buffered());
        read.map(|_| Ok(()))
    }
}

impl Write for &Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(&mut self.state(), (), |stream| stream.poll_flush(cx))
            .map(Ok)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(&mut self.state(), (), |stream| stream.poll_shutdown(cx))
            .map(Ok)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let state = &mut *self.state();
        let before = std::mem::take(&mut state.written);
        if before >= TURN {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let length = slices.iter().map(|slice| slice.len()).sum();
        let count = ready!(self.send(state, length, |stream| {
            match slices.iter().find(|slice| !slice.is_empty()) {
                // A plain write is cheaper than a vectored one.
                Some(first) if length > TURN || length == first.len() => {
                    stream.poll_write(cx, first.get(..TURN).unwrap_or(first))
                }
                _ => stream.poll_write_vectored(cx, slices),
            }
        }));
        state.written = before + count;
        Poll::Ready(Ok(count))
    }
}
