//! Where a task serves its metrics, according to its labels.

use std::collections::HashSet;

use outcomes::service::PORT_ORDER_LABEL;
use proto::mesos::Task;
use resources::Ranges;

/// With the value `true`, the task asks to be scraped. The other keys begin with this one.
pub const LABEL: &str = "mesos.metrics";
pub const PORT_LABEL: &str = "mesos.metrics.port";
const PATH_LABEL: &str = "mesos.metrics.path";
const SCHEME_LABEL: &str = "mesos.metrics.scheme";

/// Without a path or a scheme, that of Prometheus's job applies.
#[derive(Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Of the agent. The task may not hold it.
    pub port: u16,
    pub path: Option<String>,
    pub scheme: Option<String>,
}

/// The key of the label that keeps a task from being scraped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WrongLabel(pub &'static str);

impl Endpoint {
    /// `None` unless the task asks to be scraped. `held` are the ports in its resources.
    pub fn of(task: &Task, held: &Ranges) -> Result<Option<Self>, WrongLabel> {
        let [port, path, scheme] =
            [PORT_LABEL, PATH_LABEL, SCHEME_LABEL].map(|key| label(task, key));
        match label(task, LABEL) {
            Some("true") => {}
            Some("false") => return Ok(None),
            None if port.or(path).or(scheme).is_none() => return Ok(None),
            _ => return Err(WrongLabel(LABEL)),
        }

        // Prometheus would escape a query, and ask for another path than the owner meant.
        if path.is_some_and(|path| !path.starts_with('/') || path.contains('?')) {
            return Err(WrongLabel(PATH_LABEL));
        }
        if scheme.is_some_and(|scheme| !["http", "https"].contains(&scheme)) {
            return Err(WrongLabel(SCHEME_LABEL));
        }

        let port = choose(port, &declared_ports(task), held);
        let port = port.and_then(|port| u16::try_from(port).ok());
        Ok(Some(Self {
            port: port
                .filter(|port| *port > 0)
                .ok_or(WrongLabel(PORT_LABEL))?,
            path: path.map(str::to_owned),
            scheme: scheme.map(str::to_owned),
        }))
    }
}

fn label<'a>(task: &'a Task, key: &str) -> Option<&'a str> {
    let mut labels = task.labels.iter().flat_map(|list| &list.labels);
    Some(labels.find(|label| label.key == key)?.value())
}

/// One mention of a port of the agent. Marathon lists a port once for each protocol.
#[derive(Default)]
struct Declared<'a> {
    number: u32,
    name: Option<&'a str>,
    container_port: Option<u32>,
    is_udp: bool,
}

/// In the order of `$PORT0`, `$PORT1` and so on, which resources do not keep.
fn declared_ports(task: &Task) -> Vec<Declared<'_>> {
    let is_udp = |protocol: &str| protocol.eq_ignore_ascii_case("udp");
    let mapped = |number, container_port, protocol: &str| Declared {
        number,
        name: None,
        container_port: Some(container_port),
        is_udp: is_udp(protocol),
    };

    let order = label(task, PORT_ORDER_LABEL).unwrap_or_default().split(',');
    let own = order.filter_map(|text| text.parse().ok());
    let own = own.map(|number| Declared {
        number,
        ..Declared::default()
    });

    let listed = task.discovery.iter().flat_map(|info| &info.ports);
    let listed = listed.flat_map(|list| &list.ports).map(|port| Declared {
        number: port.number,
        name: port.name.as_deref(),
        container_port: None,
        is_udp: is_udp(port.protocol()),
    });

    let networks = task.container.iter().flat_map(|info| &info.network_infos);
    let of_networks = networks.flat_map(|network| &network.port_mappings);
    let of_networks =
        of_networks.map(|one| mapped(one.host_port, one.container_port, one.protocol()));

    let docker = task.container.iter().flat_map(|info| &info.docker);
    let of_docker = docker.flat_map(|docker| &docker.port_mappings);
    let of_docker = of_docker.map(|one| mapped(one.host_port, one.container_port, one.protocol()));

    let all = own.chain(listed).chain(of_networks).chain(of_docker);
    all.collect()
}

/// The agent's TCP port for a value of [`PORT_LABEL`]. Numbers and positions mean the same as for
/// the key `health-port`.
fn choose(choice: Option<&str>, declared: &[Declared<'_>], held: &Ranges) -> Option<u32> {
    let tcp_port = |matches: &dyn Fn(&Declared<'_>) -> bool| {
        let found = declared.iter().find(|one| !one.is_udp && matches(one));
        found.map(|one| one.number)
    };
    let only_udp: HashSet<_> = {
        let numbers = |is_udp| -> HashSet<_> {
            let ports = declared.iter().filter(|one| one.is_udp == is_udp);
            ports.map(|one| one.number).collect()
        };
        &numbers(true) - &numbers(false)
    };
    let has_tcp = |port: &u32| !only_udp.contains(port);

    // An agent can declare ranges beyond the last port.
    let last = u64::from(u16::MAX);
    let held = held
        .iter()
        .flat_map(|range| range.begin..=range.end.min(last));
    let all = (declared.iter().map(|one| one.number)).chain(held.map(|port| port as u32));
    let mut seen = HashSet::new();
    let mut in_order = all.filter(|port| seen.insert(*port));

    let Some(choice) = choice else {
        return in_order.find(has_tcp);
    };
    if let Some(Ok(position)) = choice.strip_prefix("PORT").map(str::parse) {
        return in_order.nth(position).filter(has_tcp);
    }
    match choice.parse() {
        Ok(number) => {
            let published = tcp_port(&|one| one.container_port == Some(number));
            published.or(Some(number).filter(has_tcp))
        }
        Err(_) => tcp_port(&|one| one.name == Some(choice)),
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::network_info::PortMapping;
    use proto::mesos::{ContainerInfo, DiscoveryInfo, Label, Labels, NetworkInfo, Port, Ports};
    use resources::Range;

    use super::*;

    /// The labels are words, each `KEY=VALUE`. The task holds the ports 31000 to 31004.
    fn endpoint(labels: &str, task: &Task) -> Result<Option<Endpoint>, WrongLabel> {
        let labels = labels.split(' ').filter_map(|word| word.split_once('='));
        let labels = labels.map(|(key, value)| Label {
            key: key.to_owned(),
            value: Some(value.to_owned()),
        });
        let labels = Some(Labels {
            labels: labels.collect(),
        });
        let (begin, end) = (31000, 31004);
        let task = Task {
            labels,
            ..task.clone()
        };
        Endpoint::of(&task, &Ranges::new([Range { begin, end }]))
    }

    fn port(labels: &str, task: &Task) -> Option<u16> {
        let found = endpoint(&format!("mesos.metrics=true {labels}"), task);
        Some(found.ok()??.port)
    }

    #[test]
    fn a_task_is_scraped_only_on_request_and_a_mistake_names_its_label() {
        for (labels, expected) in [
            ("", Ok(false)),
            ("mesos.metricsystem=true", Ok(false)),
            ("mesos.metrics=true", Ok(true)),
            ("mesos.metrics=false mesos.metrics.path=x", Ok(false)),
            ("mesos.metrics=yes", Err(LABEL)),
            ("mesos.metrics.path=/m", Err(LABEL)),
            ("mesos.metrics=true mesos.metrics.path=m", Err(PATH_LABEL)),
            (
                "mesos.metrics=true mesos.metrics.path=/m?a",
                Err(PATH_LABEL),
            ),
            (
                "mesos.metrics=true mesos.metrics.scheme=ftp",
                Err(SCHEME_LABEL),
            ),
            ("mesos.metrics=true mesos.metrics.port=", Err(PORT_LABEL)),
            ("mesos.metrics=true mesos.metrics.port=0", Err(PORT_LABEL)),
            (
                "mesos.metrics=true mesos.metrics.port=96536",
                Err(PORT_LABEL),
            ),
            (
                "mesos.metrics=true mesos.metrics.port=PORT5",
                Err(PORT_LABEL),
            ),
        ] {
            let found = endpoint(labels, &Task::default()).map(|one| one.is_some());
            assert_eq!(found, expected.map_err(WrongLabel), "{labels}");
        }
    }

    #[test]
    fn the_ports_of_mesos_run_keep_their_order() {
        let (order, task) = ("mesos.run-ports=31003,31001", Task::default());
        assert_eq!(port("", &task), Some(31000));
        assert_eq!(port(order, &task), Some(31003));
        for (choice, expected) in [("PORT0", 31003), ("PORT1", 31001), ("PORT2", 31000)] {
            let labels = format!("{order} mesos.metrics.port={choice}");
            assert_eq!(port(&labels, &task), Some(expected));
        }
    }

    #[test]
    fn a_port_is_found_by_name_position_or_number_unless_it_has_only_udp() {
        let listed = [
            (31004, "log", "udp"),
            (31002, "dns", "udp"),
            (31002, "dns", "tcp"),
        ];
        let listed = listed.map(|(number, name, protocol)| Port {
            number,
            name: Some(name.to_owned()),
            protocol: Some(protocol.to_owned()),
            ..Port::default()
        });
        let network = NetworkInfo {
            port_mappings: vec![PortMapping {
                host_port: 31001,
                container_port: 9100,
                protocol: None,
            }],
            ..NetworkInfo::default()
        };
        let task = Task {
            discovery: Some(Box::new(DiscoveryInfo {
                ports: Some(Ports {
                    ports: listed.into(),
                }),
                ..DiscoveryInfo::default()
            })),
            container: Some(Box::new(ContainerInfo {
                network_infos: vec![network],
                ..ContainerInfo::default()
            })),
            ..Task::default()
        };

        assert_eq!(port("", &task), Some(31002));
        for (choice, expected) in [
            ("dns", Some(31002)),
            ("PORT1", Some(31002)),
            ("PORT2", Some(31001)),
            ("9100", Some(31001)),
            ("31003", Some(31003)),
            ("log", None),
            ("PORT0", None),
            ("31004", None),
        ] {
            let found = port(&format!("mesos.metrics.port={choice}"), &task);
            assert_eq!(found, expected, "{choice}");
        }
    }
}
