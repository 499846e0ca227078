//! The network of a container: which one, its ports, its name and who resolves names for it.

use proto::mesos::container_info::DockerInfo;
use proto::mesos::container_info::docker_info::{Network, PortMapping};
use proto::mesos::internal::container_dns_info::docker_info::{Dns, NetworkMode};
use proto::mesos::{ContainerInfo, NetworkInfo, Parameter, network_info};
use resources::Resources;

use super::Run;
use crate::Container;

/// Such a parameter takes the place of the task's `network`: docker refuses a second one.
pub(super) fn is_network(parameter: &Parameter) -> bool {
    matches!(parameter.key.as_str(), "net" | "network")
}

/// The network that Docker puts the container on.
pub(crate) fn joined<'a>(container: &'a ContainerInfo, docker: &'a DockerInfo) -> Result<&'a str, String> {
    docker.parameters.iter().rfind(|one| is_network(one)).map_or_else(|| name(container, docker.network()), |one| Ok(&one.value))
}

/// The error is upstream's text.
pub(super) fn arguments(run: &Run<'_>, docker: &DockerInfo) -> Result<Vec<String>, String> {
    let declared = name(run.container, docker.network());
    let network = joined(run.container, docker)?;
    let mut arguments = vec!["--net".to_owned(), network.to_owned()];
    let mut add = |name: &str, value: &str| arguments.extend([name.to_owned(), value.to_owned()]);
    if let Some(dns) = dns(run, docker, network) {
        dns.nameservers.iter().for_each(|one| add("--dns", one));
        dns.search.iter().for_each(|one| add("--dns-search", one));
        dns.options.iter().for_each(|one| add("--dns-opt", one));
    }
    // What the declared network allows stays allowed: docker ignores ports that it cannot publish.
    let network = if matches!(network, "host" | "none") { declared.unwrap_or(network) } else { network };
    if let Some(hostname) = &run.container.hostname {
        if network == "host" {
            return Err("Unable to set hostname with host network mode".to_owned());
        }
        add("--hostname", hostname);
    }
    for mapping in &docker.port_mappings {
        add("-p", &published(run, network, mapping)?);
    }
    Ok(arguments)
}

fn name(container: &ContainerInfo, network: Network) -> Result<&str, String> {
    Ok(match network {
        Network::Host => "host",
        Network::Bridge => "bridge",
        Network::None => "none",
        Network::User => match container.network_infos.as_slice() {
            [] => return Err("No network info found in container info".to_owned()),
            [info] => info.name.as_deref().ok_or("No network name found in network info")?,
            _ => return Err("Only a single network can be defined in Docker run".to_owned()),
        },
    })
}

/// A port must be among the resources to be published.
fn published(run: &Run<'_>, network: &str, mapping: &PortMapping) -> Result<String, String> {
    if matches!(network, "host" | "none") {
        return Err("Port mappings are only supported for bridge and user-defined networks".to_owned());
    }
    if run.resources.is_empty() {
        return Err("Port mappings require resources".to_owned());
    }
    let ports = Resources::from_proto(run.resources).ports().ok_or("Port mappings require port resources")?;
    let port = u64::from(mapping.host_port);
    if !ports.iter().any(|range| (range.begin..=range.end).contains(&port)) {
        return Err(format!("Port [{port}] not included in resources"));
    }
    let protocol = mapping.protocol.as_ref().map(|protocol| format!("/{}", protocol.to_ascii_lowercase()));
    Ok(format!("{port}:{}{}", mapping.container_port, protocol.unwrap_or_default()))
}

/// What the agent's operator wants for this network, unless the task says something itself.
fn dns<'a>(run: &Run<'a>, docker: &DockerInfo, network: &str) -> Option<&'a Dns> {
    let own = |key: &str| matches!(key, "dns" | "dns-search" | "dns-opt" | "dns-option");
    if docker.parameters.iter().any(|parameter| own(&parameter.key)) {
        return None;
    }
    let mode = match (docker.parameters.iter().any(is_network), docker.network(), network) {
        (false, Network::User, _) => NetworkMode::User,
        (_, _, "bridge" | "default") => NetworkMode::Bridge,
        (_, _, "host" | "none") => return None,
        _ if network.starts_with("container:") => return None,
        _ => NetworkMode::User,
    };
    let of_mode = || run.dns.iter().flat_map(|dns| &dns.docker).filter(|info| info.network_mode() == mode);
    let found = match mode {
        NetworkMode::User => {
            let named = of_mode().find(|info| info.network_name.as_deref() == Some(network));
            named.or_else(|| of_mode().find(|info| info.network_name.is_none()))
        }
        _ => of_mode().next(),
    };
    found.map(|info| &info.dns)
}

/// What the status of a task says about its network: what the task asked for, with the addresses that it got.
pub fn networks_of_status(asked: &ContainerInfo, container: &Container) -> Option<NetworkInfo> {
    let [v4, v6] = &container.addresses;
    if v4.is_none() && v6.is_none() {
        return None;
    }
    let address = |address: &String, protocol: Option<network_info::Protocol>| network_info::IpAddress {
        ip_address: Some(address.clone()),
        protocol: protocol.map(|protocol| protocol as i32),
    };
    let v4 = v4.iter().map(|one| address(one, None));
    let v6 = v6.iter().map(|one| address(one, Some(network_info::Protocol::IPv6)));
    let asked = asked.network_infos.first().cloned().unwrap_or_default();
    Some(NetworkInfo { ip_addresses: v4.chain(v6).collect(), ..asked })
}
