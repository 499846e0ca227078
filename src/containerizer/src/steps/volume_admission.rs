//! The rule for volumes: a task gets each lasting volume that it asks for, or it fails before its
//! command starts. Only a launch asks, so a running task keeps what it has.
//!
//! Without the guard `lasting_volumes`, a task runs without such a volume, as on Apache Mesos.

use std::sync::Arc;

use guards::Guard;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{Resource, Volume};

use super::{volume_notes, volume_writers};
use crate::Config;
use crate::container::Container;
use crate::error::Error;
use crate::isolators::shared_mounts;
use crate::placement::{self, Placement, Skipped, read_only};

/// What a task that is about to be sent to a running executor asks for.
#[derive(Debug, Clone, Default)]
pub struct TaskRequest {
    /// Its own persistent volumes.
    pub volumes: Vec<Resource>,
    /// Those of its executor.
    pub executor_volumes: Vec<Resource>,
    /// A task in a group gets its volumes in a container of its own.
    pub in_group: bool,
    /// The volumes in the `ContainerInfo` of a task in a group.
    pub declared: Vec<Volume>,
    /// The user of a task in a group, unless the agent switches to none.
    pub user: Option<String>,
    /// Whether it adds GPUs to the container of a custom executor.
    pub adds_gpus: bool,
}

/// `mesos run` promises its tasks their volumes on every agent.
pub fn is_promised(config: &ContainerConfig) -> bool {
    let task = config.task_info.as_ref();
    task.is_some_and(stout::mesos_run::has_launched)
}

/// Whether a container fails without a lasting volume.
pub fn is_strict(config: &ContainerConfig) -> bool {
    Guard::LastingVolumes.is_on() || is_promised(config)
}

/// Fails if a task must not start with these volumes.
pub fn admit<'a>(
    is_promised: bool,
    placements: impl IntoIterator<Item = &'a Placement>,
    skipped: &[Skipped],
) -> Result<(), Error> {
    let missing = placements.into_iter().filter_map(|placement| {
        let obstacle = placement.place.as_ref().err()?;
        Some((obstacle, placement.refusal(obstacle)))
    });
    let skipped = skipped.iter().map(|one| (&one.obstacle, one.refusal()));

    for (obstacle, error) in missing.chain(skipped) {
        if is_promised || obstacle.always_refuses() {
            return Err(error);
        }
        if Guard::LastingVolumes.is_on() && obstacle.guard().is_on() {
            return Err(Error::refused(obstacle.guard().refusal(error)));
        }
    }
    Ok(())
}

/// Decides on the tasks of one delivery to the executor in `container`, in their order.
pub async fn admit_tasks(
    agent: &Arc<Config>,
    container: &Container,
    tasks: &[TaskRequest],
) -> Vec<Result<(), Error>> {
    let mut notes = Vec::new();
    let admit = |task| admit_task(agent, container, task).map(|more| notes.extend(more));
    let results = Vec::from_iter(tasks.iter().map(admit));

    let admitted = tasks.iter().zip(&results);
    let admitted = admitted.filter_map(|(task, result)| result.is_ok().then_some(task));
    volume_writers::open_volumes(agent, container, &Vec::from_iter(admitted)).await;

    // The tasks of a custom executor have only its `stderr`.
    volume_notes::tell_executor(container, notes).await;
    results
}

/// Returns the notes for the executor's `stderr`.
fn admit_task(
    agent: &Config,
    container: &Container,
    task: &TaskRequest,
) -> Result<Vec<String>, Error> {
    if let Some(gpus) = agent.gpus.as_ref().filter(|_| task.adds_gpus) {
        gpus.check(&container.id)
            .map_err(|error| error.to_string())?;
    }

    let placed = |volumes: &[Resource]| {
        let of_task = |volume| container.volumes.of_task(volume, task.in_group);
        Vec::from_iter(volumes.iter().filter_map(of_task))
    };
    let own = placed(&task.volumes);
    admit(false, &own, &[])?;

    // A custom executor's task also asks for the volumes in its `ExecutorInfo`. An executor from
    // before a switch can lack them. A task in a group asks with its own container.
    if !task.in_group {
        let skipped = container.volumes.skipped();
        admit(false, &placed(&task.executor_volumes), &skipped)?;
    }

    let mut notes = Vec::new();
    for placement in own.iter().filter(|one| one.is_pending) {
        container.volumes.set_admitted(&placement.resource);
        notes.extend(placement.warning().map(volume_notes::save_first));
    }

    // No mount can be added to the namespace of a running executor.
    if !task.in_group && container.docker.is_none() && !shared_mounts::mounts_volumes(agent) {
        notes.extend(own.iter().filter_map(note_if_read_only));
    }
    Ok(notes)
}

/// For a volume of a custom executor that is linked.
pub fn note_if_read_only(placement: &Placement) -> Option<String> {
    let volume = &placement.resource;
    let is_writable = placement.place.is_ok() && placement::is_read_only(volume);
    is_writable.then(|| read_only::writable_note(placement::asked_path(volume)))
}
