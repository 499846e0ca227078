//! `gpu/nvidia`: a container can open only the GPUs in its resources, and its image gets the driver's files.
//!
//! `cgroups/devices` runs first and denies all GPUs. This isolator then allows the allocated ones.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/gpu/isolator.cpp`.

mod access;
mod device_state;
mod injection;
mod root;

use std::path::PathBuf;
use std::sync::Arc;

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};

use self::access::DeviceAccess;
use super::cgroups::shares_cgroups;
use crate::error::Error;
use crate::files::paths;
use crate::host::gpu::allocator::{Allocator, Minors};
use crate::host::gpu::{self, Gpus, ISOLATOR};
use crate::isolator::{Isolator, Recovered, Update};
use crate::{Config, ContainerId};

/// `gpu/nvidia`.
#[derive(Debug)]
pub struct GpuNvidia {
    gpus: Arc<Gpus>,
    access: DeviceAccess,
    runtime_dir: PathBuf,
    sandbox_directory: PathBuf,
}

/// Checks the devices that the isolator or the Docker containerizer needs for GPUs. Changes nothing.
pub fn check(config: &Config) -> Result<(), String> {
    config
        .gpus
        .iter()
        .try_for_each(|_| gpu::nodes::check())
        .map_err(failed)
}

/// Prepares the machine for GPUs, before any containerizer uses them. Blocks.
pub fn set_up(config: &Config) -> Result<(), String> {
    let helper = config.launcher_dir.join("mesos-containerizer");
    config
        .gpus
        .as_ref()
        .map_or(Ok(()), |gpus| gpus.set_up(helper))
        .map_err(failed)?;
    if config.gpus.is_some()
        && config.docker.is_some()
        && let Err(error) = gpu::nodes::all()
            .and_then(|nodes| gpu::nodes::link_by_number(&nodes, "/dev/char".as_ref()))
    {
        tracing::warn!(
            "'systemctl daemon-reload' may revoke the GPUs of Docker containers: cannot create links in /dev/char: {}",
            stout::strerror(&error)
        );
    }
    Ok(())
}

fn failed(error: String) -> String {
    format!("Failed to create isolator '{ISOLATOR}': {error}")
}

impl GpuNvidia {
    /// Call [`set_up`] first.
    pub fn new(config: &Config) -> Result<GpuNvidia, String> {
        Ok(GpuNvidia {
            gpus: config.gpus.clone().ok_or("NVML is not available")?,
            access: DeviceAccess::new(&config.cgroups, &config.work_dir)?,
            runtime_dir: config.runtime_dir.clone(),
            sandbox_directory: config.sandbox_directory.clone(),
        })
    }

    /// Makes a container the holder of `count` GPUs. The allocator stays locked until the cgroup agrees with it.
    fn resize(
        &self,
        allocator: &mut Allocator,
        id: &ContainerId,
        count: usize,
    ) -> Result<(), Error> {
        let after = allocator
            .plan(id, count)
            .map_err(|shortage| shortage.to_string())?;
        if allocator.held(id) != Some(&after) {
            let before = allocator.held(id).cloned().unwrap_or_default();
            if let Err(error) = self.access.change(id, &before, &after) {
                // The caller retries or destroys the container, so a failure to undo is not reported.
                let _ = self.access.change(id, &after, &before);
                return Err(Error::caused("Failed to change the access to GPUs", &error));
            }
            if before != after {
                tracing::info!(container = %id, "Container {id} holds the GPUs with the minor numbers {after:?}");
            }
        }
        allocator.assign(id, after, count);
        Ok(())
    }

    /// `None` for a container that was started without device control, which is left as it is.
    fn find_allocation(&self, id: &ContainerId) -> Result<Option<Minors>, Error> {
        self.access.granted(id).map_err(|error| {
            Error::wrap(format!("Failed to find the GPUs of container {id}"), error)
        })
    }
}

impl Isolator for GpuNvidia {
    fn name(&self) -> &'static str {
        ISOLATOR
    }

    fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        for container in containers
            .iter()
            .filter(|container| !shares_cgroups(container.id, container.info))
        {
            match self.find_allocation(container.id)? {
                Some(minors) => self.gpus.allocator().recover(container.id, minors, false),
                None => tracing::warn!(
                    "Container {} has no device restrictions: if it still runs, it can use every GPU",
                    container.id
                ),
            }
        }
        for id in orphans.iter().filter(|id| id.parent.is_none()) {
            // Another agent's container can end at any moment.
            if let Ok(Some(minors)) = self.find_allocation(id) {
                self.gpus.allocator().recover(id, minors, true);
            }
        }
        Ok(())
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let count = gpu::count(&config.resources)?;
        if !shares_cgroups(id, config.container_info.as_ref()) {
            self.resize(&mut self.gpus.allocator(), id, count)?;
        }
        // A check or a session has the files and variables of the container that it enters.
        if config.container_class() == ContainerClass::Debug && config.rootfs.is_none() {
            return Ok(ContainerLaunchInfo::default());
        }
        let cards = self.gpus.cards(&self.gpus.allocator().open_to(id));

        // A pod's other tasks do not depend on the GPU that one task has added.
        if count > 0 {
            self.gpus.check(id).map_err(|error| error.to_string())?;
        }

        let directory = paths::container(&self.runtime_dir, &id.to_string());
        let container = injection::Container {
            config,
            cards: &cards,
            can_grow: id.parent.is_none()
                && config.executor_info.is_some()
                && config.task_info.is_none(),
            devices: &directory.join(paths::DEVICES),
            sandbox: &self.sandbox_directory,
        };
        injection::launch_info(&self.gpus, &container)
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        let mut allocator = self.gpus.allocator();
        if allocator.held(id).is_none() {
            return Ok(());
        }
        self.resize(&mut allocator, id, gpu::count(update.resources)?)
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let mut allocator = self.gpus.allocator();
        let source = allocator
            .release(id)
            .then(|| allocator.source(id))
            .flatten();
        // The pod may have shrunk while this container still used the GPU.
        match source.and_then(|pod| Some((pod, allocator.wanted(pod)?))) {
            Some((pod, wanted)) => Ok(self.resize(&mut allocator, pod, wanted)?),
            None => Ok(()),
        }
    }
}
