//! The volumes with the mode RO that a task can write to now, and cannot after its next launch.
//!
//! Apache Mesos and releases up to 0.10.0 ignore that mode without `filesystem/linux`, and for a
//! host path that is mapped to itself. 0.11.0 ignores it if that path contains another volume.

use serde_json::Value;

use super::group::has_image;
use super::{Concern, Launch, Origin, Wanted};
use crate::workload::{elements, is_within};

/// The persistent ones. A custom executor's stay writable.
fn persistent(launch: &Launch<'_>) -> Vec<Wanted> {
    let group = launch.group;
    if group.executor.is_some() && !group.is_pod() {
        return Vec::new();
    }

    let own = launch.task_volumes().iter().filter(|one| !one.is_writable);
    let mut found = Vec::from_iter(own.map(Wanted::of));
    for volume in group.executor_volumes() {
        let entrances = launch.nested.iter().flat_map(|one| volume.entrances(one));
        let closed = entrances.filter(|one| one["mode"] == "RO" || !volume.is_writable);
        let paths = closed.filter_map(|one| one["container_path"].as_str());
        found.extend(paths.map(|path| Wanted::persistent(&volume.id, path)));
    }
    found
}

/// Whether `wanted` is a persistent volume that the task has only in the mode RO.
pub fn is_only_read(launch: &Launch<'_>, wanted: &Wanted) -> bool {
    let mut all = launch
        .task_volumes()
        .iter()
        .chain(launch.group.executor_volumes());
    all.find(|one| Wanted::of(one).name == wanted.name)
        .is_some_and(|volume| {
            let entrances = launch.nested.iter().flat_map(|one| volume.entrances(one));
            let modes = Vec::from_iter(entrances.map(|one| &one["mode"]));
            let is_own = launch.task_volumes().contains(volume);
            !volume.is_writable
                || (!is_own && !modes.is_empty() && modes.iter().all(|it| *it == "RO"))
        })
}

/// The source and the path of each host volume with the mode RO.
fn of_host(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    let volumes = elements(&container["volumes"]).filter(|one| one["mode"] == "RO");
    volumes.filter_map(|one| {
        let source = one["source"]["host_path"]["path"].as_str();
        let source = one["host_path"].as_str().or(source)?;
        Some((source, one["container_path"].as_str()?))
    })
}

fn has_inner_volume(container: &Value, path: &str) -> bool {
    let paths = elements(&container["volumes"]).filter_map(|one| one["container_path"].as_str());
    paths.filter(|other| is_within(other, path)).count() > 1
}

pub fn protected(launch: &Launch<'_>) -> Vec<Concern> {
    if launch.is_docker() {
        return Vec::new();
    }

    let (container, is_older) = (launch.container(), launch.agent.origin != Origin::Current);
    let wanted = |(source, path)| Wanted::new("Host path", source, path);
    let mut volumes = Vec::new();
    if launch.agent.running.mounts && !has_image(container) {
        let to_itself = of_host(container).filter(|(source, path)| source == path);
        let ignored = to_itself.filter(|(_, path)| is_older || has_inner_volume(container, path));
        volumes.extend(ignored.map(wanted));
    } else if !launch.agent.running.mounts && is_older {
        volumes.extend(persistent(launch));
        // Of the isolators that link persistent volumes, only `filesystem/shared` accepts these.
        volumes.extend(of_host(launch.outer).map(wanted));
    }

    let concerns = volumes.iter().map(|volume| Concern {
        cause: "read_only_volume",
        volume: volume.clone(),
        text: format!(
            "{} from the next launch, as its mode says. If the task writes there, give it the mode \
             RW",
            volume.is("is read-only")
        ),
    });
    concerns.collect()
}
