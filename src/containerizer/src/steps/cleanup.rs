//! Removes what is left of a Mesos container without processes. The runtime directory comes last, so that a restarted agent
//! repeats an interrupted cleanup.

use std::path::PathBuf;
use std::sync::Arc;

use container_core::{Cause, Termination};

use crate::ContainerId;
use crate::concurrency::blocking::{self, Dependency, Service};
use crate::container::Container;
use crate::files::runtime_dir;
use crate::io::switchboard::Switchboard;
use crate::isolator::{Isolator, Isolators};
use crate::provisioner::{self, Provisioner};

/// A part of a cleanup that failed, and may succeed later.
#[derive(Debug, Clone)]
pub enum Leftover {
    /// The cgroup of processes that were killed, but have not exited.
    Processes,
    Isolator(Arc<dyn Isolator>),
}

impl Leftover {
    /// Surviving processes can make any isolator fail.
    pub fn list(failed: Vec<Arc<dyn Isolator>>, has_survivors: bool) -> Vec<Leftover> {
        let retried = failed
            .into_iter()
            .filter(|isolator| has_survivors || isolator.retries_cleanup());
        has_survivors
            .then_some(Leftover::Processes)
            .into_iter()
            .chain(retried.map(Leftover::Isolator))
            .collect()
    }

    pub fn dependency(&self) -> Dependency {
        match self {
            Leftover::Processes => Dependency::SlowKill,
            Leftover::Isolator(isolator) => Dependency::Isolator(Service::of(isolator.name())),
        }
    }

    /// Completes "Failed to".
    pub fn describe(&self, id: &ContainerId) -> String {
        match self {
            Leftover::Processes => format!("kill what is left of container {id}"),
            Leftover::Isolator(isolator) => {
                format!("clean up '{}' for container {id}", isolator.name())
            }
        }
    }
}

pub async fn switchboard(container: &Container, cause: Cause) {
    if let Some(switchboard) = &container.switchboard {
        if cause == Cause::Orphaned {
            switchboard.stop_waiting();
        }
        switchboard.end().await;
    }
}

/// Returns those that failed.
pub async fn isolators(isolators: &Isolators, id: &ContainerId) -> Vec<Arc<dyn Isolator>> {
    let report = |(isolator, error)| {
        tracing::error!("Failed to clean up an isolator when destroying container {id}: {error}");
        isolator
    };
    isolators
        .cleanup(id)
        .await
        .into_iter()
        .map(report)
        .collect()
}

/// The termination of a nested container is kept until its sandbox is collected or its root container ends.
pub async fn files(
    provisioner: &Arc<Provisioner>,
    container: &Arc<Container>,
    runtime: PathBuf,
    termination: Termination,
) -> Result<(), String> {
    let (provisioner, container) = (Arc::clone(provisioner), Arc::clone(container));
    let remove = move || {
        let id = &container.id;
        let former = container
            .former_work_dir
            .iter()
            .try_for_each(|work_dir| provisioner::detach_in(work_dir, id));
        let destroyed = provisioner.destroy(id).and(former).inspect_err(|error| {
            tracing::error!("Failed to destroy the provisioned filesystem when destroying container {id}: {error}");
        });
        Switchboard::remove_socket(&runtime);
        match id.parent {
            // Its root container has ended, and may have no directory that would be removed later.
            Some(_) if container.sandbox.is_none() && !runtime.exists() => {}
            Some(_) => {
                runtime_dir::record_termination(&runtime, &container.logging.explain(termination))
            }
            None => runtime_dir::remove(&runtime, id),
        }
        destroyed
    };
    blocking::run(Dependency::Local, remove).await?
}
