//! Adds the driver's device nodes and files to a container.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use launch::container::system_files::copy_device;
use launch::environment::DEFAULT_PATH;
use proto::mesos::Environment;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};

use super::root::Root;
use crate::error::Error;
use crate::host::gpu::contents::Contents;
use crate::host::gpu::image::{ImageConfig, LABEL, LIBRARY_PATH};
use crate::host::gpu::supply::{self, Request, Variables};
use crate::host::gpu::{Card, Gpus, nodes, task_mounts};
use crate::isolators::rootfs::{bind, make_devices_directory, within};
use crate::steps::launch_info::variable;

/// A container that is being prepared.
pub struct Container<'a> {
    pub config: &'a ContainerConfig,
    /// The GPUs that it can open.
    pub cards: &'a [Card],
    /// Whether it is an executor, whose later tasks can bring GPUs.
    pub can_grow: bool,
    /// The directory of its device nodes on the host.
    pub devices: &'a Path,
    /// `--sandbox_directory`
    pub sandbox: &'a Path,
}

impl Container<'_> {
    fn may_use_gpus(&self) -> bool {
        !self.cards.is_empty() || self.can_grow
    }
}

fn image_config(config: &ContainerConfig) -> ImageConfig {
    let docker = config.docker.as_ref();
    let image = docker.and_then(|docker| docker.manifest.as_ref()?.config.as_ref());
    let image = image.map(|image| ImageConfig {
        environment: image.env.clone(),
        labelled: image.labels.contains_key(LABEL),
    });
    image.unwrap_or_default()
}

/// The mounts and variables for a container.
pub fn launch_info(gpus: &Gpus, container: &Container<'_>) -> Result<ContainerLaunchInfo, Error> {
    let config = container.config;
    let Some(rootfs) = config.rootfs.as_deref().map(Path::new) else {
        let mut info = ContainerLaunchInfo::default();
        if container.may_use_gpus() {
            set_variables(&mut info, config, &host_variables(gpus));
        }
        return Ok(info);
    };
    let mut info = ContainerLaunchInfo {
        mounts: device_mounts(rootfs, &container.devices.join("gpu"))?,
        ..ContainerLaunchInfo::default()
    };

    let image = image_config(config);
    if image.declines_driver() || !(container.may_use_gpus() || image.asks_for_driver()) {
        return Ok(info);
    }

    match add_driver(gpus, container, &image, rootfs) {
        Ok((mounts, variables)) => {
            info.mounts.extend(mounts);
            set_variables(&mut info, config, &variables);
        }
        // Most executors never get a GPU, so they must not fail for the driver's sake.
        Err(error) if container.cards.is_empty() && !image.asks_for_driver() => {
            tracing::warn!("Later tasks of an executor will have no Nvidia driver: {error}");
        }
        Err(error) => return Err(error),
    }
    Ok(info)
}

fn add_driver(
    gpus: &Gpus,
    container: &Container<'_>,
    image: &ImageConfig,
    rootfs: &Path,
) -> Result<(Vec<ContainerMountInfo>, Variables), Error> {
    let (root, driver) = (Root(rootfs), gpus.volume.files()?);
    let failed = |error| Error::io("Failed to add the Nvidia driver to the image", &error);
    let mounts = task_mounts::of(container.config, container.sandbox);
    let contents = Contents::of(&root, driver, &mounts).map_err(failed)?;
    let request = Request {
        image,
        contents: &contents,
        brands: &Vec::from_iter(container.cards.iter().map(|card| card.brand)),
        may_use_gpus: container.may_use_gpus(),
        has_runtime: false,
        inherits_library_path: gpus.executors_have(LIBRARY_PATH),
    };
    let supply = supply::plan(request, driver).map_err(|error| error.to_string())?;

    let scratch = container.devices.join("driver");
    let added = root.add(&supply, &contents, driver, &scratch);
    Ok((added.map_err(failed)?, supply.variables))
}

/// Executors do not inherit the variables by which the agent may have found the driver.
fn host_variables(gpus: &Gpus) -> Variables {
    let libraries = gpus.volume.directory_in_variable();
    let libraries = libraries.map(|directory| (LIBRARY_PATH, directory.display().to_string()));

    let program = gpus.volume.program("nvidia-smi");
    let is_usual =
        |directory: &Path| std::env::split_paths(DEFAULT_PATH).any(|one| one == directory);
    let programs = program
        .as_deref()
        .and_then(Path::parent)
        .filter(|one| !is_usual(one));
    let programs =
        programs.map(|directory| ("PATH", format!("{DEFAULT_PATH}:{}", directory.display())));

    let all = libraries.into_iter().chain(programs);
    all.filter(|(name, _)| !gpus.executors_have(name)).collect()
}

fn set_variables(
    info: &mut ContainerLaunchInfo,
    config: &ContainerConfig,
    variables: &[(&str, String)],
) {
    // The executor of a command task stays outside of the image.
    let environment = if config.task_info.is_some() {
        &mut info.task_environment
    } else {
        &mut info.environment
    };
    let variables = variables.iter().map(|(name, value)| variable(name, value));
    *environment = Some(Environment {
        variables: variables.collect(),
    });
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
