//! Errors of operations that are retried, depending on their kind: updating a container's resources, and destroying it.

use std::fmt::Display;
use std::io;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);
/// Ten minutes.
const ATTEMPTS: u32 = 6000;

/// What a caller can do about an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The agent or the machine has no free file descriptor. A later attempt can succeed.
    NoDescriptors,
    /// Retrying does not help.
    Other,
}

/// A message for people, and a kind for decisions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
}

impl Error {
    /// The kind comes from the errno of `cause` or of one of its sources.
    pub(crate) fn new(message: String, cause: &(dyn std::error::Error + 'static)) -> Error {
        let chain = std::iter::successors(Some(cause), |error| error.source());
        let lack = chain
            .filter_map(|error| error.downcast_ref())
            .any(libprocess::descriptors::is_lack);
        Error {
            kind: if lack {
                ErrorKind::NoDescriptors
            } else {
                ErrorKind::Other
            },
            message,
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

    /// Joins the messages of the failures among `results`. The result is retried if one of them would be.
    pub(crate) fn join(
        prefix: &str,
        results: impl Iterator<Item = Result<(), Error>>,
    ) -> Result<(), Error> {
        let (kinds, messages): (Vec<_>, Vec<_>) = results
            .filter_map(Result::err)
            .map(|error| (error.kind, error.message))
            .unzip();
        if messages.is_empty() {
            return Ok(());
        }
        let kind = kinds
            .into_iter()
            .find(|kind| *kind != ErrorKind::Other)
            .unwrap_or(ErrorKind::Other);
        Err(Error {
            kind,
            message: format!("{prefix}{}", messages.join("; ")),
        })
    }

    /// What a caller can do about it.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error {
            kind: ErrorKind::Other,
            message,
        }
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Error {
        message.to_owned().into()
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

#[cfg(test)]
mod tests {
    use linux::cgroups::{CgroupError, DestroyError};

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
