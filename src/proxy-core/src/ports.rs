//! The ports of its agent that a task holds, in the order in which its owner wrote them.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use crate::events::{self, Number};
use crate::routes::PortChoice;

pub(crate) struct Ports {
    /// From the task's resources.
    held: Vec<RangeInclusive<u16>>,
    /// From its `DiscoveryInfo`, and then from its container's port mappings.
    declared: Vec<Declared>,
}

#[derive(Default)]
struct Declared {
    number: u64,
    /// Its name, and the container's port in the form `80/tcp`.
    names: Vec<String>,
    has_tcp: bool,
}

impl Ports {
    pub fn of(task: &events::Task) -> Self {
        let resources = task.resources.iter().filter(|one| one.name == "ports");
        let ranges = resources.flat_map(|one| &one.ranges.range);
        Self {
            held: ranges.filter_map(valid_part).collect(),
            declared: declared(task),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub fn holds(&self, port: u16) -> bool {
        self.held.iter().any(|range| range.contains(&port))
    }

    /// `None` if the task has no such port for TCP.
    pub fn find(&self, choice: &PortChoice) -> Option<u16> {
        let declared = match choice {
            PortChoice::Name(name) => self.declared.iter().find(|one| one.names.contains(name))?,
            PortChoice::Position(position) => match position.checked_sub(self.declared.len()) {
                None => &self.declared[*position],
                Some(rest) => return self.undeclared().nth(rest),
            },
        };

        // A task can declare any number. Without this test, it could expose its machine's sshd.
        let port = u16::try_from(declared.number).ok()?;
        (declared.has_tcp && self.holds(port)).then_some(port)
    }

    fn undeclared(&self) -> impl Iterator<Item = u16> {
        let is_declared = |port: u16| {
            self.declared
                .iter()
                .any(|one| one.number == u64::from(port))
        };
        let held = self.held.iter().cloned().flatten();
        held.filter(move |port| !is_declared(*port))
    }
}

/// Marathon lists a port once for each protocol, and it still has one position.
fn declared(task: &events::Task) -> Vec<Declared> {
    let (mut ports, mut positions) = (Vec::new(), HashMap::new());
    let mut declare = |Number(number), name: Option<String>, protocol: Option<&str>| {
        let position = *positions.entry(number).or_insert_with(|| {
            ports.push(Declared {
                number,
                ..Declared::default()
            });
            ports.len() - 1
        });
        let is_udp = protocol.is_some_and(|protocol| protocol.eq_ignore_ascii_case("udp"));
        ports[position].has_tcp |= !is_udp;
        ports[position].names.extend(name);
    };

    let labels = task.labels.labels.iter();
    let order = labels.filter(|label| label.key == outcomes::service::PORT_ORDER_LABEL);
    let numbers = order.flat_map(|label| label.value.split(','));
    for number in numbers.filter_map(|text| text.parse().ok()) {
        declare(Number(number), None, None);
    }

    for port in &task.discovery.ports.ports {
        declare(port.number, port.name.clone(), port.protocol.as_deref());
    }

    let networks = task.container.network_infos.iter();
    let networks = networks.chain([&task.container.docker]);
    for mapping in networks.flat_map(|network| &network.port_mappings) {
        let protocol = mapping.protocol.as_deref().unwrap_or("tcp").to_lowercase();
        let name = format!("{}/{protocol}", mapping.container_port.0);
        declare(mapping.host_port, Some(name), Some(&protocol));
    }
    ports
}

/// An agent can declare ranges beyond the last port.
fn valid_part(range: &events::Range) -> Option<RangeInclusive<u16>> {
    let first = u16::try_from(range.begin.0.max(1)).ok()?;
    let last = u16::try_from(range.end.0).unwrap_or(u16::MAX);
    (first <= last).then_some(first..=last)
}
