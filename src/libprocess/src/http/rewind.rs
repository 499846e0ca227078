//! A socket from which some bytes were read already: they are read again first.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use hyper::rt::{Read, ReadBufCursor, Write};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::stream::Stream;

/// Bytes that are read at once.
const READ: usize = 16 * 1024;

/// Bytes that a connection writes before others have their turn: many are served by one thread.
const TURN: usize = 256 * 1024;

/// A stream in the shape that hyper asks for.
pub(crate) struct Rewind {
    prefix: Bytes,
    stream: Stream,
    /// Bytes written in this turn.
    written: usize,
}

impl Rewind {
    pub(crate) fn new(prefix: Bytes, stream: Stream) -> Rewind {
        Rewind { prefix, stream, written: 0 }
    }

    /// Writes some of these, unless it is the turn of others.
    fn write(&mut self, cx: &mut Context<'_>, slices: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        if self.written >= TURN {
            self.written = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let stream = Pin::new(&mut self.stream);
        let large = slices.iter().map(|slice| slice.len()).sum::<usize>() > TURN;
        let written = match slices.iter().find(|slice| !slice.is_empty()) {
            Some(first) if large => stream.poll_write(cx, first.get(..TURN).unwrap_or(first)),
            _ => stream.poll_write_vectored(cx, slices),
        };
        match written {
            Poll::Ready(Ok(count)) => self.written += count,
            Poll::Ready(Err(_)) | Poll::Pending => self.written = 0,
        }
        written
    }
}

impl Read for Rewind {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut cursor: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.prefix.is_empty() {
            let count = self.prefix.len().min(cursor.remaining());
            cursor.put_slice(self.prefix.get(..count).unwrap_or_default());
            self.prefix.advance(count);
            return Poll::Ready(Ok(()));
        }
        let mut bytes = [const { std::mem::MaybeUninit::uninit() }; READ];
        let room = cursor.remaining().min(READ);
        let Some(bytes) = bytes.get_mut(..room) else { return Poll::Ready(Ok(())) };
        let mut buffer = ReadBuf::uninit(bytes);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer))?;
        cursor.put_slice(buffer.filled());
        Poll::Ready(Ok(()))
    }
}

impl Write for Rewind {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write(cx, slices)
    }
}
