//! Prepares the mounts of the agent's directories when it starts.
//!
//! Tasks may be running by then. A new mount propagates into their namespaces and covers what they have mounted below it, so
//! these functions mount only where Apache Mesos does, and always recursively.

use std::io;
use std::path::Path;

use nix::mount::{MsFlags, mount};
use nix::sys::statvfs::{FsFlags, statvfs};

use super::{Mount, around, is_mount_point, table};

const NONE: Option<&str> = None;

/// What a directory needs so that mounts below it reach containers.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    Nothing,
    Share,
    BindAndShare,
    /// The new mount also leaves its peer group, so that later mounts are not duplicated beneath it.
    BindAndSeparate,
}

fn needed_change(table: &[Mount], directory: &Path) -> Change {
    // In a chroot, the table lacks the mount that contains the root.
    let Some(containing) = around(table, directory) else {
        return Change::BindAndShare;
    };
    let is_own_mount = containing.target == directory;
    if !containing.is_shared() {
        return if is_own_mount {
            Change::Share
        } else {
            Change::BindAndShare
        };
    }
    // Apache Mesos binds in this case. If we did not, it would hide our tasks' volumes after a rollback.
    let has_peer_above = table.iter().any(|other| {
        other.id != containing.id
            && other.peer_group == containing.peer_group
            && directory.starts_with(&other.target)
    });
    // An existing mount keeps its peer group, because running containers receive their mounts through it.
    if is_own_mount || !has_peer_above {
        return Change::Nothing;
    }
    // Existing mounts are copied. Only within one peer group does unmounting a copy also remove its original.
    if table
        .iter()
        .any(|other| other.target.starts_with(directory))
    {
        Change::BindAndShare
    } else {
        Change::BindAndSeparate
    }
}

fn bind_to_itself(directory: &Path) -> io::Result<()> {
    Ok(mount(
        Some(directory),
        directory,
        NONE,
        MsFlags::MS_BIND | MsFlags::MS_REC,
        NONE,
    )?)
}

fn set_flags(target: &Path, flags: MsFlags) -> io::Result<()> {
    Ok(mount(NONE, target, NONE, flags, NONE)?)
}

/// Makes sure that mounts and unmounts below a directory propagate to running containers. Under a shared root, as systemd
/// makes it, this usually changes nothing.
pub fn share(directory: &Path) -> io::Result<()> {
    let directory = directory.canonicalize()?;
    match needed_change(&table()?, &directory) {
        Change::Nothing => return Ok(()),
        Change::Share => {}
        Change::BindAndShare => bind_to_itself(&directory)?,
        Change::BindAndSeparate => {
            bind_to_itself(&directory)?;
            set_flags(&directory, MsFlags::MS_PRIVATE)?;
        }
    }
    // Recursively, because the sandboxes may be on a disk below the directory.
    set_flags(&directory, MsFlags::MS_SHARED | MsFlags::MS_REC)
}

/// Lets device files work in a directory. If its file system is mounted with `nodev`, it becomes a mount of its own.
pub fn allow_devices(directory: &Path) -> io::Result<()> {
    let directory = directory.canonicalize()?;
    let current = statvfs(&directory)?.flags();
    if !current.contains(FsFlags::ST_NODEV) {
        return Ok(());
    }
    if !is_mount_point(&table()?, &directory) {
        bind_to_itself(&directory)?;
    }
    let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT;
    flags.set(MsFlags::MS_NOSUID, current.contains(FsFlags::ST_NOSUID));
    flags.set(MsFlags::MS_NOEXEC, current.contains(FsFlags::ST_NOEXEC));
    flags.set(MsFlags::MS_RDONLY, current.contains(FsFlags::ST_RDONLY));
    set_flags(&directory, flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARED_ROOT: &str = "2 1 8:1 / / rw shared:1";

    fn change(lines: &[&str]) -> Change {
        let text: String = lines
            .iter()
            .map(|line| format!("{line} - ext4 none rw\n"))
            .collect();
        needed_change(&crate::mounts::parse(text), Path::new("/var/work"))
    }

    #[test]
    fn a_directory_in_a_shared_mount_is_left_alone() {
        assert_eq!(change(&[SHARED_ROOT]), Change::Nothing);
        for other in [
            "3 2 8:1 /volume /var/work/sandbox/data rw shared:1",
            "3 2 8:2 / /var rw shared:2",
            "3 2 8:2 / /var/work rw shared:2",
            "3 2 8:1 /var/work /var/work rw shared:1",
        ] {
            assert_eq!(change(&[SHARED_ROOT, other]), Change::Nothing, "{other}");
        }
    }

    #[test]
    fn a_directory_in_a_private_mount_becomes_a_shared_mount() {
        assert_eq!(change(&[]), Change::BindAndShare);
        assert_eq!(change(&["2 1 8:1 / / rw master:1"]), Change::BindAndShare);
        assert_eq!(
            change(&[SHARED_ROOT, "3 2 8:2 / /var/work rw"]),
            Change::Share
        );
    }

    #[test]
    fn a_new_mount_leaves_its_peer_group_only_if_nothing_is_mounted_below() {
        let peer = "3 2 8:1 /srv/var /var rw shared:1";
        let below = "4 3 8:2 / /var/work/disk rw shared:2";
        assert_eq!(change(&[SHARED_ROOT, peer]), Change::BindAndSeparate);
        assert_eq!(change(&[SHARED_ROOT, peer, below]), Change::BindAndShare);
    }
}
