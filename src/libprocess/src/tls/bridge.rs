//! The task between an encrypted connection and the local socket that the rest of this crate uses.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, Interest};
use tokio::net::{TcpStream, UnixStream};

/// Once the local socket is closed, a peer that neither reads nor closes is kept for at most this long.
const LINGER: Duration = Duration::from_secs(120);

/// Bytes that are copied at once.
const BUFFER: usize = 8 << 10;

/// Starts the task, and returns the end that is not encrypted. It is a local socket, but works as any other one: only its addresses
/// mean nothing.
pub(super) fn bridge(peer: impl AsyncRead + AsyncWrite + Send + 'static) -> io::Result<TcpStream> {
    let (inner, outer) = StdUnixStream::pair()?;
    inner.set_nonblocking(true)?;
    outer.set_nonblocking(true)?;
    let inner = UnixStream::from_std(inner)?;
    tokio::spawn(async move {
        if let Err(error) = relay(peer, inner, LINGER).await {
            tracing::debug!("an encrypted connection ended: {error}");
        }
    });
    TcpStream::from_std(std::net::TcpStream::from(OwnedFd::from(outer)))
}

async fn relay(
    peer: impl AsyncRead + AsyncWrite,
    mut local: UnixStream,
    linger: Duration,
) -> io::Result<()> {
    let ((mut from_peer, mut to_peer), (mut from_local, mut to_local)) =
        (tokio::io::split(peer), local.split());
    let incoming = async {
        tokio::io::copy(&mut from_peer, &mut to_local).await?;
        to_local.shutdown().await
    };
    let (finished, has_finished) = tokio::sync::oneshot::channel();
    let incoming = async { incoming.await.map(|()| _ = finished.send(())) };
    let outgoing = async {
        let mut buffer = vec![0; BUFFER];
        while let count @ 1.. = from_local.read(&mut buffer).await? {
            unless_abandoned(
                from_local.as_ref(),
                linger,
                to_peer.write_all(&buffer[..count]),
            )
            .await?;
        }
        unless_abandoned(from_local.as_ref(), linger, async {
            to_peer.shutdown().await?;
            has_finished.await.map_err(io::Error::other)
        })
        .await
    };
    tokio::try_join!(incoming, outgoing).map(drop)
}

/// Waits for the peer, but not for ever if nothing uses the other end of `local`.
async fn unless_abandoned(
    local: &UnixStream,
    linger: Duration,
    step: impl Future<Output = io::Result<()>>,
) -> io::Result<()> {
    let abandoned = async {
        loop {
            tokio::time::sleep(linger).await;
            if local.ready(Interest::WRITABLE).await?.is_write_closed() {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    };
    tokio::select! {
        biased;
        result = step => result,
        result = abandoned => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_millis(10);

    #[tokio::test]
    async fn a_peer_that_neither_reads_nor_closes_is_dropped_after_the_local_end() {
        for unread in [0, 100] {
            let ((peer, _silent), (inner, mut outer)) =
                (tokio::io::duplex(10), UnixStream::pair().unwrap());
            outer.write_all(&vec![0; unread]).await.unwrap();
            drop(outer);
            assert_eq!(
                relay(peer, inner, SHORT).await.unwrap_err().kind(),
                io::ErrorKind::TimedOut
            );
        }
    }

    #[tokio::test]
    async fn a_slow_peer_is_kept_while_the_local_end_waits_for_its_response() {
        let ((peer, mut slow), (inner, mut outer)) =
            (tokio::io::duplex(4), UnixStream::pair().unwrap());
        let relayed = tokio::spawn(relay(peer, inner, SHORT));
        outer.write_all(b"request").await.unwrap();
        outer.shutdown().await.unwrap();
        let mut text = String::new();
        tokio::time::sleep(5 * SHORT).await;
        slow.read_to_string(&mut text).await.unwrap();
        tokio::time::sleep(5 * SHORT).await;
        slow.write_all(b", response").await.unwrap();
        drop(slow);
        outer.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "request, response");
        relayed.await.unwrap().unwrap();
    }
}
