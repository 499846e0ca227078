//! `namespaces/pid`: a container sees its own processes and those of the containers in it, unless it asks to share those
//! of the container around it, or of the agent. A DEBUG container always shares.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/namespaces/pid.cpp`.

use std::path::PathBuf;

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};

use crate::error::Error;
use crate::isolator::Isolator;
use crate::files::paths;
use crate::ContainerId;

/// `namespaces/pid`.
#[derive(Debug)]
pub struct NamespacesPid {
    /// `--runtime_dir`
    pub runtime_dir: PathBuf,
    /// `--disallow_sharing_agent_pid_namespace`
    pub always: bool,
}

/// Shows the processes of the namespace that the container is in.
fn proc() -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some("proc".to_owned()),
        target: "/proc".to_owned(),
        r#type: Some("proc".to_owned()),
        flags: u32::try_from(libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC).ok(),
        ..ContainerMountInfo::default()
    }
}

impl Isolator for NamespacesPid {
    fn name(&self) -> &'static str {
        "namespaces/pid"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let linux = config.container_info.as_ref().and_then(|info| info.linux_info.as_ref());
        let shares = linux.is_some_and(|linux| linux.share_pid_namespace());
        let nested = id.parent.is_some();
        let mut info = ContainerLaunchInfo::default();
        if nested {
            info.enter_namespaces.push(libc::CLONE_NEWPID);
        }
        if nested && config.container_class() == ContainerClass::Debug {
            return Ok(info);
        }
        if !shares {
            info.clone_namespaces.push(libc::CLONE_NEWPID);
            info.mounts.push(proc());
        } else if nested {
            // The agent's /proc, which the container would see, makes way.
            let aside = paths::container(&self.runtime_dir, &id.to_string()).join(paths::AGENT_PROC);
            std::fs::create_dir_all(&aside).map_err(|error| {
                let shown = aside.display();
                Error::io(format!("Failed to create host proc mount point at '{shown}'"), &error)
            })?;
            let moved = ContainerMountInfo {
                source: Some("/proc".to_owned()),
                target: aside.to_string_lossy().into_owned(),
                flags: u32::try_from(libc::MS_MOVE).ok(),
                ..ContainerMountInfo::default()
            };
            info.mounts.extend([moved, proc()]);
        } else if self.always {
            return Err(Error::refused("Sharing agent pid namespace with top-level container is not allowed"));
        }
        Ok(info)
    }
}
