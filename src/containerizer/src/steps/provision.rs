//! What a Mesos container needs before its isolators: a sandbox, hooks, secrets and a root file system.

use std::path::Path;
use std::sync::Arc;

use container_core::Owner;
use proto::mesos::slave::container_config::Docker;
use proto::mesos::slave::{ContainerClass, ContainerConfig};

use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Job};
use crate::container::Launch;
use crate::container::id::log_step;
use crate::files::runtime_dir::{self, launched_with};
use crate::files::sandbox;
use crate::host::users::{self, User};
use crate::provisioner::Provisioner;
use crate::steps::{capability_notes, session_user};
use crate::{Config, hooks, secrets};

/// Looks up the user of a nested or standalone container for all later steps. They would wait on
/// threads that all containers need, and the helper would wait for the groups while its task counts
/// as running. After an error, the steps repeat the lookup, and report their own.
async fn await_user(runtime: &Path, launch: &Launch) -> Result<(), String> {
    let config = &launch.request.config;
    // A check must not queue behind the lookups of launches.
    if config.container_class() == ContainerClass::Debug {
        return Ok(());
    }

    let (runtime, parent) = (runtime.to_owned(), launch.container.id.parent.clone());
    let inherited = move || launched_with(&runtime, parent.as_deref()?)?.user;
    let user = match &config.user {
        Some(user) => Some(user.clone()),
        None => blocking::run(Dependency::Local, inherited).await?,
    };
    let Some(user) = user else { return Ok(()) };

    // The lookup changes nothing, so a kill does not wait for it.
    tokio::select! {
        biased;
        () = queues::cancelled() => Err("Container destroyed while looking up its user".to_owned()),
        found = users::look_up(user, true) => {
            found.into_iter().for_each(|user| Job::current().set_user(user));
            Ok(())
        }
    }
}

/// Adds what a nested container inherits to its configuration, and creates its sandbox.
pub async fn nested_sandbox(
    runtime: &Path,
    launch: &mut Launch,
    parent_pid: Option<i32>,
) -> Result<(), String> {
    await_user(runtime, launch).await?;

    let (runtime, id) = (runtime.to_owned(), launch.container.id.clone());
    let directory = launch
        .container
        .sandbox
        .clone()
        .ok_or("Unknown root container")?;
    let mut config = Box::new(ContainerConfig::clone(&launch.request.config));
    let complete = move || {
        let parent = id.parent.as_deref();
        let parent_user = parent.and_then(|parent| launched_with(&runtime, parent)?.user);
        if config.user.is_none() {
            config.user.clone_from(&parent_user);
        }
        let is_session = config.container_class() == ContainerClass::Debug;
        if let Some(name) = config.user.as_deref().filter(|_| is_session)
            && let Some(found) = session_user::find(name, parent_user.as_deref(), parent_pid)
        {
            Job::current().set_user(User::with_groups(name, found));
        }

        config.executor_info =
            launched_with(&runtime, id.root()).and_then(|root| root.executor_info);
        sandbox::make(&directory, config.user.as_deref()).map_err(|error| {
            format!(
                "Failed to create nested sandbox '{}': {error}",
                directory.display()
            )
        })?;
        config.directory = directory.to_string_lossy().into_owned();
        runtime_dir::forget_earlier_use(&runtime_dir::of(&runtime, &id))?;
        Ok::<_, String>(Arc::<ContainerConfig>::from(config))
    };
    launch.request.config = blocking::run(Dependency::Local, complete).await??;
    Ok(())
}

pub async fn run(
    agent: &Config,
    provisioner: &Provisioner,
    launch: &mut Launch,
) -> Result<(), String> {
    let id = launch.container.id.clone();
    log_step!(id, container = %id, "Starting container {id}");
    if launch.owner == Owner::Agent {
        let request = &mut launch.request;
        hooks::launch::before(
            &agent.modules.hooks,
            None,
            &request.config,
            &mut request.environment,
        )
        .await?;
    } else if id.parent.is_none() {
        await_user(&agent.runtime_dir, launch).await?;
    }
    launch.resolved = secrets::resolve(agent, &id, &launch.request.config, false)
        .await?
        .map(Arc::from);
    root_file_system(agent, provisioner, launch).await?;
    agent
        .logger
        .consult(&id, &launch.container.logging, &launch.request.config)
        .await;
    Ok(())
}

/// Does nothing for a container without an image.
async fn root_file_system(
    agent: &Config,
    provisioner: &Provisioner,
    launch: &mut Launch,
) -> Result<(), String> {
    let info = launch
        .with_secrets()
        .container_info
        .as_ref()
        .and_then(|info| info.mesos.as_ref());
    let Some(image) = info.and_then(|info| info.image.as_ref()) else {
        return Ok(());
    };
    let provisioned = tokio::select! {
        provisioned = provisioner.provision(&launch.container.id, image) => provisioned?,
        () = queues::cancelled() => {
            let name = image.docker.as_ref().map_or("", |docker| &docker.name);
            return Err(crate::provisioner::interrupted(&format!("image '{name}'")));
        }
    };
    let text = |path: &Path| path.to_string_lossy().into_owned();
    for config in launch
        .resolved
        .iter_mut()
        .chain([&mut launch.request.config])
    {
        let config = Arc::make_mut(config);
        config.rootfs = Some(text(&provisioned.rootfs));
        config.ephemeral_volumes = provisioned
            .ephemeral_volumes
            .iter()
            .map(|path| text(path))
            .collect();
        config.docker = Some(Docker {
            manifest: Some(provisioned.manifest.clone()),
        });
    }

    if capability_notes::may_matter(agent, &launch.request.config) {
        // They serve only messages, so a failed search fails no launch.
        let programs = provisioner.programs_with_capabilities(&provisioned).await;
        launch.programs = programs.unwrap_or_default();
    }
    Ok(())
}
