//! Finds the volumes of a `ContainerInfo` that should keep data, but that a Mesos container does
//! not get.
//!
//! A volume is *lasting* if it is a driver's or a CSI volume, a host's directory or regular file in
//! mode RW, or a path in the sandbox that leads to one of those or to a persistent volume. A task
//! loses nothing without any other volume, such as the `tmp` that dcos-commons maps to `/tmp`.
//! Checks and `mesos task exec` are never refused.

use std::path::{Path, PathBuf};

use proto::mesos::Volume;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::Mode;
use proto::mesos::volume::source::{self, sandbox_path};

use super::reach::{self, plain};
use super::rules::overlap;
use super::{Placement, VolumeObstacle};
use crate::Config;
use crate::error::Error;
use crate::isolators::{docker_volume, volume_csi};
use crate::steps::confinement::host_path;

/// A lasting volume that a container lacks, and that is no persistent volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Skipped {
    /// Its `container_path`.
    pub path: String,
    pub obstacle: VolumeObstacle,
}

impl Skipped {
    pub fn warning(&self) -> String {
        self.obstacle.warning("The volume", &self.path)
    }

    pub fn refusal(&self) -> Error {
        self.obstacle.refusal("The volume", &self.path)
    }
}

/// A container, and what it can reach through its parent.
pub struct Asking<'a> {
    pub config: &'a ContainerConfig,
    /// Empty for a top-level container, as is the next field.
    pub parent_placements: &'a [Placement],
    /// Those of the parent's `ContainerInfo`.
    pub parent_volumes: &'a [Volume],
}

impl Asking<'_> {
    /// The lasting volumes that the container cannot get. `is_isolated` says whether the isolator
    /// with a name mounts its volumes. Blocks.
    pub fn skipped(&self, is_isolated: impl Fn(&str) -> bool) -> Vec<Skipped> {
        let skipped = self.volumes().iter().filter_map(|volume| {
            let obstacle = match isolator_of(volume).filter(|name| !is_isolated(name)) {
                Some(name) => self
                    .is_lasting(volume)
                    .then_some(VolumeObstacle::NeedsIsolator(name)),
                None if self.is_covered(volume) => Some(VolumeObstacle::OtherVolume),
                None => self
                    .misses_mount(volume)
                    .then_some(VolumeObstacle::Indirect),
            };
            Some(Skipped {
                path: volume.container_path.clone(),
                obstacle: obstacle?,
            })
        });
        skipped.collect()
    }

    fn volumes(&self) -> &[Volume] {
        let info = self.config.container_info.as_ref();
        info.map_or(&[], |info| &info.volumes)
    }

    fn is_lasting(&self, volume: &Volume) -> bool {
        let Some(source) = own_path(volume) else {
            return is_storage(volume) && !self.maps_to_itself(volume);
        };

        // Marathon maps a volume to a second path like this.
        let mut others = self.volumes().iter();
        others.any(|other| {
            let is_near = |path: &str| path_in_sandbox(path).is_some_and(|at| overlap(at, &source));
            let persistent = reach::all(self.parent_placements, other);
            (is_near(&other.container_path) && is_storage(other))
                || persistent.iter().any(|one| is_near(&one.path))
        })
    }

    /// A container without an image finds such a path without a mount.
    fn maps_to_itself(&self, volume: &Volume) -> bool {
        let target = Path::new(&volume.container_path);
        let is_target = |source: &Path| source == target || super::site::is_same(source, target);
        self.config.rootfs.is_none()
            && target.is_absolute()
            && host_path(volume).is_some_and(is_target)
    }

    /// The volumes of drivers and plugins are mounted last, over those of the host.
    fn is_covered(&self, volume: &Volume) -> bool {
        let path = plain(&volume.container_path);
        let covers =
            |other: &Volume| is_external(other) && path.starts_with(plain(&other.container_path));
        !is_external(volume) && self.volumes().iter().any(covers) && is_storage(volume)
    }

    /// Whether the volume's source is the mount point of storage that is mounted only in another
    /// namespace, or only in the image. The container would get the directory beneath that.
    fn misses_mount(&self, volume: &Volume) -> bool {
        let (source, others) = match reach::parent_path(volume) {
            Some(path) => (Some(plain(path)), self.parent_volumes),
            None if self.config.rootfs.is_some() => (own_path(volume), self.volumes()),
            None => return false,
        };

        let has_source = |other: &&Volume| {
            let point = path_in_sandbox(&other.container_path);
            (source.as_ref().zip(point)).is_some_and(|(source, point)| source.starts_with(point))
        };
        others.iter().filter(has_source).any(is_storage)
    }
}

/// `None` for a PARENT volume, which the agent can link, and for images and secrets.
fn isolator_of(volume: &Volume) -> Option<&'static str> {
    if docker_volume::is_docker_volume(volume) {
        Some("docker/volume")
    } else if volume_csi::is_csi_volume(volume) {
        Some("volume/csi")
    } else {
        (host_path(volume).is_some() || own_path(volume).is_some()).then_some("filesystem/linux")
    }
}

fn is_external(volume: &Volume) -> bool {
    docker_volume::is_docker_volume(volume) || volume_csi::is_csi_volume(volume)
}

/// Whether the volume keeps data by itself. Blocks.
fn is_storage(volume: &Volume) -> bool {
    // A path that does not exist yet may be meant as a directory.
    let holds_data = |path: &Path| {
        !path
            .metadata()
            .is_ok_and(|it| !it.is_dir() && !it.is_file())
    };

    is_external(volume) || (volume.mode() == Mode::Rw && host_path(volume).is_some_and(holds_data))
}

/// The source of a volume in the container's own sandbox.
fn own_path(volume: &Volume) -> Option<PathBuf> {
    let source = volume.source.as_ref();
    let source = source.filter(|source| source.r#type() == source::Type::SandboxPath);
    let source = source.and_then(|source| source.sandbox_path.as_ref());
    let source = source.filter(|source| source.r#type() == sandbox_path::Type::Self_);
    path_in_sandbox(volume.host_path.as_ref().or(source.map(|one| &one.path))?)
}

fn path_in_sandbox(path: &str) -> Option<PathBuf> {
    Some(plain(path)).filter(|path| path.is_relative())
}

/// Whether a launch mounts something at this `container_path`. Older releases of Apache Mesos mount
/// with commands. A link in an image can lead the mount elsewhere, so `false` proves nothing there.
#[allow(deprecated, reason = "checkpoints still have `pre_exec_commands`")]
pub fn is_mounted(
    agent: &Config,
    info: &ContainerLaunchInfo,
    config: &ContainerConfig,
    path: &str,
) -> bool {
    let place = match &config.rootfs {
        Some(rootfs) => {
            let inside = agent.sandbox_directory.join(path);
            Path::new(rootfs).join(inside.strip_prefix("/").unwrap_or(&inside))
        }
        None => Path::new(&config.directory).join(path),
    };

    let commands = info.pre_exec_commands.iter();
    let targets = info.mounts.iter().map(|mount| &mount.target);
    let mut targets = targets.chain(commands.flat_map(|command| &command.arguments));
    targets.any(|target| Path::new(target) == place)
}
