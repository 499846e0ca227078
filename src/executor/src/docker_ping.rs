//! Asks whether Docker can run commands and send signals.
//!
//! Connecting is not enough: systemd holds the socket during a restart, and the kernel accepts connections for a daemon that
//! hangs. Nor is `/_ping`, which succeeds while containerd is down. `/version` then omits containerd, or waits for it.

use std::io;
use std::os::fd::AsRawFd;
use std::time::Instant;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};

use crate::net::{Closed, Connection, Head, Interest, Part, Ready, Side, Stream};

/// The rest of a longer response is ignored.
const MAX_BODY: usize = 64 << 10;

/// Why Docker is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum Outage {
    #[error("the Docker daemon does not respond: {0}")]
    Daemon(#[from] Closed),
    #[error("the Docker daemon does not respond: timed out")]
    TimedOut,
    #[error("the Docker daemon cannot reach containerd")]
    Containerd,
}

/// `/_ping` and then `/version`, in progress.
pub struct Ping {
    socket: String,
    deadline: Instant,
    connection: Connection,
    /// The response to `/_ping`.
    head: Option<Head>,
    version: Vec<u8>,
}

/// Never blocks.
pub fn connect_to(path: &str) -> io::Result<Connection> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let socket = socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
    connect(socket.as_raw_fd(), &UnixAddr::new(path)?)?;
    Connection::new(Stream::Unix(socket.into()), Side::Responses)
}

fn get(socket: &str, path: &str) -> Result<Connection, Closed> {
    let mut connection = connect_to(socket)?;
    connection.send(format!("GET {path} HTTP/1.1\r\nHost: docker\r\n\r\n").as_bytes())?;
    Ok(connection)
}

impl Ping {
    /// Never blocks.
    pub fn start(socket: &str, deadline: Instant) -> Result<Ping, Outage> {
        Ok(Ping {
            socket: socket.to_owned(),
            deadline,
            connection: get(socket, "/_ping")?,
            head: None,
            version: Vec::new(),
        })
    }

    /// What to wait for.
    pub fn interest(&self) -> Interest {
        self.connection.interest()
    }

    /// When [`Ping::progress`] is due.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Ends with the head of the response to `/_ping`.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Result<Option<Head>, Outage> {
        let mut parts = Vec::new();
        let read = self.connection.progress(ready, &mut parts);
        for part in parts {
            match part {
                Part::Head(head) if self.head.is_none() => {
                    let is_podman = head.header(docker::PODMAN_HEADER).is_some();
                    let Some(path) = docker::path_after_ping(is_podman) else {
                        return Ok(Some(head));
                    };
                    self.head = Some(head);
                    self.connection = get(&self.socket, path)?;
                    return Ok(None);
                }
                Part::Body(bytes) if self.version.len() < MAX_BODY => self.version.extend(bytes),
                Part::Head(_) | Part::Body(_) => {}
                Part::End if docker::lacks_containerd(&self.version) => {
                    return Err(Outage::Containerd);
                }
                Part::End => return Ok(self.head.take()),
            }
        }
        read?;
        if now < self.deadline {
            Ok(None)
        } else {
            Err(Outage::TimedOut)
        }
    }
}
