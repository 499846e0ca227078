//! Which sandboxes the kernel shows in use, by container ID. No mounted file system is accessed.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

/// Those with a mount in them, and those of which a part is mounted elsewhere.
pub(super) fn with_mounts() -> io::Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for mount in linux::mounts::table()? {
        ids.extend(containers(&mount.target));
        ids.extend(containers(mount.root.as_ref()));
    }
    Ok(ids)
}

/// Those with a process's working directory. Without its runtime directory, the POSIX launcher
/// does not know that a container still runs.
pub(super) fn with_processes() -> io::Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for process in fs::read_dir("/proc")? {
        if let Ok(directory) = process?.path().join("cwd").read_link() {
            ids.extend(containers(&directory));
        }
    }
    Ok(ids)
}

/// The names that follow `runs`. IDs are unique, so links in the work directory do not matter.
fn containers(path: &Path) -> impl Iterator<Item = String> {
    let pairs = path.iter().zip(path.iter().skip(1));
    pairs
        .filter(|(parent, _)| *parent == "runs")
        .map(|(_, id)| id.to_string_lossy().into_owned())
}
