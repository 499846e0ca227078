//! `namespaces/ipc`: shared memory and semaphores of System V and POSIX (`/dev/shm`) of a container, or of the one around
//! it.
//!
//! | `ipc_mode` | semaphores and the like | `/dev/shm` |
//! |---|---|---|
//! | `PRIVATE` | own | own, of the size asked for |
//! | `SHARE_PARENT` | of the parent, or the agent | of the parent, or the agent |
//! | none | own; nested: of the parent | of the agent; with an image: own |
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/namespaces/ipc.cpp`.

use std::path::{Path, PathBuf};

use linux::mounts;
use proto::mesos::linux_info::IpcMode;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};
use proto::mesos::LinuxInfo;
use stout::Bytes;

use super::rootfs;
use crate::error::Error;
use crate::isolator::Isolator;
use crate::files::{checkpoint, paths};
use crate::{Config, ContainerId};

const AGENT_SHARED_MEMORY: &str = "/dev/shm";

/// `namespaces/ipc`.
#[derive(Debug)]
pub struct NamespacesIpc {
    runtime_dir: PathBuf,
    /// `--disallow_sharing_agent_ipc_namespace`
    always: bool,
    /// `--default_container_shm_size`
    size: Option<Bytes>,
}

fn linux_info(config: &ContainerConfig) -> Option<&LinuxInfo> {
    config.container_info.as_ref()?.linux_info.as_ref()
}

/// `None` if nobody says anything.
fn mode(config: &ContainerConfig) -> Option<IpcMode> {
    linux_info(config).filter(|linux| linux.ipc_mode.is_some()).map(LinuxInfo::ipc_mode)
}

impl NamespacesIpc {
    /// With what the agent's flags say.
    pub fn new(config: &Config) -> NamespacesIpc {
        let runtime_dir = config.runtime_dir.clone();
        NamespacesIpc { runtime_dir, always: config.always_ipc_namespace, size: config.shared_memory }
    }

    fn path(&self, id: &ContainerId) -> PathBuf {
        paths::container(&self.runtime_dir, &id.to_string()).join(paths::SHARED_MEMORY)
    }

    fn size(&self, config: &ContainerConfig) -> Result<Option<Bytes>, Error> {
        let Some(linux) = linux_info(config) else { return Ok(None) };
        match linux.shm_size {
            None => Ok(self.size),
            Some(size) if mode(config) == Some(IpcMode::Private) => Ok(Some(Bytes::megabytes(u64::from(size)))),
            Some(_) => Err(Error::refused("Only support specifying the size of /dev/shm when the IPC mode is `PRIVATE`")),
        }
    }

    /// Mounts the container's own `/dev/shm` outside of it, where containers in it find it.
    fn make(&self, id: &ContainerId, size: Option<Bytes>) -> Result<PathBuf, Error> {
        let path = self.path(id);
        std::fs::create_dir_all(&path)
            .map_err(|error| Error::io("Failed to create container shared memory directory", &error))?;
        mounts::memory(&path, size.map(Bytes::bytes))
            .map_err(|error| Error::io(format!("Failed to mount '{}'", path.display()), &error))?;
        Ok(path)
    }

    /// What a container that shares with its parent has as `/dev/shm`.
    fn of_parent(&self, id: &ContainerId) -> Result<PathBuf, Error> {
        let failed = |why: Error| Error::wrap("Failed to get parent shared memory path", why);
        let Some(parent) = &id.parent else { return Ok(AGENT_SHARED_MEMORY.into()) };
        let directory = paths::container(&self.runtime_dir, &parent.to_string());
        let config: Option<ContainerConfig> =
            checkpoint::read_message(&directory.join(paths::CONFIG)).map_err(|error| failed(error.into()))?;
        let config = config.ok_or_else(|| failed(Error::system(format!("Failed to find config for container {parent}"))))?;
        match mode(&config) {
            Some(IpcMode::Private) => Ok(self.path(parent)),
            Some(_) => self.of_parent(parent),
            None if config.rootfs.is_some() => Err(failed(Error::refused(format!(
                "The shared memory of container {parent} cannot be shared with any other containers because it is only in \
                 the container's own mount namespace"
            )))),
            None => Ok(AGENT_SHARED_MEMORY.into()),
        }
    }
}

/// Where `/dev/shm` of a container is before it changes into its image.
fn target(config: &ContainerConfig) -> PathBuf {
    let rootfs = Path::new(config.rootfs.as_deref().unwrap_or("/"));
    // Without an answer the container was refused before.
    rootfs::within(rootfs, Path::new("/dev")).unwrap_or_default().join("shm")
}

fn bind(source: &Path, config: &ContainerConfig) -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some(source.to_string_lossy().into_owned()),
        target: target(config).to_string_lossy().into_owned(),
        flags: u32::try_from(libc::MS_BIND).ok(),
        ..ContainerMountInfo::default()
    }
}

/// One that nobody else can have.
fn hidden(config: &ContainerConfig) -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some("tmpfs".to_owned()),
        target: target(config).to_string_lossy().into_owned(),
        r#type: Some("tmpfs".to_owned()),
        options: Some("mode=1777".to_owned()),
        flags: u32::try_from(libc::MS_NOSUID | libc::MS_NODEV | libc::MS_STRICTATIME).ok(),
    }
}

impl Isolator for NamespacesIpc {
    fn name(&self) -> &'static str {
        "namespaces/ipc"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let size = self.size(config)?;
        let (nested, image) = (id.parent.is_some(), config.rootfs.is_some());
        let own = |mounts| ContainerLaunchInfo { clone_namespaces: vec![libc::CLONE_NEWIPC], mounts, ..Default::default() };
        // The agent's namespace needs no entering.
        let enter_namespaces = if nested { vec![libc::CLONE_NEWIPC] } else { Vec::new() };
        let shared = |mounts| ContainerLaunchInfo { enter_namespaces, mounts, ..Default::default() };
        if nested && config.container_class() == ContainerClass::Debug {
            return match mode(config) {
                Some(IpcMode::Private) => Err(Error::refused("Private IPC mode is not supported for DEBUG containers")),
                _ => Ok(shared(Vec::new())),
            };
        }
        match mode(config) {
            Some(IpcMode::Private) => Ok(own(vec![bind(&self.make(id, size)?, config)])),
            Some(IpcMode::ShareParent) if !nested && self.always => {
                Err(Error::refused("Sharing agent IPC namespace with top-level container is not allowed"))
            }
            Some(IpcMode::ShareParent) => {
                let path = self.of_parent(id)?;
                let mounted = image || path != Path::new(AGENT_SHARED_MEMORY);
                Ok(shared(mounted.then(|| bind(&path, config)).into_iter().collect()))
            }
            Some(IpcMode::Unknown) => Err(Error::refused("Unknown IPC mode")),
            None => {
                let mounts = image.then(|| hidden(config)).into_iter().collect();
                Ok(if nested { shared(mounts) } else { own(mounts) })
            }
        }
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let path = self.path(id);
        mounts::detach_below(&path, true).map_err(|error| {
            let shown = path.display();
            Error::io(format!("Failed to unmount container shared memory directory '{shown}'"), &error)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::ContainerInfo;

    fn config(mode: Option<IpcMode>, shm_size: Option<u32>) -> ContainerConfig {
        let linux_info = Some(LinuxInfo { ipc_mode: mode.map(|mode| mode as i32), shm_size, ..LinuxInfo::default() });
        let container_info = Some(ContainerInfo { linux_info, ..ContainerInfo::default() });
        ContainerConfig { container_info, ..ContainerConfig::default() }
    }

    #[test]
    fn a_container_that_says_nothing_shares_with_its_parent_but_not_with_the_agent() {
        let isolator = NamespacesIpc { runtime_dir: "/nowhere".into(), always: true, size: None };
        let id = ContainerId::top_level("a");
        let launch = isolator.prepare(&id, &config(None, None)).unwrap();
        assert_eq!((launch.clone_namespaces, launch.mounts.len()), (vec![libc::CLONE_NEWIPC], 0));
        let launch = isolator.prepare(&id.child("b"), &config(None, None)).unwrap();
        assert_eq!((launch.enter_namespaces, launch.clone_namespaces), (vec![libc::CLONE_NEWIPC], Vec::new()));
        let shares = isolator.prepare(&id, &config(Some(IpcMode::ShareParent), None)).unwrap_err();
        assert_eq!(shares, Error::refused("Sharing agent IPC namespace with top-level container is not allowed"));
        let sized = isolator.prepare(&id, &config(None, Some(8))).unwrap_err();
        assert_eq!(sized, Error::refused("Only support specifying the size of /dev/shm when the IPC mode is `PRIVATE`"));
    }
}
