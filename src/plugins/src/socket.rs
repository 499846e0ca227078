//! A program's Unix socket, which stays reachable for the daemon after its path is removed.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::libc;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::sync::oneshot;

const CONNECT_INTERVAL: Duration = Duration::from_millis(10);

/// Holds the socket's inode.
#[derive(Debug)]
pub(crate) struct Socket(File);

impl Socket {
    /// Completes with a first connection when the program listens on `path`.
    pub(crate) async fn listening(path: &Path) -> (Self, UnixStream) {
        loop {
            let mut options = File::options();
            if let Ok(stream) = UnixStream::connect(path).await
                && let Ok(inode) = options.read(true).custom_flags(libc::O_PATH).open(path)
            {
                return (Self(inode), stream);
            }
            tokio::time::sleep(CONNECT_INTERVAL).await;
        }
    }

    /// `None` if the program no longer listens. Waits out a full backlog or a shortage of descriptors.
    pub(crate) async fn connect(&self) -> Option<UnixStream> {
        let path = format!("/proc/self/fd/{}", self.0.as_raw_fd());
        loop {
            match UnixStream::connect(&path).await {
                Ok(stream) => return Some(stream),
                Err(error) => match error.raw_os_error() {
                    Some(libc::EAGAIN | libc::EMFILE | libc::ENFILE) => {}
                    _ => return None,
                },
            }
            tokio::time::sleep(CONNECT_INTERVAL).await;
        }
    }
}

/// A stream that is read to its end even if the program has closed it. Its last bytes may be a GOAWAY, which says that the
/// calls being written can be sent again.
pub(crate) struct Stream {
    stream: UnixStream,
    accepted: Option<oneshot::Sender<()>>,
}

impl Stream {
    /// The receiver completes at the program's first bytes, and fails if the stream is dropped before.
    pub(crate) fn new(stream: UnixStream) -> (Self, oneshot::Receiver<()>) {
        let (sender, receiver) = oneshot::channel();
        let accepted = Some(sender);
        (Self { stream, accepted }, receiver)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if let Some(accepted) = self.accepted.take_if(|_| buffer.filled().len() > before) {
            let _ = accepted.send(());
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes));
        Poll::Ready(written.or_else(|error| match error.kind() {
            io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset => Ok(bytes.len()),
            _ => Err(error),
        }))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
