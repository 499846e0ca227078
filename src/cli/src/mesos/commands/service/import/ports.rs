//! An app's ports: `portDefinitions` on the agent's network, and `portMappings` on any other.

use std::collections::BTreeSet;

use serde_json::Value;

use super::container::Network;
use super::draft::Draft;
use super::fields::{self, Fields, Invalid};

/// An imported port. The number 0 stands for one that is chosen at the launch.
#[derive(Clone, Default)]
pub struct Port {
    /// Its place in Marathon's list.
    pub index: usize,
    pub host: u32,
    pub container: u32,
    pub is_tcp: bool,
    /// The app declares it for UDP alone. A port of the agent can still have a TCP check.
    pub is_only_udp: bool,
    /// On which marathon-lb listens for it.
    pub service_port: u32,
    /// The protocol of the health check that marathon-lb finds for it.
    pub check: Option<String>,
    /// The value of a route's `port` that leads to it.
    pub choice: Value,
}

/// `holders` are the objects that can have `portMappings`.
pub fn convert(
    app: &mut Fields,
    holders: [&mut Fields; 2],
    network: Network,
    draft: &mut Draft,
) -> Result<Vec<Port>, Invalid> {
    let mut only_udp = Vec::new();
    let defined = definitions(app, &mut only_udp, draft)?;
    let is_required = app.switch("requirePorts")?.unwrap_or(false);

    let has_mappings = holders.iter().any(|holder| holder.has("portMappings"));
    let mut mappings = Vec::new();
    for holder in holders {
        mappings.extend(holder.objects("portMappings")?);
    }

    if network == Network::Host {
        if !mappings.is_empty() {
            draft.warn("as in Marathon, portMappings have no effect on the agent's network");
        }
        // Marathon gives one port to an app that does not mention any.
        let numbers = defined.unwrap_or_else(|| vec![0]);
        let mut ports = on_host(&numbers, is_required, draft);
        for port in &mut ports {
            port.is_only_udp = only_udp.contains(&port.index);
        }
        Ok(ports)
    } else {
        if !has_mappings && network == Network::Bridge {
            mappings.push(Fields::default());
        }
        let numbers = defined.unwrap_or_default();
        if numbers.len() > mappings.len() {
            draft.lose("portDefinitions", "there are more than portMappings");
        }
        mapped(mappings, &numbers, network, draft)
    }
}

/// Only service discovery reads it, so it is no loss.
fn warn_of_name(port: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    if let Some(name) = port.text("name")?.filter(|name| name != "default") {
        draft.warn(format!("the port '{name}' loses its name"));
    }
    Ok(())
}

/// `only_udp` gets the places of the ports without TCP.
fn definitions(
    app: &mut Fields,
    only_udp: &mut Vec<usize>,
    draft: &mut Draft,
) -> Result<Option<Vec<u32>>, Invalid> {
    // Marathon 1.4 and earlier report the same numbers in both fields.
    let plain = app.list("ports", "port numbers", fields::count)?;
    if !app.has("portDefinitions") {
        return Ok(plain);
    }

    let mut numbers = Vec::new();
    for mut definition in app.objects("portDefinitions")? {
        let (is_tcp, _) = protocols(&mut definition)?;
        if !is_tcp {
            only_udp.push(numbers.len());
        }
        numbers.push(definition.count("port")?.unwrap_or(0));
        warn_of_name(&mut definition, draft)?;
        draft.report_unread(&definition);
    }
    if plain.is_some_and(|plain| !plain.is_empty() && plain != numbers) {
        draft.lose("ports", "they differ from portDefinitions");
    }
    Ok(Some(numbers))
}

fn on_host(numbers: &[u32], is_required: bool, draft: &mut Draft) -> Vec<Port> {
    let ports = numbers.iter().enumerate().map(|(index, service_port)| {
        let number = if is_required { *service_port } else { 0 };
        own_port(index, index, number, *service_port)
    });
    let ports: Vec<_> = ports.collect();
    set_own_ports(&ports, draft);
    ports
}

/// The task listens on the agent's number.
fn own_port(index: usize, position: usize, number: u32, service_port: u32) -> Port {
    Port {
        index,
        host: number,
        container: number,
        is_tcp: true,
        service_port,
        choice: position.into(),
        ..Port::default()
    }
}

fn set_own_ports(ports: &[Port], draft: &mut Draft) {
    let Some((first, others)) = ports.split_first() else {
        return;
    };
    match first.host {
        0 => draft.set("port", true),
        number => draft.set("port", number),
    }
    let extra = others.iter().map(|port| match port.host {
        0 => Value::from("any"),
        number => Value::from(number),
    });
    draft.set("extra-port", extra.collect::<Vec<_>>());
}

/// Marathon 1.4 and earlier can have the service ports in `defined`.
fn mapped(
    mappings: Vec<Fields>,
    defined: &[u32],
    network: Network,
    draft: &mut Draft,
) -> Result<Vec<Port>, Invalid> {
    let mut ports = Vec::new();
    let mut published = Vec::new();
    // A mapping's second protocol goes last, so that `$PORT1` remains the second mapping.
    let mut also_udp = Vec::new();

    for (index, mut mapping) in mappings.into_iter().enumerate() {
        let host = mapping.count("hostPort")?;
        let container = mapping.count("containerPort")?.unwrap_or(0);
        let (is_tcp, is_udp) = protocols(&mut mapping)?;
        warn_of_name(&mut mapping, draft)?;
        let service_port = mapping.count("servicePort")?.filter(|number| *number > 0);
        let service_port = service_port.or(defined.get(index).copied()).unwrap_or(0);
        draft.report_unread(&mapping);

        let Some(host) = host.or((network == Network::Bridge).then_some(0)) else {
            draft.lose(
                &mapping.path,
                "a port without a hostPort cannot be declared",
            );
            continue;
        };
        // A service's own ports come first in `$PORT0`, `$PORT1` and so on.
        if container == 0 && published.is_empty() && !is_udp {
            ports.push(own_port(index, ports.len(), host, service_port));
            continue;
        }

        let container = if container == 0 { host } else { container };
        let numbers = match (host, container) {
            (0, 0) => "any".to_owned(),
            (0, _) => container.to_string(),
            _ => format!("{host}:{container}"),
        };
        let choice = match container {
            0 => count_agent_ports(&ports).into(),
            _ => format!("{container}/tcp").into(),
        };
        match (is_tcp, is_udp, host) {
            (true, true, 0) => draft.lose(&mapping.path, "TCP and UDP share only a fixed hostPort"),
            (true, true, _) => also_udp.push(format!("{numbers}/udp")),
            _ => {}
        }
        published.push(numbers + if is_tcp { "" } else { "/udp" });
        ports.push(Port {
            index,
            host,
            container,
            is_tcp,
            is_only_udp: !is_tcp,
            service_port,
            check: None,
            choice,
        });
    }

    set_own_ports(&ports[..ports.len() - published.len()], draft);
    draft.set("publish", [published, also_udp].concat());
    Ok(ports)
}

/// The proxy counts a number once, even if TCP and UDP each have a mapping for it.
fn count_agent_ports(ports: &[Port]) -> usize {
    let (free, fixed): (Vec<_>, Vec<_>) = ports.iter().partition(|port| port.host == 0);
    free.len() + BTreeSet::from_iter(fixed.iter().map(|port| port.host)).len()
}

/// Whether the port has TCP, and whether it has UDP.
fn protocols(port: &mut Fields) -> Result<(bool, bool), Invalid> {
    match port.constant("protocol")?.as_deref() {
        None | Some("TCP") => Ok((true, false)),
        Some("UDP") => Ok((false, true)),
        Some("TCP,UDP" | "UDP,TCP") => Ok((true, true)),
        Some(_) => Err(Invalid(format!(
            "'{}.protocol' must be tcp, udp or udp,tcp",
            port.path
        ))),
    }
}
