//! GPUs for Docker containers. They come from the same allocator as those of the Mesos containerizer.
//!
//! Docker cannot add devices to a running container, so a container gets only the GPUs that it is launched with. Those
//! that it releases while it runs are denied in its cgroup.
//!
//! If Docker does not respond when the agent starts, a custom executor keeps access to GPUs that it
//! releases, until the agent's next restart.

mod driver;
mod image_files;

use std::collections::HashMap;

use linux::cgroups::Devices;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{Parameter, Parameters, Resource};
use stout::Duration;

pub use self::driver::{Examined, examine};
use super::{Facts, Settings, Target, cli};
use crate::ContainerId;
use crate::error::Error;
use crate::host::gpu::allocator::Minors;
use crate::host::gpu::{self, Gpus, nodes};

/// The flag of `mesos-docker-executor` that carries the parameters.
const FLAG: &str = "--container_parameters=";
/// The label of containers whose GPUs the agent passed. A framework can also name devices in its own parameters.
const LABEL: (&str, &str) = ("org.apache.mesos.gpus", "allocated");
/// How long recovery waits for the Docker daemon.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);

fn parameter(key: &str, value: String) -> Parameter {
    Parameter {
        key: key.to_owned(),
        value,
    }
}

fn label() -> Parameter {
    parameter("label", format!("{}={}", LABEL.0, LABEL.1))
}

/// Allocates a container's GPUs, and notes the parameters of `docker run` that pass them. Blocks.
pub fn allocate(
    gpus: &Gpus,
    target: &Target,
    config: &ContainerConfig,
    image: Option<&Examined>,
) -> Result<(), String> {
    let Target { id, facts, .. } = target;
    let count = gpu::count(&config.resources)?;
    if count == 0 {
        return Ok(());
    }
    let minors = {
        let mut allocator = gpus.allocator();
        let minors = allocator
            .plan(id, count)
            .map_err(|shortage| shortage.to_string())?;
        allocator.assign(id, minors.clone(), count);
        minors
    };
    tracing::info!(container = %id, "Container {} holds the GPUs with the minor numbers {minors:?}", id);
    let cards = gpus.cards(&minors);

    // Nvidia's runtime can give a container one instance of a card in MIG mode.
    if !image.is_some_and(|image| image.has_runtime) {
        gpus.check(id).map_err(|error| error.to_string())?;
    }

    let devices = nodes::control()
        .map(str::to_owned)
        .chain(minors.into_iter().map(nodes::path));
    let mut parameters: Vec<Parameter> = devices.map(|path| parameter("device", path)).collect();
    parameters.push(label());
    if let Some(image) = image {
        parameters.extend(driver::parameters(gpus, target, config, image, &cards)?);
    }
    facts.added_parameters.get_or_init(|| parameters);
    Ok(())
}

/// The argument that hands `parameters` to `mesos-docker-executor`.
pub fn executor_argument(parameters: &[Parameter]) -> String {
    format!(
        "{FLAG}{}",
        proto::json::to_string(&Parameters {
            parameter: parameters.to_vec()
        })
    )
}

/// Releases the GPUs that are no longer in a container's resources. The master offers those of a task as soon as the task
/// has ended, which is before its executor exits. Blocks.
pub fn shrink(
    gpus: &Gpus,
    Target { id, facts, .. }: &Target,
    executor: Option<i32>,
    resources: &[Resource],
) -> Result<(), Error> {
    let count = gpu::count(resources)?;
    let mut allocator = gpus.allocator();
    let Some(held) = allocator.held(id).filter(|held| count < held.len()) else {
        return Ok(());
    };
    let kept = allocator
        .plan(id, count)
        .map_err(|shortage| shortage.to_string())?;
    // The container of a task ends with the task. That of a custom executor keeps running.
    let revocable = !facts.command_task && facts.added_parameters.get().is_some();
    let executor = executor.filter(|_| revocable);
    if let Some(cgroup) = executor.map_or(Ok(None), |pid| {
        super::resources::cgroup(facts, pid, "devices")
    })? {
        for minor in held - &kept {
            let denied = Devices(&cgroup).deny(&nodes::rule(nodes::MAJOR, minor));
            denied.map_err(|error| Error::caused("Failed to revoke a GPU", &error))?;
        }
    }
    allocator.assign(id, kept, count);
    Ok(())
}

/// The GPUs in the arguments of a task's executor, whose container Docker may not have created yet.
fn promised(pid: i32) -> Minors {
    let arguments = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let json = arguments
        .split(|byte| *byte == 0)
        .find_map(|argument| argument.strip_prefix(FLAG.as_bytes()));
    let parameters: Parameters = json
        .and_then(|json| proto::json::from_str(json).ok())
        .unwrap_or_default();
    parameters
        .parameter
        .iter()
        .filter_map(|one| nodes::minor(&one.value))
        .collect()
}

/// The GPUs whose devices a process in a container sees.
fn visible_to(pid: i32) -> Minors {
    let exists = |minor: &u32| {
        std::fs::symlink_metadata(format!("/proc/{pid}/root{}", nodes::path(*minor))).is_ok()
    };
    nodes::MINORS.filter(exists).collect()
}

/// Finds the GPUs of containers from before a restart. Each comes with the process of its executor, if that runs.
/// If the daemon does not answer, these processes have to tell.
pub async fn recover(
    gpus: &Gpus,
    settings: &Settings,
    containers: &[(&ContainerId, &Facts, Option<i32>)],
) {
    let names = containers.iter().map(|(_, facts, _)| facts.name.as_str());
    let inspected = cli::within(
        settings,
        INSPECT_TIMEOUT,
        &settings.docker.devices(names, LABEL.0),
    )
    .await;
    let inspected = inspected.and_then(|output| {
        if output.not_found {
            Ok(output.text)
        } else {
            output.result.map(|()| output.text)
        }
    });
    if let Err(error) = &inspected {
        tracing::warn!("Recovering the GPUs of Docker containers from their executors: {error}");
    }
    let found: HashMap<&str, (&str, Vec<&str>)> =
        docker::parse_devices(inspected.as_deref().unwrap_or_default())
            .map(|(name, label, paths)| (name, (label, paths)))
            .collect();
    for (id, facts, executor) in containers {
        let (value, paths) = found.get(facts.name.as_str()).cloned().unwrap_or_default();
        if value == LABEL.1 {
            facts.added_parameters.get_or_init(|| vec![label()]);
        }
        let mut minors: Minors = paths.into_iter().filter_map(nodes::minor).collect();
        match *executor {
            Some(pid) if facts.command_task => minors.extend(promised(pid)),
            Some(pid) if inspected.is_err() => minors.extend(visible_to(pid)),
            _ => {}
        }
        gpus.allocator().recover(id, minors, false);
    }
}
