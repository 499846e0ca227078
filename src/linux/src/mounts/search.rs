//! Unmounts what is in a small directory tree without reading the mount table, which grows with the number of containers.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::mount::{MntFlags, umount2};
use rustix::fs::{Dir, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;

/// For a larger tree, the mount table is the cheaper source.
const MAX_LOOKUPS: usize = 1000;
/// Each level holds a descriptor.
const MAX_DEPTH: usize = 16;

/// Unmounts everything on and below the entry `name` of `parent`; the name `.` spares `parent` itself. Follows no link, and
/// accesses no mounted file system, which may hang.
///
/// Returns whether no mount is left. Otherwise the caller must use the mount table: the tree is large, missing or changing, an
/// unmount failed, or the kernel lacks `openat2` (Linux 5.6).
#[must_use]
pub fn detach_by_search(parent: impl AsFd, name: &OsStr) -> bool {
    visit(parent.as_fd(), name, 0, &mut 0).is_ok()
}

fn visit(
    parent: BorrowedFd<'_>,
    name: &OsStr,
    depth: usize,
    lookups: &mut usize,
) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut directory = loop {
        *lookups += 1;
        if *lookups > MAX_LOOKUPS || depth > MAX_DEPTH {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        match openat2(parent, name, flags, Mode::empty(), ResolveFlags::NO_XDEV) {
            Ok(directory) => break Dir::new(directory)?,
            Err(Errno::NOTDIR) => return Ok(()),
            // The mount may cover others, so the name is looked up again.
            Err(Errno::XDEV) => {
                let path = Path::new("/proc/self/fd")
                    .join(parent.as_raw_fd().to_string())
                    .join(name);
                umount2(&path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?;
            }
            Err(errno) => return Err(errno.into()),
        }
    };
    while let Some(entry) = directory.read().transpose()? {
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            visit(directory.fd()?, name, depth + 1, lookups)?;
        }
    }
    Ok(())
}
