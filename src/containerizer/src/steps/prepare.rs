//! Writes a Mesos container's runtime directory, and then prepares its isolators, so that a restarted agent finds what to clean up.

use std::path::Path;
use std::sync::Arc;

use container_core::Owner;
use proto::mesos::slave::{ContainerClass, ContainerConfig};

use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::{Container, Launch};
use crate::files::origin::Origin;
use crate::files::{checkpoint, paths, runtime_dir};
use crate::isolator::Isolators;
use crate::steps::volumes;

pub async fn run(
    agent: &Arc<Config>,
    isolators: &Isolators,
    launch: &mut Launch,
    parent: Option<Arc<Container>>,
) -> Result<(), String> {
    let prepared = volumes::prepare(agent, launch, parent).await?;

    let (id, config) = (&launch.container.id, Arc::clone(&launch.request.config));
    let directory = runtime_dir::of(&agent.runtime_dir, id);
    let is_standalone = id.parent.is_none() && launch.owner == Owner::Caller;
    let address = id.parent.is_none().then(|| agent.agent_address.clone());
    let write = move || {
        record(
            &directory,
            &config,
            is_standalone,
            address.and_then(Origin::here),
        )
    };
    blocking::run(Dependency::Local, write).await??;
    launch.isolated = isolators
        .prepare(id, &prepared.config, launch.with_secrets())
        .await?;
    Ok(volumes::complete(agent, launch, prepared).await?)
}

fn record(
    directory: &Path,
    config: &ContainerConfig,
    is_standalone: bool,
    origin: Option<Origin>,
) -> Result<(), String> {
    let _umask = crate::files::umask::Scope::private();
    std::fs::create_dir_all(directory).map_err(|error| {
        format!(
            "Failed to make the containerizer runtime directory '{}': {}",
            directory.display(),
            stout::strerror(&error)
        )
    })?;
    let path = directory.join(paths::CONFIG);
    checkpoint::write_message(&path, config).map_err(|error| {
        format!(
            "Failed to checkpoint the container config to '{}': {}",
            path.display(),
            stout::strerror(&error)
        )
    })?;
    let is_session = config.container_class() == ContainerClass::Debug;
    let files = [
        is_standalone.then(|| (paths::STANDALONE, String::new())),
        is_session.then(|| (paths::DESTROY_ON_RECOVERY, String::new())),
        origin.map(|origin| (paths::ORIGIN, origin.to_string())),
    ];
    for (name, text) in files.into_iter().flatten() {
        checkpoint::write(&directory.join(name), text.as_bytes()).map_err(|error| {
            format!(
                "Failed to checkpoint file '{name}': {}",
                stout::strerror(&error)
            )
        })?;
    }
    Ok(())
}
