//! A connection, plain or encrypted, with one file descriptor.
//!
//! An encrypted stream differs from a socket in one way: a write may leave up to 64 KiB of what it accepted unsent. The next write
//! sends that first, so a full socket still blocks the writer. A writer that has nothing more to write must flush.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use crate::tls::{Session, is_certificate_alert};

/// Encrypted bytes that are read at once.
const READ: usize = 32 << 10;

/// See the module's documentation.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    session: Option<Box<Session>>,
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Self {
        Self {
            socket,
            session: None,
        }
    }
}

impl Stream {
    /// `session` has completed its handshake on `socket`.
    pub(crate) fn encrypted(socket: TcpStream, session: Session) -> Self {
        Self {
            socket,
            session: Some(Box::new(session)),
        }
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Sends small writes without waiting for more.
    pub(crate) fn disable_nagle(&self) {
        // Local sockets do not have the option.
        let _ = self.socket.set_nodelay(true);
    }

    /// Whether a flush has something to send.
    pub(crate) fn has_unsent(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(|session| !session.unsent().is_empty())
    }

    /// An upper bound for the bytes that have left the kernel and were not read.
    pub(crate) fn buffered(&self) -> usize {
        match &self.session {
            Some(session) if session.has_input() => 2 * READ,
            _ => 0,
        }
    }

    /// Waits until a read or a write may make progress.
    pub(crate) async fn ready(&self, interest: Interest) -> io::Result<()> {
        if interest.is_readable()
            && self
                .session
                .as_ref()
                .is_some_and(|session| session.has_input())
        {
            return Ok(());
        }
        self.socket.ready(interest).await.map(drop)
    }

    /// Writes without waiting.
    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return self.socket.try_write(bytes);
        };
        try_send(&self.socket, session)?;
        encrypt_and_send(&self.socket, session, &[IoSlice::new(bytes)])
    }

    /// Returns the cause of a failed write, and may discard input. A peer that refuses our
    /// certificate resets the connection behind its alert, which the kernel still has.
    pub(crate) fn explain_write_error(&mut self, error: io::Error) -> io::Error {
        let Some(session) = &mut self.session else {
            return error;
        };

        // The runtime may not have noticed yet that the socket is readable.
        let mut bytes = [0; 1024];
        if let Ok(count) = rustix::io::read(&self.socket, &mut bytes) {
            session.add_input(bytes.get(..count).unwrap_or_default());
        }
        match session.decrypt(&mut ReadBuf::new(&mut bytes)) {
            Poll::Ready(Err(alert)) if is_certificate_alert(&alert) => alert,
            _ => error,
        }
    }

    /// Flushes without waiting. After an error other than `WouldBlock`, nothing is left to send.
    pub(crate) fn try_flush(&mut self) -> io::Result<()> {
        self.session
            .as_mut()
            .map_or(Ok(()), |session| try_send(&self.socket, session))
    }
}

/// Gives the session's output to the kernel. This raises no SIGPIPE, which a vectored write would.
fn try_send(socket: &TcpStream, session: &mut Session) -> io::Result<()> {
    while !session.unsent().is_empty() {
        match socket.try_write(session.unsent()) {
            Ok(count) => session.mark_sent(count),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
            Err(error) => {
                session.mark_sent(session.unsent().len());
                return Err(error);
            }
        }
    }
    Ok(())
}

fn poll_send(
    socket: &TcpStream,
    session: &mut Session,
    cx: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    loop {
        match try_send(socket, session) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                ready!(socket.poll_write_ready(cx))?
            }
            result => return Poll::Ready(result),
        }
    }
}

/// Sends all of the session's output.
pub(crate) async fn send(socket: &TcpStream, session: &mut Session) -> io::Result<()> {
    poll_fn(|cx| poll_send(socket, session, cx)).await
}

fn encrypt_and_send(
    socket: &TcpStream,
    session: &mut Session,
    slices: &[IoSlice<'_>],
) -> io::Result<usize> {
    let count = session.encrypt(slices)?;
    match try_send(socket, session) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(count),
    }
}

/// Passes what has arrived to the session. Returns false at the end of the stream.
pub(crate) fn poll_receive(
    socket: &mut TcpStream,
    session: &mut Session,
    cx: &mut Context<'_>,
) -> Poll<io::Result<bool>> {
    let mut bytes = [const { MaybeUninit::uninit() }; READ];
    let mut bytes = ReadBuf::uninit(&mut bytes);
    ready!(Pin::new(socket).poll_read(cx, &mut bytes))?;
    session.add_input(bytes.filled());
    Poll::Ready(Ok(!bytes.filled().is_empty()))
}

impl std::os::fd::AsRawFd for Stream {
    fn as_raw_fd(&self) -> std::os::fd::RawFd {
        self.socket.as_raw_fd()
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { socket, session } = self.get_mut();
        let Some(session) = session else {
            return Pin::new(socket).poll_read(cx, buffer);
        };
        loop {
            let unsent = session.unsent().len();
            let decrypted = session.decrypt(buffer);
            if session.unsent().len() > unsent {
                // An alert or a key update. What the socket does not accept leaves with the next write.
                let _ = try_send(socket, session);
            }
            if decrypted.is_ready() {
                return decrypted;
            }
            // Many peers close without a `close_notify`. HTTP's framing shows whether a message is incomplete.
            if !ready!(poll_receive(socket, session, cx))? {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.session.is_some() {
            return self.poll_write_vectored(cx, &[IoSlice::new(bytes)]);
        }
        Pin::new(&mut self.get_mut().socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, session } = self.get_mut();
        let Some(session) = session else {
            return Pin::new(socket).poll_write_vectored(cx, slices);
        };
        ready!(poll_send(socket, session, cx))?;
        // This also makes a long series of writes yield to other tasks.
        ready!(socket.poll_write_ready(cx))?;
        Poll::Ready(encrypt_and_send(socket, session, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, session } = self.get_mut();
        session.as_mut().map_or(Poll::Ready(Ok(())), |session| {
            poll_send(socket, session, cx)
        })
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, session } = self.get_mut();
        if let Some(session) = session {
            session.close();
            ready!(poll_send(socket, session, cx))?;
        }
        Pin::new(socket).poll_shutdown(cx)
    }
}

impl Drop for Stream {
    /// Sends a `close_notify` if the socket has room for it, and never waits for the peer.
    fn drop(&mut self) {
        if let Some(session) = &mut self.session {
            session.close();
            let _ = try_send(&self.socket, session);
        }
    }
}
