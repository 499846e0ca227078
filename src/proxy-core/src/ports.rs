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
    /// Those of the declared ports that its executor holds, as in a pod of Marathon.
    borrowed: Vec<u16>,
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
        Self {
            held: ranges(&task.resources),
            declared: declared(task),
            borrowed: Vec::new(),
        }
    }

    pub fn borrow_from(&mut self, executor: &[events::Resource]) {
        let held = ranges(executor);
        let is_held = |port: &u16| held.iter().any(|range| range.contains(port));
        self.borrowed = self.only_declared().filter(is_held).collect();
    }

    pub fn borrow_like(&mut self, other: &Self) {
        self.borrowed.clone_from(&other.borrowed);
    }

    /// The ports that the task declares, but does not have among its own resources.
    pub fn only_declared(&self) -> impl Iterator<Item = u16> {
        let numbers = self.declared.iter().map(|one| one.number);
        let ports = numbers.filter_map(|number| u16::try_from(number).ok());
        ports.filter(|port| *port != 0 && !self.holds_itself(*port))
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty() && self.borrowed.is_empty()
    }

    pub fn holds(&self, port: u16) -> bool {
        self.holds_itself(port) || self.borrowed.contains(&port)
    }

    fn holds_itself(&self, port: u16) -> bool {
        self.held.iter().any(|range| range.contains(&port))
    }

    /// Whether both tasks have one port among their own resources.
    pub fn overlap(&self, other: &Self) -> bool {
        let meets = |own: &RangeInclusive<u16>| {
            let mut ranges = other.held.iter();
            ranges.any(|range| own.start() <= range.end() && range.start() <= own.end())
        };
        self.held.iter().any(meets)
    }

    pub fn borrows_one_of(&self, other: &Self) -> bool {
        self.borrowed.iter().any(|port| other.holds(*port))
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

fn ranges(resources: &[events::Resource]) -> Vec<RangeInclusive<u16>> {
    let ports = resources.iter().filter(|one| one.name == "ports");
    let ranges = ports.flat_map(|one| &one.ranges.range);
    ranges.filter_map(valid_part).collect()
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
