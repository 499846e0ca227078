//! `filesystem/shared`: containers use the host's file system, in which their volumes cover paths that exist. Its usual job is
//! a private `/tmp`. Persistent volumes are symbolic links, as with `filesystem/posix`.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/filesystem/shared.cpp`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto::mesos::Volume;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::Mode;

use super::filesystem_posix::FilesystemPosix;
use super::rootfs;
use crate::ContainerId;
use crate::error::Error;
use crate::files::sandbox;
use crate::isolator::{Dependency, Isolator, Operation, Update};

/// `filesystem/shared`, around the isolator that links persistent volumes.
#[derive(Debug)]
pub struct FilesystemShared(pub FilesystemPosix);

/// No volume may hide the sandbox or another volume.
fn check_overlap(target: &Path, taken: &[&Path]) -> Result<(), Error> {
    let mut pairs = taken
        .iter()
        .flat_map(|other| [(target, *other), (*other, target)]);
    match pairs.find(|(inner, outer)| inner.starts_with(outer)) {
        Some((inner, outer)) => Err(Error::refused(format!(
            "Cannot mount volume to '{}' because it is under volume '{}'",
            inner.display(),
            outer.display()
        ))),
        None => Ok(()),
    }
}

/// What to mount at a volume's container path. A relative host path is created in the sandbox.
fn source(volume: &Volume, directory: &Path) -> Result<PathBuf, Error> {
    let target = Path::new(&volume.container_path);
    let unmet = |demand: &str| {
        Error::refused(format!(
            "Volume with container path '{}' must {demand} for shared filesystem isolator",
            target.display()
        ))
    };
    if !target.is_absolute() || !target.exists() {
        return Err(unmet("exist on host"));
    }
    let path = volume
        .host_path
        .as_deref()
        .filter(|path| !path.is_empty())
        .ok_or_else(|| unmet("specify host path"))?;
    let source = directory.join(path);
    if path.starts_with('/') {
        return if source.exists() {
            Ok(source)
        } else {
            Err(unmet(&format!("have host path '{path}' present on host")))
        };
    }
    if path.split('/').any(|name| matches!(name, "." | "..")) {
        return Err(Error::refused(format!(
            "Relative host path '{}' cannot contain relative components",
            source.display()
        )));
    }
    create_like(directory, path, target).map_err(|error| {
        Error::io(
            format!(
                "Failed to create host_path '{}' for mount to '{}'",
                source.display(),
                target.display()
            ),
            &error,
        )
    })?;
    Ok(source)
}

/// Creates a directory in the sandbox with the owner and mode of `model`.
fn create_like(directory: &Path, path: &str, model: &Path) -> io::Result<()> {
    let (model, created) = (
        model.metadata()?,
        sandbox::hold(directory)?.make_directories(path)?,
    );
    created.chown(model.uid(), model.gid())?;
    created.chmod(model.mode() & 0o7777)
}

impl Isolator for FilesystemShared {
    fn name(&self) -> &'static str {
        "filesystem/shared"
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        self.0.dependency(id, operation)
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let directory = Path::new(&config.directory);
        let (mut info, mut taken) = (ContainerLaunchInfo::default(), vec![directory]);
        for volume in config
            .container_info
            .iter()
            .flat_map(|container| &container.volumes)
        {
            let (source, target) = (
                source(volume, directory)?,
                Path::new(&volume.container_path),
            );
            check_overlap(target, &taken)?;
            taken.push(target);
            let flags = match volume.mode() {
                Mode::Ro => libc::MS_REC | libc::MS_RDONLY,
                Mode::Rw => libc::MS_REC,
            };
            info.mounts.push(rootfs::bind(&source, target, flags));
        }
        if config.container_info.is_some() {
            info.clone_namespaces.push(libc::CLONE_NEWNS);
        }
        self.update(
            id,
            &Update {
                directory,
                before: &[],
                resources: &config.resources,
                limits: &config.limits,
            },
        )?;
        Ok(info)
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        self.0.update(id, update)
    }
}
