//! Takes a task's ports and persistent volumes out of an offer.

use proto::mesos::v1::{Resource, Volume, value, volume};

use crate::definition::{Definition, Mount, Protocol};

/// A port of the agent, and the port on which the task listens for it.
pub struct Mapping {
    pub host: u32,
    pub container: u32,
    pub protocol: Protocol,
}

/// The ports among a task's resources, in the order of [`Definition::port_requests`].
pub fn ports_of(resources: &[Resource]) -> Vec<u64> {
    let ranges = resources.iter().flat_map(|resource| &resource.ranges);
    let ranges = ranges.flat_map(|ranges| &ranges.range);
    ranges.map(|range| range.begin).collect()
}

/// The own ports come first, and have the same numbers in the container.
pub fn mappings(definition: &Definition, ports: &[u64]) -> Vec<Mapping> {
    let requests = std::iter::zip(definition.port_requests(), ports);
    let mut chosen = requests.filter_map(|(fixed, port)| fixed.is_none().then_some(*port as u32));
    let mut host_port = |fixed: Option<u16>| fixed.map(u32::from).or_else(|| chosen.next());

    let own = definition.own_ports().filter_map(&mut host_port);
    let own = own.map(|port| Mapping {
        host: port,
        container: port,
        protocol: Protocol::Tcp,
    });
    let own: Vec<_> = own.collect();
    let published = definition.publish.iter().filter_map(|published| {
        let host = host_port(published.host)?;
        Some(Mapping {
            host,
            container: published.container.map_or(host, u32::from),
            protocol: published.protocol,
        })
    });
    own.into_iter().chain(published).collect()
}

/// One resource for each request, in their order. `random` chooses the ports without a number.
pub fn take_ports(
    offered: &mut [Resource],
    requests: &[Option<u16>],
    random: u64,
) -> Option<Vec<Resource>> {
    // A random choice must not take a port that a later request names.
    let mut order: Vec<_> = (0..requests.len()).collect();
    order.sort_by_key(|index| requests[*index].is_none());

    // A role reserves ports, such as 80, for the services that name them.
    let mut offered: Vec<_> = offered.iter_mut().collect();
    offered.sort_by_key(|resource| resource.reservations.len());

    let mut taken = vec![Resource::default(); requests.len()];
    for index in order {
        let mut resources = offered.iter_mut();
        taken[index] = resources.find_map(|one| take_port(one, requests[index], random))?;
    }
    Some(taken)
}

/// The choice is random, so that a port that another program occupies does not fail every replacement.
fn take_port(resource: &mut Resource, wanted: Option<u16>, random: u64) -> Option<Resource> {
    if resource.name != "ports" {
        return None;
    }
    let ranges = &mut resource.ranges.as_mut()?.range;
    let lowest = u64::from(wanted.unwrap_or(1));
    let highest = u64::from(wanted.unwrap_or(u16::MAX));
    let mut ports = ranges
        .iter()
        .flat_map(|range| range.begin.max(lowest)..=range.end.min(highest));
    let choice = (random as usize).checked_rem(ports.clone().count())?;
    let port = ports.nth(choice)?;
    let index = ranges
        .iter()
        .position(|range| (range.begin..=range.end).contains(&port))?;
    let value::Range { begin, end } = ranges.remove(index);
    ranges.extend([
        value::Range {
            begin,
            end: port - 1,
        },
        value::Range {
            begin: port + 1,
            end,
        },
    ]);
    ranges.retain(|range| range.begin <= range.end);
    let range = vec![value::Range {
        begin: port,
        end: port,
    }];
    Some(Resource {
        ranges: Some(value::Ranges { range }),
        ..resource.clone()
    })
}

/// Where the sandbox has the persistent volume `id`. Apache Mesos skips a path with a slash, so an
/// absolute path is mapped from a plain name. No download is likely to have that name.
pub fn sandbox_name(mount: &Mount, id: &str) -> String {
    if mount.is_in_sandbox() {
        mount.path.clone()
    } else {
        format!(".volume-{id}")
    }
}

/// All persistent volumes of the options, or `None`.
pub fn take_volumes(offered: &mut Vec<Resource>, definition: &Definition) -> Option<Vec<Resource>> {
    let mounts = definition.volume.iter();
    let persistent = mounts.filter_map(|mount| Some((mount, mount.persistence_id()?)));

    let mut taken = Vec::new();
    for (mount, id) in persistent {
        let mut resources = offered.iter();
        let index = resources.position(|resource| is_volume(resource, id, &definition.role))?;

        // The master ignores the path with which a volume was created.
        let mut resource = offered.remove(index);
        resource.disk.as_mut()?.volume = Some(Volume {
            container_path: sandbox_name(mount, id),
            mode: volume::Mode::Rw.into(),
            ..Volume::default()
        });
        taken.push(resource);
    }
    Some(taken)
}

/// An offer can also have a volume of a parent role with the same ID, and other data.
fn is_volume(resource: &Resource, id: &str, role: &str) -> bool {
    let mut persistence = resource.disk.iter().flat_map(|disk| &disk.persistence);
    let owner = resource.reservations.last().map(|last| last.role());
    persistence.any(|persistence| persistence.id == id) && owner == Some(role)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_port_is_the_last_choice_for_any_port() {
        let ports = |port, reservations| {
            let text = format!(
                r#"{{"name": "ports", "type": "RANGES", "reservations": [{reservations}],
                    "ranges": {{"range": [{{"begin": {port}, "end": {port}}}]}}}}"#
            );
            proto::json::from_str::<Resource>(text.as_bytes()).unwrap()
        };
        let mut offered = [ports(80, r#"{"role": "edge"}"#), ports(31000, "")];
        let taken = take_ports(&mut offered, &[None, None], 0).unwrap();
        assert_eq!(ports_of(&taken), [31000, 80]);
    }
}
