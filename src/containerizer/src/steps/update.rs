//! Changes what a container may use. A lack of descriptors is retried, because a failed update ends the container.

use std::io::Write;
use std::sync::Arc;

use crate::concurrency::blocking::{self, Dependency};
use crate::docker::{self, Target};
use crate::error::{Error, with_async_retries};
use crate::files::sandbox;
use crate::isolator::{Isolators, OwnedUpdate};
use crate::steps::guard_notes::volume_notes;
use crate::{Config, ContainerId};

pub async fn isolators(
    isolators: &Isolators,
    id: &ContainerId,
    new: OwnedUpdate,
) -> Result<(), Error> {
    note_volumes(&new).await;
    with_async_retries(|| isolators.update(id, new.clone())).await
}

/// The later tasks of a custom executor have only its `stderr`. A failure must not end them.
async fn note_volumes(update: &OwnedUpdate) {
    for note in volume_notes(&update.before, &update.resources) {
        let directory = update.directory.clone();
        let written = blocking::run(Dependency::Local, move || {
            let mut stderr = sandbox::hold(&directory)?.append("stderr", 0o644)?;
            writeln!(stderr, "Mesos: {note}")
        });
        let _ = written.await;
    }
}

/// `executor` is the executor's process.
pub async fn in_docker(
    agent: &Arc<Config>,
    target: Target,
    executor: Option<i32>,
    new: OwnedUpdate,
) -> Result<(), Error> {
    let agent = Arc::clone(agent);
    let update = move || {
        // For a task, `mesos-docker-executor` has passed the limits to Docker.
        if let Some(pid) = target
            .facts
            .pid()
            .or(executor)
            .filter(|_| !target.facts.command_task)
        {
            docker::resources::update(&agent, &target.facts, pid, &new.resources, &new.limits)?;
        }
        agent
            .gpus
            .iter()
            .try_for_each(|gpus| docker::gpus::shrink(gpus, &target, executor, &new.resources))
    };
    with_async_retries(|| async { blocking::run(Dependency::Local, update.clone()).await? }).await
}
