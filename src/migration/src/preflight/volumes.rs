//! Persistent volumes that new tasks would not get after a rollback.
//!
//! Such a task starts without an error and without its data, so nothing else tells the operator.

use std::collections::BTreeSet;

use agent_core::recovered::{RecoveredExecutor, RecoveredSlave};
use containerizer::Isolation;
use proto::mesos::{ExecutorInfo, Resource, container_info, executor_info};
use resources::unmounted::is_mountable;
use stout::Release;

use super::Report;

/// The last release that mounts only what Apache Mesos mounts.
const LAST_THAT_SKIPS: Release = Release::Own(7);

const RENAME: &str = "first change its container_path to a name without '/'";

/// Sees the executors of frameworks with `checkpoint`, and the path at each volume's creation.
pub fn check_rollback(
    agent: &RecoveredSlave,
    checkpointed: &[Resource],
    isolation: &Isolation,
    target: Release,
    report: &Report,
) {
    if target > LAST_THAT_SKIPS {
        return;
    }

    let has_parent_volumes = isolation.has("volume/sandbox_path");
    let mut skipped = BTreeSet::new();
    for (id, path) in checkpointed.iter().filter_map(id_and_path) {
        if !is_mountable(path) {
            skipped.insert((id, path, RENAME));
        }
    }

    for executor in agent.frameworks.iter().flat_map(|one| &one.executors) {
        let Some(info) = &executor.info else {
            continue;
        };

        for (id, path) in resources_of(executor, info).filter_map(id_and_path) {
            let Some(remedy) = remedy(executor, info, path, has_parent_volumes) else {
                continue;
            };
            skipped.insert((id, path, remedy));
        }
    }

    for (id, path, remedy) in skipped {
        report.warn(format!(
            "rollback: {} does not mount the persistent volume '{}' at '{}', so new tasks \
             would run without its data: {remedy}",
            target.name(),
            id.escape_debug(),
            path.escape_debug()
        ));
    }
}

/// Those of a running executor and of its tasks.
fn resources_of<'a>(
    executor: &'a RecoveredExecutor,
    info: &'a ExecutorInfo,
) -> impl Iterator<Item = &'a Resource> {
    let running = executor.runs.iter().filter(|run| !run.completed);
    running.flat_map(|run| {
        let tasks = run.tasks.iter().filter_map(|task| task.info.as_ref());
        tasks
            .flat_map(|task| &task.resources)
            .chain(&info.resources)
    })
}

/// `None` unless the resource is a persistent volume.
fn id_and_path(resource: &Resource) -> Option<(&str, &str)> {
    let disk = resource.disk.as_ref()?;
    let id = &disk.persistence.as_ref()?.id;
    Some((id, &disk.volume.as_ref()?.container_path))
}

/// `None` if every release mounts the volume.
fn remedy(
    executor: &RecoveredExecutor,
    info: &ExecutorInfo,
    path: &str,
    has_parent_volumes: bool,
) -> Option<&'static str> {
    let kind = info.container.as_ref().map(|container| container.r#type());
    if kind == Some(container_info::Type::Docker) && !executor.generated_for_command_task {
        Some("first move its custom executor out of Docker")
    } else if !is_mountable(path) {
        Some(RENAME)
    } else if info.r#type() == executor_info::Type::Default && !has_parent_volumes {
        Some("add volume/sandbox_path to --isolation")
    } else {
        None
    }
}
