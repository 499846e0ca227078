//! What went wrong: a sentence for people and an exit status for scripts.

use std::io;

/// Its value is the exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Whoever reads the output has seen enough.
    OutputClosed = 0,
    Other = 1,
    /// A name matches nothing, or several things.
    NotFound = 2,
    Unreachable = 3,
    Denied = 4,
    NotConfirmed = 5,
    WaitExpired = 6,
}

impl Kind {
    pub fn because(self, text: impl Into<String>) -> Failure {
        Failure {
            kind: self,
            text: text.into(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    pub kind: Kind,
    text: String,
}

impl Failure {
    pub fn new(text: impl Into<String>) -> Self {
        Kind::Other.because(text)
    }

    pub fn of_file(path: &std::path::Path, error: &io::Error) -> Self {
        Self::new(format!("{}: {}", path.display(), stout::strerror(error)))
    }

    /// Adds a sentence.
    pub fn and(self, more: &str) -> Self {
        self.kind
            .because(format!("{}. {more}", self.text.trim_end_matches('.')))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let closed = error.kind() == io::ErrorKind::BrokenPipe;
        let kind = if closed {
            Kind::OutputClosed
        } else {
            Kind::Other
        };
        kind.because(stout::strerror(&error))
    }
}
