//! The persistent volumes of a Docker container. They are mounted in the sandbox, which Docker
//! mounts recursively when it starts the container. No later change reaches the container.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use linux::mounts::{self, Mount};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{Parameter, Resource};

use super::{Target, executor, image};
use crate::Config;
use crate::error::Error;
use crate::files::sandbox;
use crate::host::daemon_mounts::{self, Propagation, Sight};
use crate::host::helper;
use crate::isolators::filesystem_linux::FilesystemLinux;
use crate::isolators::filesystem_posix::volume_path;
use crate::isolators::shared_mounts;
use crate::placement::site::{self, DockerObstacles, Site, overlap};
use crate::placement::{self, Obstacle, Placement, asked_path, persistent};
use crate::steps::volumes::{self, Placed};

const MAY_NOT_MOUNT: &str = "The agent must run as root to mount. If it runs in a container, start \
    that with --cap-add=SYS_ADMIN, --security-opt=apparmor=unconfined and -v DIR:DIR:rshared for \
    its --work_dir";
const MAY_BE_UNSEEN: &str = "The agent cannot tell whether the Docker daemon sees its mounts. If \
    it does not, the data of persistent volumes is not kept. If the agent runs in a container, \
    start that with --pid=host, and with -v DIR:DIR:rshared for its --work_dir.";

/// The absolute paths at which Docker cannot mount the container's volumes. What the image has at
/// a path plays no part. Blocks.
fn obstacles(agent: &Config, target: &Target, config: &ContainerConfig) -> DockerObstacles {
    let mut obstacles = DockerObstacles::new();
    let Some(info) = image::docker_info(config) else {
        return obstacles;
    };

    // The `mesos-docker-executor` of Apache Mesos accepts no options for `docker run`.
    let program = agent.launcher_dir.join(executor::PROGRAM);
    let is_foreign =
        LazyCell::new(|| helper::Program::at(&program).is_ok_and(|one| !one.takes_parameters));

    for volume in persistent(&config.resources) {
        let parsed = site::Target::parse(asked_path(volume), Some(&agent.sandbox_directory));
        let Ok(site::Target::Image(path)) = parsed else {
            continue;
        };

        let source = volume_path(&agent.work_dir, volume).unwrap_or_default();
        let obstacle = if path.contains([':', '\0']) || source.to_string_lossy().contains(':') {
            impossible("Docker cannot mount a path with a colon")
        } else if target.settings.mesos_image.is_some() {
            // That image can have any executor, and the agent's paths need not be Docker's.
            impossible("an absolute path does not work with --docker_mesos_image")
        } else if target.facts.command_task && *is_foreign {
            impossible("the Docker executor in --launcher_dir is of another release")
        } else if info.parameters.iter().any(|one| may_mount_near(one, &path)) {
            Obstacle::OtherVolume
        } else {
            continue;
        };
        obstacles.insert(path, obstacle);
    }
    obstacles
}

fn impossible(reason: &str) -> Obstacle {
    Obstacle::Impossible(reason.to_owned())
}

/// Whether an option of `docker run` may mount something at `path`, above it or below it.
fn may_mount_near(parameter: &Parameter, path: &str) -> bool {
    parameter.key == "volumes-from" || mount_point(parameter).is_some_and(|at| overlap(at, path))
}

/// Where an option of `docker run` mounts something.
fn mount_point(parameter: &Parameter) -> Option<&str> {
    let value = parameter.value.as_str();
    match parameter.key.as_str() {
        "volume" => value.split(':').nth(1).or(Some(value)),
        "tmpfs" => value.split(':').next(),
        "mount" => value.split(',').find_map(|field| {
            let (key, value) = field.split_once('=')?;
            matches!(key, "target" | "dst" | "destination").then_some(value)
        }),
        _ => None,
    }
}

/// Where the container has its sandbox, and the volumes that are not persistent ones.
pub fn other_mount_points(agent: &Config, config: &ContainerConfig) -> Vec<PathBuf> {
    let of_task = config.task_info.iter().flat_map(|task| &task.container);
    let infos = of_task.chain(&config.container_info);
    let volumes = infos.flat_map(|info| &info.volumes);
    let volumes = volumes.map(|volume| volume.container_path.as_str());

    let options = image::docker_info(config).into_iter();
    let options = options.flat_map(|info| &info.parameters);

    let paths = volumes.chain(options.filter_map(mount_point));
    let paths = paths.map(|path| agent.sandbox_directory.join(path));
    paths.chain([agent.sandbox_directory.clone()]).collect()
}

/// Mounts the volumes in the sandbox, and adds those with an absolute path to the options of
/// `docker run`. Blocks.
pub fn mount(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    of_tasks: &[Resource],
) -> Result<Placed, Error> {
    let obstacles = obstacles(agent, target, config);
    let site = volumes::site(agent, config, Some(&obstacles));
    let mut placements = placement::executor::at_launch(&site, of_tasks)?;

    let mut mounted = BTreeSet::new();
    for placement in &mut placements {
        if placement
            .place
            .clone()
            .is_ok_and(|path| mounted.insert(path))
        {
            mount_one(agent, config, site.mount_table()?, placement)?;
        }
    }

    let notes = check_sight(agent, target, &site, &mut placements)?;

    let staged = placement::executor::staged_for_image(&site, &placements).into_iter();
    let parameters = staged.filter_map(|(one, path)| parameter(agent, &one.resource, &path));
    let parameters = parameters.collect();
    target.facts.volume_parameters.get_or_init(|| parameters);

    Ok(Placed {
        notes,
        ..Placed::of_executor(&site, placements)
    })
}

/// Takes the volumes out of the sandbox if Docker is proven not to see them there, and returns a
/// warning if that is unknown. Docker gets a volume with an absolute path from its own directory.
fn check_sight(
    agent: &Config,
    target: &Target,
    site: &Site<'_>,
    placements: &mut [Placement],
) -> Result<Vec<String>, Error> {
    let in_sandbox = |one: &&mut Placement| {
        let asked = site::Target::parse(asked_path(&one.resource), Some(&agent.sandbox_directory));
        one.place.is_ok() && !matches!(asked, Ok(site::Target::Image(_)))
    };
    let placements = Vec::from_iter(placements.iter_mut().filter(in_sandbox));
    let Some(first) = placements.first().and_then(|one| one.place.clone().ok()) else {
        return Ok(Vec::new());
    };

    let directory = Path::new(&site.config.directory);
    let around = mounts::around(site.mount_table()?, &directory.canonicalize()?);
    let propagation = match around {
        Some(mount) if !mount.is_shared() => Propagation::Never,
        Some(_) if !shared_mounts::mounts_volumes(agent) => Propagation::Shared,
        Some(_) | None => Propagation::Unknown,
    };

    let socket = &target.settings.docker.socket;
    match daemon_mounts::sight(socket, directory, &first, propagation) {
        Sight::Sees => Ok(Vec::new()),
        Sight::Unknown => Ok(vec![MAY_BE_UNSEEN.to_owned()]),
        Sight::Misses => {
            // The mount points stay, because a task that runs without its volume writes there.
            let sandbox = sandbox::hold(directory)?;
            let mut paths = BTreeSet::new();
            for placement in placements {
                paths.extend(std::mem::replace(
                    &mut placement.place,
                    Err(Obstacle::Unseen),
                ));
            }
            for path in paths {
                sandbox::detach_at(&sandbox, path.as_ref())?;
            }
            Ok(Vec::new())
        }
    }
}

fn mount_one(
    agent: &Config,
    config: &ContainerConfig,
    table: &[Mount],
    placement: &mut Placement,
) -> Result<(), Error> {
    let directory = Path::new(&config.directory);
    let volume = [placement.annotated()];
    let isolator = FilesystemLinux::of(&agent.work_dir);
    let Err(error) = isolator.mount_new(directory, &[], &volume, table) else {
        return Ok(());
    };

    // On an agent that may not mount, Apache Mesos runs these containers without the volume.
    let is_plain = resources::unmounted::is_mountable(asked_path(&placement.resource));
    if !matches!(error.errno(), Some(libc::EPERM | libc::EACCES)) {
        return Err(error);
    }

    let is_denied = error.errno() == Some(libc::EPERM);
    let error = Error::system(format!("{error}. {MAY_NOT_MOUNT}"));
    if !is_denied || (is_plain && config.task_info.is_some()) {
        return Err(error);
    }
    if let Ok(path) = &placement.place {
        let _ = sandbox::hold(directory).and_then(|sandbox| sandbox.remove(path));
    }
    placement.place = Err(Obstacle::Impossible(error.into()));
    Ok(())
}

/// Names the volume's own directory, because Docker would follow a link in the sandbox.
fn parameter(agent: &Config, resource: &Resource, path: &str) -> Option<Parameter> {
    let source = std::path::absolute(volume_path(&agent.work_dir, resource)?).ok()?;
    let mode = if placement::is_read_only(resource) {
        "ro"
    } else {
        "rw"
    };
    Some(Parameter {
        key: "volume".to_owned(),
        value: format!("{}:{path}:{mode}", source.display()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_docker_run_count_with_their_target_and_not_their_source() {
        let cases = [
            ("volume", "/host:/db/data:ro", true),
            ("volume", "/db", true),
            ("volume", "/db:/elsewhere", false),
            ("tmpfs", "/db/data/tmp:size=1m", true),
            ("mount", "type=bind,src=/x,dst=/db/data", true),
            ("mount", "type=bind,src=/db/data,dst=/x", false),
            ("workdir", "/db/data", false),
        ];
        for (key, value, expected) in cases {
            let parameter = Parameter {
                key: key.to_owned(),
                value: value.to_owned(),
            };
            assert_eq!(may_mount_near(&parameter, "/db/data"), expected, "{value}");
        }
    }
}
