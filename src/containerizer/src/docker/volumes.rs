//! The persistent volumes of a Docker container. They are mounted in the sandbox, which Docker
//! mounts recursively when it starts the container. No later change reaches the container.
//!
//! | Module | Job |
//! |---|---|
//! | `layout` | Which data the container has at which path, and what a `VOLUME` hides |
//! | `backing` | A persistent volume's directory in the place of an anonymous volume |
//! | `sources` | Volumes with a `source`, such as HOST_PATH |
//! | `obstacle` | Why the container lacks a volume, and the remedy |

pub(super) mod backing;
pub(super) mod layout;
pub(crate) mod obstacle;
pub(super) mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use linux::mounts::{self, Mount};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{Parameter, Resource};

use self::backing::Backing;
use self::layout::{Layout, own_directory};
use self::obstacle::DockerObstacle;
use super::{Target, executor, image, unprivileged};
use crate::Config;
use crate::error::Error;
use crate::files::sandbox;
use crate::host::daemon_mounts::{self, Propagation, Sight};
use crate::host::helper;
use crate::isolators::filesystem_linux::FilesystemLinux;
use crate::isolators::filesystem_posix::volume_path;
use crate::isolators::shared_mounts;
use crate::placement::rules::{self, DockerRun, mounts_anywhere};
use crate::placement::site::{DockerObstacles, Site};
use crate::placement::{self, Placement, VolumeObstacle, asked_path, persistent};
use crate::steps::volumes::{self, Placed};

const MAY_NOT_MOUNT: &str = "The agent must run as root to mount. If it runs in a container, start \
    that with --cap-add=SYS_ADMIN, --security-opt=apparmor=unconfined and -v DIR:DIR:rshared for \
    its --work_dir";

/// The volumes of a new container, before its image's `VOLUME`s are known.
pub struct Mounted {
    pub placed: Placed,
    /// For `docker run`.
    pub parameters: Vec<Parameter>,
    pub layout: Layout,
    pub backing: Backing,
}

/// The `mesos-docker-executor` of Apache Mesos accepts no options for `docker run`. Blocks.
pub fn has_foreign_executor(agent: &Config, target: &Target) -> bool {
    let program = agent.launcher_dir.join(executor::PROGRAM);
    target.facts.command_task
        && target.settings.mesos_image.is_none()
        && helper::Program::at(&program).is_ok_and(|one| !one.takes_parameters)
}

/// The absolute paths at which Docker cannot mount the container's volumes. What the image has at
/// a path plays no part. Blocks.
fn obstacles(agent: &Config, target: &Target, config: &ContainerConfig) -> DockerObstacles {
    let mut obstacles = DockerObstacles::new();
    let Some(info) = image::docker_info(config) else {
        return obstacles;
    };
    let run = DockerRun {
        has_mesos_image: target.settings.mesos_image.is_some(),
        parameters: &info.parameters,
    };

    for volume in persistent(&config.resources) {
        let parsed = rules::Target::parse(asked_path(volume), Some(&agent.sandbox_directory));
        let Ok(rules::Target::Image(path)) = parsed else {
            continue;
        };

        let source = volume_path(&agent.work_dir, volume).unwrap_or_default();
        let obstacle = match run.check(&source.to_string_lossy(), &path) {
            Err(obstacle) => obstacle,
            Ok(()) if has_foreign_executor(agent, target) => {
                VolumeObstacle::Docker(DockerObstacle::ForeignExecutor)
            }
            Ok(()) => continue,
        };
        obstacles.insert(path, obstacle);
    }
    obstacles
}

/// Mounts the persistent volumes in the sandbox, and finds the options of `docker run` for the
/// volumes that Docker does not get from there. Blocks.
pub fn mount(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    of_tasks: &[Resource],
) -> Result<Mounted, Error> {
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

    let staged = placement::executor::staged_for_image(&site, &placements).into_iter();
    let parameters = staged.filter_map(|(one, path)| parameter(agent, &one.resource, &path));
    let mut parameters = Vec::from_iter(parameters);

    match sight(agent, target, &site, &placements)? {
        Sight::Sees => {}
        Sight::Misses => take_out(agent, config, &mut placements, &VolumeObstacle::Unseen)?,
        Sight::Unknown => match bypass_sandbox(agent, target, config, &placements) {
            Ok(direct) => parameters.extend(direct),
            Err(error) => {
                let obstacle = VolumeObstacle::Docker(DockerObstacle::MayBeUnseen(error.into()));
                take_out(agent, config, &mut placements, &obstacle)?;
            }
        },
    }

    let mut layout = layout(agent, config, &placements);
    layout.add(
        target
            .facts
            .added_parameters
            .get()
            .map_or(&[], Vec::as_slice),
    );
    layout.add(&parameters);

    let backing = choose_backing(agent, target, config, &placements)?;
    let mut placed = Placed::of_executor(&site, placements);
    let of_sources = sources::provide(agent, target, config, &layout, &mut placed)?;
    layout.add(&of_sources);
    parameters.extend(of_sources);
    placed.skipped.extend(sources::indirect(&layout));

    Ok(Mounted {
        placed,
        parameters,
        layout,
        backing,
    })
}

/// Without the options that the agent adds.
fn layout(agent: &Config, config: &ContainerConfig, placements: &[Placement]) -> Layout {
    let (sandbox, mapped) = (Path::new(&config.directory), &agent.sandbox_directory);
    let info = image::container_info(config);
    let mounts = info.map(|info| docker::Mount::all_of(info, sandbox, mapped));
    Layout::new(
        &agent.work_dir,
        mapped,
        mounts.unwrap_or_default(),
        placements,
    )
}

fn choose_backing(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    placements: &[Placement],
) -> Result<Backing, Error> {
    let Some(info) = image::docker_info(config).filter(|_| !placements.is_empty()) else {
        return Ok(Backing::AsVolume);
    };

    Ok(if info.parameters.iter().any(mounts_anywhere) {
        Backing::Impossible("the parameter 'volumes-from' may have other data there".to_owned())
    } else if has_foreign_executor(agent, target) {
        Backing::Impossible(DockerObstacle::ForeignExecutor.to_string())
    } else if unprivileged::user(&target.settings, config)?.is_some() {
        Backing::AsVolume
    } else {
        Backing::AsInImage
    })
}

/// Docker gets a volume with an absolute path from its own directory instead.
fn is_in_sandbox(agent: &Config, placement: &Placement) -> bool {
    let asked = asked_path(&placement.resource);
    let asked = rules::Target::parse(asked, Some(&agent.sandbox_directory));
    placement.place.is_ok() && !matches!(asked, Ok(rules::Target::Image(_)))
}

/// Whether Docker sees the volumes in the sandbox.
fn sight(
    agent: &Config,
    target: &Target,
    site: &Site<'_>,
    placements: &[Placement],
) -> Result<Sight, Error> {
    let first = placements.iter().find(|one| is_in_sandbox(agent, one));
    let Some(first) = first.and_then(|one| one.place.as_ref().ok()) else {
        return Ok(Sight::Sees);
    };

    let directory = Path::new(&site.config.directory);
    let around = mounts::around(site.mount_table()?, &directory.canonicalize()?);
    let propagation = match around {
        Some(mount) if !mount.is_shared() => Propagation::Never,
        Some(_) if !shared_mounts::mounts_volumes(agent) => Propagation::Shared,
        Some(_) | None => Propagation::Unknown,
    };

    let socket = &target.settings.docker.socket;
    Ok(daemon_mounts::sight(socket, directory, first, propagation))
}

/// The options that give Docker each volume's own directory wherever the container expects the
/// volume from the sandbox. They work whether or not the daemon sees the agent's mounts.
fn bypass_sandbox(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    placements: &[Placement],
) -> Result<Vec<Parameter>, Error> {
    if has_foreign_executor(agent, target) {
        return Err(Error::refused(DockerObstacle::ForeignExecutor.to_string()));
    }

    let mut parameters = BTreeMap::new();
    for view in layout(agent, config, placements).views_through_sandbox() {
        let directory = own_directory(&agent.work_dir, &view.root.volume).unwrap_or_default();
        let parameter = if view.part.as_os_str().is_empty() {
            backing::bind(&directory, &view.at, view.is_writable)?
        } else {
            // Docker creates a missing directory, as it does for the framework's own volume.
            volume_option(&directory.join(&view.part), &view.at, view.is_writable)
        };
        parameters.insert(view.at, parameter);
    }
    Ok(parameters.into_values().collect())
}

/// Unmounts the volumes that Docker would get from the sandbox.
fn take_out(
    agent: &Config,
    config: &ContainerConfig,
    placements: &mut [Placement],
    obstacle: &VolumeObstacle,
) -> Result<(), Error> {
    // The mount points stay, because a task that runs without its volume writes there.
    let sandbox = sandbox::hold(Path::new(&config.directory))?;
    let mut paths = BTreeSet::new();
    for one in placements
        .iter_mut()
        .filter(|one| is_in_sandbox(agent, one))
    {
        paths.extend(std::mem::replace(&mut one.place, Err(obstacle.clone())));
    }
    for path in paths {
        sandbox::detach_at(&sandbox, path.as_ref())?;
    }
    Ok(())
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
    placement.place = Err(VolumeObstacle::Impossible(error.into()));
    Ok(())
}

/// Names the volume's own directory, because Docker would follow a link in the sandbox.
fn parameter(agent: &Config, resource: &Resource, path: &str) -> Option<Parameter> {
    let source = own_directory(&agent.work_dir, resource)?;
    let is_writable = !placement::is_read_only(resource);
    Some(volume_option(&source, Path::new(path), is_writable))
}

fn volume_option(source: &Path, at: &Path, is_writable: bool) -> Parameter {
    let mode = if is_writable { "rw" } else { "ro" };
    Parameter {
        key: "volume".to_owned(),
        value: format!("{}:{}:{mode}", source.display(), at.display()),
    }
}
