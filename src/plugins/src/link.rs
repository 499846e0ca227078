//! The connections to one process, one after the other. Servers close old or idle connections, and stay healthy.

use std::time::Duration;

use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::connection::{Closed, Connection};
use crate::socket::Socket;

/// The time in which a program must accept a connection.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest time from one connection to the next.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// Holds `None` once the process is unreachable, which is final.
#[derive(Debug)]
pub(crate) struct Link(watch::Sender<Option<Connection>>);

impl Link {
    /// `None` if the program closes the connection without a word.
    pub(crate) async fn open(socket: Socket, stream: UnixStream) -> Option<Self> {
        let (connection, closed) = Connection::open(stream).await?;
        let current = watch::Sender::new(Some(connection));
        let link = Self(current.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = reconnect(&socket, closed, &current) => drop(current.send_replace(None)),
                () = lost(&current) => {}
            }
        });
        Some(link)
    }

    /// The latest connection. It may have closed a moment ago.
    pub(crate) fn connection(&self) -> Option<Connection> {
        self.0.borrow().clone()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.borrow().is_some()
    }

    pub(crate) async fn lost(&self) {
        lost(&self.0).await;
    }

    /// Calls in flight continue.
    pub(crate) fn close(&self) {
        self.0.send_replace(None);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.close();
    }
}

async fn lost(current: &watch::Sender<Option<Connection>>) {
    // The sender outlives the wait.
    let _ = current.subscribe().wait_for(Option::is_none).await;
}

/// Replaces each connection that closes, until that fails.
async fn reconnect(
    socket: &Socket,
    mut closed: Closed,
    current: &watch::Sender<Option<Connection>>,
) {
    loop {
        let earliest = Instant::now() + MIN_INTERVAL;
        let _ = closed.await;
        sleep_until(earliest).await;
        let opened = async { Connection::open(socket.connect().await?).await };
        let Ok(Some((connection, next))) = timeout(ACCEPT_TIMEOUT, opened).await else {
            return;
        };
        current.send_modify(|current| *current = current.take().and(Some(connection)));
        closed = next;
    }
}
