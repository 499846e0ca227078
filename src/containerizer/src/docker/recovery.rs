//! Containers of docker from before the agent was restarted: those whose executor lives are watched again. The others,
//! and those that look like ours and that nobody knows, end.
//!
//! Upstream: `recover`, `_recover`, `__recover` of `DockerContainerizerProcess`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use docker::{container_id, container_name};
use proto::mesos::slave::ContainerTermination;
use stout::Duration;

use super::executor::EXECUTOR;
use super::{Facts, Settings, cli, gpus, life};
use crate::ContainerId;
use crate::containerizer::{Container, Owner, Shared};
use crate::isolator::Isolator;
use crate::recovery::{Found, Kind, Neighbours, Recoverable, take_over};

/// A daemon that is about to start itself may take its time.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long containers wait for the list. Only the names that agents before 1.4 chose are unknown without it.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// One in so many failed attempts is logged.
const ATTEMPTS_PER_WARNING: u32 = 30;

/// Repeats a request until the daemon answers it.
async fn with_retries<T, F: Future<Output = Result<T, String>>>(request: impl Fn() -> F) -> T {
    let mut failures = 0;
    loop {
        match request().await {
            Ok(response) => return response,
            Err(error) if failures == 0 => tracing::warn!("Waiting for the Docker daemon; start it, or correct --docker_socket: {error}"),
            Err(_) => {}
        }
        failures = (failures + 1) % ATTEMPTS_PER_WARNING;
        tokio::time::sleep(RETRY_INTERVAL.to_std()).await;
    }
}

/// The names of all containers that look like ours, one a line. Waits for the Docker daemon.
async fn list(settings: &Settings) -> String {
    let request = || async {
        let listed = cli::within(settings, PATIENCE, &settings.docker.list()).await?;
        listed.result.map(|()| listed.text)
    };
    with_retries(request).await
}

/// Takes containers over; comes back before the orphans are gone. An agent that `is_idle` has no executor that would give up on
/// it, so it waits for the Docker daemon instead of accepting tasks that would fail.
pub(crate) async fn recover(shared: &Arc<Shared>, containers: Vec<Recoverable>, is_idle: bool) {
    let Some(settings) = shared.config.docker.clone() else {
        for container in containers {
            tracing::warn!("Container {} is one of docker, which is not among --containerizers", container.container);
            shared.exited(&container.container, None);
        }
        return;
    };
    let timeout = if is_idle { std::time::Duration::MAX } else { LIST_TIMEOUT.to_std() };
    let listed = tokio::time::timeout(timeout, list(&settings)).await.ok();
    let names = listed.iter().flat_map(|listed| listed.lines()).filter_map(|name| Some((container_id(name)?, name)));
    let mut names: BTreeMap<&str, &str> = names.collect();
    let (mut alive, mut ended) = (Vec::new(), Vec::new());
    for container in containers {
        tracing::info!("Recovering container {}", container.container);
        let id = container.container.clone();
        let name = names.remove(id.as_str()).map_or_else(|| container_name(&id), str::to_owned);
        let facts = Facts::new(name, container.kind == Kind::DockerTask);
        match take_over(container, Owner::Agent, Some(facts)) {
            Found::Alive(container, handle) => alive.push((container, handle)),
            Found::Ended(container, pid) => ended.push((container, pid)),
        }
    }
    // Before a container can end, which releases its GPUs.
    let all = alive.iter().map(|(container, _)| container).chain(ended.iter().map(|(container, _)| container));
    let all: Vec<Arc<Container>> = all.cloned().collect();
    with_retries(|| gpus::recover(shared, &settings, &all, PATIENCE)).await;
    for (container, handle) in alive {
        shared.containers().insert(container.id.clone(), Arc::clone(&container));
        tokio::spawn(life::watch(Arc::clone(shared), container, handle));
    }
    if settings.sessions && !all.is_empty() {
        tokio::spawn(super::session::end_leftovers(Arc::clone(shared)));
    }
    tokio::spawn(end(Arc::clone(shared), settings, ended, listed));
}

/// The containers that no agent knows. `listed` may be newer than the recovery.
fn orphans(shared: &Shared, listed: &str, ended: &BTreeSet<String>) -> Vec<String> {
    let neighbours = Neighbours::new(&shared.config);
    let is_orphan = |id: &str| !shared.containers().contains_key(id) && !ended.contains(id) && !neighbours.own(id);
    // With `--docker_mesos_image`, executors have containers of their own.
    let id = |name| container_id(str::strip_suffix(name, EXECUTOR).unwrap_or(name));
    listed.lines().filter(|name| id(name).is_some_and(is_orphan)).map(str::to_owned).collect()
}

/// `ended` are containers whose executor is gone, with its process if it had one.
async fn end(shared: Arc<Shared>, settings: Settings, ended: Vec<(Arc<Container>, Option<i32>)>, listed: Option<String>) {
    let ended_ids = ended.iter().map(|(container, _)| container.id.clone()).collect();
    for (container, pid) in ended {
        life::stop(&settings, &container).await;
        life::clean_up(&shared, &container).await;
        shared.exited(&container.id, pid.map(|_| ContainerTermination::default()));
    }
    if !settings.kill_orphans {
        return;
    }
    let listed = match listed {
        Some(listed) => listed,
        None => list(&settings).await,
    };
    for name in orphans(&shared, &listed, &ended_ids) {
        tracing::info!("Removing the orphaned docker container {name}");
        let stopped = cli::run(&settings, &settings.docker.stop(&name, settings.stop_timeout)).await;
        let removed = cli::run(&settings, &settings.docker.remove(&name)).await;
        if let Err(error) = stopped.and(removed).and_then(|output| output.result) {
            tracing::error!("Unable to remove Docker container '{name}': {error}");
        }
        let Some(id) = container_id(&name).map(ContainerId::top_level) else { continue };
        let shared = Arc::clone(&shared);
        let unmounted = tokio::task::spawn_blocking(move || life::volumes(&shared).cleanup(&id)).await;
        if let Ok(Err(error)) = unmounted {
            tracing::error!("Unable to unmount volumes for Docker container '{name}': {error}");
        }
    }
}
