//! The volumes with a `source` that `docker run` is not otherwise told about. Blocks.
//!
//! Apache Mesos leaves all of them out. A host path is mounted here, and anything else that keeps
//! data is reported as skipped.

use std::path::Path;

use docker::{Origin, clean_path};
use linux::mounts;
use proto::mesos::mount_propagation::Mode as Propagation;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::volume::Mode;
use proto::mesos::volume::source::{HostPath, Type};
use proto::mesos::{Parameter, Volume};

use super::layout::{Data, Layout};
use super::obstacle::DockerObstacle;
use crate::Config;
use crate::docker::{Target, image, unprivileged, volumes};
use crate::error::Error;
use crate::isolators::filesystem_posix::persistence_id;
use crate::placement::{Skipped, VolumeObstacle};
use crate::steps::volumes::Placed;

/// The file systems on which nothing outlasts a reboot.
const IN_MEMORY: [&str; 6] = ["tmpfs", "devtmpfs", "proc", "sysfs", "cgroup", "cgroup2"];

/// False for a socket or a device. Docker makes a directory at a missing path.
pub fn keeps_data(host_path: &Path) -> bool {
    let found = host_path.metadata();
    found.map_or(true, |found| found.is_dir() || found.is_file())
}

/// Whether a `VOLUME` over the path `covered`, in a mount of the host's `source`, can lose data.
pub fn covers_data(source: &Path, covered: &Path) -> bool {
    // Docker makes a missing directory on the file system of its parent.
    let real = covered.ancestors().find_map(|one| one.canonicalize().ok());
    let table = mounts::table().unwrap_or_default();
    let around = real.and_then(|path| mounts::around(&table, &path));
    keeps_data(source) && !around.is_some_and(|mount| IN_MEMORY.contains(&&*mount.filesystem))
}

/// Returns the options of `docker run` for these volumes, and adds to `placed` what stays out.
pub fn provide(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    layout: &Layout,
    placed: &mut Placed,
) -> Result<Vec<Parameter>, Error> {
    let info = image::container_info(config);
    let mut parameters = Vec::new();
    for volume in info.iter().flat_map(|info| &info.volumes) {
        placed.skipped.extend(unsupported(layout, volume));
        let Some(host) = missing_host_path(layout, volume) else {
            continue;
        };

        match host_parameter(agent, target, config, layout, volume, host)? {
            Ok(parameter) => parameters.push(parameter),
            Err(obstacle) if is_lasting(volume, host) => {
                placed.skipped.push(skipped(volume, obstacle));
            }
            Err(obstacle) => {
                let path = volume.container_path.escape_debug();
                let note = format!("The volume at '{path}' is not mounted: {obstacle}.");
                placed.notes.push(note);
            }
        }
    }
    Ok(parameters)
}

/// The lasting ones of the `asked` volumes that a running container lacks.
pub fn started_without(layout: &Layout, asked: &[Volume]) -> Vec<Skipped> {
    let mut lacking = indirect(layout);
    for volume in asked {
        lacking.extend(unsupported(layout, volume));
        if missing_host_path(layout, volume).is_some_and(|host| is_lasting(volume, host)) {
            lacking.push(skipped(volume, VolumeObstacle::StartedWithout));
        }
    }
    lacking
}

fn skipped(volume: &Volume, obstacle: VolumeObstacle) -> Skipped {
    let path = volume.container_path.clone();
    Skipped { path, obstacle }
}

fn is_lasting(volume: &Volume, host: &HostPath) -> bool {
    volume.mode() == Mode::Rw && keeps_data(Path::new(&host.path))
}

/// `None` unless the volume should keep data, and has a `source` that Docker never mounts.
fn unsupported(layout: &Layout, volume: &Volume) -> Option<Skipped> {
    let source = volume.source.as_ref()?;
    let obstacle = match source.r#type() {
        Type::CsiVolume => DockerObstacle::Csi,
        Type::SandboxPath if volume.mode() == Mode::Rw => {
            let mapped = layout.volume_near(&source.sandbox_path.as_ref()?.path)?;
            DockerObstacle::SandboxPath(persistence_id(mapped).to_owned())
        }
        _ => return None,
    };
    Some(skipped(volume, VolumeObstacle::Docker(obstacle)))
}

/// The volume's HOST_PATH, unless the container has that mount. A framework may have added a
/// parameter for the volume that Apache Mesos ignores.
fn missing_host_path<'a>(layout: &Layout, volume: &'a Volume) -> Option<&'a HostPath> {
    let source = volume.source.as_ref();
    let source = source.filter(|source| source.r#type() == Type::HostPath)?;
    let host = source.host_path.as_ref()?;

    let mount = layout.mount_at(&layout.in_container(&volume.container_path));
    let is_mounted = mount.is_some_and(|one| one.origin == Origin::Host(clean_path(&host.path)));
    (!is_mounted).then_some(host)
}

/// The volumes that are meant as a second path of lasting storage, but would not lead there.
pub fn indirect(layout: &Layout) -> Vec<Skipped> {
    let mut found = layout.indirect_mounts();
    found.retain(|(_, data)| !matches!(data, Data::Host(path, _) if !keeps_data(path)));
    Vec::from_iter(found.iter().map(|(mount, _)| Skipped {
        path: mount.at.display().to_string(),
        obstacle: VolumeObstacle::Indirect,
    }))
}

fn host_parameter(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    layout: &Layout,
    volume: &Volume,
    host: &HostPath,
) -> Result<Result<Parameter, VolumeObstacle>, Error> {
    let at = layout.in_container(&volume.container_path);
    if layout.mount_at(&at).is_some() {
        return Ok(Err(VolumeObstacle::OtherVolume));
    }

    let refuse = |obstacle| Ok(Err(VolumeObstacle::Docker(obstacle)));
    let has_colon = host.path.contains(':') || volume.container_path.contains(':');
    if has_colon || !host.path.starts_with('/') {
        return refuse(DockerObstacle::InvalidHostPath);
    }
    if unprivileged::user(&target.settings, config)?.is_some() {
        return refuse(DockerObstacle::Unprivileged);
    }
    if volumes::has_foreign_executor(agent, target) {
        return refuse(DockerObstacle::ForeignExecutor);
    }

    // That image can have Apache's executor, which exits on any option from the agent. A reader
    // that runs there today must not fail.
    let is_writable = volume.mode() == Mode::Rw;
    if !is_writable && target.facts.command_task && target.settings.mesos_image.is_some() {
        let reason = "with --docker_mesos_image, a read-only volume needs a host_path";
        return Ok(Err(VolumeObstacle::Impossible(reason.to_owned())));
    }

    // Docker would create a directory on the host, and fail if the image has a file at that path.
    if !is_writable && !Path::new(&host.path).exists() {
        let reason = "the agent does not find its HOST_PATH";
        return Ok(Err(VolumeObstacle::Impossible(reason.to_owned())));
    }

    let mode = if is_writable { "rw" } else { "ro" };
    let propagation = match host.mount_propagation.as_ref().map(|one| one.mode()) {
        Some(Propagation::Bidirectional) => ",rshared",
        _ => "",
    };
    Ok(Ok(Parameter {
        key: "volume".to_owned(),
        value: format!("{}:{}:{mode}{propagation}", host.path, at.display()),
    }))
}
