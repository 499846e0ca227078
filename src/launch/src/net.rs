//! Sockets for a program of one thread: waiting with `poll`, and HTTP in both directions.

mod connection;
mod http;
pub mod relay;
pub mod tls_settings;

use std::os::fd::RawFd;
use std::time::Duration;

use proto::recordio::RecordIoError;

pub use connection::{Closed, Connection, Stream};
pub use http::{Head, HttpError, Parser, Part, Side, Start};

/// The largest record of a stream, in bytes.
pub const MAX_RECORD: usize = 256 * 1024 * 1024;

/// How executors and the I/O switchboard report an invalid stream.
pub fn describe_record_error(error: &RecordIoError) -> String {
    match error {
        RecordIoError::Length(text) => format!("failed to decode length '{text}'"),
        RecordIoError::TooLarge(length) => format!("record of {length} bytes is too long"),
        RecordIoError::Failed => error.to_string(),
    }
}

/// A descriptor to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interest {
    /// The descriptor.
    pub fd: RawFd,
    /// Whether to wait for room to write, too. Readable is always waited for.
    pub write: bool,
}

/// What a wait found.
#[derive(Debug, Clone, Default)]
pub struct Ready(Vec<libc::pollfd>);

impl Ready {
    /// Whether there is something to read: bytes, the end, or an error.
    pub fn readable(&self, fd: RawFd) -> bool {
        self.has(fd, libc::POLLIN | libc::POLLHUP | libc::POLLERR)
    }

    /// Whether there is room to write, or an error.
    pub fn writable(&self, fd: RawFd) -> bool {
        self.has(fd, libc::POLLOUT | libc::POLLHUP | libc::POLLERR)
    }

    fn has(&self, fd: RawFd, events: i16) -> bool {
        self.0.iter().any(|poll| poll.fd == fd && poll.revents & events != 0)
    }
}

/// Waits until a descriptor is ready, a signal arrives, or `timeout` is over; forever without one.
pub fn wait(interests: &[Interest], timeout: Option<Duration>) -> Ready {
    let poll = |interest: &Interest| libc::pollfd {
        fd: interest.fd,
        events: if interest.write { libc::POLLIN | libc::POLLOUT } else { libc::POLLIN },
        revents: 0,
    };
    let mut polls: Vec<libc::pollfd> = interests.iter().map(poll).collect();
    // Rounded up, so that a deadline is over when its wait is.
    let millis = timeout.map_or(-1, |timeout| i32::try_from(timeout.as_micros().div_ceil(1000)).unwrap_or(i32::MAX));
    // SAFETY: the pointer and length are of a live vector.
    let found = unsafe { libc::poll(polls.as_mut_ptr(), polls.len() as libc::nfds_t, millis) };
    if found <= 0 {
        polls.clear();
    }
    Ready(polls)
}
