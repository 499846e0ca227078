//! Why a call to a plug-in failed.

use std::fmt;

use tonic::Code;

/// The longest text that is kept from a plug-in, in bytes.
const MAX_MESSAGE: usize = 1024;

/// The classes of failure that the rules of each plug-in kind distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// It is not running, exited during the call, answered `UNAVAILABLE`, or is of another kind.
    Down,
    /// It did not answer within the deadline.
    Timeout,
    /// It is of the right kind, but lacks this method.
    Unimplemented,
    /// It answered with any other error status.
    Rejected,
    /// Its answer is malformed, incomplete or too large.
    Invalid,
}

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    code: Option<Code>,
    message: String,
    module: String,
    method: Option<&'static str>,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        let mut line = String::new();
        for letter in message.to_string().chars() {
            if line.len() + letter.len_utf8() > MAX_MESSAGE {
                break;
            }
            line.push(if letter.is_control() { ' ' } else { letter });
        }
        Self {
            kind,
            code: None,
            message: line,
            module: String::new(),
            method: None,
        }
    }

    pub(crate) fn from_status(status: &tonic::Status) -> Self {
        let kind = match status.code() {
            Code::Unavailable => ErrorKind::Down,
            Code::Unimplemented => ErrorKind::Unimplemented,
            // What gRPC libraries report for a response that they cannot encode or unframe.
            Code::Internal => ErrorKind::Invalid,
            _ => ErrorKind::Rejected,
        };
        let text = if status.message().is_empty() {
            status.code().description()
        } else {
            status.message()
        };
        Self::new(kind, text).with_code(status.code())
    }

    pub(crate) fn with_code(self, code: Code) -> Self {
        Self {
            code: Some(code),
            ..self
        }
    }

    /// Adds what was called.
    pub(crate) fn of(self, module: &str, method: Option<&'static str>) -> Self {
        Self {
            module: module.to_owned(),
            method,
            ..self
        }
    }

    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The gRPC status of the answer, if there was one.
    pub fn code(&self) -> Option<Code> {
        self.code
    }

    /// The detail alone, as one line.
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (message, method) = (&self.message, self.method.unwrap_or("a call"));
        write!(out, "Plug-in '{}' ", self.module)?;
        match self.kind {
            ErrorKind::Down => write!(out, "is down: {message}"),
            ErrorKind::Timeout => write!(out, "did not answer {method} {message}"),
            ErrorKind::Unimplemented => write!(out, "does not implement {method}"),
            ErrorKind::Rejected => write!(out, "rejected {method}: {message}"),
            ErrorKind::Invalid => write!(out, "gave an invalid answer to {method}: {message}"),
        }
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_plugin_becomes_one_short_line() {
        let status = tonic::Status::permission_denied(format!("a\r\nb{}", "é".repeat(2000)));
        let error = Error::from_status(&status).of("org_a", Some("Resolve"));
        assert!(
            error
                .to_string()
                .starts_with("Plug-in 'org_a' rejected Resolve: a  bé")
        );
        assert_eq!(error.message().len(), MAX_MESSAGE);
    }
}
