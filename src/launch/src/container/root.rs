//! Changing into a root file system of the container's own.
//!
//! The directory must be a mount, made by whoever prepared the container (`mounts` of its `ContainerLaunchInfo`), and the
//! process must have a mount namespace of its own: the old root disappears from it.
//!
//! Upstream: `fs::chroot::enter` in `src/linux/fs.cpp`, which needs a writable `/tmp` to put the old root in. Here the old
//! root is put where the new one is, and taken away from there.

use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::Mode;
use nix::unistd::{chdir, fchdir, pivot_root};

use super::Failure;

/// Refuses what is no absolute path without links and `..`.
pub fn validate(root: &str) -> Result<(), Failure> {
    let real = std::fs::canonicalize(root).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => Failure(format!("Rootfs path '{root}' does not exist")),
        _ => Failure::io(format!("Failed to determine if rootfs '{root}' is an absolute path"), &error),
    })?;
    if real == Path::new(root) { Ok(()) } else { Err(Failure(format!("Rootfs path '{root}' is not an absolute path"))) }
}

/// From here on `root` is `/`, and nothing outside of it can be reached.
pub fn enter(root: &str) -> Result<(), Failure> {
    // Programs expect it in every image. A read-only one stays as it is.
    let _ = std::fs::create_dir(Path::new(root).join("tmp"));
    change(root).map_err(|(what, errno)| Failure::errno(format!("Failed to enter chroot '{root}': {what}"), errno))
}

fn change(root: &str) -> Result<(), (&'static str, Errno)> {
    let none: Option<&str> = None;
    let old_root = open("/", OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty()).map_err(|errno| ("Failed to open the old root", errno))?;
    chdir(root).map_err(|errno| ("Failed to chdir to new root", errno))?;
    pivot_root(".", ".").map_err(|errno| match errno {
        Errno::EPERM | Errno::ENOSYS => ("Failed to pivot to new root (a seccomp profile must allow 'pivot_root')", errno),
        _ => ("Failed to pivot to new root", errno),
    })?;
    // Until now "." is the new root, whose BIDIRECTIONAL volumes must stay shared.
    fchdir(&old_root).map_err(|errno| ("Failed to chdir to the old root", errno))?;
    // What is unmounted here must stay where it came from.
    mount(none, ".", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)
        .map_err(|errno| ("Failed to mark the old root as rslave", errno))?;
    umount2(".", MntFlags::MNT_DETACH).map_err(|errno| ("Failed to unmount the old root", errno))?;
    chdir("/").map_err(|errno| ("Failed to chdir to new root", errno))
}
