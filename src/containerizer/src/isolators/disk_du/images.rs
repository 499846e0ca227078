//! Finds what a container has written into images, and which of that Apache Mesos counts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::isolator::launched_with;
use crate::{ContainerId, provisioner};

/// The upper directories of overlay mounts.
#[derive(Debug, Default)]
pub(super) struct ImageWrites {
    /// Of the top-level container's root file system.
    pub own: BTreeSet<PathBuf>,
    /// Of image volumes and of nested containers.
    pub others: BTreeSet<PathBuf>,
}

impl ImageWrites {
    /// Blocks.
    pub fn of(work_dir: &Path, runtime_dir: &Path, id: &ContainerId) -> ImageWrites {
        let all = provisioner::changes(work_dir, id);
        if all.is_empty() {
            return ImageWrites::default();
        }

        // Apache Mesos counts what the launch has recorded, which is nothing before its 1.9.
        let recorded = launched_with(runtime_dir, id).map(|config| config.ephemeral_volumes);
        let recorded = recorded.unwrap_or_default();
        let (own, others) = all.into_iter().partition(|path| {
            let mut recorded = recorded.iter().map(Path::new);
            recorded.any(|one| rootfs_id(one) == rootfs_id(path))
        });
        ImageWrites { own, others }
    }
}

/// Paths end with `scratch/ID/upperdir`. Their prefixes differ if `--work_dir` has a link.
fn rootfs_id(path: &Path) -> Option<&std::ffi::OsStr> {
    path.parent()?.file_name()
}
