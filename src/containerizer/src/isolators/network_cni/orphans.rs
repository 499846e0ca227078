//! Detaches containers of which only the networks are left, each independently and in the background.

use std::collections::HashMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{Attachable, NAME, Network};
use crate::ContainerId;
use crate::concurrency::blocking::{self, Dependency, Service};
use crate::concurrency::queues::Job;
use crate::concurrency::retries;
use crate::concurrency::unfinished::Cleanup;
use crate::error::Error;

/// How long launches wait for the pending DELs of one network, from the first launch that does.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// How often a plugin of an earlier agent is checked. It is not this process's child.
const POLL: Duration = Duration::from_millis(250);

/// The DELs that a reboot has left to do, by network. A launch that overtook them might find no free address.
#[derive(Debug, Default)]
pub struct Backlog {
    networks: Mutex<HashMap<String, Pending>>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Pending {
    containers: Vec<ContainerId>,
    deadline: Option<Instant>,
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Pending>> {
        self.networks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, id: &ContainerId, networks: &[Network]) {
        for network in networks {
            self.lock()
                .entry(network.name.clone())
                .or_default()
                .containers
                .push(id.clone());
        }
    }

    /// The container's DELs have returned, with any result.
    pub fn remove(&self, id: &ContainerId) {
        self.lock().retain(|_, pending| {
            pending.containers.retain(|other| other != id);
            !pending.containers.is_empty()
        });
        self.changed.notify_all();
    }

    /// Blocks until the network has no pending DEL, or its grace period is over.
    pub fn wait(&self, id: &ContainerId, network: &str) {
        let (mut networks, now) = (self.lock(), Instant::now());
        let deadline = networks
            .get_mut(network)
            .map(|pending| *pending.deadline.get_or_insert(now + GRACE_PERIOD));
        if let Some(left) = deadline.and_then(|deadline| deadline.checked_duration_since(now)) {
            tracing::info!(
                "Container {id} waits for the addresses of ended containers in CNI network '{network}'"
            );
            drop(
                self.changed
                    .wait_timeout_while(networks, left, |all| all.contains_key(network)),
            );
        }
    }
}

struct Orphan {
    cleanup: Arc<Cleanup>,
    attachable: Arc<Attachable>,
    id: ContainerId,
    networks: Vec<Network>,
}

/// Returns when no plugin that an earlier agent started for the container runs any more.
pub async fn wait_for_surviving_plugins(
    attachable: &Arc<Attachable>,
    id: &ContainerId,
    networks: &[Network],
) {
    let find = || {
        let (attachable, id, networks) = (Arc::clone(attachable), id.clone(), networks.to_vec());
        blocking::run(Dependency::Local, move || {
            attachable.attachment(&id).surviving_plugin(&networks)
        })
    };
    if let Ok(Some(pid)) = find().await {
        tracing::warn!(
            "Container {id} stays attached until CNI plugin process {pid} exits, which an earlier agent started"
        );
        while matches!(find().await, Ok(Some(_))) {
            tokio::time::sleep(POLL).await;
        }
    }
}

/// The plugins of these networks.
pub fn dependency(networks: &[Network]) -> Dependency {
    let names = networks.iter().map(|network| network.name.as_str());
    Service::named(NAME, "network", names).map_or(Dependency::Local, |plugins| {
        Dependency::Isolator(Service {
            starts_programs: true,
            ..plugins
        })
    })
}

impl Orphan {
    async fn release(self: Arc<Self>) -> Result<(), Error> {
        wait_for_surviving_plugins(&self.attachable, &self.id, &self.networks).await;
        let dependency = self.cleanup.dependency.clone();
        let release = move || self.attachable.release(&self.id, &self.networks);
        blocking::run_as("orphan", dependency, release).await?
    }
}

/// Returns at once. A container's directory reserves its ID until it is detached.
pub fn release(attachable: &Arc<Attachable>, orphans: Vec<(ContainerId, Vec<Network>)>) {
    let job = Job::shared();
    for (id, networks) in orphans {
        let what = format!("detach container {id} from its CNI networks");
        let (job, attachable) = (job.clone(), Arc::clone(attachable));
        let orphan = Arc::new(Orphan {
            cleanup: job.unfinished().add(id.clone(), dependency(&networks)),
            attachable,
            id,
            networks,
        });
        let attempt = move || {
            let released = job.clone().run(Arc::clone(&orphan).release());
            async { released.await.map_err(String::from) }
        };
        tokio::spawn(async move {
            if let Err(error) = attempt().await {
                tracing::error!("Failed to {what}: {error}");
                retries::in_background(what, attempt);
            }
        });
    }
}
