//! `--docker_unprivileged`: a container of a user other than root runs as that user, and gets nothing from docker that
//! would make it root on the host.

use proto::mesos::slave::ContainerConfig;
use proto::mesos::{ContainerInfo, Volume};

use super::Settings;
use crate::files::sandbox;

/// Options of `docker run` that reach nothing outside of the container.
const HARMLESS: [&str; 19] = [
    "add-host",
    "cap-drop",
    "dns",
    "dns-opt",
    "dns-option",
    "dns-search",
    "entrypoint",
    "expose",
    "hostname",
    "init",
    "label",
    "no-healthcheck",
    "read-only",
    "rm",
    "shm-size",
    "stop-signal",
    "stop-timeout",
    "workdir",
    stout::mesos_run::SECRETS_GUARD,
];

/// `uid:gid` for a container that is restricted; an error if it asks for more.
pub fn user(settings: &Settings, config: &ContainerConfig) -> Result<Option<String>, String> {
    let Some(name) = config.user.as_deref().filter(|_| settings.unprivileged) else {
        return Ok(None);
    };
    let (uid, gid) = sandbox::ids(name).map_err(|_| format!("No such user '{name}'"))?;
    if uid == 0 {
        return Ok(None);
    }
    let of_task = config
        .task_info
        .as_ref()
        .and_then(|task| task.container.as_ref());
    match of_task
        .into_iter()
        .chain(&config.container_info)
        .find_map(privilege)
    {
        Some(what) => Err(format!(
            "User '{name}' may not use {what}: the agent runs with --docker_unprivileged"
        )),
        None => Ok(Some(format!("{uid}:{gid}"))),
    }
}

/// A relative one counts, too: docker follows links in the sandbox.
fn host_path(volume: &Volume) -> Option<&String> {
    let name = volume
        .source
        .as_ref()
        .and_then(|source| source.docker_volume.as_ref())
        .map(|volume| &volume.name);
    volume
        .host_path
        .as_ref()
        .or(name
            .filter(|name| name.is_empty() || name.starts_with('.') || name.contains(['/', ':'])))
}

fn privilege(container: &ContainerInfo) -> Option<String> {
    let docker = container.docker.as_ref()?;
    if docker.privileged() {
        return Some("a privileged container".to_owned());
    }
    if docker.image.starts_with('-') {
        return Some(format!("the option '{}' as an image", docker.image));
    }
    if let Some(parameter) = docker
        .parameters
        .iter()
        .find(|one| !HARMLESS.contains(&one.key.as_str()))
    {
        return Some(format!("the docker parameter '{}'", parameter.key));
    }
    if let Some(network) = container
        .network_infos
        .iter()
        .find(|info| info.name().contains(':'))
    {
        return Some(format!("the network '{}'", network.name()));
    }
    container
        .volumes
        .iter()
        .find_map(host_path)
        .map(|path| format!("the host path '{path}'"))
}
