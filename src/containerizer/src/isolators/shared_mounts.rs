//! Which directories the isolators keep in shared mounts, and what running containers have mounted. Changes nothing.

use std::path::{Path, PathBuf};

use linux::mounts::{self, Mount};

use super::network_cni;
use crate::Config;
use crate::files::{paths, runtime_dir};

/// Whether volumes are mounted into the sandboxes of Mesos containers, instead of linked.
pub fn mounts_volumes(config: &Config) -> bool {
    config.has_mesos() && config.isolation.has("filesystem/linux")
}

/// The directories that must be in shared mounts with these settings, the outer ones first. Some may not exist.
pub fn directories(config: &Config) -> Vec<PathBuf> {
    let mut found = Vec::new();
    if mounts_volumes(config) {
        found.push(config.work_dir.clone());
    }
    if config.networks.config_dir.is_some() {
        found.push(network_cni::root_directory(config, network_cni::ROOT));
        found.push(network_cni::root_directory(
            config,
            network_cni::docker::ROOT,
        ));
    }
    found
}

/// The mount table of a running Mesos container.
#[derive(Debug)]
pub struct ContainerMounts {
    /// The container's ID.
    pub id: String,
    /// Its first process.
    pub pid: i32,
    /// Relative to the container's root.
    pub table: Vec<Mount>,
}

/// Reads the tables of all running Mesos containers, one at a time. Blocks.
pub fn of_containers(runtime_dir: &Path) -> impl Iterator<Item = ContainerMounts> {
    paths::list(runtime_dir).into_iter().filter_map(|id| {
        let pid = runtime_dir::pid(runtime_dir, &id)?;
        let table = mounts::parse(std::fs::read(format!("/proc/{pid}/mountinfo")).ok()?);
        Some(ContainerMounts { id, pid, table })
    })
}
