//! How many more replicas fit on each agent, according to the master's lists.
//!
//! Offers cannot tell this, because another scheduler may hold an agent's free resources.

use std::collections::{BTreeMap, BTreeSet};

use outcomes::amounts::Amounts;
use outcomes::fit;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::Definition;
use super::sites::{Site, Sites};

pub const SCALARS: [&str; 4] = ["cpus", "mem", "disk", "gpus"];

/// The amounts of [`SCALARS`].
pub type Size = [f64; 4];

/// The agents that are active or deactivated, by ID. Silent and drained agents are missing.
pub type Agents = BTreeMap<String, Capacity>;

#[derive(Clone, Debug, Default)]
pub struct Capacity {
    pub hostname: String,
    /// It takes no task, and Apache's master does not show whether it is connected.
    pub is_deactivated: bool,
    /// It does not satisfy `--on`.
    pub is_excluded: bool,
    /// Whether it has the task's ports and volumes, and the master would offer it.
    pub is_suitable: bool,
    pub has_gpus: bool,
    pub free: Size,
    /// How much the role must release before it is within its quota.
    pub over_quota: Size,
    /// The size of the task's persistent volumes.
    pub volumes: Size,
    pub free_ports: u64,
    /// Those of the task's fixed ports that are in use.
    pub taken_ports: BTreeSet<u64>,
}

impl Capacity {
    /// How many more replicas fit.
    pub fn slots(&self, definition: &Definition) -> usize {
        if !self.is_suitable || self.is_excluded || self.is_deactivated {
            return 0;
        }

        // Mesos calculates in thousandths.
        let by_scalars = std::iter::zip(self.free, definition.size())
            .filter(|(_, needed)| *needed > 0.0)
            .map(|(free, needed)| ((free * 1e3).round() / (needed * 1e3).round()) as usize);
        let by_ports = (self.free_ports as usize).checked_div(definition.port_requests().len());
        let by_fixed_ports = (!definition.fixed_ports().is_empty())
            .then_some(usize::from(self.taken_ports.is_empty()));
        let limits = by_scalars.chain(by_ports).chain(by_fixed_ports);
        limits.min().unwrap_or(0)
    }

    /// A task's size without its persistent volumes, which give no room when it ends.
    pub fn released(&self, listed: Size) -> Size {
        std::array::from_fn(|index| (listed[index] - self.volumes[index]).max(0.0))
    }

    /// The room after a task with this size and these ports has ended.
    pub fn without(&self, size: Size, ports: &[u64]) -> Self {
        Self {
            free: std::array::from_fn(|index| {
                self.free[index] + (size[index] - self.over_quota[index]).max(0.0)
            }),
            free_ports: self.free_ports + ports.len() as u64,
            taken_ports: &self.taken_ports - &BTreeSet::from_iter(ports.iter().copied()),
            ..self.clone()
        }
    }
}

/// Whether the agent is connected and accepts tasks.
pub fn is_active(agents: &Agents, id: &str) -> bool {
    agents.get(id).is_some_and(|room| !room.is_deactivated)
}

/// The response of `/slaves`.
#[derive(Deserialize)]
pub struct ListedAgents {
    slaves: Vec<ListedAgent>,
}

impl ListedAgents {
    /// The replicas on these agents may be dead, so they must not justify a kill.
    pub fn remove(&mut self, silent: &BTreeSet<String>) {
        self.slaves.retain(|agent| !silent.contains(&agent.id));
    }

    /// Also of the agents that take no task, because their replicas still occupy a site.
    pub fn sites(&self) -> Sites {
        let agents = self.slaves.iter();
        let sites =
            agents.map(|one| (one.id.clone(), Site::listed(&one.hostname, &one.attributes)));
        sites.collect()
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedAgent {
    id: String,
    hostname: String,
    active: bool,
    deactivated: bool,
    drain_info: Option<IgnoredAny>,
    attributes: Amounts,
    resources: Amounts,
    unreserved_resources: Amounts,
    used_resources: Amounts,
    /// This and the next three lack the roles that the principal may not view.
    reserved_resources: BTreeMap<String, Amounts>,
    reserved_resources_full: BTreeMap<String, Vec<ListedResource>>,
    unreserved_resources_full: Distinct,
    used_resources_full: Distinct,
}

/// The little that matters of a `Resource`. As JSON trees, a large cluster's would take a gigabyte.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedResource {
    name: String,
    scalar: Scalar,
    /// The last one is in force.
    reservations: Vec<Reservation>,
    /// Only a persistent volume, or a disk other than that of the sandboxes, has one.
    disk: Option<Disk>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Scalar {
    value: Option<f64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Reservation {
    role: String,
}

#[derive(Default, Deserialize)]
struct Disk {
    persistence: Option<Persistence>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Persistence {
    id: String,
}

/// The resources that an agent's totals do not describe: reservations, volumes and further disks.
#[derive(Default, Deserialize)]
#[serde(from = "Vec<ListedResource>")]
struct Distinct(Box<[ListedResource]>);

impl From<Vec<ListedResource>> for Distinct {
    fn from(mut listed: Vec<ListedResource>) -> Self {
        listed.retain(|resource| !resource.reservations.is_empty() || resource.disk.is_some());
        Self(listed.into())
    }
}

/// The response of `/roles`.
#[derive(Default, Deserialize)]
pub struct ListedRoles {
    roles: Vec<ListedRole>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedRole {
    name: String,
    quota: Quota,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Quota {
    limit: Amounts,
    consumed: Amounts,
}

impl ListedRoles {
    /// How much more of a resource the role's quota allows.
    fn allowance(&self, role: &str, name: &str) -> f64 {
        self.roles
            .iter()
            .find(|listed| listed.name == role && listed.quota.limit.0.contains_key(name))
            .map_or(f64::INFINITY, |listed| {
                amount(&listed.quota.limit, name) - amount(&listed.quota.consumed, name)
            })
    }
}

pub fn of_agents(agents: &ListedAgents, roles: &ListedRoles, definition: &Definition) -> Agents {
    agents
        .slaves
        .iter()
        .filter(|agent| (agent.active || agent.deactivated) && agent.drain_info.is_none())
        .map(|agent| (agent.id.clone(), agent.capacity(roles, definition)))
        .collect()
}

impl ListedAgent {
    fn capacity(&self, roles: &ListedRoles, definition: &Definition) -> Capacity {
        let role = &definition.role;
        let reserved = self
            .reserved_resources
            .iter()
            .filter(|(owner, _)| definition.usable().includes_reservation(owner));
        let unreserved = definition.usable().includes(None);
        let usable = reserved
            .map(|(_, amounts)| amounts)
            .chain(unreserved.then_some(&self.unreserved_resources));
        let usable_ports: Vec<_> = usable.flat_map(Amounts::port_ranges).collect();
        let ports = intersection(&usable_ports, &[(1, u16::MAX.into())]);
        let used_ports = intersection(&ports, &self.used_resources.port_ranges());

        let fixed_ports = definition.fixed_ports().into_iter().map(u64::from);
        let has_ports = count(&ports) >= definition.port_requests().len() as u64
            && fixed_ports.clone().all(|port| contains(&ports, port));
        let volumes = definition.persistence_ids().map(|id| self.volume(id, role));
        let volumes: Vec<_> = volumes.collect();
        let has_volumes = volumes.iter().all(Option::is_some);

        Capacity {
            hostname: self.hostname.clone(),
            is_deactivated: self.deactivated,
            is_excluded: !fit::allow_listed(&definition.on, &self.hostname, &self.attributes),
            is_suitable: has_ports && has_volumes,
            has_gpus: amount(&self.resources, "gpus") > 0.0,
            free: SCALARS.map(|name| self.free(name, definition, roles.allowance(role, name))),
            over_quota: SCALARS.map(|name| (-roles.allowance(role, name)).max(0.0)),
            volumes: SCALARS.map(|name| sum(volumes.iter().flatten().copied(), name)),
            free_ports: count(&ports).saturating_sub(count(&used_ports)),
            taken_ports: fixed_ports
                .filter(|port| contains(&used_ports, *port))
                .collect(),
        }
    }

    fn volume(&self, id: &str, role: &str) -> Option<&ListedResource> {
        let mut reserved = self.reserved_resources_full.get(role)?.iter();
        reserved.find(|resource| {
            let mut volumes = resource.disk.iter().flat_map(|disk| &disk.persistence);
            volumes.any(|volume| volume.id == id)
        })
    }

    fn free(&self, name: &str, definition: &Definition, allowance: f64) -> f64 {
        let mut unreserved =
            amount(&self.unreserved_resources, name) - amount(&self.used_resources, name);
        unreserved -= self.idle_disks(name, None);
        let mut reserved = 0.0;
        for (owner, total) in &self.reserved_resources {
            let used = sum(self.used_of(Some(owner)), name);
            unreserved += used;
            if definition.usable().includes_reservation(owner) {
                reserved += amount(total, name) - used - self.idle_disks(name, Some(owner));
            }
        }

        if !definition.usable().includes(None) {
            return reserved;
        }
        // Reservations count against a quota whether they are used or not.
        reserved + unreserved.min(allowance).max(0.0)
    }

    fn used_of(&self, owner: Option<&str>) -> impl Iterator<Item = &ListedResource> {
        let used = self.used_resources_full.0.iter();
        used.filter(move |used| owner_of(used) == owner)
    }

    /// The unused volumes and further disks. The totals include them, but no sandbox can use them.
    fn idle_disks(&self, name: &str, owner: Option<&str>) -> f64 {
        let all = match owner {
            Some(owner) => (self.reserved_resources_full.get(owner)).map_or(&[][..], Vec::as_slice),
            None => &self.unreserved_resources_full.0,
        };
        let is_disk = |resource: &&ListedResource| resource.disk.is_some();
        let used = sum(self.used_of(owner).filter(is_disk), name);
        (sum(all.iter().filter(is_disk), name) - used).max(0.0)
    }
}

fn sum<'a>(resources: impl Iterator<Item = &'a ListedResource>, name: &str) -> f64 {
    let named = resources.filter(|resource| resource.name == name);
    named.filter_map(|resource| resource.scalar.value).sum()
}

fn owner_of(resource: &ListedResource) -> Option<&str> {
    Some(&resource.reservations.last()?.role)
}

fn amount(amounts: &Amounts, name: &str) -> f64 {
    amounts.0.get(name).and_then(Value::as_f64).unwrap_or(0.0)
}

pub fn size_of(amounts: &Amounts) -> Size {
    SCALARS.map(|name| amount(amounts, name))
}

fn intersection(left: &[(u64, u64)], right: &[(u64, u64)]) -> Vec<(u64, u64)> {
    left.iter()
        .flat_map(|one| {
            right
                .iter()
                .map(|other| (one.0.max(other.0), one.1.min(other.1)))
        })
        .filter(|(first, last)| first <= last)
        .collect()
}

fn contains(ranges: &[(u64, u64)], port: u64) -> bool {
    let mut ranges = ranges.iter();
    ranges.any(|(first, last)| (*first..=*last).contains(&port))
}

fn count(ranges: &[(u64, u64)]) -> u64 {
    ranges.iter().map(|(first, last)| last - first + 1).sum()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn room_depends_on_reservations_quota_ports_and_constraints() {
        let agents = json!({"slaves": [{
            "id": "a", "hostname": "node1", "active": true,
            "unreserved_resources": {"cpus": 4, "mem": 4096, "ports": "[80-80, 31000-31001]"},
            "reserved_resources": {"db": {"cpus": 4, "mem": 512, "ports": "[5432-5432]"}},
            "reserved_resources_full": {"db": [{"disk": {"persistence": {"id": "data"}}}]},
            "used_resources": {"cpus": 3, "ports": "[80-80]"},
            "used_resources_full": [
                {"name": "cpus", "scalar": {"value": 2}, "reservations": [{"role": "db"}]},
            ],
        }]});
        let roles = json!({"roles": [
            {"name": "web", "quota": {"limit": {"cpus": 2}, "consumed": {"cpus": 1}}},
            {"name": "over", "quota": {"limit": {"cpus": 2}, "consumed": {"cpus": 3}}},
        ]});
        let agents = serde_json::from_value(agents).unwrap();
        let roles = serde_json::from_value(roles).unwrap();

        for (words, expected) in [
            ("--on node1", 3),
            ("--on node2", 0),
            ("--role db/main", 5),
            ("--role db/main --unreserved", 3),
            ("--role db/main --reserved", 2),
            ("--role db --reserved --port 31000", 0),
            ("--role web", 1),
            ("--port", 2),
            ("--port 80", 0),
            ("--port 31000", 1),
            ("--port 5432", 0),
            ("--port 5432 --role db", 1),
            ("--port -p 1", 1),
            ("-p 1 -p 2 -p 3", 0),
            ("-p 31000:1 -p 80:2", 0),
            ("--role db -v data:/data", 5),
            ("--role db -v other:/data", 0),
            ("--role db/main -v data:/data", 0),
            ("--gpus 1", 0),
        ] {
            let definition = Definition::of(&format!("--cpus 1 {words} -- serve"));
            let slots = of_agents(&agents, &roles, &definition)["a"].slots(&definition);
            assert_eq!(slots, expected, "{words}");
        }

        let definition = Definition::of("--cpus 1 --role over -- serve");
        let room = &of_agents(&agents, &roles, &definition)["a"];
        assert_eq!(room.without(definition.size(), &[]).slots(&definition), 0);
    }

    #[test]
    fn volumes_and_further_disks_are_no_room_for_a_sandbox() {
        let volume = |id, size| {
            json!({"name": "disk", "scalar": {"value": size}, "reservations": [{"role": "db"}],
                "disk": {"persistence": {"id": id}}})
        };
        let mount = json!({"name": "disk", "scalar": {"value": 5000}, "disk": {"source": {}}});
        let agents = json!({"slaves": [{
            "id": "a", "active": true,
            "unreserved_resources": {"cpus": 9, "mem": 9000, "disk": 5300},
            "unreserved_resources_full": [mount],
            "reserved_resources": {"db": {"disk": 3200}},
            "reserved_resources_full": {"db": [volume("busy", 1000), volume("idle", 2000)]},
            "used_resources": {"disk": 1100},
            "used_resources_full": [volume("busy", 1000)],
        }]});
        let agents = serde_json::from_value(agents).unwrap();
        let room = |words: &str| {
            let definition = Definition::of(&format!("--disk 100 {words}"));
            let mut rooms = of_agents(&agents, &ListedRoles::default(), &definition);
            (rooms.remove("a").unwrap(), definition)
        };

        let (unreserved, definition) = room("");
        assert_eq!(unreserved.slots(&definition), 2);
        let (reserved, definition) = room("--role db -v busy:/data");
        assert_eq!(reserved.slots(&definition), 4);
        let released = reserved.released([0.0, 0.0, 1100.0, 0.0]);
        assert_eq!(reserved.without(released, &[]).slots(&definition), 5);
    }
}
