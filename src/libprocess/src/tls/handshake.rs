//! One handshake: it alternates between waiting for the peer and waiting for this node's [`Workers`].
//!
//! Only the former counts toward the timeout. The latter is recorded as a [`crate::Pause`], so that it does not count against the
//! peer elsewhere either.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::Session;
use super::workers::Workers;
use crate::stream::{poll_receive, send};
use crate::upid::Address;

/// How long a handshake may wait for its peer, in all.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A stall of this process counts as at most this much of [`TIMEOUT`].
const SLICE: Duration = Duration::from_secs(2);

/// Shorter waits for this node are normal, and are not recorded. Otherwise a peer whose handshakes always fail would always be excused.
const NOTABLE: Duration = Duration::from_millis(100);

/// Outgoing handshakes overtake incoming ones that are up to this much older. They serve peers that are connected already.
const HEAD_START: Duration = Duration::from_secs(30);

/// See the module's documentation.
pub(super) struct Handshake<'a> {
    /// Without them, the calling task does the computations.
    workers: Option<&'a Arc<Workers>>,
    peer: Address,
    rank: Instant,
    /// What is left of [`TIMEOUT`].
    remaining: Duration,
}

fn address(ip: IpAddr, port: u16) -> Address {
    match ip {
        IpAddr::V4(ip) => Address::new(ip, port),
        IpAddr::V6(_) => Address::default(),
    }
}

fn closed() -> io::Error {
    io::Error::new(
        io::ErrorKind::UnexpectedEof,
        "the peer closed the connection during the TLS handshake",
    )
}

/// Completes if the peer closes the connection without sending more.
async fn abandoned(socket: &TcpStream) {
    if let Ok(1..) = socket.peek(&mut [0]).await {
        std::future::pending().await
    }
}

impl<'a> Handshake<'a> {
    pub(super) fn outgoing(workers: Option<&'a Arc<Workers>>, to: SocketAddr) -> Self {
        Self {
            workers,
            peer: address(to.ip(), to.port()),
            rank: Instant::now(),
            remaining: TIMEOUT,
        }
    }

    pub(super) fn incoming(workers: Option<&'a Arc<Workers>>, from: IpAddr) -> Self {
        Self {
            workers,
            peer: address(from, 0),
            rank: Instant::now() + HEAD_START,
            remaining: TIMEOUT,
        }
    }

    /// Returns the established session.
    pub(super) async fn run(
        &mut self,
        socket: &mut TcpStream,
        mut session: Session,
    ) -> io::Result<Session> {
        if session.ssl().is_server() {
            self.receive(socket, &mut session).await?;
        }
        let mut has_sent = false;
        loop {
            let complete;
            (session, complete) = tokio::select! {
                biased;
                advanced = self.advance(session) => advanced?,
                // Later, a peer may have completed its side, sent its data and closed.
                () = abandoned(socket), if !has_sent => return Err(closed()),
            };
            has_sent |= !session.unsent().is_empty();
            // After a failure, this is the alert that tells the peer why.
            let sent = self.wait_for_peer(send(socket, &mut session)).await;
            if complete? {
                // If the peer has gone, what it sent before can still be read.
                return sent
                    .or_else(|error| {
                        if session.has_input() {
                            Ok(())
                        } else {
                            Err(error)
                        }
                    })
                    .map(|()| session);
            }
            sent?;
            self.receive(socket, &mut session).await?;
        }
    }

    /// The name that the peer's address resolves to.
    pub(super) async fn reverse_lookup(&self, ip: IpAddr) -> Option<String> {
        let runtime = self
            .workers
            .map_or_else(Handle::current, |workers| workers.runtime.clone());
        let found = runtime.spawn_blocking(move || dns_lookup::lookup_addr(&ip));
        self.wait_for_node(found).await.ok()?.ok()
    }

    async fn advance(&self, mut session: Session) -> io::Result<(Session, io::Result<bool>)> {
        let step = move || {
            let complete = session.advance_handshake();
            (session, complete)
        };
        match self.workers {
            Some(workers) => self.wait_for_node(workers.submit(self.rank, step)).await,
            None => Ok(step()),
        }
    }

    async fn receive(&mut self, socket: &mut TcpStream, session: &mut Session) -> io::Result<()> {
        let open = self
            .wait_for_peer(poll_fn(|cx| poll_receive(socket, session, cx)))
            .await?;
        if open { Ok(()) } else { Err(closed()) }
    }

    async fn wait_for_peer<T>(
        &mut self,
        step: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let mut step = pin!(step);
        while !self.remaining.is_zero() {
            let (start, slice) = (Instant::now(), self.remaining.min(SLICE));
            let result = timeout(slice, &mut step).await;
            self.remaining -= start.elapsed().min(slice);
            if let Ok(result) = result {
                return result;
            }
        }
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the TLS handshake timed out",
        ))
    }

    async fn wait_for_node<T>(&self, step: impl Future<Output = T>) -> T {
        let mut step = pin!(step);
        if let Ok(result) = timeout(NOTABLE, &mut step).await {
            return result;
        }
        let _paused = self
            .workers
            .map(|workers| workers.pauses.begin(self.peer, true));
        step.await
    }
}

#[cfg(test)]
mod tests {
    use openssl::ssl::{Ssl, SslContext, SslMethod};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_the_wait_for_the_peer_counts_toward_the_timeout() {
        const LIMIT: Duration = Duration::from_millis(10);
        // Its tasks do not run until it is driven.
        let busy = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let workers = Arc::new(Workers::new(busy.handle().clone()));
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = silent.local_addr().unwrap();
        let mut socket = TcpStream::connect(peer).await.unwrap();
        let mut ssl = Ssl::new(&SslContext::builder(SslMethod::tls()).unwrap().build()).unwrap();
        ssl.set_connect_state();
        let mut handshake = Handshake {
            remaining: LIMIT,
            ..Handshake::outgoing(Some(&workers), peer)
        };
        let mut running = pin!(handshake.run(&mut socket, Session::new(ssl).unwrap()));
        while !workers.pauses.any_shared() {
            assert!(timeout(LIMIT, &mut running).await.is_err());
        }
        let (_stop, stopped) = tokio::sync::oneshot::channel::<()>();
        std::thread::spawn(move || busy.block_on(stopped));
        assert_eq!(running.await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(!workers.pauses.any_shared());
        // The peer had its turn: it was sent the first message.
        let (received, _) = silent.accept().await.unwrap();
        assert_eq!(received.peek(&mut [0]).await.unwrap(), 1);
    }
}
