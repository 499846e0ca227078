//! Whether the other agents have room for the replacements of replicas.
//!
//! Only resources and declared constraints are visible here. A scheduler's own rules can still
//! prevent a launch. Quota is ignored, because the replica that moves still consumes it.

use std::collections::{BTreeMap, HashMap, HashSet};

use proto::mesos::v1::framework_info::capability;
use proto::mesos::v1::master::response::GetState;
use proto::mesos::v1::{AgentInfo, Resource, Task};

use super::AgentIds;
use super::mobility::{Key, executor_key, key_of_executor, key_of_task};
use super::unique::{ServiceId, Taken, Uniqueness};
use crate::fit::{self, Constraint, ON_LABEL, Only, PORT_LABEL, Usable, owner_of};

/// What keeps a replica on its agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pin {
    Volume,
    /// A fixed port or `--on`.
    Labels,
    /// The label `mesos.service.unique`.
    Unique,
    Room,
}

/// Resources of one kind can replace each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind<'a> {
    name: &'a str,
    is_revocable: bool,
    disk_source: Option<i32>,
}

impl<'a> Kind<'a> {
    fn of(resource: &'a Resource) -> Self {
        let source = resource.disk.as_ref().and_then(|disk| disk.source.as_ref());
        Self {
            name: &resource.name,
            is_revocable: resource.revocable.is_some(),
            disk_source: source.map(|source| source.r#type),
        }
    }
}

/// Thousandths of a scalar, or the number of values in ranges or a set.
fn amount(resource: &Resource) -> u64 {
    if let Some(scalar) = &resource.scalar {
        return (scalar.value * 1000.0).round() as u64;
    }
    if let Some(set) = &resource.set {
        return set.item.len() as u64;
    }

    let ranges = resource.ranges.iter().flat_map(|ranges| &ranges.range);
    ranges
        .map(|range| range.end.saturating_sub(range.begin).saturating_add(1))
        .fold(0, u64::saturating_add)
}

pub(super) fn is_volume(resource: &Resource) -> bool {
    resource.disk.iter().any(|disk| disk.persistence.is_some())
}

fn has_port(resource: &Resource, port: u64) -> bool {
    let mut ranges = resource.ranges.iter().flat_map(|ranges| &ranges.range);
    resource.name == "ports" && ranges.any(|range| (range.begin..=range.end).contains(&port))
}

/// What the replacement of a task needs.
pub(super) struct Demand<'a> {
    pub(super) task: &'a Task,
    /// Including those of its executor and its task group.
    pub(super) resources: Vec<&'a Resource>,
    pub(super) has_volume: bool,
    pub(super) only: Option<Only>,
    pub(super) uniqueness: Uniqueness<'a>,
}

impl<'a> Demand<'a> {
    /// Whether it has a fixed port or `--on`.
    fn is_constrained(&self) -> bool {
        [ON_LABEL, PORT_LABEL]
            .iter()
            .any(|key| !self.label_values(key).is_empty())
    }

    fn usable(&self) -> Usable<'a> {
        let mut resources = self.resources.iter();
        let role = resources.find_map(|one| one.allocation_info.as_ref()?.role.as_deref());
        Usable {
            role: role.unwrap_or("*"),
            only: self.only,
        }
    }

    fn label_values(&self, key: &str) -> Vec<&'a str> {
        let labels = self.task.labels.iter().flat_map(|labels| &labels.labels);
        labels
            .filter(|label| label.key == key)
            .map(|label| label.value())
            .collect()
    }

    pub(super) fn accepts(&self, agent: &AgentInfo) -> bool {
        let on = self.label_values(ON_LABEL).into_iter().map(Constraint::new);
        fit::allow(&on.collect::<Vec<_>>(), &agent.hostname, &agent.attributes)
    }
}

/// The resources that are in use on one agent.
#[derive(Clone, Default)]
struct Usage<'a> {
    lasting: Vec<&'a Resource>,
    of_jobs: Vec<&'a Resource>,
}

impl<'a> Usage<'a> {
    fn add(&mut self, resources: &'a [Resource], is_job: bool) {
        if is_job {
            self.of_jobs.extend(resources);
        } else {
            self.lasting.extend(resources);
        }
    }

    fn all(&self) -> impl Iterator<Item = &'a Resource> {
        self.lasting.iter().chain(&self.of_jobs).copied()
    }
}

/// An agent that can take replacements.
#[derive(Clone)]
struct Host<'a> {
    info: &'a AgentInfo,
    total: &'a [Resource],
    /// By kind and by the role for which they are reserved.
    free: BTreeMap<(Kind<'a>, Option<&'a str>), u64>,
    used: Usage<'a>,
    /// The fixed ports of planned replacements.
    planned_ports: Vec<u64>,
}

impl<'a> Host<'a> {
    fn new(info: &'a AgentInfo, total: &'a [Resource], used: Usage<'a>) -> Self {
        let mut host = Self {
            info,
            total,
            free: BTreeMap::new(),
            used: Usage::default(),
            planned_ports: Vec::new(),
        };
        host.adjust_free(total.iter(), u64::saturating_add);
        host.adjust_free(used.all(), u64::saturating_sub);
        host.used = used;
        host
    }

    fn adjust_free(
        &mut self,
        resources: impl Iterator<Item = &'a Resource>,
        operation: fn(u64, u64) -> u64,
    ) {
        for resource in resources.filter(|resource| !is_volume(resource)) {
            let key = (Kind::of(resource), owner_of(resource));
            let pool = self.free.entry(key).or_default();
            *pool = operation(*pool, amount(resource));
        }
    }

    fn after_jobs(&self) -> Self {
        let mut host = self.clone();
        let released = std::mem::take(&mut host.used.of_jobs);
        host.adjust_free(released.into_iter(), u64::saturating_add);
        host
    }

    fn has_gpus(&self) -> bool {
        self.total
            .iter()
            .any(|resource| resource.name == "gpus" && amount(resource) > 0)
    }

    fn is_port_free(&self, port: u64, usable: Usable<'_>) -> bool {
        self.total
            .iter()
            .any(|one| has_port(one, port) && usable.includes(owner_of(one)))
            && !self.used.all().any(|one| has_port(one, port))
            && !self.planned_ports.contains(&port)
    }

    /// Whether the demand's labels allow this agent, whatever else it needs.
    fn is_allowed(&self, demand: &Demand<'_>) -> bool {
        let usable = demand.usable();
        let mut ports = demand.label_values(PORT_LABEL).into_iter();
        demand.accepts(self.info)
            && ports.all(|port| {
                port.parse()
                    .is_ok_and(|port| self.is_port_free(port, usable))
            })
    }

    /// This agent after the launch, if that is allowed and fits.
    fn after(&self, demand: &Demand<'_>) -> Option<Self> {
        if demand.has_volume || !self.is_allowed(demand) {
            return None;
        }

        let usable = demand.usable();
        let mut host = self.clone();
        let ports = demand.label_values(PORT_LABEL).into_iter();
        host.planned_ports
            .extend(ports.filter_map(|port| port.parse::<u64>().ok()));

        for resource in &demand.resources {
            let mut needed = amount(resource);
            // Reserved resources go first, because other roles cannot use them.
            for ((kind, owner), free) in host.free.iter_mut().rev() {
                if *kind == Kind::of(resource) && usable.includes(*owner) {
                    let taken = needed.min(*free);
                    *free -= taken;
                    needed -= taken;
                }
            }
            if needed > 0 {
                return None;
            }
        }
        Some(host)
    }
}

fn stays_unique(
    demand: &Demand<'_>,
    agent: &AgentInfo,
    planned: &BTreeMap<ServiceId, Taken>,
) -> bool {
    let uniqueness = &demand.uniqueness;
    let planned = planned.get(&uniqueness.service);
    uniqueness.allows(agent)
        && planned.is_none_or(|taken| uniqueness.values_on(agent).is_disjoint(taken))
}

/// The free resources of the active agents. Offered resources count as free.
pub(super) struct Room<'a> {
    state: &'a GetState,
    hosts: Vec<Host<'a>>,
    /// The unique values of planned replacements.
    planned: BTreeMap<ServiceId, Taken>,
}

impl<'a> Room<'a> {
    /// `jobs` are the tasks that are expected to end.
    pub(super) fn new(state: &'a GetState, excluded: &AgentIds, jobs: &HashSet<Key<'_>>) -> Self {
        // An agent's `allocated_resources` omit the roles that the principal may not view.
        let mut used = HashMap::<&str, Usage<'_>>::new();
        let mut runs_only_jobs = HashMap::new();
        for task in state.get_tasks.iter().flat_map(|list| &list.tasks) {
            let is_job = jobs.contains(&key_of_task(task));
            let usage = used.entry(&task.agent_id.value).or_default();
            usage.add(&task.resources, is_job);
            if let Some(executor) = executor_key(task) {
                *runs_only_jobs.entry(executor).or_insert(true) &= is_job;
            }
        }
        for executor in state.get_executors.iter().flat_map(|list| &list.executors) {
            let key = key_of_executor(executor);
            let is_job = key.is_some_and(|key| runs_only_jobs.get(&key) == Some(&true));
            let usage = used.entry(&executor.agent_id.value).or_default();
            usage.add(&executor.executor_info.resources, is_job);
        }

        let mut hosts = Vec::new();
        for agent in state.get_agents.iter().flat_map(|list| &list.agents) {
            if let Some(id) = &agent.agent_info.id
                && agent.active
                && !agent.deactivated()
                && !excluded.contains(&id.value)
            {
                let used = used.remove(id.value.as_str()).unwrap_or_default();
                hosts.push(Host::new(&agent.agent_info, &agent.total_resources, used));
            }
        }
        Self {
            state,
            hosts,
            planned: BTreeMap::new(),
        }
    }

    /// Why no agent can run this replacement, even when its jobs have ended.
    pub(super) fn pin(&self, demand: &Demand<'_>) -> Option<Pin> {
        if demand.has_volume {
            return Some(Pin::Volume);
        }

        let mut later = Self {
            state: self.state,
            hosts: self.hosts.iter().map(Host::after_jobs).collect(),
            planned: self.planned.clone(),
        };
        later.hosts.retain(|host| host.is_allowed(demand));
        if later.hosts.is_empty() && demand.is_constrained() {
            return Some(Pin::Labels);
        }

        let is_unique = |host: &Host<'_>| stays_unique(demand, host.info, &later.planned);
        if !later.hosts.is_empty() && !later.hosts.iter().any(is_unique) {
            return Some(Pin::Unique);
        }
        (!later.take([demand].into_iter())).then_some(Pin::Room)
    }

    /// Sets resources aside for all these replacements, or for none.
    pub(super) fn take<'d>(&mut self, demands: impl Iterator<Item = &'d Demand<'d>>) -> bool {
        let mut changed = BTreeMap::new();
        let mut planned = self.planned.clone();
        for demand in demands {
            let is_offered_gpu_agents = self.is_offered_gpu_agents(demand.task);
            let placed = self
                .hosts
                .iter()
                .enumerate()
                .filter(|(_, host)| is_offered_gpu_agents || !host.has_gpus())
                .filter(|(_, host)| stays_unique(demand, host.info, &planned))
                .find_map(|(at, host)| Some((at, changed.get(&at).unwrap_or(host).after(demand)?)));
            let Some((at, host)) = placed else {
                return false;
            };

            let taken = planned.entry(demand.uniqueness.service.clone());
            (taken.or_default()).extend(demand.uniqueness.values_on(host.info));
            changed.insert(at, host);
        }

        self.planned = planned;
        for (at, host) in changed {
            self.hosts[at] = host;
        }
        true
    }

    /// By default, masters keep agents with GPUs from frameworks that lack the capability.
    fn is_offered_gpu_agents(&self, task: &Task) -> bool {
        let frameworks = self
            .state
            .get_frameworks
            .iter()
            .flat_map(|list| &list.frameworks);
        frameworks
            .filter(|one| one.framework_info.id.as_ref() == Some(&task.framework_id))
            .flat_map(|one| &one.framework_info.capabilities)
            .any(|one| one.r#type() == capability::Type::GpuResources)
    }
}
