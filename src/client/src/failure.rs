//! What went wrong: a sentence for people and an exit status for scripts.

use std::io;

use crate::Refusal;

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
            refusal: None,
            is_transient: false,
            is_tls_refusal: false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    pub kind: Kind,
    text: String,
    /// The daemon's response, if it sent one.
    pub refusal: Option<Refusal>,
    /// Whether the same request may succeed in a moment.
    pub(crate) is_transient: bool,
    is_tls_refusal: bool,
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
        let text = format!("{}. {more}", self.text.trim_end_matches('.'));
        Self { text, ..self }
    }

    pub(crate) fn transient_if(self, is_transient: bool) -> Self {
        Self {
            is_transient,
            ..self
        }
    }

    /// Whether the server's `--firewall_rules` refused the request.
    pub fn is_by_firewall_rule(&self) -> bool {
        self.refusal
            .as_ref()
            .is_some_and(Refusal::is_by_firewall_rule)
    }

    /// Whether a caller that can wait should repeat a read, although the client's own attempts have failed.
    pub fn is_transient(&self) -> bool {
        self.is_transient
    }

    pub(crate) fn tls_refusal_if(self, is_tls_refusal: bool) -> Self {
        Self {
            is_tls_refusal,
            ..self
        }
    }

    /// Whether a server answered, but one side refused the other's certificate or TLS settings.
    pub fn is_tls_refusal(&self) -> bool {
        self.is_tls_refusal
    }

    /// Whether the daemon refused with this text in the body. Mesos gives many different refusals the same status.
    pub fn is_refusal(&self, text: &str) -> bool {
        self.refusal
            .as_ref()
            .is_some_and(|refusal| refusal.body.contains(text))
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
