//! Where clients reach the healthy replicas of a service.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};

use outcomes::Condition;
use serde::Serialize;
use serde_json::Value;

use crate::mesos::model::{Agent, Task};

#[derive(Serialize)]
pub struct Address<'a> {
    task_id: &'a str,
    hostname: &'a str,
    /// The address with which the agent has registered.
    ip: Option<IpAddr>,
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

/// Each host name with its replica's first port.
pub fn text(addresses: &[Address<'_>]) -> String {
    let with_port = |one: &Address<'_>| Some(format!("{}:{}", one.hostname, one.ports.first()?));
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
        Self {
            task_id: &task.id,
            hostname: &agent.hostname,
            ip: socket.map(|socket| socket.ip()),
            ports,
            published: published(&task.container.value()),
        }
    }
}

/// The port mappings in a `ContainerInfo`, of Docker and of CNI networks.
fn published(container: &Value) -> BTreeMap<String, u64> {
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
