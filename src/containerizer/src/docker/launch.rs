//! The launch steps of a Docker container.
//!
//! Upstream: the continuations of `launch` of `DockerContainerizerProcess`.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use proto::mesos::slave::ContainerConfig;

use super::executor::Start;
use super::image_volumes::{self, Declared, Outcome};
use super::volumes::backing::Backing;
use super::volumes::layout::Layout;
use super::{Target, gpus, image, stop, unprivileged, user, volumes, wrapper};
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Job};
use crate::container::Launch;
use crate::isolator::Operation;
use crate::isolators::volume_paths;
use crate::steps::volume_admission;
use crate::steps::volumes::admit_container;
use crate::{Config, hooks, secrets};

/// Checks the configuration, and consults hooks, the secret resolver and the logger.
pub async fn provision(
    agent: &Arc<Config>,
    target: Target,
    launch: &mut Launch,
) -> Result<(), String> {
    let request = &mut launch.request;
    is_restricted(&target, &request.config).await?;
    hooks::launch::before(
        &agent.modules.hooks,
        Some(&target),
        &request.config,
        &mut request.environment,
    )
    .await?;
    secrets::for_docker::deliver(agent, &target, &request.config, &mut request.environment).await?;
    agent
        .logger
        .consult(&target.id, &launch.container.logging, &request.config)
        .await;
    Ok(())
}

/// Whether `--docker_unprivileged` applies. Fails if the container asks for more than that allows.
async fn is_restricted(target: &Target, config: &Arc<ContainerConfig>) -> Result<bool, String> {
    let (settings, config) = (Arc::clone(&target.settings), Arc::clone(config));
    let lookup = config
        .user
        .clone()
        .map_or(Dependency::Local, Dependency::User);
    Ok(settings.unprivileged
        && blocking::run(lookup, move || unprivileged::user(&settings, &config))
            .await??
            .is_some())
}

/// Gets the image, and gives the sandbox to the image's user.
pub async fn pull(agent: &Config, target: &Target, launch: &mut Launch) -> Result<(), String> {
    let (settings, config, began) = (&target.settings, &launch.request.config, Instant::now());
    let image = tokio::select! {
        biased;
        () = queues::cancelled() => return Err("Container destroyed while pulling image: Docker has not provided it yet".to_owned()),
        pulled = image::pull(settings, &agent.work_dir, config) => {
            // There may be no receiver.
            let _ = settings.pulls.send(began.elapsed());
            pulled?
        }
    };
    if let Some(gpus) = &agent.gpus {
        launch.image = gpus::examine(gpus, target, config, &image).await?;
    }
    if let (Ok(image), Some(info)) = (&image, image::docker_info(config)) {
        let sandbox = Path::new(&config.directory);
        let is_restricted = is_restricted(target, config).await?;
        wrapper::check(target, &launch.request, image, is_restricted).await?;
        if !is_restricted
            && let Err(error) =
                user::give_sandbox(settings, &target.facts.name, info, image, sandbox).await
        {
            tracing::warn!(
                "The sandbox of container {} is not for the user of its image: {error}",
                target.id
            );
        }
    }
    launch.image_volumes = Declared::of(image);
    hooks::launch::post_fetch(&agent.modules.hooks, &target.id, config).await
}

/// Allocates GPUs and mounts persistent volumes.
pub async fn prepare(
    agent: &Arc<Config>,
    target: Target,
    launch: &mut Launch,
) -> Result<(), String> {
    let (settings, config, image) = (
        Arc::clone(agent),
        Arc::clone(&launch.request.config),
        std::mem::take(&mut launch.image),
    );
    let of_tasks = launch.request.task_volumes.clone();
    let container = target.clone();
    let dependency = volume_paths::dependency(&agent.work_dir, Operation::Prepare(&config));
    let acquire = move || {
        settings
            .gpus
            .iter()
            .try_for_each(|gpus| gpus::allocate(gpus, &target, &config, image.as_ref()))?;
        crate::isolators::host_paths::Creatable::new(&settings).mark_writable(&config);
        let mounted = volumes::mount(&settings, &target, &config, &of_tasks)?;
        Ok::<_, String>(mounted)
    };
    let volumes::Mounted {
        mut placed,
        mut parameters,
        layout,
        backing,
    } = blocking::run_as("prepare", dependency, acquire).await??;

    let declared = std::mem::take(&mut launch.image_volumes);
    let is_strict = volume_admission::is_strict(&launch.request.config);
    let outcome = examine_image(&container, layout, declared, backing, is_strict).await?;
    placed.placements.extend(outcome.placements);
    placed.skipped.extend(outcome.skipped);
    placed.notes.extend(outcome.notes);
    parameters.extend(outcome.parameters);
    container.facts.volume_parameters.get_or_init(|| parameters);
    Ok(admit_container(agent, launch, placed).await?)
}

/// A kill does not wait for Docker. The work then goes on, to remove the containers that it uses.
///
/// The launch counts as queued meanwhile. Docker can take long to create those containers, and no
/// timeout limits the same work for the task's own.
async fn examine_image(
    target: &Target,
    layout: Layout,
    declared: Declared,
    backing: Backing,
    is_strict: bool,
) -> Result<Outcome, String> {
    if layout.lasting_data().is_empty() {
        return Ok(Outcome::default());
    }

    let work = image_volumes::at_launch(target.clone(), layout, declared, backing, is_strict);
    let work = tokio::spawn(Job::shared().run(work));
    tokio::select! {
        outcome = queues::wait(work) => Ok(outcome.map_err(|error| error.to_string())??),
        () = queues::cancelled() => Err("Container destroyed while examining its image".to_owned()),
    }
}

/// Starts the executor, as a program or in a container. After an error, it does not run.
pub async fn start(agent: &Arc<Config>, target: Target, launch: &mut Launch) -> Result<(), String> {
    let start = Arc::new(Start {
        agent: Arc::clone(agent),
        target,
        request: launch.request.clone(),
        logging: Arc::clone(&launch.container.logging),
    });
    let process = if start.target.facts.command_task && start.target.settings.mesos_image.is_none()
    {
        blocking::run(agent.logger.dependency(), move || {
            super::executor::start_program(&start).map(Arc::new)
        })
        .await??
    } else {
        let started = super::executor::start_container(&start).await;
        if started.is_err() {
            // Docker may have the container, or be about to.
            let Target {
                id,
                settings,
                facts,
            } = &start.target;
            stop::stop(
                settings,
                id,
                &super::executor::executor_name(settings, facts),
            )
            .await;
        }
        started?
    };
    launch.container.process = Some(process);
    Ok(())
}
