//! The Linux launcher: each container has a cgroup of the controller `freezer`, and one of systemd where that manages
//! the machine, so that it leaves the processes alone.
//!
//! Upstream: `src/slave/containerizer/mesos/linux_launcher.cpp`.

use std::path::{Path, PathBuf};

use linux::cgroups::{Hierarchies, Hierarchy, Version, destroy};
use proto::mesos::slave::ContainerLaunchInfo;

use super::start;
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroup_access::CgroupLack;
use crate::host::cgroups::{self, Settings};
use crate::host::process;
use crate::host::spawn::{Command, Enter};

/// Whether this process may use the Linux launcher: it is root, and can make cgroups that can be frozen. Inside of
/// other containers it often cannot.
pub fn available() -> bool {
    available_at(&Settings::default().hierarchy)
}

/// As [`available`], for another `--cgroups_hierarchy`.
pub fn available_at(base: &Path) -> bool {
    let hierarchies = Hierarchies::at(base);
    let path = match hierarchies.find("freezer") {
        Some(hierarchy) => hierarchy.path,
        // The launcher makes the mount point.
        None if hierarchies.enabled("freezer") => base.ancestors().find(|path| path.exists()).unwrap_or(Path::new(".")).to_owned(),
        None => return false,
    };
    nix::unistd::geteuid().is_root() && nix::unistd::access(&path, nix::unistd::AccessFlags::W_OK).is_ok()
}

/// See the module's documentation.
#[derive(Debug)]
pub struct LinuxLauncher {
    /// In order: who is in a later one is in the earlier ones, too.
    hierarchies: Vec<Hierarchy>,
    settings: Settings,
}

impl LinuxLauncher {
    /// Makes the root cgroup. `systemd` says whether systemd manages this machine.
    pub fn new(settings: Settings, systemd: bool) -> Result<LinuxLauncher, String> {
        let found = Hierarchies::at(&settings.hierarchy);
        let prepare = |controller| found.prepare(&settings.hierarchy, controller, &settings.root);
        let freezer = prepare("freezer").map_err(|error| {
            let error = format!("Failed to create Linux launcher: {error}");
            CgroupLack::explain(&settings.hierarchy, error)
        })?;
        tracing::info!("Using {} as the freezer hierarchy for the Linux launcher", freezer.path.display());
        let mut hierarchies = vec![freezer];
        if systemd && hierarchies[0].version == Version::V1 {
            let named = settings.systemd_hierarchy();
            let made = named.cgroup(&settings.root).create();
            made.map_err(|error| format!("Failed to create cgroup root under systemd hierarchy: {error}"))?;
            tracing::info!("Using {} as the systemd hierarchy for the Linux launcher", named.path.display());
            hierarchies.push(named);
            // On a hybrid machine, systemd finds the processes of a service in the v2 hierarchy.
            // It may be read-only in a container.
            let is_usable = |hierarchy: &Hierarchy| hierarchy.version == Version::V2 && hierarchy.cgroup(&settings.root).create().is_ok();
            hierarchies.extend(found.of_systemd().into_iter().filter(is_usable));
        }
        Ok(LinuxLauncher { hierarchies, settings })
    }

    fn path(&self, id: &ContainerId) -> PathBuf {
        cgroups::path(&self.settings.root, id)
    }

    pub(super) fn fork(
        &self,
        id: &ContainerId,
        command: &Command<'_>,
        info: &ContainerLaunchInfo,
        parent: Option<i32>,
    ) -> Result<i32, String> {
        let all = |namespaces: &[i32]| namespaces.iter().fold(0, |all, one| all | one);
        // The helper process enters mount namespaces itself: it could not be found in them.
        let enter = match all(&info.enter_namespaces) & !libc::CLONE_NEWNS {
            0 => None,
            namespaces => {
                let target = parent.ok_or("Unknown parent container pid, can not enter namespaces")?;
                Some(Enter { target, namespaces })
            }
        };
        // The helper process makes a cgroup namespace itself, once it is in its cgroup.
        let pid = start(command, all(&info.clone_namespaces) & !libc::CLONE_NEWCGROUP, enter)?;
        let assigned = self.hierarchies.iter().try_for_each(|hierarchy| {
            let path = self.path(id);
            hierarchy.create(&path).and_then(|()| hierarchy.cgroup(&path).home().add(pid))
        });
        if let Err(error) = assigned {
            // Nobody else knows of the process. It waits for its release, and has no children.
            process::end_child(pid);
            let _ = self.destroy(id, None);
            let error = format!("Failed to assign process to cgroup: {error}");
            return Err(CgroupLack::explain(&self.settings.hierarchy, error));
        }
        Ok(pid)
    }

    /// `None` if the container has no cgroup.
    pub(super) fn processes(&self, id: &ContainerId) -> Result<Option<Vec<i32>>, Error> {
        let cgroup = self.hierarchies[0].cgroup(self.path(id));
        if !cgroup.exists() {
            return Ok(None);
        }

        let mut pids = cgroup.processes()?;
        for path in cgroup.descendants()? {
            if !path.starts_with(cgroups::SEPARATOR) {
                // The container may remove a cgroup of its own at any time.
                pids.extend(cgroup.child(path).processes().unwrap_or_default());
            }
        }
        Ok(Some(pids))
    }

    /// Whether there was a cgroup.
    pub(super) fn destroy(&self, id: &ContainerId, timeout: Option<std::time::Duration>) -> Result<bool, Error> {
        let mut found = false;
        for hierarchy in &self.hierarchies {
            let cgroup = hierarchy.cgroup(self.path(id));
            found |= cgroup.exists();
            destroy(&cgroup, timeout.unwrap_or(self.settings.destroy_timeout)).map_err(|error| Error::new(error.to_string(), &error))?;
        }
        Ok(found)
    }

    pub(super) fn recover(&self, known: &[ContainerId]) -> Result<Vec<ContainerId>, String> {
        let mut orphans = Vec::new();
        for hierarchy in &self.hierarchies {
            let root = hierarchy.cgroup(&self.settings.root);
            let found = root.descendants().map_err(|error| format!("Failed to get cgroups: {error}"))?;
            let found = found.iter().filter(|path| !cgroups::is_agents(hierarchy.version, path));
            for id in found.filter_map(|path| cgroups::container(path)) {
                if !known.contains(&id) && !orphans.contains(&id) {
                    tracing::info!("{} is a known orphaned container", id);
                    orphans.push(id);
                }
            }
        }
        Ok(orphans)
    }
}
