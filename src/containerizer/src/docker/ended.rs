//! Keeps the containers of ended tasks stopped until they are removed.
//!
//! After `docker restart` or `docker start`, such a container would run beside its replacement, on resources that the master has
//! freed. One `docker ps` checks them all. Unlike `docker events`, polling misses nothing while the daemon restarts.
//!
//! With `--no-docker_kill_orphans`, a restart of the agent ends this watch.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use docker::parse_list;
use tokio::task::JoinSet;

use super::stop::docker_stop;
use super::{Settings, Target, cli};

const TICK: Duration = Duration::from_secs(4);
/// A restart follows the container's end at once, so these first ticks all poll.
const BUSY_TICKS: u64 = 5;
/// Later, one in so many does.
const IDLE_TICKS_PER_POLL: u64 = 5;
const LIST_TIMEOUT: stout::Duration = stout::Duration::from_secs(60);

/// The containers that have ended, and that Docker still has.
#[derive(Debug, Clone, Default)]
pub struct EndedContainers(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    names: BTreeSet<String>,
    /// Since the latest container ended. `None` if nothing polls.
    ticks: Option<u64>,
}

impl EndedContainers {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if polling must end.
    fn tick(&self) -> Option<u64> {
        let mut state = self.lock();
        state.ticks = state
            .ticks
            .filter(|_| !state.names.is_empty())
            .map(|ticks| ticks + 1);
        state.ticks
    }
}

/// Its container is kept stopped until this is dropped.
pub struct Watched(Target);

impl Drop for Watched {
    fn drop(&mut self) {
        self.0
            .settings
            .ended
            .lock()
            .names
            .remove(&self.0.facts.name);
    }
}

pub fn keep_stopped(target: &Target) -> Watched {
    let mut state = target.settings.ended.lock();
    state.names.insert(target.facts.name.clone());
    if state.ticks.replace(0).is_none() {
        tokio::spawn(poll(Arc::clone(&target.settings)));
    }
    Watched(target.clone())
}

async fn poll(settings: Arc<Settings>) {
    loop {
        tokio::time::sleep(TICK).await;
        let Some(ticks) = settings.ended.tick() else {
            return;
        };
        if ticks <= BUSY_TICKS || ticks.is_multiple_of(IDLE_TICKS_PER_POLL) {
            stop_running(&settings).await;
        }
    }
}

/// The next poll repeats whatever fails.
async fn stop_running(settings: &Arc<Settings>) {
    // Taken first, because a container that ends during the call can be listed as running.
    let ended = settings.ended.lock().names.clone();
    let Ok(output) = cli::within(settings, LIST_TIMEOUT, &settings.docker.list_running()).await
    else {
        return;
    };
    let mut stops = JoinSet::new();
    for listed in
        parse_list(&output.text).filter(|listed| listed.may_run && ended.contains(listed.name))
    {
        let name = listed.name;
        tracing::warn!(
            "Stopping Docker container {name}, which runs although its task has ended, as after 'docker restart' or 'docker start'. \
             Restart tasks through their framework"
        );
        stops.spawn(docker_stop(Arc::clone(settings), name.to_owned()));
    }
    for error in stops.join_all().await.into_iter().filter_map(Result::err) {
        tracing::warn!("Failed to stop the container of an ended task: {error}");
    }
}
