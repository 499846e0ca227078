//! Whether volumes are mounted, and what running containers have mounted. Changes nothing.

use std::path::Path;

use linux::mounts::{self, Mount};

use crate::Config;
use crate::files::{paths, runtime_dir};

/// Whether volumes are mounted into the sandboxes of Mesos containers, instead of linked.
pub fn mounts_volumes(config: &Config) -> bool {
    config.has_mesos() && config.isolation.has("filesystem/linux")
}

/// Reads the mount tables of all running Mesos containers, one at a time. Blocks.
pub fn of_containers(runtime_dir: &Path) -> impl Iterator<Item = Vec<Mount>> {
    paths::list(runtime_dir).into_iter().filter_map(|id| {
        let pid = runtime_dir::pid(runtime_dir, &id)?;
        let table = std::fs::read(format!("/proc/{pid}/mountinfo")).ok()?;
        Some(mounts::parse(table))
    })
}
