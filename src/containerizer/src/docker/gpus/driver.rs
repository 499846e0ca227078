//! The parameters of `docker run` that give a container the driver's files.

use std::path::Path;
use std::sync::Arc;

use proto::json::{self, Value};
use proto::mesos::Parameter;
use proto::mesos::slave::ContainerConfig;

use super::{image_files, parameter};
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Job};
use crate::docker::user::Image;
use crate::docker::{Settings, Target, availability, image};
use crate::error::Error;
use crate::host::gpu::contents::Contents;
use crate::host::gpu::image::{ImageConfig, LIBRARY_PATH, VARIABLE, is_void};
use crate::host::gpu::supply::{self, Request};
use crate::host::gpu::volume::MOUNT_POINT;
use crate::host::gpu::{self, Card, Gpus, task_mounts};

/// What is known about the image of a container that may get the driver.
#[derive(Debug)]
pub struct Examined {
    config: ImageConfig,
    contents: Contents,
    /// Whether Nvidia's runtime mounts the driver.
    pub(super) has_runtime: bool,
}

fn own_parameters(config: &ContainerConfig) -> impl Iterator<Item = &Parameter> {
    image::docker_info(config)
        .into_iter()
        .flat_map(|info| &info.parameters)
}

/// The value that the framework gives a variable.
fn own_variable<'a>(config: &'a ContainerConfig, name: &str) -> Option<&'a str> {
    let of_task = config.task_info.iter().flat_map(|task| &task.command);
    let command = of_task.last().unwrap_or(&config.command_info);
    let variables = command.environment.iter().flat_map(|all| &all.variables);
    let variables = variables.map(|variable| (variable.name.as_str(), variable.value()));

    let parameters = own_parameters(config).filter(|one| one.key == "env");
    let parameters = parameters.map(|one| one.value.split_once('=').unwrap_or((&one.value, "")));
    let all = variables.chain(parameters).filter(|(own, _)| *own == name);
    all.last().map(|(_, value)| value)
}

async fn default_runtime(settings: &Settings) -> Option<String> {
    let info = availability::send(&settings.docker.socket, "GET", "/info", "");
    let limit = super::INSPECT_TIMEOUT.to_std();
    let (_, body) = tokio::time::timeout(limit, info).await.ok()?.ok()?;
    let Value::Object(mut info) = json::parse_value(&body).ok()? else {
        return None;
    };
    match info.remove("DefaultRuntime")? {
        Value::String(name) => Some(name),
        _ => None,
    }
}

/// Whether Nvidia's container toolkit will mount the driver. As a runtime, it does so only for a
/// container with [`VARIABLE`].
async fn has_runtime(settings: &Settings, config: &ContainerConfig, image: &ImageConfig) -> bool {
    let names_gpus = |one: &Parameter| {
        one.key == "gpus" || (one.key == "device" && one.value.starts_with("nvidia.com/"))
    };
    if own_parameters(config).any(names_gpus) {
        return true;
    }
    let devices = own_variable(config, VARIABLE).or(image.variable(VARIABLE));
    if devices.is_none_or(is_void) {
        return false;
    }

    // The wrapper `nvidia-docker` adds that runtime.
    let chosen = own_parameters(config).filter(|one| one.key == "runtime");
    let runtime = match chosen.last() {
        Some(chosen) => Some(chosen.value.clone()),
        None if settings.docker.path.ends_with("nvidia-docker") => return true,
        None => default_runtime(settings).await,
    };
    runtime.is_some_and(|name| name.contains("nvidia"))
}

async fn look(
    gpus: Arc<Gpus>,
    target: Target,
    config: Arc<ContainerConfig>,
    image: Image,
) -> Result<Examined, Error> {
    let files = move || gpus.volume.files().cloned();
    let driver = blocking::run(Dependency::Local, files).await??;

    let Target { id, settings, .. } = &target;
    let mounts = task_mounts::of(&config, Path::new(&settings.sandbox_directory));
    let contents = image_files::contents(settings, &image, &driver, &mounts).await;

    // A proxy in front of the daemon may forbid the look, and those tasks need a driver too.
    let contents = contents.unwrap_or_else(|error| {
        tracing::warn!(
            "Container {id} gets the Nvidia driver in the library directories of all systems, and \
             no forward compatibility, because its image cannot be read: {error}"
        );
        Contents::assumed(&driver, &mounts)
    });
    Ok(Examined {
        has_runtime: has_runtime(settings, &config, &image.config).await,
        config: image.config,
        contents,
    })
}

/// `None` for a container that gets no driver. A kill does not wait for Docker: the look then goes
/// on, to remove the container that it uses.
pub async fn examine(
    gpus: &Arc<Gpus>,
    target: &Target,
    config: &Arc<ContainerConfig>,
    image: &image::Inspected,
) -> Result<Option<Examined>, String> {
    if gpu::count(&config.resources)? == 0 {
        return Ok(None);
    }
    let failed = |error| format!("Failed to add the Nvidia driver to the image: {error}");
    let image = image.clone().map_err(failed)?;
    if image.config.declines_driver() {
        return Ok(None);
    }

    let work = look(Arc::clone(gpus), target.clone(), Arc::clone(config), image);
    let work = tokio::spawn(Job::shared().run(work));
    tokio::select! {
        examined = queues::wait(work) => Ok(Some(examined.map_err(|error| error.to_string())??)),
        () = queues::cancelled() => Err("Container destroyed while examining its image".to_owned()),
    }
}

/// Unlike `--volume`, this fails if the daemon does not see `source`. Its fields are CSV.
fn mount(source: &Path, target: &Path) -> Parameter {
    let [source, target] = [source, target].map(|path| path.to_string_lossy().replace('"', "\"\""));
    let fields = format!("type=bind,\"src={source}\",\"dst={target}\",readonly");
    parameter("mount", fields)
}

/// Blocks.
pub fn parameters(
    gpus: &Gpus,
    Target { facts, .. }: &Target,
    config: &ContainerConfig,
    image: &Examined,
    cards: &[Card],
) -> Result<Vec<Parameter>, String> {
    let of_hooks = facts.task_environment.get();
    let request = Request {
        image: &image.config,
        contents: &image.contents,
        brands: &Vec::from_iter(cards.iter().map(|card| card.brand)),
        may_use_gpus: true,
        has_runtime: image.has_runtime,
        inherits_library_path: (gpus.executors_have(LIBRARY_PATH) && !facts.command_task)
            || own_parameters(config).any(|one| one.key == "env-file")
            || of_hooks.is_some_and(|json| json.contains(LIBRARY_PATH)),
    };
    let driver = gpus.volume.files()?;
    let supply = supply::plan(request, driver).map_err(|error| error.to_string())?;

    let files = supply.files.iter();
    let mut parameters = Vec::from_iter(files.map(|(target, source)| mount(source, target)));
    if supply.directory.is_some() {
        let volume = format!("{}:{MOUNT_POINT}:ro", driver.directory.display());
        parameters.push(parameter("volume", volume));

        let variables = supply.variables.into_iter();
        let unset = variables.filter(|(name, _)| own_variable(config, name).is_none());
        parameters.extend(unset.map(|(name, value)| parameter("env", format!("{name}={value}"))));
    }
    Ok(parameters)
}
