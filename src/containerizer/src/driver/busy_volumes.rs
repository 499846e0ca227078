//! Leaves an ended task's exclusive volume in the sandbox while the container's processes can write
//! to it, and tells the agent. They would keep their access after a lazy unmount, and a restarted
//! agent could not find them.
//!
//! The manual lists the writers that this misses. The less obvious causes are these:
//!
//! * A volume is looked for only at its path. If a task has renamed a directory above it, the
//!   volume stays in the sandbox until the executor exits.
//! * A symbolic link in the root of a disk is not resolved, because that could hang.
//! * A hold is not stored. After a restart, it is found again for an exited executor only if a
//!   Mesos container was launched with the volume.
//! * Apache Mesos has removed an ended task's volume from the sandbox, where it is looked for.
//! * A process with nothing open can write again if its own executor gets the volume back.

use std::sync::Arc;
use std::time::Duration;

use proto::mesos::Resource;

use super::Driver;
use crate::Containerizer;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::container::notice::Notice;
use crate::error::{Error, with_retries};
use crate::host::open_files::{self, Location, Writer};
use crate::isolator::OwnedUpdate;
use crate::isolators::ended_volume::EndedVolume;
use crate::isolators::filesystem_posix::has_same_directory;
use crate::placement::persistent;

/// No event tells when a process closes a file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The busy volumes of one container. A watch releases its volume under this lock, so that it
/// cannot remove one that an update has just given to the next task.
pub(super) type Watched = tokio::sync::Mutex<Vec<Arc<EndedVolume>>>;

impl Containerizer {
    /// Names the exclusive volumes of ended tasks that the container's next update takes away.
    pub fn set_ended_volumes(&self, id: &str, volumes: Vec<Resource>) {
        if let Some(entry) = self.driver.lock().entries.get_mut(id) {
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

/// The live volume with the directory of an ended one. On a MOUNT disk, it can have another ID.
fn successor<'a>(ended: &Resource, live: &'a [Resource]) -> Option<&'a Resource> {
    persistent(live).find(|volume| has_same_directory(volume, ended))
}

impl Driver {
    /// Takes the busy ones of the `ended` volumes out of `update`, so that no isolator releases
    /// them. It has no error, because a failed update ends the container's other tasks.
    pub(super) async fn keep_busy_volumes(
        self: &Arc<Self>,
        container: &Arc<Container>,
        watched: &Arc<Watched>,
        mut ended: Vec<Resource>,
        update: &mut OwnedUpdate,
    ) {
        let mut busy = watched.lock().await;
        self.give_back(container, &mut busy, &update.resources)
            .await;

        ended.retain(|volume| {
            successor(volume, &update.resources).is_none()
                && busy.iter().all(|other| other.resource != *volume)
        });
        // A Docker container keeps its volumes until it ends.
        if ended.is_empty() || container.docker.is_some() {
            return;
        }

        let work_dir = self.steps.config.work_dir.clone();
        let sandbox = update.directory.clone();
        let placed = Arc::clone(&container.volumes);
        let found = inspect(move || Ok(EndedVolume::find(&work_dir, &sandbox, &ended, &placed)?));
        let found = found.await.unwrap_or_else(|error| {
            tracing::warn!("Failed to find the volumes of {}: {error}", container.id);
            Vec::new()
        });

        // After a restart, the isolators do not know what the container had.
        let is_recovered = update.before.is_empty();
        let locations = Vec::from_iter(found.iter().map(|volume| volume.location.clone()));
        let writers = self.writers(container, locations, None).await;
        let mut writers = writers.unwrap_or_default().into_iter();
        for volume in found.into_iter().map(Arc::new) {
            if let Some(writer) = writers.next().flatten() {
                tracing::info!(
                    "Process {} still uses the persistent volume '{}' of an ended task",
                    writer.pid,
                    volume.path().display()
                );
                update.before.retain(|other| *other != volume.resource);
                busy.push(Arc::clone(&volume));
                self.report_writer(container, &volume, Some(writer.pid));

                let (container, watched) = (Arc::clone(container), Arc::clone(watched));
                let watch = Arc::clone(self).watch_volume(container, watched, volume, writer);
                tokio::spawn(self.job().run(watch));
            } else if is_recovered {
                release(&volume).await;
            }
        }
    }

    /// Ends the watch of each busy volume that a new task of the container has.
    async fn give_back(
        &self,
        container: &Container,
        busy: &mut Vec<Arc<EndedVolume>>,
        live: &[Resource],
    ) {
        for volume in std::mem::take(busy) {
            let Some(next) = successor(&volume.resource, live) else {
                busy.push(volume);
                continue;
            };

            if !volume.suits(next) {
                release(&volume).await;
            }
            self.report_writer(container, &volume, None);
        }
    }

    /// One for each location, or none at all. Starts with the `last` one, because a container can
    /// have many thousands of open files.
    async fn writers(
        &self,
        container: &Container,
        locations: Vec<Location>,
        last: Option<Writer>,
    ) -> Result<Vec<Option<Writer>>, Error> {
        let Some(first) = container.pid().filter(|_| !locations.is_empty()) else {
            return Ok(Vec::new());
        };
        let id = container.id.clone();
        let launcher = Arc::clone(&self.steps.launcher);

        let found = inspect(move || {
            if last.is_some_and(|writer| locations.iter().all(|one| writer.can_still_write(one))) {
                return Ok(vec![last; locations.len()]);
            }
            let pids = launcher.processes(&id, first)?;
            Ok(open_files::find_writers(&pids, &locations)?)
        });
        found.await.inspect_err(|error| {
            tracing::warn!("Failed to inspect container {}: {error}", container.id);
        })
    }

    /// Releases the volume when its last writer is gone.
    async fn watch_volume(
        self: Arc<Self>,
        container: Arc<Container>,
        watched: Arc<Watched>,
        volume: Arc<EndedVolume>,
        mut last: Writer,
    ) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.container(&container.id.to_string()).is_none() {
                return;
            }

            let location = vec![volume.location.clone()];
            let found = self.writers(&container, location, Some(last)).await;
            let found = found.map(|writers| writers.into_iter().flatten().next());
            let mut busy = watched.lock().await;
            let Some(index) = busy.iter().position(|other| Arc::ptr_eq(other, &volume)) else {
                return;
            };

            match found {
                Ok(Some(writer)) => {
                    if writer.pid != last.pid {
                        self.report_writer(&container, &volume, Some(writer.pid));
                    }
                    last = writer;
                }
                Ok(None) => {
                    busy.remove(index);
                    release(&volume).await;
                    return self.report_writer(&container, &volume, None);
                }
                // A failed search does not show that the writer has gone.
                Err(_) => {}
            }
        }
    }

    fn report_writer(&self, container: &Container, volume: &EndedVolume, writer: Option<i32>) {
        self.notify(Notice::VolumeBusy {
            container: container.id.to_string(),
            volume: Box::new(volume.resource.clone()),
            writer,
        });
    }
}
