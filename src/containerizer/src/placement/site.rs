//! Examines the path at which a container wants a persistent volume. Everything blocks.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use guards::Held;
use linux::mounts::{self, Mount};
use proto::mesos::resource::disk_info::source;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{Resource, Volume};

use super::obstacle::{Problem, VolumeObstacle};
use super::rules::{ExecutorKind, Outline, Runtime, Target};
use crate::files::{sandbox, umask};
use crate::host::container_layer;
use crate::isolators::filesystem_posix::volume_path;

/// The obstacle for each absolute path at which Docker cannot mount a volume.
pub(crate) type DockerObstacles = BTreeMap<String, VolumeObstacle>;

/// A container that is about to get volumes, or has them.
pub(crate) struct Site<'a> {
    pub config: &'a ContainerConfig,
    pub work_dir: &'a Path,
    /// Where a container with an image sees its sandbox.
    pub mapped: &'a Path,
    /// Whether volumes are mounted, instead of linked.
    pub mounts: bool,
    /// Set if Docker runs the container.
    pub docker: Option<&'a DockerObstacles>,
    /// Whether the agent has the Docker containerizer.
    pub has_docker: bool,
    /// The paths in the sandbox at which the agent had put volumes before this update.
    pub former_paths: &'a [String],
    /// Read at its first use.
    pub mount_table: OnceCell<Vec<Mount>>,
}

impl Site<'_> {
    pub(super) fn sandbox(&self) -> &Path {
        Path::new(&self.config.directory)
    }

    pub(super) fn outline(&self) -> Outline<'_> {
        let volumes = self.container_volumes().iter();
        Outline {
            executor: match self.config.task_info {
                _ if super::is_group(self.config) => ExecutorKind::Group,
                Some(_) => ExecutorKind::Command,
                None => ExecutorKind::Custom,
            },
            runtime: match self.config.rootfs {
                _ if self.docker.is_some() => Runtime::Docker,
                Some(_) => Runtime::Image,
                None => Runtime::Host,
            },
            mapped: self.mapped,
            mount_points: volumes.map(|one| one.container_path.as_str()).collect(),
        }
    }

    pub(super) fn target(&self, path: &str) -> Result<Target, VolumeObstacle> {
        self.outline().target(path)
    }

    pub(super) fn container_volumes(&self) -> &[Volume] {
        let info = self.config.container_info.as_ref();
        info.map_or(&[], |info| &info.volumes)
    }

    /// Fails if one of `others` would hide a volume at `path`, or be hidden by it.
    pub(super) fn check_volumes(
        &self,
        path: &str,
        others: &[Volume],
    ) -> Result<(), VolumeObstacle> {
        let others = others.iter().map(|one| one.container_path.as_str());
        self.outline().check_apart(path, others)
    }

    /// Creates the directories above `path` in the sandbox, unless a volume there would hide files.
    pub(super) fn clear_sandbox(&self, path: &str) -> Result<(), Problem> {
        check_empty(sandbox::hold(self.sandbox())?.find(path))?;
        Ok(sandbox::make_parents(self.sandbox(), Path::new(path))?)
    }

    /// Fails if the isolator could not put a volume at this plain name.
    pub(super) fn check_name(&self, name: &str, volume: &Resource) -> Result<(), Problem> {
        if self.is_available(name, volume)? {
            return Ok(());
        }

        // A mount covers any directory, but a link replaces only an empty one.
        let found = sandbox::hold(self.sandbox())?.find(name);
        let is_directory = |one: &Held| one.metadata().is_ok_and(|found| found.is_dir());
        if self.mounts && found.as_ref().is_ok_and(is_directory) {
            return Ok(());
        }
        check_empty(found).map_err(|problem| match problem {
            Problem::Obstacle(_) => VolumeObstacle::Occupied.into(),
            failure => failure,
        })
    }

    /// Whether `path` has this volume already, or has one that this update takes away.
    pub(super) fn is_available(&self, path: &str, volume: &Resource) -> io::Result<bool> {
        Ok(match self.occupant(path, volume)? {
            Occupant::Volume => true,
            Occupant::Mount => self.mounts,
            Occupant::Link => self.former_paths.iter().any(|former| former == path),
            Occupant::Other | Occupant::Nothing => false,
        })
    }

    /// A link would dangle, and Docker would create the directory. Reads no volume on a disk.
    pub(super) fn check_directory(&self, volume: &Resource) -> Result<(), VolumeObstacle> {
        let Some(directory) = volume_path(self.work_dir, volume) else {
            return Ok(());
        };

        match directory.try_exists() {
            Ok(false) => Err(VolumeObstacle::NoDirectory(directory)),
            Ok(true) if self.is_unmounted(volume, &directory) => {
                Err(VolumeObstacle::NoDisk(directory))
            }
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// The directory of a MOUNT disk's volume is the mount point, which outlasts the mount. This is
    /// the test of the agent's start. A plugin can publish its disk without a mount.
    fn is_unmounted(&self, volume: &Resource, directory: &Path) -> bool {
        let is_missing = |table: &[Mount]| {
            let real = directory.canonicalize();
            real.is_ok_and(|real| table.iter().all(|mount| mount.target != real))
        };

        // A table that changes while it is read can lack an entry, so a second one must agree.
        is_on_mount_disk(volume)
            && volume.provider_id.is_none()
            && self.mount_table().is_ok_and(is_missing)
            && mounts::table().is_ok_and(|table| is_missing(&table))
    }

    /// Fails if the volume's directory would be deleted with the agent's container.
    pub(super) fn check_lasts(&self, volume: &Resource) -> Result<(), VolumeObstacle> {
        let directory = volume_path(self.work_dir, volume);
        let Some(directory) = directory.filter(|path| !path.starts_with(self.work_dir)) else {
            return Ok(());
        };

        let ends_before = |table| container_layer::ends_before(table, &directory, self.work_dir);
        if self.mount_table().is_ok_and(ends_before) {
            return Err(VolumeObstacle::InAgentsContainer(directory));
        }
        Ok(())
    }

    /// Makes the mount point for an absolute path in the image, whatever files that has there.
    pub(super) fn prepare_image(&self, path: &str) -> Result<(), Problem> {
        if let Some(obstacles) = self.docker {
            return obstacles
                .get(path)
                .map_or(Ok(()), |obstacle| Err(obstacle.clone().into()));
        }

        let rootfs = Path::new(self.config.rootfs());
        let resolved =
            guards::within(rootfs, Path::new(path)).map_err(VolumeObstacle::Impossible)?;
        let inside = resolved.strip_prefix(rootfs).unwrap_or(&resolved);
        self.outline()
            .check_reserved(&Path::new("/").join(inside))?;

        // This fails at a file or in a read-only image, and would then fail the launch.
        let _umask = umask::Scope::usual();
        Held::trusted(rootfs)?.make_directories(inside)?;
        Ok(())
    }

    /// As it was before the container got its new volumes.
    pub fn mount_table(&self) -> io::Result<&[Mount]> {
        if let Some(table) = self.mount_table.get() {
            return Ok(table);
        }
        let table = mounts::table()?;
        Ok(self.mount_table.get_or_init(|| table))
    }

    /// What is at `path` in the sandbox. Does not access a mounted volume, which may hang.
    pub(super) fn occupant(&self, path: &str, volume: &Resource) -> io::Result<Occupant> {
        let table = self.mount_table()?;
        let target = self.sandbox().canonicalize()?.join(path);
        let source = volume_path(self.work_dir, volume);

        if mounts::is_mount_point(table, &target) {
            let real = volume_path(&self.work_dir.canonicalize()?, volume);
            let [here, there] = [Some(target), real]
                .map(|path| crate::host::open_files::Location::of(table, &path?));
            return Ok(if here == there {
                Occupant::Volume
            } else {
                Occupant::Mount
            });
        }

        Ok(match target.read_link() {
            Ok(original) if Some(&original) == source.as_ref() => Occupant::Volume,
            // The path of the work directory can have changed since the link was made.
            Ok(original) if source.is_some_and(|source| is_same(&original, &source)) => {
                Occupant::Volume
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Occupant::Nothing,
            Ok(_) => Occupant::Link,
            Err(_) => Occupant::Other,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Occupant {
    Volume,
    /// It may be the volume too, if the root of its disk has a symbolic link.
    Mount,
    /// To something else.
    Link,
    Other,
    Nothing,
}

pub(super) fn is_on_mount_disk(volume: &Resource) -> bool {
    let source = volume.disk.as_ref().and_then(|disk| disk.source.as_ref());
    source.is_some_and(|source| source.r#type() == source::Type::Mount)
}

pub(super) fn is_same(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}

fn check_empty(found: io::Result<Held>) -> Result<(), Problem> {
    let found = match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    if !found.metadata()?.is_dir() || found.list()?.next().is_some() {
        return Err(VolumeObstacle::Files.into());
    }
    Ok(())
}
