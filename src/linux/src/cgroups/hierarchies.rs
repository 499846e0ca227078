//! Which controllers the kernel has and where they are mounted.
//!
//! Upstream: `cgroups::prepare`, `cgroups::hierarchy`, `cgroups::enabled` in `src/linux/cgroups.cpp`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sys::statfs::{CGROUP2_SUPER_MAGIC, statfs};

use super::cgroup::{Cgroup, CgroupError, Version};
use super::cpuset;
use crate::mounts::{self, Mount};

/// Where cgroups are usually mounted.
pub const DEFAULT_BASE: &str = "/sys/fs/cgroup";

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
    /// Whether the machine uses cgroups v2, apart from single controllers.
    version_2: bool,
    enabled: BTreeSet<String>,
}

/// These are parts of every cgroup of version 2, and no controllers there.
const BUILT_IN: [&str; 4] = ["freezer", "cpuacct", "perf_event", "devices"];

/// What cgroups v2 calls a controller; `None` if it needs no enabling there.
pub(super) fn unified_name(controller: &str) -> Option<&str> {
    (!BUILT_IN.contains(&controller)).then_some(if controller == "blkio" { "io" } else { controller })
}

fn is_unified(path: &Path) -> bool {
    statfs(path).is_ok_and(|found| found.filesystem_type() == CGROUP2_SUPER_MAGIC)
}

fn read_if_present(path: &Path) -> std::io::Result<String> {
    match std::fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => read,
    }
}

impl Hierarchies {
    /// Those of this machine, with the usual mount point.
    pub fn read() -> Hierarchies {
        Hierarchies::at(Path::new(DEFAULT_BASE))
    }

    /// Those of this machine. The file system at `base`, or else at the usual place, decides on the version.
    pub fn at(base: &Path) -> Hierarchies {
        let unified = [base, Path::new(DEFAULT_BASE)].into_iter().find(|path| is_unified(path));
        let cgroups = std::fs::read_to_string("/proc/cgroups").unwrap_or_default();
        Hierarchies::parse(&mounts::table().unwrap_or_default(), &cgroups, base, unified)
    }

    /// As [`Self::read`], but a file that cannot be read is an error and not a missing controller.
    pub fn try_read() -> std::io::Result<Hierarchies> {
        let base = Path::new(DEFAULT_BASE);
        let cgroups = read_if_present(Path::new("/proc/cgroups"))?;
        Ok(Hierarchies::parse(&mounts::table()?, &cgroups, base, Some(base).filter(|path| is_unified(path))))
    }

    /// From the mount table and the text of `/proc/cgroups`. `unified` is the mount point on a machine with cgroups v2.
    pub fn parse(table: &[Mount], cgroups: &str, base: &Path, unified: Option<&Path>) -> Hierarchies {
        let mut found = Hierarchies { unified: unified.map(Path::to_owned), ..Hierarchies::default() };
        for line in cgroups.lines().filter(|line| !line.starts_with('#')) {
            if let [name, _, _, "1"] = line.split_ascii_whitespace().collect::<Vec<_>>().as_slice() {
                found.enabled.insert((*name).to_owned());
            }
        }
        // Of several mounts of a hierarchy, the others are views for a chroot or a monitor. The later of equals is visible.
        let mut table: Vec<&Mount> = table.iter().rev().filter(|mount| mount.filesystem.starts_with("cgroup")).collect();
        table.sort_by_key(|mount| {
            let target = &mount.target;
            (!target.starts_with(base), !target.starts_with(DEFAULT_BASE), target.components().count())
        });
        for mount in table {
            if mount.filesystem == "cgroup2" {
                found.unified.get_or_insert_with(|| mount.target.clone());
                continue;
            }
            for name in mount.options.iter().filter(|name| found.enabled.contains(*name) || name.starts_with("name=")) {
                found.mounted.entry(name.clone()).or_insert_with(|| mount.target.clone());
            }
        }
        found.version_2 = unified.is_some() || found.unified.is_some() && found.mounted.is_empty();
        found
    }

    /// The hierarchies in which systemd tracks the processes of services: two on a hybrid machine.
    pub fn of_systemd(&self) -> Vec<Hierarchy> {
        let named = self.mounted.get("name=systemd").filter(|_| !self.version_2);
        let unified = self.unified.as_ref().filter(|path| named.is_none_or(|named| named.parent() == path.parent()));
        let found = [(named, Version::V1), (unified, Version::V2)];
        found.into_iter().filter_map(|(path, version)| Some(Hierarchy { path: path?.clone(), version })).collect()
    }

    /// Whether the kernel has a controller, mounted or not.
    pub fn enabled(&self, controller: &str) -> bool {
        self.enabled.contains(controller)
    }

    /// Whether a controller is mounted, or can be.
    pub fn can_have(&self, controller: &str) -> bool {
        self.find(controller).is_some() || !self.version_2 && self.enabled(controller)
    }

    /// Where a controller is: in version 1 if it is mounted there, else in version 2 if that has it. What every cgroup
    /// of version 2 can do is done there if the machine uses that version.
    pub fn find(&self, controller: &str) -> Option<Hierarchy> {
        self.try_find(controller).ok().flatten()
    }

    /// As [`Self::find`], but a file that cannot be read is an error.
    pub fn try_find(&self, controller: &str) -> std::io::Result<Option<Hierarchy>> {
        let name = unified_name(controller);
        if let Some(path) = self.mounted.get(controller).filter(|_| name.is_some() || !self.version_2) {
            return Ok(Some(Hierarchy { path: path.clone(), version: Version::V1 }));
        }
        let Some(path) = &self.unified else { return Ok(None) };
        let has = match name {
            Some(name) => read_if_present(&path.join("cgroup.controllers"))?.split_ascii_whitespace().any(|one| one == name),
            None => self.version_2,
        };
        Ok(has.then(|| Hierarchy { path: path.clone(), version: Version::V2 }))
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
    let mut cgroup = Cgroup::new(hierarchy.to_owned(), Version::V2);
    cgroup.enable(&[controller])?;
    for component in root.components() {
        cgroup = cgroup.child(component);
        cgroup.enable(&[controller])?;
    }
    Ok(())
}
