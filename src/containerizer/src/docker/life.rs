//! The life of one container of docker, one task from launch to cleanup:
//!
//! ```text
//! fetching --> pulling --> mounting --> running --executor exits, or destroy--> destroying --> gone
//!     \___________\____________\_________ error or destroy ________________________/
//! ```
//!
//! Upstream: the continuations of `launch` and `destroy` of `DockerContainerizerProcess`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use launch::{process_tree, wait_status};
use nix::sys::signal::Signal;
use proto::mesos::Resource;
use proto::mesos::slave::ContainerTermination;
use stout::Duration;

use super::{Settings, cli, executor, gpus, image, unprivileged, user};
use crate::containerizer::{Container, LaunchRequest, Shared, State};
use crate::hooks;
use crate::isolator::Isolator;
use crate::isolators::filesystem_linux::FilesystemLinux;
use crate::life::{blocking, fetch};
use crate::process::{self, Handle};

/// How long after its time was over a container may still be there before it is killed without docker.
const STOP_PATIENCE: Duration = Duration::from_secs(10);
/// How long an executor may take to end when it is told to.
const EXECUTOR_PATIENCE: std::time::Duration = std::time::Duration::from_secs(10);

pub(crate) async fn launch(shared: Arc<Shared>, container: Arc<Container>, request: LaunchRequest) {
    let Some(settings) = shared.config.docker.clone() else { return };
    match start(&shared, &settings, &container, request).await {
        Ok(handle) => {
            container.facts().state = State::Running;
            shared.was_launched(&container, Ok(()));
            watch(shared, container, handle).await;
        }
        Err(error) => {
            container.facts().state = State::Destroying;
            clean_up(&shared, &container).await;
            shared.was_launched(&container, Err(error.clone()));
            let termination = ContainerTermination { message: Some(error), ..ContainerTermination::default() };
            if container.is_doomed() {
                shared.has_ended(&container, termination);
            } else {
                container.never_was(termination);
            }
        }
    }
}

async fn start(
    shared: &Arc<Shared>,
    settings: &Settings,
    container: &Arc<Container>,
    mut request: LaunchRequest,
) -> Result<Handle, String> {
    let restricted = unprivileged::user(settings, &request.config)?.is_some();
    hooks::launch::before(shared, container, &mut request).await?;
    check_cni(shared, &request).map_err(|error| error.to_string())?;
    crate::secrets::resolve_for_docker(shared, container, &mut request).await?;
    shared.config.logger.consult(container, &request.config).await;
    fetch(shared, container, (*request.config).clone()).await?;
    container.facts().state = State::Pulling;
    let began = Instant::now();
    let image = tokio::select! {
        pulled = image::pull(settings, &request.config) => {
            // Perhaps nobody does.
            let _ = settings.pulls.send(began.elapsed());
            pulled?
        }
        () = container.doomed() => return Err("Container destroyed while pulling image: Docker has not provided it yet".to_owned()),
    };
    let image_config = match image.as_ref().zip(container.docker.as_ref()) {
        Some((image, facts)) => gpus::image_config(shared, settings, &facts.name, &request.config, image).await,
        None => Default::default(),
    };
    if let (Some(image), Some(facts), Some(info)) = (&image.filter(|_| !restricted), &container.docker, image::docker_info(&request.config)) {
        let sandbox = Path::new(&request.config.directory);
        if let Err(error) = user::give_sandbox(settings, &facts.name, info, image, sandbox).await {
            tracing::warn!("The sandbox of container {} is not for the user of its image: {error}", container.id);
        }
    }
    hooks::launch::post_fetch(shared, container, &request.config).await?;
    let mounted = Arc::new(request);
    let request = Arc::clone(&mounted);
    let prepared = blocking(shared, container, move |shared, container| {
        gpus::allocate(shared, container, &mounted.config, &image_config)?;
        mount_volumes(shared, &mounted)
    });
    prepared.await?;
    if container.is_doomed() {
        return Err("Container destroyed while mounting volumes".to_owned());
    }
    if request.config.task_info.is_none() || settings.mesos_image.is_some() {
        let started = executor::start_container(shared, settings, container, &request).await;
        if started.is_err() {
            // Docker may have it, or be about to.
            stop(settings, container).await;
        }
        return started;
    }
    let settings = settings.clone();
    let started = blocking(shared, container, move |shared, container| {
        executor::start_program(shared, &settings, container, &request)
    });
    started.await
}

/// Reads the small files of `--network_cni_config_dir`, but only for a task that names a network besides Docker's.
fn check_cni(shared: &Shared, request: &LaunchRequest) -> Result<(), docker::NeedsCni> {
    let container = request.config.container_info.as_ref().filter(|_| request.config.task_info.is_some());
    let networks = &shared.config.networks;
    let (Some(container), Some(_), Some(directories)) = (container, &networks.plugins_dir, &networks.config_dir) else { return Ok(()) };
    docker::check_cni(container, |name| launch::cni::has_plain_network(name, directories))
}

/// Persistent volumes are mounted in the sandbox, which docker mounts in the container with all that is in it.
fn mount_volumes(shared: &Shared, request: &LaunchRequest) -> Result<(), String> {
    let config = &request.config;
    crate::host_paths::Creatable::new(&shared.config).mark_writable(config);
    if config.task_info.is_none() {
        let is_volume = |one: &Resource| one.disk.as_ref().is_some_and(|disk| disk.persistence.is_some());
        if config.resources.iter().any(is_volume) {
            tracing::error!("Persistent volumes are not supported with custom executors in docker containers");
        }
        return Ok(());
    }
    Ok(volumes(shared).change(Path::new(&config.directory), &[], &config.resources)?)
}

pub(super) fn volumes(shared: &Shared) -> FilesystemLinux {
    FilesystemLinux::of(&shared.config.work_dir)
}

/// From the launch, or the recovery, to the end.
pub(crate) async fn watch(shared: Arc<Shared>, container: Arc<Container>, handle: Handle) {
    let Some(settings) = shared.config.docker.clone() else { return };
    let killed = tokio::select! {
        () = handle.ended() => false,
        () = container.doomed() => true,
    };
    container.facts().state = State::Destroying;
    tracing::info!("{} container {}", if killed { "Destroying" } else { "Executor has exited of" }, container.id);
    if killed {
        let (first, second) = (Arc::clone(handle.watch()), Arc::clone(handle.watch()));
        let signalled = blocking(&shared, &container, move |_, _| {
            let pid = first.pid_unless_reused().map_err(|error| stout::strerror(&error))?;
            pid.map(|pid| process_tree::signal(pid, Signal::SIGTERM)).transpose().map_err(|error| stout::strerror(&error))
        });
        // It can have ended meanwhile.
        let _ = signalled.await;
        stop(&settings, &container).await;
        if tokio::time::timeout(EXECUTOR_PATIENCE, handle.ended()).await.is_err() {
            let ended = blocking(&shared, &container, move |_, _| {
                let pid = second.pid_unless_reused().map_err(|error| stout::strerror(&error))?;
                Ok(pid.map_or(Ok(()), |pid| process::kill_all(pid, EXECUTOR_PATIENCE))?)
            });
            if let Err(error) = ended.await {
                tracing::error!("Failed to kill the executor of container {}: {error}", container.id);
            }
        }
    }
    let status = handle.reap();
    // An executor that ends well has seen the end of its container.
    if !killed && !status.is_some_and(wait_status::succeeded) {
        stop(&settings, &container).await;
    }
    clean_up(&shared, &container).await;
    let message = if killed { "Container killed" } else { "Container terminated" };
    let message = Some(message.to_owned());
    shared.has_ended(&container, ContainerTermination { status, message, ..ContainerTermination::default() });
}

/// Ends a container, by docker or without it. One that is not there is no error.
pub(super) async fn stop(settings: &Settings, container: &Container) {
    let Some(facts) = &container.docker else { return };
    if let Err(error) = docker_stop(settings.clone(), facts.name.clone()).await {
        tracing::warn!("Killing the processes of container {} without docker: {error}", container.id);
        let name = facts.name.clone();
        let _ = tokio::task::spawn_blocking(move || kill_processes_of(&name)).await;
        // A daemon that returns may start the container after all, or restart it.
        let (settings, name) = (settings.clone(), facts.name.clone());
        crate::retries::in_background(format!("stop Docker container {name}"), move || docker_stop(settings.clone(), name.clone()));
    }
}

async fn docker_stop(settings: Settings, name: String) -> Result<(), String> {
    let patience = Duration::from_nanos(settings.stop_timeout.as_nanos().saturating_add(STOP_PATIENCE.as_nanos()));
    let output = cli::within(&settings, patience, &settings.docker.stop(&name, settings.stop_timeout)).await?;
    if output.not_found { Ok(()) } else { output.result }
}

/// All processes in a container have its name in their environment, unless they overwrote that.
fn kill_processes_of(name: &str) {
    let variable = format!("MESOS_CONTAINER_NAME={name}");
    let is_in = |pid: &i32| {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|one| one == variable.as_bytes())
    };
    for pid in linux::process::pids().unwrap_or_default().into_iter().filter(is_in) {
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), Signal::SIGKILL);
    }
}

/// Forgets the container. Docker is told to do so later: people may want to look at it.
pub(super) async fn clean_up(shared: &Arc<Shared>, container: &Arc<Container>) {
    let cleaned = blocking(shared, container, |shared, container| {
        let directory = container.facts().directory.to_string_lossy().into_owned();
        if let Some(link) = executor::link(shared, &container.id, &directory).filter(|_| directory.contains(':')) {
            let _ = std::fs::remove_file(link);
        }
        container.docker.iter().for_each(super::scope::forget);
        Ok(volumes(shared).cleanup(container.name())?)
    });
    if let Err(error) = cleaned.await {
        shared.counters.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::warn!("Failed to remove persistent volumes on destroy for container {}: {error}", container.id);
    }
    gpus::release(shared, container);
    shared.remove(&container.id);
    let (Some(settings), Some(facts)) = (shared.config.docker.clone(), &container.docker) else { return };
    let names = BTreeSet::from([facts.name.clone(), executor::executor_name(&settings, facts)]);
    tokio::spawn(async move {
        tokio::time::sleep(settings.remove_delay.to_std()).await;
        for name in names {
            // One that was never made is no error.
            if let Err(error) = cli::run(&settings, &settings.docker.remove(&name)).await.and_then(|output| output.result) {
                tracing::debug!("{error}");
            }
        }
    });
}
