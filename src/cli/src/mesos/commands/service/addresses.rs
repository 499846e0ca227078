//! Where clients reach the healthy replicas of a service.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};

use outcomes::Condition;
use outcomes::service::PORT_ORDER_LABEL;
use serde::Serialize;
use serde_json::Value;

use crate::mesos::model::{Agent, Label, Task};

#[derive(Serialize)]
pub struct Address<'a> {
    task_id: &'a str,
    hostname: &'a str,
    /// The address with which the agent has registered.
    ip: Option<IpAddr>,
    /// The agent's port that is `$PORT`, or else the first that it publishes or holds.
    port: Option<u16>,
    /// The agent's ports that the task holds.
    ports: Vec<u16>,
    /// The agent's port for each port of the container, such as `80/tcp`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    published: BTreeMap<String, u64>,
}

/// One for each task that counts as healthy, in an order that changes only with the tasks.
pub fn of_healthy<'a>(tasks: &[&'a Task], agents: &'a [Agent]) -> Vec<Address<'a>> {
    let connected: HashMap<_, _> = agents
        .iter()
        .filter(|agent| !agent.pid.is_empty() && !agent.is_away())
        .map(|agent| (&agent.id, agent))
        .collect();

    let mut addresses: Vec<_> = tasks
        .iter()
        .filter(|task| task.observation().condition() == Condition::Healthy)
        .filter_map(|task| Some(Address::new(task, connected.get(&task.slave_id)?)))
        .collect();
    addresses.sort_by_key(|address| (address.hostname, address.ports.first().copied()));
    addresses
}

/// Each host name with its replica's main port.
pub fn text(addresses: &[Address<'_>]) -> String {
    let with_port = |one: &Address<'_>| Some(format!("{}:{}", one.hostname, one.port?));
    let parts: Vec<_> = addresses.iter().filter_map(with_port).collect();
    parts.join(", ")
}

impl<'a> Address<'a> {
    fn new(task: &'a Task, agent: &'a Agent) -> Self {
        // An agent can declare ranges beyond the last port.
        let ranges = task.resources.port_ranges().into_iter();
        let mut ports: Vec<_> = ranges
            .flat_map(|(first, last)| (first..=last).map_while(|port| port.try_into().ok()))
            .collect();
        ports.sort_unstable();

        let socket: Option<SocketAddr> = agent.address().parse().ok();
        let mappings = mappings(&task.container.value());
        Self {
            task_id: &task.id,
            hostname: &agent.hostname,
            ip: socket.map(|socket| socket.ip()),
            port: main_port(task, &ports, &mappings),
            ports,
            published: mappings.into_iter().collect(),
        }
    }
}

/// A task's resources do not keep the order of its ports.
fn main_port(task: &Task, held: &[u16], mappings: &[(String, u64)]) -> Option<u16> {
    let mut labels = task.labels.iter().map(Label::pair);
    let order = labels.find(|(key, _)| *key == PORT_ORDER_LABEL);
    let labeled = order.and_then(|(_, numbers)| numbers.split(',').next()?.parse().ok());

    let published = mappings
        .iter()
        .filter_map(|(_, port)| u16::try_from(*port).ok());
    let own = (held.iter().copied()).filter(|port| !published.clone().any(|other| other == *port));
    let mut candidates = labeled.into_iter().chain(own).chain(published.clone());
    candidates.find(|port| held.contains(port))
}

/// The port mappings in a `ContainerInfo`, of Docker and of CNI networks.
fn mappings(container: &Value) -> Vec<(String, u64)> {
    let networks = container["network_infos"].as_array().into_iter().flatten();
    let mappings = networks
        .chain([&container["docker"]])
        .filter_map(|owner| owner["port_mappings"].as_array())
        .flatten();

    let entries = mappings.filter_map(|mapping| {
        let protocol = mapping["protocol"].as_str().unwrap_or("tcp").to_lowercase();
        let key = format!("{}/{protocol}", mapping["container_port"].as_u64()?);
        Some((key, mapping["host_port"].as_u64()?))
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_address_has_the_port_of_the_variable_and_not_the_lowest() {
        let mapping = |port| json!({"host_port": port, "container_port": port - 30_000});
        for (order, mapped, expected) in [
            ("", vec![], 31_001),
            ("31003,31001", vec![31_002], 31_003),
            ("80", vec![], 31_001),
            ("", vec![31_001, 31_003], 31_002),
            ("", vec![31_002, 31_001, 31_003], 31_002),
        ] {
            let task = json!({
                "resources": {"ports": "[31001-31003]"},
                "labels": [{"key": PORT_ORDER_LABEL, "value": order}],
                "container": {"docker": {
                    "port_mappings": Vec::from_iter(mapped.into_iter().map(mapping)),
                }},
            });
            let (task, agent) = (serde_json::from_value(task).unwrap(), Agent::default());
            let address = Address::new(&task, &agent);
            assert_eq!(address.port, Some(expected));
            assert_eq!(address.ports, [31_001, 31_002, 31_003]);
        }
    }
}
