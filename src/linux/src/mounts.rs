//! The mount table of this process, and changes to it.
//!
//! Upstream: `src/linux/fs.cpp`.

mod cover;
mod hidden;
mod origin;
mod search;
mod setup;
mod table;

use std::io;
use std::path::Path;

use nix::fcntl::{OFlag, open};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::Mode;

pub use self::cover::{cover, locate};
pub use self::hidden::{hidden_below, is_covered, without_submounts};
pub use self::origin::path_on_host;
pub use self::search::detach_by_search;
pub use self::setup::{allow_devices, share};
pub use self::table::{Mount, around, is_mount_point, parse, table};

/// Makes a directory appear at another place, too.
pub fn bind(source: &Path, target: &Path, read_only: bool) -> io::Result<()> {
    let none: Option<&str> = None;
    mount(Some(source), target, none, MsFlags::MS_BIND, none)?;
    // The kernel does not do both at once.
    if read_only { make_read_only(target) } else { Ok(()) }
}

/// Forbids writing through a bind mount.
pub fn make_read_only(target: &Path) -> io::Result<()> {
    let none: Option<&str> = None;
    Ok(mount(none, target, none, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, none)?)
}

/// Makes a directory for everybody whose files are in memory, `size` bytes at most.
pub fn memory(target: &Path, size: Option<u64>) -> io::Result<()> {
    let size = size.map(|size| format!(",size={size}")).unwrap_or_default();
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_STRICTATIME;
    Ok(mount(Some("tmpfs"), target, Some("tmpfs"), flags, Some(format!("mode=1777{size}").as_str()))?)
}

/// Lets a mount go wherever its copies in containers are, when it goes here, and be unaffected by them.
pub fn follow_and_share(target: &Path) -> io::Result<()> {
    let none: Option<&str> = None;
    mount(none, target, none, MsFlags::MS_SLAVE, none)?;
    Ok(mount(none, target, none, MsFlags::MS_SHARED, none)?)
}

/// Takes a mount away, even if somebody uses it.
pub fn detach(target: &Path) -> io::Result<()> {
    Ok(umount2(target, MntFlags::MNT_DETACH)?)
}

/// Takes away what is mounted below a directory (and on it, with `itself`), so that removing the directory cannot
/// remove anything else.
pub fn detach_below(directory: &Path, itself: bool) -> io::Result<()> {
    let directory = match directory.canonicalize() {
        Ok(directory) => directory,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let (parent, name) = directory.parent().zip(directory.file_name()).filter(|_| itself).unwrap_or((&directory, ".".as_ref()));
    if open(parent, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty()).is_ok_and(|parent| detach_by_search(parent, name)) {
        return Ok(());
    }
    detach_each(|target| target.starts_with(&directory) && (itself || target != directory), detach)
}

/// Calls `unmount` for each mount point that is `wanted`, the newest first. Fails only if one stays reachable: a single unmount
/// can propagate to several entries of the table, and no path leads to a hidden mount.
pub fn detach_each(wanted: impl Fn(&Path) -> bool, unmount: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    let mut failures = Vec::new();
    for mount in table()?.into_iter().rev().filter(|mount| wanted(&mount.target)) {
        if let Err(error) = unmount(&mount.target) {
            failures.push(error);
        }
    }
    let Some(error) = failures.into_iter().next() else { return Ok(()) };
    // The whole table is checked again, because a task may have renamed a directory above a mount.
    let left = table()?;
    let is_reachable = left.iter().any(|mount| wanted(&mount.target) && is_mount_point(&left, &mount.target));
    if is_reachable { Err(error) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_can_be_removed_without_what_is_mounted_in_it() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let (data, sandbox) = (root.join("data"), root.join("sandbox"));
        std::fs::create_dir_all(&data).unwrap();
        std::fs::create_dir_all(sandbox.join("volume")).unwrap();
        std::fs::write(data.join("file"), "x").unwrap();
        if bind(&data, &sandbox.join("volume"), true).is_err() {
            eprintln!("SKIPPED: mounting is not allowed here");
        } else {
            assert!(std::fs::write(sandbox.join("volume/file"), "y").is_err());
            detach_below(&sandbox, false).unwrap();
        }
        std::fs::remove_dir_all(&sandbox).unwrap();
        assert_eq!(std::fs::read_to_string(data.join("file")).unwrap(), "x");
    }
}
