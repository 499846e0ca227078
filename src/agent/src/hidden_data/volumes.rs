//! Reads from an executor's checkpoints where writable volumes were mounted in its sandbox.

use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use containerizer::checkpoint::{self, ReadError};
use containerizer::paths;
use proto::mesos::internal::StatusUpdateRecord;
use proto::mesos::volume::Mode;
use proto::mesos::volume::source::sandbox_path;
use proto::mesos::{
    ContainerInfo, ExecutorInfo, Resource, Task, TaskState, Volume, container_info,
};

use crate::recovery::directories;

pub(super) struct MountPoint {
    /// Relative to the executor's sandbox.
    pub(super) path: PathBuf,
    /// Older content is no diverted write: the fetcher runs before a container makes its own mounts.
    pub(super) since: Option<SystemTime>,
}

/// From a task's first TASK_RUNNING.
struct Start {
    time: SystemTime,
    /// Relative to the executor's sandbox.
    nested_sandbox: Option<PathBuf>,
}

/// `run` is the directory with the checkpoints of one run of an executor.
pub(super) fn mount_points(run: &Path) -> io::Result<Vec<MountPoint>> {
    let executor: Option<ExecutorInfo> =
        unless_damaged(checkpoint::read_message(&run.join("../../executor.info")))?;
    let executor = executor.unwrap_or_default();
    // Mounts of the host do not propagate into Docker containers, so nothing was hidden from them.
    if executor
        .container
        .as_ref()
        .is_some_and(|info| info.r#type() == container_info::Type::Docker)
    {
        return Ok(Vec::new());
    }
    let mut points = Vec::new();
    let mut add = |sandbox: &Path, names: &[&Path], since| {
        points.extend(names.iter().map(|name| MountPoint {
            path: sandbox.join(name),
            since,
        }));
    };
    let top = Path::new("");
    let of_executor = container_volumes(executor.container.as_ref());
    add(top, &persistent_volumes(&executor.resources), None);
    for name in directories(&run.join("tasks")) {
        let directory = run.join("tasks").join(name);
        let Some(task) = unless_damaged(checkpoint::read_message::<Task>(
            &directory.join("task.info"),
        ))?
        else {
            continue;
        };
        let mut of_task = persistent_volumes(&task.resources);
        add(top, &of_task, None);
        of_task.extend(container_volumes(task.container.as_deref()));
        if of_task.is_empty() && of_executor.is_empty() {
            continue;
        }
        let updates = unless_damaged(checkpoint::read_messages(&directory.join("task.updates")))?;
        let Some(start) = updates.and_then(|(records, ..)| start(&records)) else {
            continue;
        };
        add(top, &of_executor, Some(start.time));
        if let Some(sandbox) = start.nested_sandbox {
            add(&sandbox, &of_task, Some(start.time));
        }
    }
    Ok(points)
}

/// Recovery reports damaged checkpoints. They stay damaged, and must not keep a sandbox forever.
fn unless_damaged<T>(result: Result<Option<T>, ReadError>) -> io::Result<Option<T>> {
    match result {
        Err(ReadError::Io(error)) => Err(error),
        result => Ok(result.ok().flatten()),
    }
}

fn start(records: &[StatusUpdateRecord]) -> Option<Start> {
    let mut updates = records.iter().filter_map(|record| record.update.as_ref());
    let update = updates.find(|update| update.status.state() == TaskState::TaskRunning)?;
    let time = UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(update.timestamp).ok()?)?;
    let container = update
        .status
        .container_status
        .as_ref()
        .and_then(|status| status.container_id.as_ref());
    let nested = container
        .filter(|id| id.parent.is_some())
        .and_then(|id| relative(&id.value));
    let nested_sandbox = nested.map(|name| paths::containers(Path::new("")).join(name));
    Some(Start {
        time,
        nested_sandbox,
    })
}

fn persistent_volumes(resources: &[Resource]) -> Vec<&Path> {
    let disks = resources
        .iter()
        .filter_map(|resource| resource.disk.as_ref());
    let volumes = disks
        .filter(|disk| disk.persistence.is_some())
        .filter_map(|disk| disk.volume.as_ref());
    // The isolators do not mount one whose path contains a slash.
    let mounted = volumes.filter(|volume| !volume.container_path.contains('/'));
    mounted
        .filter_map(|volume| relative(&volume.container_path))
        .collect()
}

fn container_volumes(container: Option<&ContainerInfo>) -> Vec<&Path> {
    let volumes = container
        .into_iter()
        .flat_map(|container| &container.volumes);
    let lasting = volumes.filter(|volume| volume.mode() == Mode::Rw && !is_in_own_sandbox(volume));
    lasting
        .filter_map(|volume| relative(&volume.container_path))
        .collect()
}

fn is_in_own_sandbox(volume: &Volume) -> bool {
    match volume
        .source
        .as_ref()
        .and_then(|source| source.sandbox_path.as_ref())
    {
        Some(source) => source.r#type() != sandbox_path::Type::Parent,
        None => volume
            .host_path
            .as_ref()
            .is_some_and(|path| !path.starts_with('/')),
    }
}

/// `None` unless the path is below the directory that it is relative to.
fn relative(path: &str) -> Option<&Path> {
    let path = Path::new(path.trim_start_matches("./"));
    let descends = path
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    (descends && path.file_name().is_some()).then_some(path)
}
