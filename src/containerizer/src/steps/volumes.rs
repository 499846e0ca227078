//! Runs [`crate::placement`] before a container's isolators, and then [`volume_admission`].

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto::mesos::slave::{ContainerClass, ContainerConfig};
use proto::mesos::{Resource, Volume};

use super::volume_admission::{self, note_if_read_only};
use super::volume_notes::{self, save_first};
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::{Container, Launch};
use crate::error::{Error, with_retries};
use crate::files::runtime_dir;
use crate::isolator::{Operation, OwnedUpdate};
use crate::isolators::{docker_volume, shared_mounts, volume_paths};
use crate::placement::lasting::{self, Asking};
use crate::placement::read_only::{self, Link};
use crate::placement::site::{DockerObstacles, Site};
use crate::placement::{self, Placement, Skipped, VolumeObstacle, executor, nested, persistent};

/// For a Docker container, `docker` is set.
pub fn site<'a>(
    agent: &'a Config,
    config: &'a ContainerConfig,
    docker: Option<&'a DockerObstacles>,
) -> Site<'a> {
    Site {
        config,
        work_dir: &agent.work_dir,
        mapped: &agent.sandbox_directory,
        mounts: docker.is_some() || shared_mounts::mounts_volumes(agent),
        docker,
        has_docker: agent.docker.is_some(),
        former_paths: &[],
        mount_table: OnceCell::new(),
    }
}

/// The volumes of a new container.
#[derive(Default)]
pub struct Placed {
    pub placements: Vec<Placement>,
    /// The other lasting volumes that it does not get.
    pub skipped: Vec<Skipped>,
    /// The persistent volumes that are mounted in its image.
    pub in_image: Vec<Resource>,
    /// For its `stderr`, besides the warnings of `placements`.
    pub notes: Vec<String>,
}

impl Placed {
    pub fn of_executor(site: &Site<'_>, placements: Vec<Placement>) -> Placed {
        let staged = executor::staged_for_image(site, &placements).into_iter();
        Placed {
            in_image: staged.map(|(one, _)| one.resource.clone()).collect(),
            placements,
            ..Placed::default()
        }
    }
}

/// Fails if the container must not start with these volumes. Those of an executor's tasks are left
/// to [`volume_admission::admit_tasks`], because the executor can have other tasks.
pub async fn admit_container(agent: &Config, launch: &Launch, placed: Placed) -> Result<(), Error> {
    let config = &launch.request.config;
    let own = || placed.placements.iter().filter(|one| !one.is_pending);
    volume_admission::admit(volume_admission::is_promised(config), own(), &[])?;
    admit_skipped(launch, placed.skipped).await?;

    let mut notes = placed.notes;
    for placement in own() {
        notes.extend(placement.warning().map(save_first));
        notes.extend(placement.unwritable_warning().map(|text| text + "."));
    }
    for volume in &placed.in_image {
        notes.extend(volume_notes::note_if_empty(&agent.work_dir, volume).await);
    }

    launch.container.volumes.set(placed.placements);
    volume_notes::tell_new(config, notes).await
}

async fn admit_skipped(launch: &Launch, skipped: Vec<Skipped>) -> Result<(), Error> {
    let config = &launch.request.config;
    volume_admission::admit(volume_admission::is_promised(config), [], &skipped)?;

    let notes = Vec::from_iter(skipped.iter().map(Skipped::warning).map(save_first));
    launch.container.volumes.add_skipped(skipped);
    volume_notes::tell_new(config, notes).await
}

/// The volumes of a new Mesos container, between [`prepare`] and [`complete`].
#[derive(Default)]
pub struct Prepared {
    /// For the isolators.
    pub config: Arc<ContainerConfig>,
    /// The lasting volumes that the usual isolators do not mount.
    skipped: Vec<Skipped>,
    /// The directories of linked volumes in mode RO.
    read_only: BTreeSet<PathBuf>,
}

/// Runs before the isolators.
pub async fn prepare(
    agent: &Arc<Config>,
    launch: &mut Launch,
    parent: Option<Arc<Container>>,
) -> Result<Prepared, Error> {
    let config = Arc::clone(&launch.request.config);
    let mut infos = config.container_info.iter();
    let has_volumes = infos.any(|info| !info.volumes.is_empty())
        || (parent.is_none() && persistent(&config.resources).next().is_some());
    if !has_volumes || config.container_class() == ContainerClass::Debug {
        launch.container.volumes.set(Vec::new());
        return Ok(Prepared {
            config,
            ..Prepared::default()
        });
    }

    let dependency = volume_paths::dependency(&agent.work_dir, Operation::Prepare(&config));
    let (settings, of_tasks) = (Arc::clone(agent), launch.request.task_volumes.clone());
    let place = move || match parent {
        Some(parent) => prepare_nested(&settings, &config, &parent),
        None => prepare_executor(&settings, &config, &of_tasks),
    };
    let (placed, prepared) = blocking::run_as("prepare", dependency, place).await??;
    admit_container(agent, launch, placed).await?;

    // The checkpoint tells a restarted agent which volumes a nested container has got.
    if launch.container.id.parent.is_some() {
        launch.request.config = Arc::clone(&prepared.config);
    }
    Ok(prepared)
}

/// Runs after the isolators, because `filesystem/shared` and plug-ins can mount volumes too.
pub async fn complete(
    agent: &Config,
    launch: &mut Launch,
    mut prepared: Prepared,
) -> Result<(), Error> {
    let (info, config) = (&launch.isolated, &prepared.config);
    let is_mounted = |path: &str| lasting::is_mounted(agent, info, config, path);
    let is_missing = |one: &Skipped| {
        !matches!(one.obstacle, VolumeObstacle::NeedsIsolator(_)) || !is_mounted(&one.path)
    };
    prepared.skipped.retain(is_missing);
    admit_skipped(launch, prepared.skipped).await?;

    read_only::add_mounts(&mut launch.isolated, &prepared.read_only);
    Ok(())
}

/// Whether no isolator provides PARENT volumes.
fn links_by_default(agent: &Config) -> bool {
    !agent.isolation.has("volume/sandbox_path")
}

fn prepare_executor(
    agent: &Config,
    config: &ContainerConfig,
    of_tasks: &[Resource],
) -> Result<(Placed, Prepared), Error> {
    let asking = Asking {
        config,
        parent_placements: &[],
        parent_volumes: &[],
    };
    let skipped = asking.skipped(|name| agent.isolation.has(name));

    let site = site(agent, config, None);
    let placements = executor::at_launch(&site, of_tasks)?;

    let mut config = Box::new(config.clone());
    config.resources = placement::annotate(&config.resources, &placements);
    if let Some(info) = &mut config.executor_info {
        info.resources = placement::annotate(&info.resources, &placements);
    }
    if let Some(info) = &mut config.container_info {
        info.volumes.extend(executor::in_image(&site, &placements));
    }

    let mut placed = Placed::of_executor(&site, placements);
    let linked = placed
        .placements
        .iter()
        .filter(|one| !site.mounts && one.place.is_ok() && !of_tasks.contains(&one.resource));

    // A custom executor's later tasks may write to the same volume, in the same namespace. A
    // group's tasks are protected in their own containers.
    let mut links = Vec::new();
    if config.task_info.is_some() {
        links.extend(linked.map(|one| Link {
            is_read_only: placement::is_read_only(&one.resource),
            volume: one.resource.clone(),
        }));
    } else if !placement::is_group(&config) {
        placed.notes.extend(linked.filter_map(note_if_read_only));
    }
    let protection = read_only::protect(&agent.work_dir, &links)?;
    placed.notes.extend(protection.notes);

    let prepared = Prepared {
        config: Arc::from(config),
        skipped,
        read_only: protection.directories,
    };
    Ok((placed, prepared))
}

fn prepare_nested(
    agent: &Config,
    config: &ContainerConfig,
    parent: &Container,
) -> Result<(Placed, Prepared), Error> {
    let around = launched_with(agent, parent);

    // An executor can launch a task before its first update after a restart.
    let of_parent = match parent.volumes.get() {
        Some(known) => known,
        None => {
            let resources = [&config.resources[..], &around.resources].concat();
            executor::after_restart(&site(agent, &around, None), &resources)?
        }
    };

    let site = site(agent, config, None);
    let mut outcome = nested::redirect(&site, &of_parent, !links_by_default(agent))?;
    let mut config = Box::new(config.clone());
    if let Some(info) = &mut config.container_info {
        info.volumes.clone_from(&outcome.volumes);
    }

    let asking = Asking {
        config: &config,
        parent_placements: &of_parent,
        parent_volumes: &around.container_info.unwrap_or_default().volumes,
    };
    let skipped = asking.skipped(|name| agent.isolation.has(name));

    let mut links = Vec::new();
    if !site.mounts {
        links = nested::open_links(&site, &of_parent, &mut outcome);
    }
    if links_by_default(agent) {
        let is_skipped = |one: &Volume| skipped.iter().any(|it| it.path == one.container_path);
        let is_handled = |one: &Volume| is_skipped(one) || docker_volume::is_docker_volume(one);
        nested::link(&site, &of_parent, &mut outcome, is_handled)?;
    }
    let protection = read_only::protect(&agent.work_dir, &links)?;

    let placed = Placed {
        placements: outcome.placements,
        skipped: Vec::new(),
        in_image: outcome.in_image,
        notes: [outcome.notes, protection.notes].concat(),
    };
    let prepared = Prepared {
        config: Arc::from(config),
        skipped,
        read_only: protection.directories,
    };
    Ok((placed, prepared))
}

/// As far as that is known. Docker containers have no such checkpoint. Blocks.
pub(super) fn launched_with(agent: &Config, container: &Container) -> ContainerConfig {
    let stored = runtime_dir::launched_with(&agent.runtime_dir, &container.id);
    let mut config = stored.unwrap_or_default();

    let sandbox = container.sandbox.as_deref().unwrap_or(Path::new(""));
    config.directory = sandbox.to_string_lossy().into_owned();
    if container
        .docker
        .as_ref()
        .is_some_and(|facts| facts.command_task)
    {
        config.task_info = Some(Default::default());
    }
    config
}

/// Places the volumes of new tasks, and annotates the resources of `update` for the isolators.
pub async fn update(
    agent: &Arc<Config>,
    container: &Arc<Container>,
    update: &mut OwnedUpdate,
) -> Result<(), Error> {
    let before = container.volumes.get();
    let is_docker = container.docker.is_some();
    let kept = before
        .clone()
        .map(|before| executor::kept(before, &update.resources, is_docker));
    let had = placement::annotate(&update.before, &before.unwrap_or_default());

    let is_complete = executor::is_complete(kept.as_deref().unwrap_or(&[]), &update.resources);
    let now = if is_complete {
        kept.unwrap_or_default()
    } else {
        let disks = volume_paths::on_disks(&agent.work_dir, &update.resources);
        let dependency = Dependency::file_systems(disks);
        let (agent, container) = (Arc::clone(agent), Arc::clone(container));
        let resources = update.resources.clone();
        let former = had.iter().filter_map(placement::sandbox_path);
        let former = Vec::from_iter(former.map(str::to_owned));
        let place =
            move || with_retries(|| add(&agent, &container, kept.clone(), &former, &resources));
        blocking::run_as("update", dependency, place).await??
    };

    update.before = had;
    update.resources = placement::annotate(&update.resources, &now);
    container.volumes.set(now);
    Ok(())
}

/// `kept` is unknown after a restart. Blocks.
fn add(
    agent: &Config,
    container: &Container,
    kept: Option<Vec<Placement>>,
    former_paths: &[String],
    resources: &[Resource],
) -> Result<Vec<Placement>, Error> {
    let config = launched_with(agent, container);
    let obstacles = DockerObstacles::new();
    let docker = container.docker.as_ref().and(Some(&obstacles));
    let site = Site {
        former_paths,
        ..site(agent, &config, docker)
    };
    if let Some(kept) = kept {
        return executor::at_update(&site, kept, resources);
    }

    let placements = executor::after_restart(&site, resources)?;
    let warnings = placements.iter().filter_map(Placement::warning);
    let directory = config.directory.as_ref();
    volume_notes::tell(&container.id, directory, warnings.map(save_first));
    Ok(placements)
}
