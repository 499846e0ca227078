//! The volumes with the mode RO that a task can write to now, and cannot after its next launch.
//!
//! Without `filesystem/linux`, Apache Mesos and releases up to 0.10.0 ignore that mode.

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

/// Of the isolators that link persistent volumes, only `filesystem/shared` accepts these.
fn mapped(launch: &Launch<'_>) -> Vec<Wanted> {
    let volumes = elements(&launch.outer["volumes"]).filter(|one| one["mode"] == "RO");
    let wanted = volumes.filter_map(|one| {
        let (source, path) = (one["host_path"].as_str()?, one["container_path"].as_str()?);
        Some(Wanted::new("Host path", source, path))
    });
    wanted.collect()
}

pub fn protected(launch: &Launch<'_>) -> Vec<Concern> {
    let agent = launch.agent;
    if agent.origin == Origin::Current || agent.running.mounts || launch.is_docker() {
        return Vec::new();
    }

    let volumes = persistent(launch).into_iter().chain(mapped(launch));
    let concerns = volumes.map(|volume| Concern {
        cause: "read_only_volume",
        text: format!(
            "{} from the next launch, as its mode says. If the task writes there, give it the mode \
             RW",
            volume.is("is read-only")
        ),
    });
    concerns.collect()
}
