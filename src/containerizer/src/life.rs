//! The life of one container, one task from launch to cleanup:
//!
//! ```text
//! provisioning --> preparing --fork--> isolating --> fetching --release--> running --exit, destroy or limit--> destroying --> gone
//!     \_______________\__________________\______________\________ error or destroy __________________________/
//! ```
//!
//! Upstream: the continuations `launch`, `prepare`, `_launch`, `isolate`, `fetch`, `exec`, `reaped`, `destroy` to
//! `______destroy` of `MesosContainerizerProcess`.

use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::json::{Json, Sorted};
use proto::mesos::TaskState;
use proto::mesos::slave::container_config::Docker;
use proto::mesos::slave::{
    ContainerClass, ContainerConfig, ContainerLaunchInfo, ContainerLimitation, ContainerTermination,
};

use crate::ContainerId;
use crate::containerizer::{Container, LaunchRequest, Owner, Shared, State};
use crate::isolator::Isolator;
use crate::launch_info::Around;
use crate::process::{self, Handle};
use crate::queues::Job;
use crate::release::{Refusal, Release};
use crate::secrets::launch_record::ResolvedVariables;
use crate::spawn::Command;
use crate::switchboard::{self, ContainerIo, Switchboard};
use crate::{checkpoint, hooks, launch_info, paths};

/// Containers whose processes are killed at a time; each takes a thread, of which launches need some, too.
static ENDING: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(128);

/// A helper process that waits to be released.
struct Forked {
    handle: Handle,
    /// One byte lets it go on; closing without it ends it.
    release: Release,
}

pub(crate) async fn launch(shared: Arc<Shared>, container: Arc<Container>, mut request: LaunchRequest) {
    tracing::info!(container = %container.id, "Starting container {}", container.id);
    if let Err(error) = hooks::launch::before(&shared, &container, &mut request).await {
        return give_up(&shared, &container, None, error).await;
    }
    let resolved = match resolve_and_provision(&shared, &container, &mut request.config).await {
        Ok(resolved) => resolved,
        Err(error) => return give_up(&shared, &container, None, error).await,
    };
    shared.config.logger.consult(&container, &request.config).await;
    container.facts().state = State::Preparing;
    let config = request.config.clone();
    let prepared = async {
        let plain = Arc::new((*config).clone());
        let (resolved, recorded) = (resolved.map_or_else(|| Arc::clone(&plain), Arc::from), Arc::clone(&plain));
        blocking(&shared, &container, move |shared, container| record(shared, container, &recorded)).await?;
        let isolated = shared.isolators.prepare(container.name(), &plain, &resolved).await?;
        blocking(&shared, &container, move |shared, container| start(shared, container, &request, &resolved, isolated)).await
    };
    let forked = match prepared.await {
        Ok(forked) => forked,
        Err(error) => {
            give_up(&shared, &container, None, error).await;
            return;
        }
    };
    let Forked { handle, release } = forked;
    let pid = handle.pid();
    let released = async {
        isolate(&shared, &container, pid).await?;
        let fetched = hooks::launch::post_fetch(&shared, &container, &config);
        fetch(&shared, &container, *config).await?;
        fetched.await?;
        if container.is_doomed() {
            return Err("Container is being destroyed during fetching".to_owned());
        }
        release.send().map_err(|error| format!("Failed to synchronize child process: {}", stout::strerror(&error)))
    };
    match released.await {
        Ok(refusal) => {
            container.facts().state = State::Running;
            shared.was_launched(&container, Ok(()));
            watch(shared, container, handle, refusal).await;
        }
        Err(error) => give_up(&shared, &container, Some(handle), error).await,
    }
}

/// Makes a root file system, if the container wants one. Returns the copy of `config` with the values of its secrets.
async fn resolve_and_provision(shared: &Shared, container: &Container, config: &mut ContainerConfig) -> Result<Option<Box<ContainerConfig>>, String> {
    let mut resolved = crate::secrets::resolve(shared, container, config).await?;
    let info = resolved.as_deref().unwrap_or(config).container_info.as_ref().and_then(|info| info.mesos.as_ref());
    let Some(image) = info.and_then(|info| info.image.as_ref()) else { return Ok(resolved) };
    let provisioned = tokio::select! {
        provisioned = shared.provisioner.provision(container.name(), image) => provisioned?,
        () = container.doomed() => {
            let name = image.docker.as_ref().map_or("", |docker| &docker.name);
            return Err(format!("Container is being destroyed during provisioning of image '{name}'"));
        }
    };
    let text = |path: &Path| path.to_string_lossy().into_owned();
    config.rootfs = Some(text(&provisioned.rootfs));
    config.ephemeral_volumes = provisioned.ephemeral_volumes.iter().map(|path| text(path)).collect();
    config.docker = Some(Docker { manifest: Some(provisioned.manifest) });
    if let Some(resolved) = &mut resolved {
        resolved.rootfs.clone_from(&config.rootfs);
        resolved.ephemeral_volumes.clone_from(&config.ephemeral_volumes);
        resolved.docker.clone_from(&config.docker);
    }
    Ok(resolved)
}

pub(crate) async fn blocking<T: Send + 'static>(
    shared: &Arc<Shared>,
    container: &Arc<Container>,
    work: impl FnOnce(&Shared, &Container) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let (shared, container) = (Arc::clone(shared), Arc::clone(container));
    let job = crate::queues::Job::current();
    let done = tokio::task::spawn_blocking(move || job.run_blocking(|| work(&shared, &container))).await;
    done.unwrap_or_else(|error| Err(format!("internal failure: {error}")))
}

async fn isolate(shared: &Arc<Shared>, container: &Arc<Container>, pid: i32) -> Result<(), String> {
    if container.is_doomed() {
        return Err("Container is being destroyed during preparing".to_owned());
    }
    container.facts().state = State::Isolating;
    Ok(shared.isolators.isolate(container.name(), pid).await?)
}

/// A launch that failed: ends what there is and tells the agent, also of the end if that was asked for.
async fn give_up(shared: &Arc<Shared>, container: &Arc<Container>, handle: Option<Handle>, error: String) {
    container.launch_error.get_or_init(|| error.clone());
    let status = match &handle {
        Some(handle) => end(shared, container, handle).await,
        None => None,
    };
    container.facts().state = State::Destroying;
    clean_up(shared, container, &ContainerTermination { status, ..ContainerTermination::default() }).await;
    if !shared.was_launched(container, Err(error)) {
        return;
    }
    // Whoever asked before the container was out of the table waits for an answer.
    let termination = ContainerTermination { status, ..ContainerTermination::default() };
    if container.is_doomed() {
        shared.has_ended(container, termination);
    } else {
        container.never_was(termination);
    }
}

/// Writes the runtime directory.
fn record(shared: &Shared, container: &Container, config: &ContainerConfig) -> Result<(), String> {
    if container.is_doomed() {
        return Err("Container is being destroyed during preparing".to_owned());
    }
    let runtime = paths::container(&shared.config.runtime_dir, &container.id);
    std::fs::create_dir_all(&runtime).map_err(|error| {
        format!(
            "Failed to make the containerizer runtime directory '{}': {}",
            runtime.display(),
            stout::strerror(&error)
        )
    })?;
    let path = runtime.join(paths::CONFIG);
    checkpoint::write_message(&path, config).map_err(|error| {
        format!("Failed to checkpoint the container config to '{}': {}", path.display(), stout::strerror(&error))
    })?;
    for (name, wanted) in markers(container, config) {
        if wanted {
            let failed = |error| format!("Failed to checkpoint file '{name}': {}", stout::strerror(&error));
            checkpoint::write(&runtime.join(name), b"").map_err(failed)?;
        }
    }
    Ok(())
}

/// Starts the helper process, which waits.
fn start(shared: &Shared, container: &Container, request: &LaunchRequest, resolved: &ContainerConfig, isolated: ContainerLaunchInfo) -> Result<Forked, String> {
    let runtime = paths::container(&shared.config.runtime_dir, &container.id);
    let mut around = container.name().parent.as_ref().and_then(|parent| {
        let directory = paths::container(&shared.config.runtime_dir, &parent.to_string());
        let info = checkpoint::read_message(&directory.join(paths::LAUNCH_INFO)).ok().flatten()?;
        Some(Around { config: checkpoint::read_message(&directory.join(paths::CONFIG)).ok().flatten()?, info })
    });
    let mut secrets = ResolvedVariables::of(&request.config);
    if let Some(around) = around.as_mut().filter(|_| request.config.container_class() == ContainerClass::Debug) {
        secrets.inherit(&mut around.info, || parent_pid(shared, container))?;
    }
    let in_task = around.as_ref().is_some_and(|around| around.config.task_info.is_some());
    let sandbox = &shared.config.sandbox_directory;
    let mut info = crate::confinement::apply(&request.config, &shared.config.launcher_dir, isolated, |config, isolated| {
        launch_info::make(config, &request.environment, isolated, around, sandbox)
    })?;
    secrets.give_to_executor(&mut info, resolved);
    let io = open_io(shared, container, &request.config, &runtime)?;
    if let Some(terminal) = &io.terminal {
        info.tty_slave_path = Some(terminal.clone());
        if let (Some(command), true) = (&mut info.command, request.config.task_info.is_some()) {
            command.arguments.push(format!("--tty_slave_path={terminal}"));
        }
    }
    checkpoint::write_message(&runtime.join(paths::LAUNCH_INFO), &*secrets.for_checkpoint(&info)).map_err(|error| {
        format!("Could not checkpoint container's launch information: {}", stout::strerror(&error))
    })?;
    fork(shared, container, request, &runtime, &info, &io, in_task)
}

fn parent_pid(shared: &Shared, container: &Container) -> Option<i32> {
    let parent = shared.containers().get(&container.name().parent.as_ref()?.to_string()).cloned()?;
    parent.facts().pid
}

/// Files that say what is to become of a container when the agent restarts.
fn markers(container: &Container, config: &ContainerConfig) -> [(&'static str, bool); 2] {
    let standalone = container.name().parent.is_none() && container.owner() == Owner::Caller;
    let session = config.container_class() == ContainerClass::Debug;
    [(paths::STANDALONE, standalone), (paths::DESTROY_ON_RECOVERY, session)]
}

fn open_io(
    shared: &Shared,
    container: &Container,
    config: &ContainerConfig,
    runtime: &Path,
) -> Result<ContainerIo, String> {
    crate::guard_notes::write(&shared.config, config);
    let output = shared.config.logger.open(&shared.config, config, container)?;
    if switchboard::is_needed(config) {
        let (switchboard, io) = Switchboard::start(&shared.config, runtime, config, &output)?;
        container.has_switchboard(switchboard);
        return Ok(io);
    }
    let null = std::fs::File::open("/dev/null").map_err(|error| format!("Failed to fork: {}", stout::strerror(&error)))?;
    Ok(ContainerIo { stdin: null.into(), stdout: output.stdout.into(), stderr: output.stderr.into(), terminal: None })
}

fn fork(
    shared: &Shared,
    container: &Container,
    request: &LaunchRequest,
    runtime: &Path,
    info: &ContainerLaunchInfo,
    io: &ContainerIo,
    in_task: bool,
) -> Result<Forked, String> {
    let failed = |error: std::io::Error| format!("Failed to fork: {}", stout::strerror(&error));
    let (reader, writer) = Release::new(container.name(), info).map_err(failed)?;
    let program = shared.config.launcher_dir.join("mesos-containerizer");
    let name = container.name();
    let parent = parent_pid(shared, container);
    let mut environment = helper_environment(runtime, info, reader.as_raw_fd(), writer.as_raw_fd());
    if info.enter_namespaces.contains(&libc::CLONE_NEWNS) {
        let target = parent.ok_or("Failed to fork: Unknown parent container pid")?;
        // A task with an image is not where its executor is.
        let target = if in_task { process::task_elsewhere(target).unwrap_or(target) } else { target };
        environment.insert("MESOS_CONTAINERIZER_NAMESPACE_MNT_TARGET".to_owned(), target.to_string());
    }
    environment.extend(crate::confinement::variables(&request.config));
    environment.extend(launch_info::orphan_flags(&request.config, name.parent.is_some()));
    let in_image = request.config.rootfs.is_some() || info.enter_namespaces.contains(&libc::CLONE_NEWNS);
    let helper = in_image.then(|| crate::helper::Program::at(&program)).transpose().map_err(failed)?;
    let sealed = helper.as_ref().map(|helper| helper.sealed()).transpose().map_err(failed)?;
    let command = Command {
        path: sealed.as_ref().unwrap_or(&program),
        arguments: &[program.to_string_lossy().into_owned(), "launch".to_owned()],
        environment: &environment,
        standard: [io.stdin.as_raw_fd(), io.stdout.as_raw_fd(), io.stderr.as_raw_fd()],
        inherit: &[reader.as_raw_fd(), writer.as_raw_fd()],
        session: true,
    };
    let pid = shared.launcher.fork(name, &command, info, parent).map_err(|error| format!("Failed to fork: {error}"))?;
    if shared.config.launcher == crate::LauncherKind::Posix {
        crate::systemd::detach(&shared.config, pid);
    }
    tracing::info!(target: "launcher.cpp", container = %container.id, "Forked child with pid '{pid}' for container '{}'", container.id);
    let handle = Handle::open(pid).map_err(|error| {
        process::end_child(pid);
        let _ = shared.launcher.destroy(name, None);
        failed(error)
    })?;
    let _ = container.process.set(Arc::downgrade(handle.watch()));
    container.facts().pid = Some(pid);
    let recorded = record_pid(pid, request.forked_pid_path.as_deref(), runtime);
    if let Err(error) = recorded {
        // The helper ends because the pipe closes; it is waited for here, since nobody else knows of it.
        drop((reader, writer));
        let _ = shared.launcher.destroy(name, Some(pid));
        handle.reap();
        return Err(error);
    }
    Ok(Forked { handle, release: writer })
}

/// First into the agent's checkpoints, then into the runtime directory: a process id that is only in the latter
/// belongs to an orphan.
fn record_pid(pid: i32, forked_pid_path: Option<&Path>, runtime: &Path) -> Result<(), String> {
    let text = pid.to_string();
    if let Some(path) = forked_pid_path {
        checkpoint::write(path, text.as_bytes()).map_err(|error| format!("Could not checkpoint container's pid: {}", stout::strerror(&error)))?;
    }
    let path = runtime.join(paths::PID);
    checkpoint::write(&path, text.as_bytes()).map_err(|error| {
        format!("Failed to checkpoint the container pid to '{}': {}", path.display(), stout::strerror(&error))
    })
}

fn helper_environment(runtime: &Path, info: &ContainerLaunchInfo, read: i32, write: i32) -> BTreeMap<String, String> {
    let mut text = String::new();
    Sorted(info).write(&mut text);
    let mut environment = launch::environment::current();
    environment.extend([
        ("MESOS_CONTAINERIZER_LAUNCH_INFO".to_owned(), text),
        ("MESOS_CONTAINERIZER_PIPE_READ".to_owned(), read.to_string()),
        ("MESOS_CONTAINERIZER_PIPE_WRITE".to_owned(), write.to_string()),
        ("MESOS_CONTAINERIZER_REPORT_NOTHING_LEFT".to_owned(), "true".to_owned()),
        ("MESOS_CONTAINERIZER_RUNTIME_DIRECTORY".to_owned(), runtime.to_string_lossy().into_owned()),
    ]);
    environment
}

pub(crate) async fn fetch(shared: &Arc<Shared>, container: &Arc<Container>, config: ContainerConfig) -> Result<(), String> {
    container.facts().state = State::Fetching;
    shared.fetcher.fetch(&container.id, Arc::new(config)).await
}

/// From the release, or the recovery, to the end.
pub(crate) async fn watch(shared: Arc<Shared>, container: Arc<Container>, handle: Handle, refusal: Refusal) {
    let mut termination = ContainerTermination::default();
    let switchboard = container.switchboard();
    let switchboard_failed = async {
        match &switchboard {
            Some(switchboard) => switchboard.failed().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        // A process that ends because of a limit is no ordinary end: what happened first is looked at first.
        biased;
        limitation = shared.isolators.watch(container.name()) => {
            tracing::info!(container = %container.id, "Container {} has reached a limit and will be terminated", container.id);
            termination = limited(limitation);
        }
        limitation = switchboard_failed => termination = limited(limitation),
        () = handle.ended() => tracing::info!(container = %container.id, "Container {} has exited", container.id),
        () = container.doomed() => {}
    }
    // The notification may still be to come, and the counters go with the cgroup.
    if termination.reason.is_none()
        && let Some(limitation) = shared.isolators.exceeded(container.name())
    {
        termination = limited(limitation);
    }
    tracing::info!(container = %container.id, "Destroying container {} in RUNNING state", container.id);
    termination.status = end(&shared, &container, &handle).await;
    termination.message = termination.message.or(refusal.message(termination.status).await);
    clean_up(&shared, &container, &termination).await;
    shared.has_ended(&container, termination);
}

/// What the agent is told about a container that went beyond a limit.
fn limited(limitation: ContainerLimitation) -> ContainerTermination {
    ContainerTermination {
        state: Some(TaskState::TaskFailed as i32),
        reason: limitation.reason,
        message: Some(limitation.message.unwrap_or_default()),
        limited_resources: limitation.resources,
        ..ContainerTermination::default()
    }
}

/// Kills what is left of a container and gives the wait status of its command.
async fn end(shared: &Arc<Shared>, container: &Arc<Container>, handle: &Handle) -> Option<i32> {
    container.facts().state = State::Destroying;
    shared.end_children(container).await;
    // Looking for the processes of a session means reading all of `/proc`.
    let nothing_left = handle.has_exited_with(launch::container::NOTHING_LEFT);
    let process = (!nothing_left).then(|| Arc::clone(handle.watch()));
    let turn = ENDING.acquire().await;
    let killed = blocking(shared, container, move |shared, container| {
        crate::with_retries(|| {
            let pid = process.as_ref().map_or(Ok(None), |process| process.pid_unless_reused());
            // A cgroup can be destroyed without the ID.
            shared.launcher.destroy(container.name(), pid.as_ref().ok().copied().flatten())?;
            pid.map(drop).map_err(|error| crate::Error::io("Failed to inspect the first process", &error))
        })
        .map_err(String::from)
    })
    .await;
    drop(turn);
    if let Err(error) = killed {
        shared.counters.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::error!("Failed to kill all processes in container {}: {error}", container.id);
    }
    handle.ended().await;
    let reaped = handle.reap().map(|status| if nothing_left { 0 } else { status });
    exit_status(&shared.config.runtime_dir, &container.id, reaped)
}

/// What the helper wrote; without that it was killed, unless there is no runtime directory at all.
pub(crate) fn exit_status(runtime_dir: &Path, id: &str, reaped: Option<i32>) -> Option<i32> {
    let runtime = paths::container(runtime_dir, id);
    if !runtime.exists() {
        return reaped;
    }
    match checkpoint::read_number(&runtime.join(paths::STATUS)) {
        Ok(Some(status)) => Some(status),
        Ok(None) => Some(libc::SIGKILL),
        Err(error) => {
            tracing::warn!("Failed to get status of container {id}: {error}");
            reaped
        }
    }
}

/// Forgets the container and removes what isolators made for it, and its runtime directory.
pub(crate) async fn clean_up(shared: &Arc<Shared>, container: &Arc<Container>, termination: &ContainerTermination) {
    if let Some(switchboard) = container.switchboard() {
        switchboard.end(&paths::container(&shared.config.runtime_dir, &container.id)).await;
    }
    let termination = container.with_logger_failure(termination.clone());
    clean_up_isolators(shared, &container.id).await;
    let removed = blocking(shared, container, move |shared, container| {
        remove_files(shared, &container.id, &termination);
        Ok(())
    });
    let _ = removed.await;
    shared.remove(&container.id);
    if container.name().parent.is_some() {
        let directory = container.facts().directory.clone();
        shared.sandbox(true, directory);
    }
}

/// What is left of a container without processes. How a nested one ended is kept as long as its root container lives.
/// Blocks.
pub(crate) fn remove(shared: &Arc<Shared>, id: &str, termination: &ContainerTermination) {
    tokio::runtime::Handle::current().block_on(clean_up_isolators(shared, id));
    remove_files(shared, id, termination);
}

async fn clean_up_isolators(shared: &Arc<Shared>, id: &str) {
    let name = ContainerId::parse(id);
    for (isolator, error) in Job::new(&shared.queues).run(shared.isolators.cleanup(&name)).await {
        if isolator.retries_cleanup() {
            retry_cleanup(shared, isolator, id);
        }
        shared.counters.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::error!("Failed to clean up an isolator when destroying container {id}: {error}");
    }
}

fn remove_files(shared: &Shared, id: &str, termination: &ContainerTermination) {
    let name = ContainerId::parse(id);
    if let Err(error) = shared.provisioner.destroy(&name) {
        shared.counters.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::error!("Failed to destroy the provisioned filesystem when destroying container {id}: {error}");
    }
    if name.parent.is_none() {
        return remove_runtime(&shared.config.runtime_dir, id);
    }
    let path = paths::container(&shared.config.runtime_dir, id).join(paths::TERMINATION);
    if let Err(error) = checkpoint::write_message(&path, termination) {
        let path = path.display();
        tracing::error!("Failed to checkpoint nested container's termination state to '{path}': {}", stout::strerror(&error));
    }
}

fn retry_cleanup(shared: &Arc<Shared>, isolator: Arc<dyn Isolator>, id: &str) {
    let what = format!("clean up '{}' for container {id}", isolator.name());
    let (shared, id) = (Arc::clone(shared), id.to_owned());
    crate::retries::in_background(what, move || {
        let (shared, isolator, id) = (Arc::clone(&shared), Arc::clone(&isolator), id.clone());
        Job::new(&shared.queues).run(async move {
            // A caller of the API may have launched another container with this ID.
            if shared.containers().contains_key(&id) {
                return Err("the ID is in use".to_owned());
            }
            shared.isolators.cleanup_one(&ContainerId::parse(&id), isolator).await.map_err(String::from)
        })
    });
}

fn remove_runtime(runtime_dir: &Path, id: &str) {
    let runtime = paths::container(runtime_dir, id);
    match std::fs::remove_dir_all(&runtime) {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(
            "Failed to remove the runtime directory for container {id}: {}",
            stout::strerror(&error)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_in_the_checkpoints_of_the_agent_before_it_is_in_the_runtime_directory() {
        let directory = std::env::temp_dir().join(format!("mesos-pids-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let (forked, no_directory) = (directory.join("forked.pid"), directory.join("file"));
        std::fs::write(&no_directory, "").unwrap();
        record_pid(7, Some(&forked), &no_directory).unwrap_err();
        assert_eq!(std::fs::read_to_string(forked).unwrap(), "7");
        std::fs::remove_dir_all(directory).unwrap();
    }
}
