//! A connection that is never waited for.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::http::{HttpError, Parser, Part, Side};
use super::{Interest, Ready, relay};

/// How long connecting to the agent may take.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes that may wait to be written before the peer counts as dead.
const MAX_UNSENT: usize = 64 * 1024 * 1024;

/// A socket.
#[derive(Debug)]
pub enum Stream {
    /// To an address.
    Tcp(TcpStream),
    /// To a path.
    Unix(UnixStream),
}

impl Stream {
    fn set_nonblocking(&self) -> std::io::Result<()> {
        match self {
            Stream::Tcp(stream) => stream.set_nonblocking(true),
            Stream::Unix(stream) => stream.set_nonblocking(true),
        }
    }

    fn fd(&self) -> RawFd {
        match self {
            Stream::Tcp(stream) => stream.as_raw_fd(),
            Stream::Unix(stream) => stream.as_raw_fd(),
        }
    }

    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.read(buffer),
            Stream::Unix(stream) => stream.read(buffer),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.write(bytes),
            Stream::Unix(stream) => stream.write(bytes),
        }
    }
}

/// Why a connection is of no more use.
#[derive(Debug, thiserror::Error)]
pub enum Closed {
    /// The peer closed it.
    #[error("connection closed")]
    End,
    /// Reading or writing failed.
    #[error("{}", stout::strerror(.0))]
    Io(#[from] std::io::Error),
    /// The peer does not speak HTTP.
    #[error("{0}")]
    Http(#[from] HttpError),
    /// The peer does not read.
    #[error("too much waits to be sent")]
    Unsent,
}

/// A socket with what was not written yet and what was not understood yet.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    parser: Parser,
    unsent: Vec<u8>,
    /// Of this end, where the socket does not know.
    local: Option<SocketAddr>,
}

impl Connection {
    /// Takes a socket whose peer is on `side`.
    pub fn new(stream: Stream, side: Side) -> std::io::Result<Connection> {
        if let Stream::Tcp(stream) = &stream {
            stream.set_nodelay(true)?;
        }
        stream.set_nonblocking()?;
        Ok(Connection { stream, parser: Parser::new(side), unsent: Vec::new(), local: None })
    }

    /// Connects to a server, over TLS if the environment asks for it.
    pub fn connect(address: SocketAddr) -> std::io::Result<Connection> {
        if relay::is_wanted() {
            let local = relay::local_ip(address).ok().map(|ip| SocketAddr::new(ip, 0));
            return Ok(Connection { local, ..Connection::new(Stream::Unix(relay::connect(address)?), Side::Responses)? });
        }
        Connection::new(Stream::Tcp(TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?), Side::Responses)
    }

    /// Connects to a server on this machine.
    pub fn connect_path(path: &str) -> std::io::Result<Connection> {
        Connection::new(Stream::Unix(UnixStream::connect(path)?), Side::Responses)
    }

    /// This end's address.
    pub fn local_address(&self) -> Option<SocketAddr> {
        match &self.stream {
            Stream::Tcp(stream) => stream.local_addr().ok(),
            Stream::Unix(_) => self.local,
        }
    }

    /// What to wait for.
    pub fn interest(&self) -> Interest {
        Interest { fd: self.stream.fd(), write: !self.unsent.is_empty() }
    }

    /// Writes now what can be written, the rest later.
    pub fn send(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        self.unsent.extend_from_slice(bytes);
        if self.unsent.len() > MAX_UNSENT {
            return Err(Closed::Unsent);
        }
        self.flush()
    }

    fn flush(&mut self) -> Result<(), Closed> {
        let mut written = 0;
        while let Some(rest) = self.unsent.get(written..).filter(|rest| !rest.is_empty()) {
            match self.stream.write(rest) {
                Ok(0) => return Err(Closed::End),
                Ok(length) => written += length,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.unsent.drain(..written);
        if self.unsent.is_empty() {
            self.unsent = Vec::new();
        }
        Ok(())
    }

    /// Writes and reads what `ready` allows. Parts that came before an end are still given.
    pub fn progress(&mut self, ready: &Ready, parts: &mut Vec<Part>) -> Result<(), Closed> {
        let fd = self.stream.fd();
        if ready.writable(fd) && !self.unsent.is_empty() {
            self.flush()?;
        }
        if !ready.readable(fd) {
            return Ok(());
        }
        let mut buffer = [0; 8 * 1024];
        // A few reads, so that one peer cannot keep the loop.
        for _ in 0..16 {
            match self.stream.read(&mut buffer) {
                Ok(0) => {
                    if self.parser.ends_with_connection() {
                        parts.push(Part::End);
                    }
                    return Err(Closed::End);
                }
                Ok(length) => {
                    self.parser.push(buffer.get(..length).unwrap_or_default());
                    while let Some(part) = self.parser.next_part()? {
                        parts.push(part);
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
