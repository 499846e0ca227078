//! The persistent volumes that an agent cannot mount, as far as the task's description shows that.
//!
//! The containerizer's `placement` decides at the launch, when it also sees the sandbox and the
//! image. The suite `switch_volumes` compares the two.

use std::path::{Component, Path, PathBuf};

use resources::unmounted::is_mountable;
use serde_json::Value;

use super::group::has_image;
use super::requested::{self, Request};
use super::{Isolators, Launch, Obstacle, Wanted};
use crate::workload::Volume;

/// What the agent itself keeps in a sandbox.
const SANDBOX_ENTRIES: [&str; 3] = ["containers", "stderr", "stdout"];
/// What every container with an image gets mounted.
const SYSTEM_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The volumes of the task and of its executor. Either kind fails the task.
pub fn refused(launch: &Launch<'_>, isolators: Isolators) -> Vec<(Wanted, Obstacle)> {
    let of_executor = launch.group.executor_volumes().iter();
    let of_executor = of_executor.map(|volume| (volume, check_top_level(launch, volume, false)));

    let of_task = launch.task_volumes().iter().map(|volume| {
        let checked = match &launch.nested {
            Some(container) => check_nested(launch, volume, container, isolators),
            None => check_top_level(launch, volume, is_only_the_tasks(launch, volume)),
        };
        (volume, checked)
    });

    let refused = of_executor.chain(of_task).filter_map(|(volume, checked)| {
        let of_disk = launch.agent.contains(volume);
        let of_disk = of_disk.then_some(Obstacle::InAgentsContainer);
        Some((Wanted::of(volume), checked.err().or(of_disk)?))
    });
    refused.collect()
}

/// Whether a custom executor gets the volume with the task, and not at its own launch.
fn is_only_the_tasks(launch: &Launch<'_>, volume: &Volume) -> bool {
    launch.group.executor.is_some() && !launch.group.executor_volumes().contains(volume)
}

fn check_top_level(launch: &Launch<'_>, volume: &Volume, of_task: bool) -> Result<(), Obstacle> {
    let group = launch.group;
    if of_task && launch.is_docker() {
        return Err(Obstacle::TaskInDocker);
    }

    // The volumes of a pod's tasks give way to those of its executor.
    let others: Vec<&Volume> = match group.is_pod() {
        true => group.executor_volumes().iter().collect(),
        false => group.volumes().collect(),
    };
    check_others(launch, volume, &others)?;

    // Apache Mesos mounts these too, whatever else is at the path.
    let is_needed = matches!(volume.path.as_str(), "stdout" | "stderr")
        || (volume.path == "containers" && group.is_pod());
    let is_custom_in_docker = launch.is_docker() && group.executor.is_some();
    if is_mountable(&volume.path) && !is_needed && !is_custom_in_docker {
        return Ok(());
    }

    let path = target(launch, &volume.path, launch.outer)?;
    if path.is_absolute() && of_task {
        return Err(Obstacle::AbsoluteForTask);
    }
    check_container(launch, &path, launch.outer)?;

    match launch.is_docker() && path.is_absolute() {
        true if volume.path.contains(':') => Err(Obstacle::DockerPath),
        true if launch.agent.has_mesos_image => Err(Obstacle::MesosImage),
        _ => Ok(()),
    }
}

/// A pod's task has a sandbox and an image of its own.
fn check_nested(
    launch: &Launch<'_>,
    volume: &Volume,
    container: &Value,
    isolators: Isolators,
) -> Result<(), Obstacle> {
    check_others(launch, volume, &Vec::from_iter(launch.task_volumes()))?;
    let path = target(launch, &volume.path, container)?;
    if path.is_relative() {
        return Ok(());
    }

    check_container(launch, &path, container)?;
    match isolators.mounts {
        true => Ok(()),
        false => Err(Obstacle::Isolator("filesystem/linux")),
    }
}

/// The path relative to the sandbox, or else the absolute one in the image.
pub fn target(launch: &Launch<'_>, path: &str, container: &Value) -> Result<PathBuf, Obstacle> {
    let (path, sandbox) = (Path::new(path), Path::new(&launch.agent.sandbox_directory));
    let in_sandbox = path.strip_prefix(sandbox).ok();
    let path = in_sandbox.filter(|_| has_image(container)).unwrap_or(path);
    let path = PathBuf::from_iter(path.components().filter(|part| *part != Component::CurDir));

    if path.components().any(|part| part == Component::ParentDir) || path.file_name().is_none() {
        return Err(Obstacle::Outside);
    }
    if path.is_absolute() && !has_image(container) {
        return Err(Obstacle::NoImage);
    }

    let is_reserved = SANDBOX_ENTRIES.iter().any(|name| path.starts_with(name))
        || SYSTEM_DIRECTORIES.iter().any(|one| path.starts_with(one))
        || sandbox.starts_with(&path);
    match is_reserved {
        true => Err(Obstacle::Reserved),
        false => Ok(path),
    }
}

/// Of two volumes that overlap, the inner one is named, or the later one if they have one path.
fn check_others(launch: &Launch<'_>, volume: &Volume, all: &[&Volume]) -> Result<(), Obstacle> {
    let path = requested::in_container(launch, &volume.path);
    let own_place = all.iter().position(|one| *one == volume).unwrap_or(0);

    let hides = |(place, other): (usize, &&Volume)| {
        let other_path = requested::in_container(launch, &other.path);
        let is_same = path == other_path;
        let is_first =
            (!is_mountable(&other.path), place) < (!is_mountable(&volume.path), own_place);
        (is_same && is_first && other.id != volume.id)
            || (!is_same && path.starts_with(other_path) && is_directory(launch, &other.path))
    };
    match all.iter().enumerate().any(hides) {
        true => Err(Obstacle::OtherVolume),
        false => Ok(()),
    }
}

/// False for a path such as `.` or `/`, whose volume is refused itself and so hides no other.
fn is_directory(launch: &Launch<'_>, path: &str) -> bool {
    let sandbox = Path::new(&launch.agent.sandbox_directory);
    !sandbox.starts_with(requested::in_container(launch, path))
}

/// Fails if a volume of the `ContainerInfo`, or an option of `docker run`, is near `path`.
fn check_container(launch: &Launch<'_>, path: &Path, container: &Value) -> Result<(), Obstacle> {
    let volumes = Request::all_of(container).map(|one| PathBuf::from(one.path));
    let options = requested::docker_mounts(container).filter(|_| path.is_absolute());
    let mut others = volumes.chain(options.map(|mount| mount.at));

    match others.any(|other| requested::overlap(launch, path, other)) {
        true => Err(Obstacle::OtherVolume),
        false => Ok(()),
    }
}
