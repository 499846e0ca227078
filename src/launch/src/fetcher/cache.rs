//! The directory of a user in the agent's cache. The cache is below `/tmp` by default, where anybody may have come first.

use std::fs::File;
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use guards::Guard;
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{User, geteuid};

/// Why there is no directory.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// Somebody else decides what is in it, or where it leads.
    #[error("{}", Guard::StoreOwner.refusal(format_args!("'{}' belongs to another user", .0)))]
    Foreign(String),
    #[error("'{0}' is a link or a file; remove it, or choose another --fetcher_cache_dir")]
    Link(String),
    #[error("{}", stout::strerror(.0))]
    Failed(#[from] io::Error),
}

/// Makes `directory`: the cache itself, or with a user that user's directory in it.
pub fn make(directory: &Path, user: Option<&User>) -> Result<(), CacheError> {
    let foreign = |path: &Path| CacheError::Foreign(path.display().to_string());
    let trusted = |uid| uid == 0 || uid == geteuid().as_raw() || !Guard::StoreOwner.is_on();
    let cache = user.and(directory.parent()).unwrap_or(directory);
    let is_foreign_link = |path: &&Path| {
        path.symlink_metadata()
            .is_ok_and(|found| found.is_symlink() && !trusted(found.uid()))
    };
    if let Some(link) = cache.ancestors().find(is_foreign_link) {
        return Err(foreign(link));
    }
    std::fs::create_dir_all(cache)?;
    let opened = File::options()
        .read(true)
        .custom_flags(libc::O_DIRECTORY)
        .open(cache)?;
    if !trusted(opened.metadata()?.uid()) {
        return Err(foreign(cache));
    }
    let (Some(user), Some(name)) = (user, directory.file_name()) else {
        return Ok(());
    };
    match mkdirat(&opened, name, Mode::from_bits_truncate(0o700)) {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(errno) => return Err(io::Error::from(errno).into()),
    }
    match openat(
        &opened,
        name,
        OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC,
        Mode::empty(),
    ) {
        Ok(own) => Ok(fchown(
            own,
            Some(user.uid.as_raw()),
            Some(user.gid.as_raw()),
        )?),
        Err(Errno::ELOOP | Errno::ENOTDIR) => {
            Err(CacheError::Link(directory.display().to_string()))
        }
        Err(errno) => Err(io::Error::from(errno).into()),
    }
}
