//! The persistent volumes that an agent cannot mount, as far as the task's description shows that.
//! This module only describes the launch to the agent's own [`forecast`].

use std::path::Path;

use containerizer::forecast::{
    self, AskedVolume, DockerRun, ExecutorKind, Outline, Runtime, Tenant,
};
use serde_json::Value;

use super::group::has_image;
use super::requested::{Request, docker_parameters};
use super::{Isolators, Launch, VolumeObstacle, Wanted};
use crate::workload::Volume;

/// The volumes of the task and of its executor. Either kind fails the task.
pub fn refused(launch: &Launch<'_>, isolators: Isolators) -> Vec<(Wanted, VolumeObstacle)> {
    let own = launch.group.executor_volumes().iter();
    let own = Vec::from_iter(own.chain(launch.task_volumes()));
    if own.is_empty() {
        return Vec::new();
    }

    let docker = DockerRun {
        has_mesos_image: launch.agent.has_mesos_image,
        parameters: &Vec::from_iter(docker_parameters(launch.outer)),
    };
    let all = Vec::from_iter(launch.group.volumes().map(|one| asked(launch, one)));
    let mut refusals = forecast::top_level(&outline(launch, launch.outer), docker, &all);
    if let Some(container) = &launch.nested {
        let of_task = Vec::from_iter(launch.task_volumes().iter().map(|one| asked(launch, one)));
        let outline = outline(launch, container);
        refusals.extend(forecast::nested(&outline, isolators.mounts, &of_task));
    }

    let refused = own.into_iter().filter_map(|volume| {
        let wanted = asked(launch, volume);
        let of_path = refusals.iter().find(|(one, _)| *one == wanted);
        let of_path = of_path.map(|(_, obstacle)| obstacle.clone());
        let obstacle = of_path.or_else(|| launch.agent.obstacle_of_disk(volume))?;
        Some((Wanted::of(volume), obstacle))
    });
    refused.collect()
}

fn asked<'a>(launch: &Launch<'_>, volume: &'a Volume) -> AskedVolume<'a> {
    // An executor gets such a volume with the task, and not at its own launch.
    let group = launch.group;
    let is_only_the_tasks = group.executor.is_some() && !group.executor_volumes().contains(volume);
    AskedVolume {
        id: &volume.id,
        path: &volume.path,
        disk_root: &volume.disk_root,
        tenant: match is_only_the_tasks {
            true => Tenant::Task,
            false => Tenant::Container,
        },
    }
}

/// `container` is the `ContainerInfo` of the launch's executor, or of its task in a pod.
pub fn outline<'a>(launch: &Launch<'a>, container: &'a Value) -> Outline<'a> {
    Outline {
        executor: match launch.group.executor {
            None => ExecutorKind::Command,
            Some(executor) if executor.is_default() => ExecutorKind::Group,
            Some(_) => ExecutorKind::Custom,
        },
        runtime: match has_image(container) {
            false => Runtime::Host,
            true if container["type"] == "DOCKER" => Runtime::Docker,
            true => Runtime::Image,
        },
        mapped: Path::new(&launch.agent.sandbox_directory),
        mount_points: Request::all_of(container).map(|one| one.path).collect(),
    }
}
