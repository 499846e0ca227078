//! Bind mounts between descriptors.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::errno::Errno;

const OPEN_TREE_CLONE: libc::c_int = 1;
/// `MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH`
const EMPTY_PATHS: libc::c_int = 0x44;

/// A descriptor for [`cover`]. If the path is a symbolic link, it refers to the link itself.
pub fn locate(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(libc::O_PATH | libc::O_NOFOLLOW)
        .open(path)
}

/// Mounts `source` on `target`, which may be a symbolic link. Needs Linux 5.2.
pub fn cover(source: &File, target: &File) -> io::Result<()> {
    let (empty, flags) = (
        c"".as_ptr(),
        OPEN_TREE_CLONE | libc::AT_EMPTY_PATH | libc::O_CLOEXEC,
    );
    // SAFETY: the calls take open descriptors and a constant text; the returned descriptor is new.
    unsafe {
        let copy = Errno::result(libc::syscall(
            libc::SYS_open_tree,
            source.as_raw_fd(),
            empty,
            flags,
        ))?;
        let copy = OwnedFd::from_raw_fd(copy as libc::c_int);
        Errno::result(libc::syscall(
            libc::SYS_move_mount,
            copy.as_raw_fd(),
            empty,
            target.as_raw_fd(),
            empty,
            EMPTY_PATHS,
        ))?;
    }
    Ok(())
}
