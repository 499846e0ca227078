//! Removes the runtime directories of a pod's completed tasks, which would otherwise accumulate until the pod ends.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use container_core::Termination;

use crate::files::{runtime_dir, sandbox};
use crate::{ContainerId, Containerizer};

const CAPACITY: usize = 1000;

/// The terminations of the most recently retired containers, for late calls of WAIT.
#[derive(Debug, Default)]
pub(crate) struct Retired(Mutex<VecDeque<(ContainerId, Termination)>>);

impl Retired {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(ContainerId, Termination)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, id: ContainerId, termination: Termination) {
        let mut entries = self.lock();
        entries.truncate(CAPACITY - 1);
        entries.push_front((id, termination));
    }

    pub fn get(&self, id: &ContainerId) -> Option<Termination> {
        let entries = self.lock();
        let (_, termination) = entries.iter().find(|(other, _)| other == id)?;
        Some(termination.clone())
    }

    pub fn forget(&self, id: &ContainerId) {
        self.lock().retain(|(other, _)| other != id);
    }
}

impl Containerizer {
    /// Removes a nested container's runtime directory after its cleanup. Its sandbox stays.
    pub fn retire(&self, id: &str) {
        // A restarted agent finds the sandboxes to collect by these directories, and removes both.
        if self.config().collect_nested_sandboxes {
            return;
        }
        let this = self.clone();
        let id = ContainerId::parse(id);
        tokio::spawn(async move {
            this.driver.gone(&id.to_string()).await;
            this.clone()
                .on_thread(move || this.remove_retired(&id))
                .await
        });
    }

    fn remove_retired(&self, id: &ContainerId) {
        let Some(_hold) = self.driver.hold(&id.to_string()) else {
            return;
        };
        let directory = runtime_dir::of(&self.config().runtime_dir, id);
        if !directory.exists() {
            return;
        }
        if let Ok(Some(termination)) = runtime_dir::outcome(&self.config().runtime_dir, id) {
            self.retired.add(id.clone(), termination);
        }
        if let Err(error) = sandbox::remove_private(&directory) {
            tracing::warn!(
                "Failed to remove the runtime directory of container {id}: {}",
                stout::strerror(&error)
            );
        }
    }
}
