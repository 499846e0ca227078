//! Directories for images and cached downloads. They can be below /tmp, where any user can make them first and
//! would then decide what root's containers run.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use guards::Guard;
use nix::errno::Errno;

const MOST_LINKS: usize = 16;

/// The directory `name` of an agent that keeps it in its work directory.
pub fn inside(work_dir: &Path, name: &str) -> PathBuf {
    work_dir.join("store").join(name)
}

/// `wanted`, or `<work_dir>/store/<name>` if another user controls that. `flag` is for the warning.
pub fn choose(flag: &str, wanted: &Path, work_dir: &Path, name: &str) -> PathBuf {
    match make(wanted, work_dir) {
        Err(error) if guards::is_refusal(&error) => {
            let instead = inside(work_dir, name);
            tracing::warn!(
                "Using '{}' in place of --{flag}={}: {error}",
                instead.display(),
                wanted.display()
            );
            instead
        }
        // Other errors are reported by whoever uses the directory.
        _ => wanted.to_owned(),
    }
}

/// Makes an absolute path, unless another user controls a part of it. Whoever controls `work_dir` is trusted anyway.
pub fn make(directory: &Path, work_dir: &Path) -> io::Result<()> {
    if Guard::StoreOwner.is_on() && !directory.starts_with(work_dir) {
        walk(directory, MOST_LINKS)
    } else {
        std::fs::create_dir_all(directory)
    }
}

/// From the top down, so that nobody else can exchange what has been checked.
fn walk(directory: &Path, links_left: usize) -> io::Result<()> {
    let Some(parent) = directory.parent() else {
        return Ok(());
    };
    walk(parent, links_left)?;
    let made = DirBuilder::new().mode(0o755).create(directory);
    let found = directory
        .symlink_metadata()
        .map_err(|error| made.err().unwrap_or(error))?;
    let refuse = |why: &str| {
        let cause = format!("'{}' {why}", directory.display());
        Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            Guard::StoreOwner.refusal(cause),
        ))
    };
    if ![0, nix::unistd::geteuid().as_raw()].contains(&found.uid()) {
        return refuse(&format!("belongs to user {}", found.uid()));
    }
    if found.is_symlink() {
        return walk(
            &parent.join(directory.read_link()?),
            links_left.checked_sub(1).ok_or(Errno::ELOOP)?,
        );
    }
    if found.mode() & (libc::S_IWOTH | libc::S_ISVTX) == libc::S_IWOTH {
        return refuse("is writable by everybody");
    }
    Ok(())
}
