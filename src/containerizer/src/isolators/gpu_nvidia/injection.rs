//! Adds the driver's device nodes and files to a container that has its own root file system.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use guards::Held;
use launch::container::system_files::copy_device;
use proto::mesos::Environment;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};

use crate::error::Error;
use crate::host::gpu::image::{COMPATIBILITY_LINK, ImageConfig, LABEL};
use crate::host::gpu::nodes;
use crate::host::gpu::volume::{DriverVolume, MOUNT_POINT};
use crate::isolators::rootfs::{bind, make_devices_directory, within};
use crate::steps::launch_info::variable;

/// The mounts and variables for a container. `devices` is the directory of its device nodes on the host.
pub fn launch_info(
    config: &ContainerConfig,
    devices: &Path,
    volume: &DriverVolume,
) -> Result<ContainerLaunchInfo, Error> {
    let Some(rootfs) = config.rootfs.as_deref().map(Path::new) else {
        return Ok(ContainerLaunchInfo::default());
    };
    let mut info = ContainerLaunchInfo {
        mounts: device_mounts(rootfs, &devices.join("gpu"))?,
        ..ContainerLaunchInfo::default()
    };
    let image = config
        .docker
        .as_ref()
        .and_then(|docker| docker.manifest.as_ref()?.config.as_ref());
    let image = image.map(|image| ImageConfig {
        environment: image.env.clone(),
        labelled: image.labels.contains_key(LABEL),
        compatibility_library: within(rootfs, Path::new(COMPATIBILITY_LINK))
            .ok()
            .and_then(|file| Some(file.file_name()?.to_str()?.to_owned())),
    });
    let Some(image) = image.filter(ImageConfig::needs_driver) else {
        return Ok(info);
    };

    let target = within(rootfs, Path::new(MOUNT_POINT))?;
    let inside = target.strip_prefix(rootfs).unwrap_or(&target);
    Held::trusted(rootfs)
        .and_then(|root| root.make_directories(inside))
        .map_err(|error| {
            Error::io(
                format!(
                    "Failed to create the container directory at '{}'",
                    target.display()
                ),
                &error,
            )
        })?;
    info.mounts.push(bind(
        volume.path()?,
        &target,
        libc::MS_RDONLY | libc::MS_REC,
    ));
    let variables = image
        .search_paths(volume.version())
        .iter()
        .map(|(name, value)| variable(name, value))
        .collect();
    // The executor of a command task stays outside of the image.
    let environment = if config.task_info.is_some() {
        &mut info.task_environment
    } else {
        &mut info.environment
    };
    *environment = Some(Environment { variables });
    Ok(info)
}

/// All nodes are present, because the allocation can grow later. The cgroup decides which ones can be opened.
fn device_mounts(rootfs: &Path, directory: &Path) -> Result<Vec<ContainerMountInfo>, Error> {
    make_devices_directory(directory)?;
    let dev = within(rootfs, Path::new("/dev"))?;
    let nodes = nodes::all().map_err(|error| Error::io("Failed to list '/dev'", &error))?;
    let mounts = nodes.iter().map(|node| {
        let name = node.file_name().unwrap_or_default();
        let copy = directory.join(name);
        copy_device(node, &copy)
            .and_then(|()| std::fs::set_permissions(&copy, Permissions::from_mode(0o666)))
            .map_err(|error| {
                Error::io(
                    format!("Failed to copy device '{}'", node.display()),
                    &error,
                )
            })?;
        Ok(bind(&copy, &dev.join(name), 0))
    });
    mounts.collect()
}
