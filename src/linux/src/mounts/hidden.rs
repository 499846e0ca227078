//! Finds mounts that a later mount hides, and looks beneath mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::{Mount, around, bind, is_mount_point};

/// The paths below `directory` that the table lists as mount points, but that lead to no mount. A recursive bind hides nothing
/// in this sense, because it puts a copy in each place.
pub fn hidden_below(table: &[Mount], directory: &Path) -> BTreeSet<PathBuf> {
    let mut by_target: BTreeMap<&Path, Vec<&Mount>> = BTreeMap::new();
    for mount in table {
        by_target.entry(&mount.target).or_default().push(mount);
    }
    let mut hidden = BTreeSet::new();
    for target in by_target
        .keys()
        .filter(|target| target.starts_with(directory))
    {
        // A search of the whole table for each target would take quadratic time.
        let above = target.ancestors().filter_map(|path| by_target.get(path));
        let above: Vec<Mount> = above.flatten().copied().cloned().collect();
        if !is_mount_point(&above, target) {
            hidden.insert(target.to_path_buf());
        }
    }
    hidden
}

/// Whether `directory` is bound over itself in a shared mount. Such a mount has also appeared in every container that was
/// running when it was made.
pub fn is_covered(table: &[Mount], directory: &Path) -> bool {
    let Some(top) = around(table, directory).filter(|mount| mount.target == directory) else {
        return false;
    };
    let Some(parent) = table.iter().find(|mount| mount.id == top.parent) else {
        return false;
    };
    parent.is_shared() && top.mirrors(parent)
}

/// Calls `open` where nothing is mounted below `directory`. A descriptor that it returns keeps that view. Needs root, and
/// changes no mount of any other thread.
pub fn without_submounts<T: Send>(
    directory: &Path,
    open: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let in_own_namespace = || {
        let none: Option<&str> = None;
        unshare(CloneFlags::CLONE_FS | CloneFlags::CLONE_NEWNS)?;
        // Without this, the bind would propagate to the host and hide its mounts.
        mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)?;
        bind(directory, directory, false)?;
        open()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, in_own_namespace)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "2 1 8:1 / / rw shared:1";
    const VOLUME: &str = "3 2 8:1 /w/volume /w/sandbox/data rw shared:1";
    const COVER: &str = "4 2 8:1 /w /w rw shared:2";

    fn table(lines: &[&str]) -> Vec<Mount> {
        let text: String = lines
            .iter()
            .map(|line| format!("{line} - ext4 none rw\n"))
            .collect();
        crate::mounts::parse(text)
    }

    #[test]
    fn a_mount_is_hidden_only_if_its_path_leads_to_no_mount() {
        let hidden = |lines: &[&str]| Vec::from_iter(hidden_below(&table(lines), Path::new("/w")));
        let copy = "5 4 8:1 /w/volume /w/sandbox/data rw shared:1";
        let stacked = "5 3 8:1 /w/volume /w/sandbox/data rw shared:1";
        assert_eq!(
            hidden(&[ROOT, VOLUME, COVER]),
            [Path::new("/w/sandbox/data")]
        );
        assert!(hidden(&[ROOT, VOLUME]).is_empty());
        assert!(hidden(&[ROOT, VOLUME, COVER, copy]).is_empty());
        assert!(hidden(&[ROOT, VOLUME, stacked]).is_empty());
    }

    #[test]
    fn neither_a_disk_nor_a_bind_under_a_private_root_is_a_cover() {
        let covered = |lines: &[&str]| is_covered(&table(lines), Path::new("/w"));
        assert!(covered(&[ROOT, COVER]));
        assert!(!covered(&[ROOT]));
        assert!(!covered(&[ROOT, "4 2 8:2 / /w rw shared:2"]));
        assert!(!covered(&["2 1 8:1 / / rw", COVER]));
    }
}
