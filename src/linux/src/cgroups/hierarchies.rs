//! Which controllers the kernel has and where they are mounted.
//!
//! Upstream: `cgroups::prepare`, `cgroups::hierarchy`, `cgroups::enabled` in `src/linux/cgroups.cpp`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};

use super::cgroup::{Cgroup, CgroupError, Version};
use super::cpuset;

/// A directory below which cgroups are made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hierarchy {
    /// Where it is mounted.
    pub path: PathBuf,
    /// What it holds.
    pub version: Version,
}

impl Hierarchy {
    /// The cgroup of this name, such as `mesos/<container>`.
    pub fn cgroup(&self, name: impl AsRef<Path>) -> Cgroup {
        Cgroup::new(self.path.join(name), self.version)
    }

    /// Makes a cgroup and those above it that are missing, so that processes can run there.
    pub fn create(&self, name: impl AsRef<Path>) -> Result<(), CgroupError> {
        match self.version {
            Version::V1 if self.path.join("cpuset.cpus").exists() => cpuset::create(&self.path, name.as_ref()),
            Version::V1 | Version::V2 => self.cgroup(name).create(),
        }
    }
}

/// Why a controller cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PrepareError {
    /// Only root makes cgroups.
    #[error("Using cgroups requires root permissions")]
    NotRoot,
    /// The kernel was built or started without it.
    #[error("'{0}' is not available: neither in a hierarchy of cgroups version 1 nor in that of version 2")]
    Absent(String),
    /// Version 1 of it is not mounted, and mounting it failed.
    #[error("Failed to mount cgroups hierarchy at '{}': {reason}", .path.display())]
    Mount {
        /// Where it was to be.
        path: PathBuf,
        /// Why not.
        reason: String,
    },
    /// The agent's own cgroup cannot be made there.
    #[error("Failed to create root cgroup {}: {error}", .path.display())]
    Root {
        /// Which.
        path: PathBuf,
        /// Why not.
        error: CgroupError,
    },
}

/// The mounted hierarchies and enabled controllers of this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hierarchies {
    /// Controllers of version 1 that are mounted; `name=systemd` is one of them.
    mounted: BTreeMap<String, PathBuf>,
    unified: Option<PathBuf>,
    enabled: BTreeSet<String>,
}

/// Blanks in mount points are written in octal.
fn unescape(path: &str) -> PathBuf {
    PathBuf::from(path.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\"))
}

impl Hierarchies {
    /// Those of this machine.
    pub fn read() -> Hierarchies {
        let read = |path: &str| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
        Hierarchies::parse(&read("/proc/self/mounts"), &read("/proc/cgroups"))
    }

    /// From the texts of `/proc/self/mounts` and `/proc/cgroups`.
    pub fn parse(mounts: &str, cgroups: &str) -> Hierarchies {
        let mut found = Hierarchies::default();
        for line in cgroups.lines().filter(|line| !line.starts_with('#')) {
            if let [name, _, _, "1"] = line.split_ascii_whitespace().collect::<Vec<_>>().as_slice() {
                found.enabled.insert((*name).to_owned());
            }
        }
        for line in mounts.lines() {
            let fields: Vec<&str> = line.split(' ').collect();
            let [_, path, kind, options, ..] = fields.as_slice() else { continue };
            match *kind {
                // A later mount hides an earlier one.
                "cgroup2" => found.unified = Some(unescape(path)),
                "cgroup" => {
                    let names = options.split(',').filter(|o| found.enabled.contains(*o) || o.starts_with("name="));
                    let names: Vec<String> = names.map(str::to_owned).collect();
                    found.mounted.extend(names.into_iter().map(|name| (name, unescape(path))));
                }
                _ => {}
            }
        }
        found
    }

    /// Whether the kernel has a controller, mounted or not.
    pub fn enabled(&self, controller: &str) -> bool {
        self.enabled.contains(controller)
    }

    /// Whether a controller is mounted, or can be.
    pub fn can_have(&self, controller: &str) -> bool {
        let version_2_only = self.mounted.is_empty() && self.unified.is_some();
        self.find(controller).is_some() || !version_2_only && self.enabled(controller)
    }

    /// Where a controller is: in version 1 if it is mounted there, else in version 2 if that has it.
    pub fn find(&self, controller: &str) -> Option<Hierarchy> {
        if let Some(path) = self.mounted.get(controller) {
            return Some(Hierarchy { path: path.clone(), version: Version::V1 });
        }
        let path = self.unified.as_ref()?;
        let controllers = std::fs::read_to_string(path.join("cgroup.controllers")).unwrap_or_default();
        // These four are parts of every cgroup of version 2. Where version 1 has other controllers, they are
        // looked for there, too.
        let core = self.mounted.is_empty() && matches!(controller, "freezer" | "cpuacct" | "perf_event" | "devices");
        let name = if controller == "blkio" { "io" } else { controller };
        let has = core || controllers.split_ascii_whitespace().any(|one| one == name);
        has.then(|| Hierarchy { path: path.clone(), version: Version::V2 })
    }

    /// The hierarchy of a controller, with the cgroup `root` in it. A controller of version 1 that is nowhere is
    /// mounted below `base`, as `<base>/<controller>`.
    pub fn prepare(&self, base: &Path, controller: &str, root: &str) -> Result<Hierarchy, PrepareError> {
        if !nix::unistd::geteuid().is_root() {
            return Err(PrepareError::NotRoot);
        }
        let hierarchy = match self.find(controller) {
            Some(hierarchy) => hierarchy,
            None if !self.can_have(controller) => {
                return Err(PrepareError::Absent(controller.to_owned()));
            }
            None => mount_controller(&base.join(controller), controller)?,
        };
        let made = hierarchy.create(root).and_then(|()| match hierarchy.version {
            Version::V1 => Ok(()),
            Version::V2 => enable(&hierarchy.path, Path::new(root), controller),
        });
        made.map_err(|error| PrepareError::Root { path: hierarchy.path.join(root), error })?;
        Ok(hierarchy)
    }
}

fn mount_controller(path: &Path, controller: &str) -> Result<Hierarchy, PrepareError> {
    let failed = |reason: String| PrepareError::Mount { path: path.to_owned(), reason };
    std::fs::create_dir_all(path).map_err(|error| failed(stout::strerror(&error)))?;
    mount(Some(controller), path, Some("cgroup"), MsFlags::empty(), Some(controller))
        .map_err(|errno| failed(errno.desc().to_owned()))?;
    Ok(Hierarchy { path: path.to_owned(), version: Version::V1 })
}

/// Version 2: children of a cgroup have a controller when all cgroups above them hand it down.
fn enable(hierarchy: &Path, root: &Path, controller: &str) -> Result<(), CgroupError> {
    let name = match controller {
        "freezer" | "cpuacct" | "perf_event" | "devices" => return Ok(()),
        "blkio" => "io",
        other => other,
    };
    let mut path = hierarchy.to_owned();
    let below = root.components().map(Some).chain([None]);
    for component in below {
        let cgroup = Cgroup::new(path.clone(), Version::V2);
        let handed_down = cgroup.read("cgroup.subtree_control")?;
        if !handed_down.split_ascii_whitespace().any(|one| one == name) {
            cgroup.write("cgroup.subtree_control", &format!("+{name}"))?;
        }
        path.extend(component);
    }
    Ok(())
}
