//! Whether a disk of an agent in a container was left out of that container's mounts. Blocks.
//!
//! The agent then creates the disk in the container's own layer, which is deleted with the
//! container, while its checkpoints keep promising the volumes on that disk.

use std::path::Path;

use linux::mounts::{self, Mount};

use super::open_files::Location;

/// Docker, Podman and Kubernetes mount this file in each container.
const HOSTS: &str = "/etc/hosts";
/// Docker and Podman create these. A machine that was made from an image can have one too.
const MARKERS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The root file system of an application's container. `None` on a host, or in a system container.
fn layer(table: &[Mount]) -> Option<Location> {
    let root = Path::new("/");
    let is_overlay = mounts::around(table, root)?.filesystem == "overlay";
    let is_container = mounts::is_mount_point(table, Path::new(HOSTS))
        && (is_overlay || MARKERS.iter().any(|marker| Path::new(marker).exists()));

    Location::of(table, root).filter(|_| is_container)
}

/// Whether `directory` is deleted with the agent's container, while `work_dir` outlives that. A
/// cluster that keeps its work directory in the container or in memory promises nothing.
pub fn ends_before(table: &[Mount], directory: &Path, work_dir: &Path) -> bool {
    compare(table, directory, work_dir).unwrap_or(false)
}

fn compare(table: &[Mount], directory: &Path, work_dir: &Path) -> Option<bool> {
    let layer = layer(table)?;
    let (directory, work_dir) = (
        directory.canonicalize().ok()?,
        work_dir.canonicalize().ok()?,
    );

    let is_kept = !layer.contains(&Location::of(table, &work_dir)?)
        && mounts::around(table, &work_dir)?.filesystem != "tmpfs";
    Some(is_kept && layer.contains(&Location::of(table, &directory)?))
}
