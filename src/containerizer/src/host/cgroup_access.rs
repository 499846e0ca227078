//! What an agent's container can withhold of the machine's cgroups, and the option that gives it.
//!
//! Agents also work in a private cgroup namespace, as in a system container. These facts therefore
//! only explain an error or cause a warning.

use std::fmt::Display;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use linux::cgroups::Hierarchies;
use linux::mounts;
use nix::sys::statvfs::{FsFlags, statvfs};

/// The kernel gives its first cgroup namespace this inode.
const INITIAL_NAMESPACE: u64 = 0xEFFF_FFFB;

/// Why the agent cannot use cgroups as it would on a plain host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CgroupLack {
    /// The agent can create no cgroup.
    #[error(
        "The cgroups are on a read-only file system. If the agent runs in a container, start that \
         with -v /sys/fs/cgroup:/sys/fs/cgroup and --cgroupns=host"
    )]
    ReadOnly,
    /// The agent cannot move processes out of its namespace, or find those outside it.
    #[error(
        "The agent is in a private cgroup namespace. If it runs in a container, start that with \
         --cgroupns=host"
    )]
    PrivateNamespace,
}

/// With cgroups v1, systemd makes `base` itself read-only, so this looks at a hierarchy.
fn is_read_only(base: &Path) -> bool {
    let hierarchies = Hierarchies::at(base);
    let found = ["freezer", "memory"].map(|controller| hierarchies.find(controller));
    found.into_iter().flatten().any(|hierarchy| {
        statvfs(&hierarchy.path).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
    })
}

fn is_in_private_namespace() -> bool {
    let namespace = std::fs::metadata("/proc/self/ns/cgroup");
    namespace.is_ok_and(|found| found.ino() != INITIAL_NAMESPACE)
}

/// The kernel shows cgroups outside the reader's namespace with a path that starts with `/..`.
fn sees_beyond_namespace() -> bool {
    let table = mounts::table().unwrap_or_default();
    let is_mounted = table
        .iter()
        .any(|mount| mount.filesystem.starts_with("cgroup") && mount.root.starts_with("/.."));

    let of_init = std::fs::read_to_string("/proc/1/cgroup").unwrap_or_default();
    is_mounted || of_init.contains(":/..")
}

impl CgroupLack {
    /// What shows before any call has failed. `base` is `--cgroups_hierarchy`.
    pub fn evident(base: &Path) -> Option<CgroupLack> {
        if is_read_only(base) {
            return Some(CgroupLack::ReadOnly);
        }
        sees_beyond_namespace().then_some(CgroupLack::PrivateNamespace)
    }

    /// Adds a likely cause to the `error` of a call on a cgroup.
    pub(crate) fn explain(base: &Path, error: impl Display) -> String {
        let private = is_in_private_namespace().then_some(CgroupLack::PrivateNamespace);
        match CgroupLack::evident(base).or(private) {
            Some(lack) => format!("{error}. {lack}"),
            None => error.to_string(),
        }
    }
}
