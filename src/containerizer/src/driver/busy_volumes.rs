//! Leaves an ended task's exclusive volume in the sandbox while the container's processes can write
//! to it, and tells the agent. They would keep their access after a lazy unmount, and a restarted
//! agent could not find them.

use std::sync::Arc;
use std::time::Duration;

use proto::mesos::Resource;

use super::Driver;
use crate::Containerizer;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::container::notice::Notice;
use crate::error::{Error, with_retries};
use crate::host::open_files;
use crate::isolator::OwnedUpdate;
use crate::isolators::ended_volume::EndedVolume;

/// No event tells when a process closes a file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Containerizer {
    /// Names the exclusive volumes of ended tasks that the container's next update takes away.
    pub fn set_ended_volumes(&self, id: &str, mut volumes: Vec<Resource>) {
        if let Some(entry) = self.driver.lock().entries.get_mut(id) {
            volumes.retain(|volume| !entry.busy_volumes.contains(volume));
            entry.ended_volumes = volumes;
        }
    }
}

/// Reading a process's mappings can take long, so this has slots of its own.
async fn inspect<T: Send + 'static>(
    work: impl FnMut() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    blocking::run_as("volume", Dependency::SlowKill, move || with_retries(work)).await?
}

async fn release(volume: &EndedVolume) {
    let path = volume.path();
    let volume = volume.clone();
    if let Err(error) = inspect(move || Ok(volume.release()?)).await {
        tracing::warn!("Failed to release the volume '{}': {error}", path.display());
    }
}

impl Driver {
    /// Takes the busy ones of the `ended` volumes out of `update`, so that no isolator releases
    /// them. It has no error, because a failed update ends the container's other tasks.
    pub(super) async fn keep_busy_volumes(
        self: &Arc<Self>,
        container: &Arc<Container>,
        ended: Vec<Resource>,
        update: &mut OwnedUpdate,
    ) {
        // A Docker container keeps its volumes until it ends.
        if ended.is_empty() || container.docker.is_some() {
            return;
        }

        let work_dir = self.steps.config.work_dir.clone();
        let sandbox = update.directory.clone();
        let known = update.before.clone();
        let found = inspect(move || Ok(EndedVolume::find(&work_dir, &sandbox, &ended, &known)?));
        let found = found.await.unwrap_or_else(|error| {
            tracing::warn!("Failed to find the volumes of {}: {error}", container.id);
            Vec::new()
        });

        // After a restart, the isolators do not know what the container had.
        let is_recovered = update.before.is_empty();
        for volume in found {
            if self.stays_busy(container, &volume).await {
                update.before.retain(|other| *other != volume.resource);
                self.report_busy(container, &volume.resource, true);
                let watch = Arc::clone(self).release_when_unused(Arc::clone(container), volume);
                tokio::spawn(self.job().run(watch));
            } else if is_recovered {
                release(&volume).await;
            }
        }
    }

    async fn writer(&self, container: &Container, volume: &EndedVolume) -> Option<i32> {
        let first = container.pid()?;
        let id = container.id.clone();
        let launcher = Arc::clone(&self.steps.launcher);
        let location = volume.location.clone();

        let found = inspect(move || {
            let pids = launcher.processes(&id, first)?;
            Ok(open_files::find_writer(&pids, &location)?)
        });
        found.await.unwrap_or_else(|error| {
            tracing::warn!("Failed to inspect container {}: {error}", container.id);
            None
        })
    }

    async fn stays_busy(&self, container: &Container, volume: &EndedVolume) -> bool {
        if self.writer(container, volume).await.is_none() {
            return false;
        }

        // Many executors report a task's end as soon as they have sent the signal.
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(pid) = self.writer(container, volume).await else {
            return false;
        };

        tracing::warn!(
            "Process {pid} still uses the persistent volume '{}' of an ended task",
            volume.path().display()
        );
        true
    }

    async fn release_when_unused(self: Arc<Self>, container: Arc<Container>, volume: EndedVolume) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.container(&container.id.to_string()).is_none() {
                return;
            }

            if self.writer(&container, &volume).await.is_none() {
                release(&volume).await;
                return self.report_busy(&container, &volume.resource, false);
            }
        }
    }

    fn report_busy(&self, container: &Container, volume: &Resource, busy: bool) {
        let container = container.id.to_string();

        // An update that the agent sent before this notice must not start a second watch.
        if let Some(entry) = self.lock().entries.get_mut(&container) {
            entry.ended_volumes.retain(|other| other != volume);
            entry.busy_volumes.retain(|other| other != volume);
            entry.busy_volumes.extend(busy.then(|| volume.clone()));
        }

        let volume = Box::new(volume.clone());
        self.notify(Notice::VolumeBusy {
            container,
            volume,
            busy,
        });
    }
}
