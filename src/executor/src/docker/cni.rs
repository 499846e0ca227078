//! Holds TASK_RUNNING and the checks back until the agent has attached the container to its CNI network.
//!
//! The agent reports the addresses in a file, which works across its restarts. If a plugin fails, it destroys the container.

use std::time::Duration;

use docker::Container;
use proto::mesos::ContainerInfo;

use super::flags::ContainerFlags;

/// How often the file is looked for.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Replaces Docker's addresses by those in the file, if it has any. Returns whether the file exists yet.
pub fn take_addresses(file: &str, container: &mut Container) -> bool {
    let Ok(text) = std::fs::read_to_string(file) else {
        return false;
    };
    if !text.is_empty() {
        let find = |is_ipv6| text.lines().find(|line| line.contains(':') == is_ipv6);
        container.addresses = [false, true].map(|is_ipv6| find(is_ipv6).map(str::to_owned));
    }
    true
}

/// An agent of clusterd expects its executor to run the plugins. The task must not start without its network.
pub fn check_agent(flags: &ContainerFlags, container: &ContainerInfo) -> Result<(), String> {
    let (Some(_), Some(directories)) = (
        &flags.network_cni_plugins_dir,
        &flags.network_cni_config_dir,
    ) else {
        return Ok(());
    };
    match docker::cni_network(container, |name| {
        launch::cni::is_docker_network(name, directories)
    }) {
        Some(network) if !network.is_also_dockers => Err(format!(
            "The Docker task needs the CNI network '{}', but clusterd's agent still runs after its package was replaced. \
             Restart the agent with --docker_cni=true, or add \"ignoredByDockerTasks\": true to the network's configuration",
            network.info.name()
        )),
        _ => Ok(()),
    }
}
