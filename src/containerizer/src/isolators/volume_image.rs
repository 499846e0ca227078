//! `volume/image`: the files of an image, as a volume.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/volume/image.cpp`.

use std::path::PathBuf;
use std::sync::Arc;

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::Mode;

use super::{host_volumes, rootfs};
use crate::error::Error;
use crate::ContainerId;
use crate::isolator::{Dependency, Isolator, Operation, Service};
use crate::provisioner::Provisioner;

/// `volume/image`.
#[derive(Debug)]
pub struct VolumeImage {
    /// Who gets the images.
    pub provisioner: Arc<Provisioner>,
    /// `--sandbox_directory`.
    pub sandbox_directory: PathBuf,
}

impl Isolator for VolumeImage {
    fn name(&self) -> &'static str {
        "volume/image"
    }

    fn reads_secrets(&self) -> bool {
        true
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        let Operation::Prepare(config) = operation else { return Dependency::Local };
        let volumes = config.container_info.iter().flat_map(|info| &info.volumes);
        let images = volumes.filter_map(|volume| Some(volume.image.as_ref()?.docker.as_ref()?.name.as_str()));
        Service::named(self.name(), "image", images).map_or(Dependency::Local, Dependency::Isolator)
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let mut mounts = Vec::new();
        for volume in config.container_info.iter().flat_map(|info| &info.volumes) {
            let Some(image) = &volume.image else { continue };
            if config.container_class() == ContainerClass::Debug {
                return Err(Error::refused("Image volume is not supported for DEBUG containers"));
            }
            let target = host_volumes::mount_point(config, &self.sandbox_directory, &volume.container_path, true)?;
            // A container that is being prepared may wait for this: it is on a thread for that.
            let provisioned = tokio::runtime::Handle::current().block_on(async {
                tokio::select! {
                    provisioned = self.provisioner.provision(id, image) => provisioned,
                    () = crate::concurrency::queues::cancelled() => Err(crate::provisioner::interrupted("an image volume")),
                }
            })?;
            let read_only = if volume.mode() == Mode::Ro { libc::MS_RDONLY } else { 0 };
            mounts.push(rootfs::bind(&provisioned.rootfs, &target, libc::MS_REC | read_only));
        }
        Ok(ContainerLaunchInfo { mounts, ..ContainerLaunchInfo::default() })
    }
}
