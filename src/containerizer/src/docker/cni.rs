//! Docker tasks that name a CNI network. Apache Mesos ignores the name, and clusterd attaches them.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use container_core::Termination;
use proto::mesos::TaskState;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::task_status::Reason;

use super::{Target, executor};
use crate::concurrency::blocking::{self, Dependency};
use crate::files::sandbox;
use crate::isolators::network_cni::docker::DockerNetworks;
use crate::{Config, Error};

/// Requests the task's network, or warns that it runs without.
pub async fn prepare(
    agent: &Arc<Config>,
    networks: Option<Arc<DockerNetworks>>,
    target: Target,
    config: &Arc<ContainerConfig>,
) -> Result<(), Error> {
    let (agent, config) = (Arc::clone(agent), Arc::clone(config));
    let decide = move || {
        match (named(&agent, &config), agent.networks.docker, networks) {
            (Some(network), Some(true), Some(networks)) => {
                let file = networks.request(&agent, &target.id, network.info)?;
                target.facts.cni_addresses.get_or_init(|| file);
            }
            (Some(network), None, _) if !network.is_also_dockers => {
                warn(&target, &config, network.info.name())
            }
            _ => {}
        }
        Ok(())
    };
    blocking::run(Dependency::Local, decide).await?
}

/// Reads the small files of `--network_cni_config_dir`, but only for a task that names a network.
fn named<'a>(agent: &Config, config: &'a ContainerConfig) -> Option<docker::CniNetwork<'a>> {
    let container = config
        .task_info
        .as_ref()
        .and(config.container_info.as_ref())?;
    let directory = agent.networks.config_dir.as_ref()?;
    docker::cni_network(container, |name| {
        launch::cni::is_docker_network(name, directory)
    })
}

fn warn(target: &Target, config: &ContainerConfig, name: &str) {
    let text = format!(
        "The Docker task runs without the CNI network '{name}', as in Apache Mesos. Start the agent with --docker_cni=true to \
         attach such tasks, or with --docker_cni=false to silence this warning"
    );
    tracing::warn!("Container {}: {text}", target.id);
    if let Ok(mut output) = sandbox::open(Path::new(&config.directory), config.user.as_deref()) {
        let _ = writeln!(output.stderr, "Mesos: {text}");
    }
}

/// Attaches the container when it has started. Returns its termination if that fails.
pub async fn attach(
    networks: &DockerNetworks,
    Target {
        id,
        facts,
        settings,
    }: Target,
) -> Option<Termination> {
    let started = async {
        executor::started(&settings, &facts.name)
            .await
            .map(|found| found.pid)
    };
    let error = networks.attach(&id, started).await.err()?;
    let message = format!("Failed to attach the Docker container to its CNI network: {error}");
    tracing::error!("Container {id}: {message}");
    Some(Termination {
        state: Some(TaskState::TaskFailed as i32),
        reason: Some(Reason::ContainerLaunchFailed as i32),
        message: Some(message),
        ..Termination::default()
    })
}
