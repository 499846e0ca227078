//! The volumes with a `source` that `docker run` is not otherwise told about. Blocks.
//!
//! Apache Mesos leaves all of them out. A host path is mounted here, and anything else that keeps
//! data is reported as skipped.

use std::path::Path;

use docker::{Mount, Origin, clean_path};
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
use crate::placement::{Obstacle, Skipped};
use crate::steps::volumes::Placed;

/// False for a socket or a device. Docker makes a directory at a missing path.
pub fn keeps_data(host_path: &Path) -> bool {
    let found = host_path.metadata();
    found.map_or(true, |found| found.is_dir() || found.is_file())
}

/// Returns the options of `docker run` for these volumes, and adds to `placed` what stays out.
pub fn provide(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    layout: &Layout,
    placed: &mut Placed,
) -> Result<Vec<Parameter>, Error> {
    let mut parameters = Vec::new();
    for volume in image::container_info(config)
        .iter()
        .flat_map(|info| &info.volumes)
    {
        let Some(source) = &volume.source else {
            continue;
        };

        let is_writable = volume.mode() == Mode::Rw;
        let obstacle = match (source.r#type(), &source.host_path, &source.sandbox_path) {
            (Type::CsiVolume, ..) => Obstacle::Docker(DockerObstacle::Csi),
            (Type::SandboxPath, _, Some(inside)) if is_writable => {
                let path = clean_path(Path::new(&config.directory).join(&inside.path));
                let Some(mapped) = layout.volume_near(&path) else {
                    continue;
                };
                let id = persistence_id(mapped).to_owned();
                Obstacle::Docker(DockerObstacle::SandboxPath(id))
            }
            (Type::HostPath, Some(host), _) => {
                let is_lasting = || is_writable && keeps_data(Path::new(&host.path));
                match host_parameter(agent, target, config, layout, volume, host)? {
                    Ok(parameter) => {
                        parameters.extend(parameter);
                        continue;
                    }
                    Err(obstacle) if is_lasting() => obstacle,
                    Err(obstacle) => {
                        let path = volume.container_path.escape_debug();
                        let note = format!("The volume at '{path}' is not mounted: {obstacle}.");
                        placed.notes.push(note);
                        continue;
                    }
                }
            }
            _ => continue,
        };

        let path = volume.container_path.clone();
        placed.skipped.push(Skipped { path, obstacle });
    }
    Ok(parameters)
}

/// The volumes that are meant as a second path of lasting storage, but would not lead there.
pub fn indirect(layout: &Layout) -> Vec<Skipped> {
    let mut found = layout.indirect_mounts();
    found.retain(|(_, data)| !matches!(data, Data::Host(path) if !keeps_data(path)));
    Vec::from_iter(found.iter().map(|(mount, _)| Skipped {
        path: mount.at.display().to_string(),
        obstacle: Obstacle::Indirect,
    }))
}

/// `None` if the container has that mount already.
fn host_parameter(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    layout: &Layout,
    volume: &Volume,
    host: &HostPath,
) -> Result<Result<Option<Parameter>, Obstacle>, Error> {
    let at = clean_path(agent.sandbox_directory.join(&volume.container_path));
    let refuse = |obstacle| Ok(Err(Obstacle::Docker(obstacle)));

    // A framework may have added a parameter for the volume that Apache Mesos ignores.
    match layout.mount_at(&at) {
        Some(Mount { origin, .. }) if *origin == Origin::Host(clean_path(&host.path)) => {
            return Ok(Ok(None));
        }
        Some(_) => return Ok(Err(Obstacle::OtherVolume)),
        None => {}
    }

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
        return Ok(Err(Obstacle::Impossible(reason.to_owned())));
    }

    let mode = if is_writable { "rw" } else { "ro" };
    let propagation = match host.mount_propagation.as_ref().map(|one| one.mode()) {
        Some(Propagation::Bidirectional) => ",rshared",
        _ => "",
    };
    Ok(Ok(Some(Parameter {
        key: "volume".to_owned(),
        value: format!("{}:{}:{mode}{propagation}", host.path, at.display()),
    })))
}
