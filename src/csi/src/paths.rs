//! Where things of plugins lie under the work directory (upstream: src/csi/paths.cpp).

use std::path::{Path, PathBuf};

use containerizer::paths::csi_directory;
pub use containerizer::csi_target as target;
use libprocess::http::percent_decode;
use proto::mesos::CsiPluginInfo;

/// All plugins.
pub fn root(work_dir: &Path) -> PathBuf {
    work_dir.join("csi")
}

/// One plugin.
pub fn plugin(root: &Path, info: &CsiPluginInfo) -> PathBuf {
    root.join(&info.r#type).join(info.name())
}

/// Its containers, each with `container.info` and the link `endpoint`.
pub fn containers(plugin: &Path) -> PathBuf {
    plugin.join("containers")
}

/// Where its volumes are mounted; what a MOUNT disk calls its root.
pub fn mounts(plugin: &Path) -> PathBuf {
    plugin.join("mounts")
}

/// What is known of a volume.
pub fn state(plugin: &Path, volume: &str) -> PathBuf {
    csi_directory(&plugin.join("volumes"), volume).join("volume.state")
}

/// Where a plugin stages a volume.
pub fn staging(mounts: &Path, volume: &str) -> PathBuf {
    csi_directory(mounts, volume).join("staging")
}

/// The volumes that have a directory in `parent`.
pub(crate) fn volumes(parent: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(parent).into_iter().flatten().flatten();
    entries.filter_map(|entry| percent_decode(entry.file_name().to_str()?).ok()).collect()
}
