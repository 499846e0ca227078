//! The operator's choices for `disk/xfs`, and whether this machine can honor them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::kernel::Filesystem;
use crate::config::id_range::IdRange;

/// What happens when a container reaches its disk quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum XfsEnforcement {
    /// Nothing; usage is only reported.
    Off,
    /// Its writes fail.
    FailWrites,
    /// It is killed.
    Kill,
}

/// For `disk/xfs`.
#[derive(Debug, Clone)]
pub struct XfsSettings {
    /// `--xfs_project_range`
    pub projects: IdRange,
    /// From `--enforce_container_disk_quota` and `--xfs_kill_containers`.
    pub enforcement: XfsEnforcement,
    /// How often usage is compared with quotas, for [`XfsEnforcement::Kill`].
    pub watch_interval: Duration,
    /// How often the IDs of deleted directories are freed.
    pub reclaim_interval: Duration,
    /// The roots of the agent's PATH disks.
    pub path_disks: Vec<PathBuf>,
}

impl XfsSettings {
    /// The directories below which projects are created.
    pub(super) fn roots(&self, work_dir: &Path) -> impl Iterator<Item = PathBuf> {
        std::iter::once(work_dir.to_owned())
            .chain(self.path_disks.iter().map(|root| work_dir.join(root)))
    }

    /// Changes nothing. A directory that does not exist yet is judged by the one in which it would be created.
    pub(crate) fn check(&self, work_dir: &Path) -> Result<(), String> {
        for root in self.roots(work_dir) {
            let existing = root
                .ancestors()
                .find(|path| path.exists())
                .unwrap_or(Path::new("."));
            Filesystem::of(existing).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    pub(super) fn warn_if_not_enforced(&self, work_dir: &Path) {
        let only_counts =
            |root: &PathBuf| Filesystem::of(root).is_ok_and(|filesystem| !filesystem.enforces);
        for root in self
            .roots(work_dir)
            .filter(|root| self.enforcement != XfsEnforcement::Off && only_counts(root))
        {
            tracing::warn!(
                "Writes beyond a disk quota do not fail in '{}': it is mounted with pqnoenforce",
                root.display()
            );
        }
    }
}
