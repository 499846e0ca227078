//! A task's `ContainerInfo`: its image, network, published ports and volumes.

use proto::mesos::v1::container_info::docker_info::{self, Network};
use proto::mesos::v1::container_info::{DockerInfo, MesosInfo, Type};
use proto::mesos::v1::volume::source::{self, HostPath, SandboxPath, sandbox_path};
use proto::mesos::v1::{
    ContainerInfo, Image, NetworkInfo, Parameter, Volume, image, network_info, volume,
};

use super::allocation::{Mapping, sandbox_name};
use crate::definition::{Containerizer, Definition, Mount, Source};
use crate::pulls::ImageSource;

/// The Docker label and the variable by which log collectors know a task, as under Marathon.
pub const TASK_ID: &str = "MESOS_TASK_ID";

/// `None` if the task needs nothing of its container.
pub fn info(
    definition: &Definition,
    task_id: &str,
    ports: &[Mapping],
    source: &ImageSource,
) -> Option<ContainerInfo> {
    let asks_registry = *source == ImageSource::Registry;
    let mut info = match definition.containerizer {
        Containerizer::Docker => for_docker(definition, task_id, ports, asks_registry),
        Containerizer::Mesos => for_mesos(definition, ports, asks_registry),
    };

    // Agents mount in this order, and a later directory would hide a volume below it.
    let mut mounts: Vec<_> = definition.volume.iter().collect();
    mounts.sort();
    info.volumes = mounts
        .into_iter()
        .filter_map(|mount| volume_of(mount, definition.containerizer))
        .collect();
    let files = definition.config_file.iter().enumerate();
    for (position, file) in files.filter(|(_, file)| !file.is_in_sandbox()) {
        let name = file.sandbox_name(position);
        let source = (name.clone(), in_sandbox(name));
        let volume = mounted(
            source,
            &file.path,
            volume::Mode::Ro,
            definition.containerizer,
        );
        info.volumes.push(volume);
    }

    let is_needed =
        definition.image.is_some() || definition.network().is_some() || !info.volumes.is_empty();
    is_needed.then_some(info)
}

fn for_mesos(definition: &Definition, ports: &[Mapping], asks_registry: bool) -> ContainerInfo {
    let image = definition.image.clone().map(|name| Image {
        r#type: image::Type::Docker.into(),
        docker: Some(image::Docker {
            name,
            ..Default::default()
        }),
        cached: asks_registry.then_some(false),
        ..Image::default()
    });

    let port_mappings = ports.iter().map(|mapping| network_info::PortMapping {
        host_port: mapping.host,
        container_port: mapping.container,
        protocol: Some(mapping.protocol.name().to_owned()),
    });
    let network = definition.network().map(|name| NetworkInfo {
        port_mappings: port_mappings.collect(),
        ..named_network(name)
    });

    ContainerInfo {
        r#type: Type::Mesos.into(),
        mesos: image.map(|image| MesosInfo { image: Some(image) }),
        network_infos: Vec::from_iter(network),
        ..ContainerInfo::default()
    }
}

fn for_docker(
    definition: &Definition,
    task_id: &str,
    ports: &[Mapping],
    asks_registry: bool,
) -> ContainerInfo {
    let (network, network_info) = match definition.network() {
        None => (Network::Host, None),
        Some("bridge") => (Network::Bridge, None),
        Some("none") => (Network::None, None),
        Some(name) => (Network::User, Some(named_network(name))),
    };

    let published = ports.iter().filter(|_| network != Network::Host);
    let port_mappings = published.map(|mapping| docker_info::PortMapping {
        host_port: mapping.host,
        container_port: mapping.container,
        protocol: Some(mapping.protocol.name().to_owned()),
    });

    ContainerInfo {
        r#type: Type::Docker.into(),
        docker: Some(DockerInfo {
            image: definition.image.clone().unwrap_or_default(),
            network: Some(network.into()),
            port_mappings: port_mappings.collect(),
            parameters: parameters(definition, task_id),
            privileged: definition.privileged.then_some(true),
            force_pull_image: asks_registry.then_some(true),
            ..DockerInfo::default()
        }),
        network_infos: Vec::from_iter(network_info),
        ..ContainerInfo::default()
    }
}

fn parameters(definition: &Definition, task_id: &str) -> Vec<Parameter> {
    let task_label = format!("{TASK_ID}={task_id}");
    let service_label = format!("{}={}", outcomes::service::LABEL, definition.name);
    let has_secrets = !definition.env_secret.is_empty();
    let own = [
        // Docker ignores the framework's user, and would pass the program to the entrypoint.
        ("user", definition.docker_user()),
        ("entrypoint", definition.program()),
        (
            stout::mesos_run::SECRETS_GUARD,
            has_secrets.then_some("true"),
        ),
        ("label", Some(&task_label)),
        ("label", definition.replicas.and(Some(&service_label))),
    ];
    let own = own
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)));
    let passed = definition.docker_option.iter();
    let all = own.chain(passed.map(|option| (&*option.name, &*option.value)));
    let parameters = all.map(|(key, value)| Parameter {
        key: key.to_owned(),
        value: value.to_owned(),
    });
    parameters.collect()
}

fn named_network(name: &str) -> NetworkInfo {
    NetworkInfo {
        name: Some(name.to_owned()),
        ..NetworkInfo::default()
    }
}

/// `None` for a persistent volume that the task uses in its sandbox.
///
/// Each containerizer gets the form that it cannot skip. Docker ignores a `source` of these types.
/// The isolator `filesystem/shared` refuses one, but would turn a `host_path` into a new directory.
fn volume_of(mount: &Mount, containerizer: Containerizer) -> Option<Volume> {
    let source = match &mount.source {
        Source::Persistent(_) if mount.is_in_sandbox() => return None,
        Source::Persistent(id) => {
            let name = sandbox_name(mount, id);
            (name.clone(), in_sandbox(name))
        }
        Source::Host(path) => (path.clone(), on_host(path.clone())),
    };

    let mode = match mount.is_read_only {
        true => volume::Mode::Ro,
        false => volume::Mode::Rw,
    };
    Some(mounted(source, &mount.path, mode, containerizer))
}

/// The source has Docker's form, and that of the Mesos containerizer.
fn mounted(
    (path, source): (String, volume::Source),
    target: &str,
    mode: volume::Mode,
    containerizer: Containerizer,
) -> Volume {
    let mut volume = Volume {
        container_path: target.to_owned(),
        mode: mode.into(),
        ..Volume::default()
    };
    match containerizer {
        Containerizer::Docker => volume.host_path = Some(path),
        Containerizer::Mesos => volume.source = Some(source),
    }
    volume
}

fn in_sandbox(path: String) -> volume::Source {
    volume::Source {
        r#type: Some(source::Type::SandboxPath.into()),
        sandbox_path: Some(SandboxPath {
            r#type: Some(sandbox_path::Type::Self_.into()),
            path,
        }),
        ..volume::Source::default()
    }
}

fn on_host(path: String) -> volume::Source {
    volume::Source {
        r#type: Some(source::Type::HostPath.into()),
        host_path: Some(HostPath {
            path,
            mount_propagation: None,
        }),
        ..volume::Source::default()
    }
}
