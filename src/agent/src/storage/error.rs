//! Gives the errors of checkpoint writes their kind.

use std::io;
use std::path::Path;

use agent_core::write_queue::{WriteError, WriteErrorKind};
use nix::errno::Errno;

/// With fewer free bytes than this, a file system counts as full.
const ALMOST_FULL: u64 = 64 << 10;

/// `Failed to <what>: <cause>`.
pub(super) fn failed(what: &str, error: &io::Error) -> WriteError {
    WriteError {
        kind: match error.kind() {
            io::ErrorKind::StorageFull => WriteErrorKind::NoSpace,
            _ => WriteErrorKind::Other,
        },
        message: format!("Failed to {what}: {}", stout::strerror(error)),
    }
}

/// A failed write to `path`.
pub(super) fn at(path: &Path, error: &io::Error) -> WriteError {
    failed(&format!("write '{}'", path.display()), error)
}

/// Whether the file system is at fault, and not a name, a permission or a lack of space.
pub(super) fn is_of_failed_disk(error: &io::Error) -> bool {
    let errno = error.raw_os_error().map(Errno::from_raw);
    matches!(errno, Some(Errno::EIO | Errno::EROFS | Errno::EUCLEAN))
}

/// For a library that reports no errno: the free space at `path` decides the kind.
pub(super) fn without_errno(path: &Path, message: String) -> WriteError {
    let kind = match path.ancestors().find_map(containerizer::detect::disk) {
        Some((_, free)) if free < ALMOST_FULL => WriteErrorKind::NoSpace,
        _ => WriteErrorKind::Other,
    };
    WriteError { kind, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_follows_the_errno_and_not_the_path() {
        let path = Path::new("/No space left on device");
        assert_eq!(
            at(path, &Errno::ENOSPC.into()).kind,
            WriteErrorKind::NoSpace
        );
        assert_eq!(at(path, &Errno::EACCES.into()).kind, WriteErrorKind::Other);
    }
}
