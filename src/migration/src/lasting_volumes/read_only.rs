//! The volumes with the mode RO that a task can write to now, and cannot after its next launch.
//!
//! Apache Mesos and releases up to 0.10.0 ignore that mode without `filesystem/linux`, and for a
//! host path that is mapped to itself.

use serde_json::Value;

use super::group::has_image;
use super::{Concern, Launch, Origin, Wanted};
use crate::workload::elements;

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

/// The source and the path of each host volume with the mode RO.
fn of_host(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    let volumes = elements(&container["volumes"]).filter(|one| one["mode"] == "RO");
    volumes.filter_map(|one| {
        let source = one["source"]["host_path"]["path"].as_str();
        let source = one["host_path"].as_str().or(source)?;
        Some((source, one["container_path"].as_str()?))
    })
}

pub fn protected(launch: &Launch<'_>) -> Vec<Concern> {
    if launch.agent.origin == Origin::Current || launch.is_docker() {
        return Vec::new();
    }

    let wanted = |(source, path)| Wanted::new("Host path", source, path);
    let mut volumes = Vec::new();
    if !launch.agent.running.mounts {
        volumes.extend(persistent(launch));
        // Of the isolators that link persistent volumes, only `filesystem/shared` accepts these.
        volumes.extend(of_host(launch.outer).map(wanted));
    } else if !has_image(launch.container()) {
        let to_itself = of_host(launch.container()).filter(|(source, path)| source == path);
        volumes.extend(to_itself.map(wanted));
    }

    let concerns = volumes.iter().map(|volume| Concern {
        cause: "read_only_volume",
        text: format!(
            "{} from the next launch, as its mode says. If the task writes there, give it the mode \
             RW",
            volume.is("is read-only")
        ),
    });
    concerns.collect()
}
