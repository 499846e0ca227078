//! Protects the persistent volumes that a container has as links, but in mode RO.
//!
//! A link cannot be read-only. The container therefore gets a mount namespace, in which the link's
//! target is mounted read-only over itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proto::mesos::Resource;
use proto::mesos::slave::ContainerLaunchInfo;

use super::asked_path;
use crate::error::Error;
use crate::host::mount_namespace;
use crate::isolators::filesystem_posix::{has_same_directory, volume_path};
use crate::isolators::rootfs;

/// One link of a container to a persistent volume.
pub struct Link {
    /// With the path at which the container sees the volume.
    pub volume: Resource,
    pub is_read_only: bool,
}

#[derive(Debug, Default)]
pub struct Protection {
    /// The directories to mount read-only.
    pub directories: BTreeSet<PathBuf>,
    /// One for each read-only link that stays writable.
    pub notes: Vec<String>,
}

/// Blocks.
pub fn protect(work_dir: &Path, links: &[Link]) -> Result<Protection, Error> {
    let (readers, writers): (Vec<_>, Vec<_>) = links.iter().partition(|link| link.is_read_only);
    let can_mount = !readers.is_empty() && mount_namespace::is_available()?;

    let mut protection = Protection::default();
    for Link { volume, .. } in readers {
        // The mount would also stop the container's writes through its other link.
        let is_written = (writers.iter()).any(|link| has_same_directory(&link.volume, volume));
        match volume_path(work_dir, volume).filter(|_| can_mount && !is_written) {
            Some(directory) => protection.directories.extend([directory]),
            None => protection.notes.push(writable_note(asked_path(volume))),
        }
    }
    Ok(protection)
}

/// Adds the mounts to what the isolators have prepared.
pub fn add_mounts(info: &mut ContainerLaunchInfo, directories: &BTreeSet<PathBuf>) {
    if directories.is_empty() {
        return;
    }

    let flags = libc::MS_REC | libc::MS_RDONLY;
    let mounts = directories.iter().map(|one| rootfs::bind(one, one, flags));
    info.mounts.extend(mounts);
    info.clone_namespaces.push(libc::CLONE_NEWNS);
}

/// Whether a container needs new namespaces only for these mounts.
pub fn has_only_these_mounts(info: &ContainerLaunchInfo) -> bool {
    let mut namespaces = info.clone_namespaces.iter();
    !info.mounts.is_empty()
        && info.mounts.iter().all(|one| one.source() == one.target)
        && namespaces.all(|namespace| *namespace == libc::CLONE_NEWNS)
}

/// The note for a volume at `path` that stays writable.
pub fn writable_note(path: &str) -> String {
    format!(
        "The volume at '{}' is writable, although its mode is RO. A read-only volume needs the \
         isolators 'filesystem/linux' and 'volume/sandbox_path'.",
        path.escape_debug()
    )
}
