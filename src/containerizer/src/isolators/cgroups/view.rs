//! What a container with an image finds in `/sys/fs/cgroup`: its own cgroups and no others.

use std::path::Path;

use linux::cgroups::Version;
use proto::mesos::CommandInfo;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use super::{Cgroups, Mounted};
use crate::ContainerId;
use crate::error::Error;
use crate::isolators::rootfs;

impl Cgroups {
    /// The mounts, links and namespaces for that.
    pub(super) fn view(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let Some(rootfs) = &config.rootfs else {
            return Ok(ContainerLaunchInfo::default());
        };
        let owner = self.owner(id).ok_or_else(|| {
            Error::unknown_container(format!("Failed to find cgroup for container {id}"))
        })?;
        let directory = rootfs::within(Path::new(rootfs), Path::new("/sys"))?.join("fs/cgroup");
        let mut info = ContainerLaunchInfo {
            clone_namespaces: vec![libc::CLONE_NEWNS],
            ..ContainerLaunchInfo::default()
        };
        let freezer = self.freezer.as_ref();
        let unified = self.unified();
        // On a machine with cgroups v2, a single v1 controller has no place beside the others.
        let shown = self.mounted.iter().filter(|one| {
            freezer.is_some() || unified.is_none() || one.hierarchy.version == Version::V2
        });
        for Mounted {
            hierarchy,
            subsystems,
        } in shown
        {
            let cgroup = hierarchy.cgroup(self.path(owner));
            if hierarchy.version == Version::V2 {
                let own = Some(hierarchy.cgroup(self.path(id))).filter(|own| own.exists());
                // Runtimes append the path in /proc/self/cgroup to the mount point. In a namespace that path is "/".
                info.clone_namespaces
                    .extend(own.as_ref().map(|_| libc::CLONE_NEWCGROUP));
                info.mounts.push(rootfs::bind(
                    own.unwrap_or(cgroup).path(),
                    &directory,
                    libc::MS_REC,
                ));
                continue;
            }
            let name = hierarchy.path.file_name().unwrap_or_default();
            info.mounts.push(rootfs::bind(
                cgroup.path(),
                &directory.join(name),
                libc::MS_REC,
            ));
            if subsystems.len() > 1 {
                let source = format!("/sys/fs/cgroup/{}", name.to_string_lossy());
                info.file_operations.extend(
                    subsystems
                        .iter()
                        .map(|one| rootfs::link(&source, &directory.join(one.name()))),
                );
            }
        }
        // The launcher makes these cgroups later.
        for (name, hierarchy) in [("freezer", freezer), ("systemd", self.systemd.as_ref())] {
            let Some(hierarchy) = hierarchy else { continue };
            let cgroup = hierarchy.cgroup(self.path(id));
            info.mounts.push(rootfs::bind(
                cgroup.path(),
                &directory.join(name),
                libc::MS_REC,
            ));
        }
        if config.task_info.is_none() {
            return Ok(info);
        }
        // The executor stays outside the image, and passes all this to its task.
        let arguments = vec![format!(
            "--task_launch_info={}",
            proto::json::to_string(&info)
        )];
        let command = Some(CommandInfo {
            arguments,
            ..CommandInfo::default()
        });
        Ok(ContainerLaunchInfo {
            command,
            ..ContainerLaunchInfo::default()
        })
    }
}
