//! Which cgroup is a container's: `<root>/<container>`, and `<root>/<parent>/mesos/<container>` for a nested one. It is
//! the same in every hierarchy.
//!
//! Upstream: `getCgroupPath` and `parseCgroupPath` in `src/slave/containerizer/mesos/paths.cpp`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use linux::cgroups::{Hierarchies, Hierarchy, Version};
use proto::mesos::DeviceWhitelist;

use crate::ContainerId;
use crate::host::cgroup_access::CgroupLack;

/// Between a container's cgroup and those of the containers in it.
pub(crate) const SEPARATOR: &str = "mesos";

/// The agent's own cgroup.
pub const AGENT: &str = "slave";

/// The agent's own cgroup in Mesos 1.12 and clusterd, on cgroups v2. Its processes are in the child `leaf`.
pub const AGENT_OF_FORKS: &str = "agent";

/// Whether `path`, relative to the root, is an agent's cgroup. Docker executors and loggers stay there when the agent ends.
pub fn is_agents(version: Version, path: &Path) -> bool {
    path == Path::new(AGENT) || version == Version::V2 && path == Path::new(AGENT_OF_FORKS)
}

/// Where the agent goes. An agent of Mesos 1.12 or clusterd would kill the processes in [`AGENT`] after a rollback.
fn of_agent(hierarchy: &Hierarchy, root: &str) -> PathBuf {
    let inherited = hierarchy.cgroup(Path::new(root).join(AGENT_OF_FORKS)).leaf();
    let inherited = inherited.and_then(|leaf| Some(leaf.path().strip_prefix(&hierarchy.path).ok()?.to_owned()));
    inherited.unwrap_or_else(|| Path::new(root).join(AGENT))
}

/// From the agent's flags that begin with `--cgroups_`, and their kin.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Where controllers are mounted that are not mounted yet.
    pub hierarchy: PathBuf,
    /// The cgroup of all containers.
    pub root: String,
    /// How long the processes of a container may take to end when they are killed.
    pub destroy_timeout: Duration,
    /// Whether `cpus` are a hard limit.
    pub enable_cfs: bool,
    /// Whether swap counts as memory.
    pub limit_swap: bool,
    /// The most processes and threads of one container.
    pub pids_limit: Option<u64>,
    /// Whether processes and threads are counted in statistics.
    pub count_processes: bool,
    /// Whether revocable `cpus` get next to nothing when others want to run.
    pub revocable_low_priority: bool,
    /// The first half of the handles of `cgroups/net_cls`.
    pub net_cls_primary: Option<String>,
    /// The range of second halves.
    pub net_cls_secondary: Option<String>,
    /// Devices that containers may use besides the usual ones.
    pub allowed_devices: Option<DeviceWhitelist>,
    /// What `cgroups/perf_event` counts; `None` for nothing.
    pub perf: Option<PerfSampling>,
}

/// From the agent's flags that begin with `--perf_`.
#[derive(Debug, Clone)]
pub struct PerfSampling {
    /// As `perf list` names them.
    pub events: Vec<String>,
    /// From one sample to the next.
    pub interval: Duration,
    /// How long a sample takes.
    pub duration: Duration,
}

impl Settings {
    /// Where systemd tracks processes on cgroups v1.
    pub(crate) fn systemd_hierarchy(&self) -> Hierarchy {
        Hierarchy { path: self.hierarchy.join("systemd"), version: Version::V1 }
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            hierarchy: PathBuf::from(linux::cgroups::DEFAULT_BASE),
            root: "mesos".to_owned(),
            destroy_timeout: Duration::from_secs(60),
            enable_cfs: false,
            limit_swap: false,
            pids_limit: None,
            count_processes: false,
            revocable_low_priority: true,
            net_cls_primary: None,
            net_cls_secondary: None,
            allowed_devices: None,
            perf: None,
        }
    }
}

/// Moves this process into the agent's own cgroup of each controller in `subsystems`, which has commas between. Fails
/// with upstream's texts.
pub fn enter(settings: &Settings, subsystems: &str) -> Result<(), String> {
    let hierarchies = Hierarchies::at(&settings.hierarchy);
    for subsystem in stout::strings::tokenize(subsystems, ",") {
        tracing::info!("Moving agent process into its own cgroup for subsystem: {subsystem}");
        let hierarchy = hierarchies
            .prepare(&settings.hierarchy, subsystem, &settings.root)
            .map_err(|error| CgroupLack::explain(&settings.hierarchy, error))
            .map_err(|e| format!("Failed to prepare cgroup {} for subsystem {subsystem}: {e}", settings.root))?;
        let name = of_agent(&hierarchy, &settings.root);
        let entered = hierarchy.create(&name).and_then(|()| {
            let cgroup = hierarchy.cgroup(&name);
            let others = cgroup.processes()?;
            if !others.is_empty() {
                tracing::info!("Processes of an earlier agent are still running in '{}': {others:?}", cgroup.path().display());
            }
            cgroup.add(nix::unistd::getpid().as_raw())
        });
        entered.map_err(|error| {
            let name = name.display();
            format!("Failed to move agent into cgroup {name} for subsystem {subsystem}: {error}")
        })?;
    }
    Ok(())
}

/// A container's cgroup in every hierarchy.
pub fn path(root: &str, id: &ContainerId) -> PathBuf {
    match &id.parent {
        Some(parent) => path(root, parent).join(SEPARATOR).join(&id.value),
        None => Path::new(root).join(&id.value),
    }
}

/// Whose cgroup it is; `path` is relative to the root. `None` for one that a container made in its own.
pub fn container(path: &Path) -> Option<ContainerId> {
    let names: Option<Vec<&str>> = path.iter().map(|name| name.to_str()).collect();
    let mut id = None;
    for (position, name) in names?.into_iter().enumerate() {
        if position % 2 == 0 {
            id = Some(ContainerId { value: name.to_owned(), parent: id.map(Box::new) });
        } else if name != SEPARATOR {
            return None;
        }
    }
    (path.iter().count() % 2 == 1).then_some(id).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cgroups_of_clusterds_agent_and_its_leaves_are_no_orphans() {
        let is_candidate = |version, path: &str| !is_agents(version, Path::new(path)) && container(Path::new(path)).is_some();
        for path in ["slave", "agent", "agent/leaf", "a/leaf", "a/mesos/b/leaf"] {
            assert!(!is_candidate(Version::V2, path), "{path}");
        }
        assert!(is_candidate(Version::V2, "a/mesos/agent") && is_candidate(Version::V1, "agent"));
    }

    #[test]
    fn the_cgroup_of_a_nested_container_is_below_that_of_its_parent() {
        let id = |value: &str, parent| ContainerId { value: value.to_owned(), parent };
        let nested = id("b", Some(Box::new(id("a", None))));
        assert_eq!(path("mesos", &nested), Path::new("mesos/a/mesos/b"));
        assert_eq!(container(Path::new("a/mesos/b")), Some(nested));
        assert_eq!(container(Path::new("a")), Some(id("a", None)));
        for other in ["", "a/mesos", "a/b", "a/b/c"] {
            assert_eq!(container(Path::new(other)), None, "{other}");
        }
    }
}
