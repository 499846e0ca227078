//! Why a pull failed.

use std::{fmt, io};

/// Characters of an error that go into a task's status.
const MAX_MESSAGE: usize = 2000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The store's file system has no room.
    DiskFull,
    /// The registry responded with this HTTP status.
    Refused(u16),
    /// The connection was refused or broke.
    Connection,
    /// A host name could not be resolved.
    Lookup,
    /// No data arrived within `--fetcher_stall_timeout`.
    Stalled,
    /// A download broke after it had advanced, and can be resumed.
    Interrupted,
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    pub kind: Kind,
    pub message: String,
}

impl Error {
    pub fn new(kind: Kind, message: String) -> Error {
        let message = shortened(&message, MAX_MESSAGE);
        Error { kind, message }
    }

    /// `action` completes "Failed to".
    pub fn io(action: &str, error: &io::Error) -> Error {
        let kind = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Kind::DiskFull,
            _ => Kind::Other,
        };
        Error::new(
            kind,
            format!("Failed to {action}: {}", stout::strerror(error)),
        )
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error::new(Kind::Other, message)
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Error {
        message.to_owned().into()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

pub fn shortened(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
