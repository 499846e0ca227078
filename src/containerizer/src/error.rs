//! Errors of isolators, and of updating and destroying containers. Callers decide by their kind, never by their text.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use linux::cgroups::{CgroupError, DestroyError};

use crate::files::checkpoint;
use crate::host::program;

const PAUSE: Duration = Duration::from_millis(100);
/// Ten minutes.
const ATTEMPTS: u32 = 6000;

/// What a caller can do about an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The agent or the machine has no free file descriptor. A later attempt can succeed.
    NoDescriptors,
    /// The container's configuration is invalid or not allowed. It fails the same way every time.
    Refused,
    /// The container has not been prepared, or has been cleaned up.
    UnknownContainer,
    /// A system call failed, or the machine is not in the expected state. See [`Error::errno`].
    System,
    /// An outside program or a plug-in failed, or gave an invalid answer.
    Program,
    /// An outside program or a plug-in did not answer in time. It may have done its work.
    TimedOut,
    /// The launch was cancelled before the call began.
    Cancelled,
    /// The cause is known only as text.
    Other,
}

/// A message for people, and a kind for decisions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    errno: Option<i32>,
    message: String,
}

impl Error {
    /// An error without an errno.
    pub fn of_kind(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error {
            kind,
            errno: None,
            message: message.into(),
        }
    }

    pub(crate) fn refused(message: impl Into<String>) -> Error {
        Error::of_kind(ErrorKind::Refused, message)
    }

    pub(crate) fn unknown_container(message: impl Into<String>) -> Error {
        Error::of_kind(ErrorKind::UnknownContainer, message)
    }

    pub(crate) fn system(message: impl Into<String>) -> Error {
        Error::of_kind(ErrorKind::System, message)
    }

    pub(crate) fn program(message: impl Into<String>) -> Error {
        Error::of_kind(ErrorKind::Program, message)
    }

    pub(crate) fn timed_out(message: impl Into<String>) -> Error {
        Error::of_kind(ErrorKind::TimedOut, message)
    }

    /// The kind and the errno come from `cause` or from one of its sources.
    pub fn new(message: String, cause: &(dyn std::error::Error + 'static)) -> Error {
        let chain = std::iter::successors(Some(cause), |error| error.source());
        let of_system: Vec<&io::Error> = chain.filter_map(|error| error.downcast_ref()).collect();
        let is_lack = of_system
            .iter()
            .copied()
            .any(libprocess::descriptors::is_lack);
        let kind = if is_lack {
            ErrorKind::NoDescriptors
        } else {
            ErrorKind::System
        };
        Error {
            kind,
            errno: of_system.iter().find_map(|error| error.raw_os_error()),
            message,
        }
    }

    /// `what: cause`, with the kind and the errno of `cause`.
    pub(crate) fn wrap(what: impl Display, cause: impl Into<Error>) -> Error {
        let cause = cause.into();
        Error {
            message: format!("{what}: {cause}"),
            ..cause
        }
    }

    /// `what: cause`
    pub(crate) fn caused(what: impl Display, cause: &(impl std::error::Error + 'static)) -> Error {
        Error::new(format!("{what}: {cause}"), cause)
    }

    /// `what: cause`, without the number of the errno.
    pub(crate) fn io(what: impl Display, cause: &io::Error) -> Error {
        Error::new(format!("{what}: {}", stout::strerror(cause)), cause)
    }

    /// One error with all messages. It has the kind and errno of one that would be retried, or else of the first.
    pub(crate) fn joined(separator: &str, errors: Vec<Error>) -> Error {
        let leading = errors
            .iter()
            .find(|error| error.kind == ErrorKind::NoDescriptors)
            .or(errors.first());
        let (kind, errno) =
            leading.map_or((ErrorKind::Other, None), |error| (error.kind, error.errno));
        let messages: Vec<String> = errors.into_iter().map(String::from).collect();
        Error {
            kind,
            errno,
            message: messages.join(separator),
        }
    }

    /// The failures among `results`, [`Error::joined`].
    pub(crate) fn join(
        prefix: &str,
        results: impl Iterator<Item = Result<(), Error>>,
    ) -> Result<(), Error> {
        let errors: Vec<Error> = results.filter_map(Result::err).collect();
        if errors.is_empty() {
            return Ok(());
        }
        let all = Error::joined("; ", errors);
        Err(Error {
            message: format!("{prefix}{all}"),
            ..all
        })
    }

    /// The errno of the system call that failed.
    pub fn errno(&self) -> Option<i32> {
        self.errno
    }

    /// What a caller can do about it.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error::of_kind(ErrorKind::Other, message)
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Error {
        message.to_owned().into()
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::new(stout::strerror(&error), &error)
    }
}

impl From<CgroupError> for Error {
    fn from(error: CgroupError) -> Error {
        Error::new(error.to_string(), &error)
    }
}

impl From<DestroyError> for Error {
    fn from(error: DestroyError) -> Error {
        Error::new(error.to_string(), &error)
    }
}

impl From<checkpoint::ReadError> for Error {
    fn from(error: checkpoint::ReadError) -> Error {
        Error::new(error.to_string(), &error)
    }
}

impl From<program::Error> for Error {
    fn from(error: program::Error) -> Error {
        match &error {
            program::Error::Start(cause) | program::Error::Wait(cause) => {
                Error::new(error.to_string(), cause)
            }
            program::Error::TimedOut(_) => Error::timed_out(error.to_string()),
            _ => Error::program(error.to_string()),
        }
    }
}

impl From<plugins::Error> for Error {
    fn from(error: plugins::Error) -> Error {
        let kind = match error.kind() {
            plugins::ErrorKind::Timeout => ErrorKind::TimedOut,
            plugins::ErrorKind::Rejected => ErrorKind::Refused,
            _ => ErrorKind::Program,
        };
        Error::of_kind(kind, error.to_string())
    }
}

impl From<Error> for String {
    fn from(error: Error) -> String {
        error.message
    }
}

/// Repeats `attempt` while no descriptor is free. Blocks.
pub fn with_retries<T>(mut attempt: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 0..ATTEMPTS {
        match attempt() {
            Err(error) if error.kind == ErrorKind::NoDescriptors => std::thread::sleep(PAUSE),
            done => return done,
        }
    }
    attempt()
}

/// As [`with_retries`], without blocking.
pub(crate) async fn with_async_retries<F: Future<Output = Result<(), Error>>>(
    attempt: impl Fn() -> F,
) -> Result<(), Error> {
    for _ in 0..ATTEMPTS {
        match attempt().await {
            Err(error) if error.kind == ErrorKind::NoDescriptors => tokio::time::sleep(PAUSE).await,
            done => return done,
        }
    }
    attempt().await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_descriptors() -> io::Error {
        io::Error::from_raw_os_error(libc::EMFILE)
    }

    #[test]
    fn the_kind_survives_wrapping_and_joining() {
        let cause = DestroyError::from(CgroupError::Io {
            what: "read",
            path: "/a".into(),
            source: no_descriptors(),
        });
        let results = [
            Err("first".into()),
            Ok(()),
            Err(Error::caused("second", &cause)),
        ];
        let error = Error::join("all: ", results.into_iter()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NoDescriptors);
        assert_eq!(
            error.to_string(),
            "all: first; second: Failed to read '/a': Too many open files"
        );
    }

    #[test]
    fn context_keeps_the_kind_and_the_errno_of_the_first_cause() {
        let full = Error::io("write", &io::Error::from_raw_os_error(libc::ENOSPC));
        let error = Error::wrap(
            "prepare",
            Error::joined("\n", vec![full, Error::refused("no")]),
        );
        assert_eq!(
            (error.kind(), error.errno()),
            (ErrorKind::System, Some(libc::ENOSPC))
        );
        assert_eq!(
            error.to_string(),
            "prepare: write: No space left on device\nno"
        );
        assert_eq!(
            Error::wrap("mount", program::Error::TimedOut(PAUSE)).kind(),
            ErrorKind::TimedOut
        );
    }

    #[test]
    fn the_errno_decides_on_a_retry_and_not_a_path_that_looks_like_it() {
        let mut errors = vec![
            Error::io(
                "Failed to mount 'Too many open files'",
                &io::ErrorKind::NotFound.into(),
            ),
            Error::io("Failed to mount 'data'", &no_descriptors()),
        ];
        let last = errors[0].clone();
        assert_eq!(with_retries(|| errors.pop().map_or(Ok(()), Err)), Err(last));
    }
}
