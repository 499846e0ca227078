//! Watches the servers' ports while no master answers.
//!
//! Nobody then tells the proxy that a task has ended, or that another has taken its port. A refused
//! connection in between is the only sign. HAProxy's own checks are too slow to see it, and they
//! would take the next holder for the recovered server.

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use nix::libc;
use nix::sys::socket::setsockopt;
use nix::{getsockopt_impl, setsockopt_impl, sockopt_impl};
use proxy_core::Cluster;
use proxy_core::selection::Servers;
use tokio::net::TcpSocket;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::board::Board;

/// For one request to the master. A lost network gives no error.
const LONGEST_SILENCE: Duration = Duration::from_secs(3);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// With more servers than this, each is probed less often.
const MOST_PROBES: usize = 200;

sockopt_impl!(QuickAck, Both, libc::IPPROTO_TCP, libc::TCP_QUICKACK, bool);

pub async fn run(cluster: &watch::Sender<Cluster>, board: &Board) -> Infallible {
    let permits = Arc::new(Semaphore::new(MOST_PROBES));
    let (mut probes, mut probed) = (JoinSet::new(), Servers::new());
    loop {
        sleep(PROBE_INTERVAL).await;
        while let Some(result) = probes.try_join_next() {
            if let Ok(server) = result {
                cluster.send_modify(|cluster| cluster.note_refusal(server));
            }
        }

        if !board.is_master_silent(LONGEST_SILENCE) {
            probes.abort_all();
            probed.clear();
            continue;
        }
        for server in board.possible_servers() {
            if probed.insert(server) {
                probes.spawn(wait_for_refusal(server, permits.clone()));
            }
        }
    }
}

/// A timeout does not count: the proxy may be the one that has lost its network.
async fn wait_for_refusal(server: SocketAddr, permits: Arc<Semaphore>) -> SocketAddr {
    loop {
        let _permit = permits.acquire().await;
        if let Ok(Err(error)) = timeout(PROBE_TIMEOUT, connect(server)).await
            && error.kind() == ErrorKind::ConnectionRefused
        {
            return server;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// It resets the connection instead of completing the handshake, so the server's program sees no
/// client. MySQL, for example, blocks a host after 100 connections without a login.
async fn connect(server: SocketAddr) -> io::Result<()> {
    let socket = match server {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    setsockopt(&socket, QuickAck, &false)?;
    socket.set_zero_linger()?;
    socket.connect(server).await.map(drop)
}
