//! What `docker inspect` says about a container, and how containers of Mesos are named.

use proto::json::{self, Value};

/// In front of the id of a Mesos container.
const PREFIX: &str = "mesos-";

/// The name that docker knows a container of Mesos by.
pub fn container_name(id: &str) -> String {
    format!("{PREFIX}{id}")
}

/// The Mesos container that a docker container is, if it is one: releases 0.23 to 1.3 put the agent's id in between.
pub fn container_id(name: &str) -> Option<&str> {
    let name = name.trim_start_matches('/').strip_prefix(PREFIX)?;
    let parts: Vec<&str> = name.split('.').collect();
    let id = match parts.as_slice() {
        [id] | [_, id] | [_, id, _] => *id,
        _ => return None,
    };
    is_uuid(id).then_some(id)
}

fn is_uuid(text: &str) -> bool {
    let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
    let lengths: Vec<usize> = text.split('-').map(str::len).collect();
    lengths == [8, 4, 4, 4, 12] && text.split('-').all(digits)
}

/// A container, as docker sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Container {
    /// Its first process, unless it has ended.
    pub pid: Option<i32>,
    /// Whether it ever ran.
    pub started: bool,
    /// Its addresses in the network that it was put in: of version 4, and of version 6.
    pub addresses: [Option<String>; 2],
}

pub(crate) fn member<'a>(value: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(value, |value, name| match value {
        Value::Object(members) => members.get(*name),
        _ => None,
    })
}

/// A text that says something.
pub(crate) fn text(value: &Value, path: &[&str]) -> Option<String> {
    match member(value, path) {
        Some(Value::String(text)) if !text.is_empty() => Some(text.clone()),
        _ => None,
    }
}

/// The signal that `docker stop` sends first, from the output of [`crate::Docker::inspect`]: a name or a number.
pub fn stop_signal(output: &str) -> Option<String> {
    let Ok(Value::Array(found)) = json::parse_value(output.as_bytes()) else { return None };
    text(found.first()?, &["Config", "StopSignal"])
}

/// Whether Docker itself checks the container's health, from the output of [`crate::Docker::inspect`].
pub fn has_own_health_check(output: &str) -> bool {
    let Ok(Value::Array(found)) = json::parse_value(output.as_bytes()) else { return false };
    let test = found.first().and_then(|one| member(one, &["Config", "Healthcheck", "Test"]));
    let Some(Value::Array(words)) = test else { return false };
    matches!(words.first(), Some(Value::String(kind)) if kind != "NONE")
}

/// Whether the container has the host's network, from the output of [`crate::Docker::inspect`].
pub fn is_on_host_network(output: &str) -> bool {
    let Ok(Value::Array(found)) = json::parse_value(output.as_bytes()) else { return false };
    found.first().and_then(|container| text(container, &["HostConfig", "NetworkMode"])).is_some_and(|mode| mode == "host")
}

/// The container's IPv4 addresses, each with its gateway, from the output of [`crate::Docker::inspect`].
pub fn endpoints(output: &str) -> Vec<(std::net::Ipv4Addr, std::net::Ipv4Addr)> {
    let Ok(Value::Array(found)) = json::parse_value(output.as_bytes()) else { return Vec::new() };
    let networks = found.first().and_then(|container| member(container, &["NetworkSettings", "Networks"]));
    let Some(Value::Object(networks)) = networks else { return Vec::new() };

    let address = |network: &Value, field: &str| text(network, &[field])?.parse::<std::net::Ipv4Addr>().ok();
    networks.values().filter_map(|one| address(one, "IPAddress").zip(address(one, "Gateway"))).collect()
}

impl Container {
    /// Reads the output of [`crate::Docker::inspect`].
    pub fn parse(output: &str) -> Result<Container, String> {
        let parsed = stout::flags::json::parse_secret(output).map_err(|error| format!("Failed to parse JSON: {error}"))?;
        let container = match &parsed {
            Value::Array(found) if found.len() == 1 => &found[0],
            _ => return Err("Failed to find container".to_owned()),
        };
        let Some(Value::Number(pid)) = member(container, &["State", "Pid"]) else {
            return Err("Unable to find Pid in State".to_owned());
        };
        let started = text(container, &["State", "StartedAt"]).ok_or("Unable to find StartedAt in State")?;
        let mode = text(container, &["HostConfig", "NetworkMode"]).unwrap_or_default();
        // The mode may be `default`, or the id of a network.
        let mode = match member(container, &["NetworkSettings", "Networks"]) {
            Some(Value::Object(networks)) if !networks.contains_key(&mode) => networks.keys().next().cloned().unwrap_or(mode),
            _ => mode,
        };
        let address = |field| text(container, &["NetworkSettings", "Networks", &mode, field]);
        // Where docker before 1.9 has it.
        let old = || text(container, &["NetworkSettings", "IPAddress"]);
        let known = member(container, &["NetworkSettings", "Networks", &mode]).is_some();
        Ok(Container {
            pid: i32::try_from(pid.as_i64()).ok().filter(|pid| *pid > 0),
            started: started != "0001-01-01T00:00:00Z",
            addresses: [if known { address("IPAddress") } else { old() }, address("GlobalIPv6Address")],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0123abcd-0123-4567-89ab-0123456789ab";

    // upstream: DockerContainerizerTest.ROOT_DOCKER_SkipRecoverNonDocker
    #[test]
    fn containers_of_all_releases_are_known_by_their_names_and_no_others() {
        assert_eq!(container_id(&container_name(ID)), Some(ID));
        assert_eq!(container_id(&format!("/mesos-{ID}")), Some(ID));
        assert_eq!(container_id(&format!("mesos-12-S0.{ID}")), Some(ID));
        assert_eq!(container_id(&format!("mesos-12-S0.{ID}.executor")), Some(ID));
        assert_eq!(container_id("mesos-dns"), None);
        assert_eq!(container_id(ID), None);
    }

    fn inspected(pid: i32, started: &str, mode: &str, settings: &str) -> Result<Container, String> {
        Container::parse(&format!(
            r#"[{{"Id":"1","Name":"/c","State":{{"Pid":{pid},"StartedAt":"{started}"}},
                "HostConfig":{{"NetworkMode":"{mode}"}},"NetworkSettings":{settings}}}]"#
        ))
    }

    // upstream: DockerImageTest.ParseInspectonImage
    #[test]
    fn the_address_is_that_in_the_containers_own_network() {
        let networks = r#"{"IPAddress":"1.1.1.1","Networks":{"my.net":{"IPAddress":"10.0.0.2","GlobalIPv6Address":"fd::2"},
            "bridge":{"IPAddress":"172.17.0.2","GlobalIPv6Address":""}}}"#;
        let found = |mode| inspected(7, "2020-01-01T00:00:00Z", mode, networks).unwrap();
        assert_eq!(found("my.net").addresses, [Some("10.0.0.2".to_owned()), Some("fd::2".to_owned())]);
        assert_eq!(found("bridge").addresses, [Some("172.17.0.2".to_owned()), None]);
        assert_eq!((found("bridge").pid, found("bridge").started), (Some(7), true));
        let old = inspected(7, "2020-01-01T00:00:00Z", "bridge", r#"{"IPAddress":"1.1.1.1"}"#).unwrap();
        assert_eq!(old.addresses, [Some("1.1.1.1".to_owned()), None]);
    }

    #[test]
    fn a_container_that_never_ran_has_not_started() {
        let created = inspected(0, "0001-01-01T00:00:00Z", "host", "{}").unwrap();
        assert_eq!((created.pid, created.started), (None, false));
        assert_eq!(Container::parse("[]").unwrap_err(), "Failed to find container");
        assert!(Container::parse("[").unwrap_err().starts_with("Failed to parse JSON: "));
    }
}
