//! Asks whether the Docker daemon responds. Connecting is not enough: systemd holds the socket during a restart, and
//! the kernel accepts connections for a daemon that hangs.

use std::io;
use std::os::fd::AsRawFd;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};

use crate::net::{Closed, Connection, Head, Interest, Part, Ready, Side, Stream};

/// A request in progress.
pub struct Ping(Connection);

impl Ping {
    /// Never blocks.
    pub fn start(path: &str) -> Result<Ping, Closed> {
        let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
        let open = || -> io::Result<Connection> {
            let socket = socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
            connect(socket.as_raw_fd(), &UnixAddr::new(path)?)?;
            Connection::new(Stream::Unix(socket.into()), Side::Responses)
        };
        let mut connection = open()?;
        connection.send(b"GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n")?;
        Ok(Ping(connection))
    }

    /// What to wait for.
    pub fn interest(&self) -> Interest {
        self.0.interest()
    }

    /// The head of the response, whatever its status.
    pub fn progress(&mut self, ready: &Ready) -> Option<Result<Head, Closed>> {
        let mut parts = Vec::new();
        let read = self.0.progress(ready, &mut parts);
        match parts.into_iter().next() {
            Some(Part::Head(head)) => Some(Ok(head)),
            _ => read.err().map(Err),
        }
    }
}
