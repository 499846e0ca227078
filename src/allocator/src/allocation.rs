//! Making offers (upstream: `HierarchicalAllocatorProcess::__generateOffers`).

use std::sync::Arc;
use std::time::Duration;

use resources::{Resource, ResourceQuantities, Resources};

use crate::allocator::{Agent, Allocator, Candidates, Framework, Role};
use crate::explain::{Mismatch, ResourceCapability};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::quota::Ledger;
use crate::{AgentId, FrameworkId};

/// Resources of one agent that are now a framework's in one role.
#[derive(Clone, Debug, PartialEq)]
pub struct Allocation {
    pub framework: FrameworkId,
    pub role: Arc<str>,
    pub agent: AgentId,
    /// With the role as their allocation role.
    pub resources: Resources,
}

/// Which clients an agent has to ask.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ask {
    Everyone,
    /// Only who became eager since the agent last had nothing to offer.
    TheEager,
}

impl Allocator {
    /// Whether an event concerned agents that [`Allocator::allocate`] should look at.
    pub fn is_allocation_due(&self) -> bool {
        self.candidates != Candidates::None
    }

    /// Allocates what the agents have that the events since the last call concern.
    ///
    /// The allocations of one framework follow one another; within it, in the order in which they were made.
    pub fn allocate(&mut self, now: Duration) -> Vec<Allocation> {
        self.expire_filters(now, false);
        self.leaving.look_at(&self.candidates);
        match std::mem::take(&mut self.candidates) {
            Candidates::None => Vec::new(),
            Candidates::Some(agents) => self.run(agents.into_iter().collect(), false),
            Candidates::All => self.run_on_all(),
        }
    }

    /// Allocates what all agents have. To be called every allocation interval.
    pub fn allocate_all(&mut self, now: Duration) -> Vec<Allocation> {
        self.expire_filters(now, false);
        self.candidates = Candidates::None;
        self.leaving.look_at(&Candidates::All);
        let allocations = self.run_on_all();
        self.intervals += 1;
        self.expire_filters(now, true);
        allocations
    }

    fn run_on_all(&mut self) -> Vec<Allocation> {
        let agents = self.agents_to_ask();
        self.run(agents, true)
    }

    /// The agents that may have something to offer in a run on all.
    pub(crate) fn agents_to_ask(&mut self) -> Vec<AgentKey> {
        let mut agents: Vec<AgentKey> = if self.eager.is_empty() {
            self.changed.iter().copied().collect()
        } else {
            self.changed.union(&self.leftover).copied().collect()
        };
        if !self.quotas.is_empty() && self.may_quota_allow_more() {
            // What an agent may offer changes with what roles have elsewhere.
            agents.extend(&self.consumption.held_back);
            agents.sort_unstable();
            agents.dedup();
            self.all_are_asked();
        }
        agents
    }

    fn run(&mut self, agents: Vec<AgentKey>, on_all: bool) -> Vec<Allocation> {
        let mut ledger = self.open_ledger();
        self.run_with(agents, on_all, &mut ledger)
    }

    pub(crate) fn run_with(&mut self, mut agents: Vec<AgentKey>, on_all: bool, ledger: &mut Option<Ledger>) -> Vec<Allocation> {
        agents.retain(|key| self.agents.get(key).is_some_and(|agent| agent.activated && self.is_whitelisted(agent)));
        if self.options.shuffle_agents {
            self.chance.shuffle(&mut agents);
        }
        let mut made = Vec::new();
        if let Some(ledger) = ledger {
            for agent in &agents {
                if ledger.lacks_nothing() {
                    break;
                }
                self.fulfil_guarantees(*agent, ledger, &mut made);
            }
        }
        for agent in agents {
            let everyone = self.changed.contains(&agent) || self.consumption.held_back.contains(&agent);
            let ask = if everyone { Ask::Everyone } else { Ask::TheEager };
            let before = made.len();
            let was_offered = ledger.as_ref().is_some_and(|ledger| ledger.offered_shared.contains_key(&agent));
            self.allocate_agent(agent, ask, ledger.as_mut(), &mut made);
            self.remember_outcome(agent, was_offered || made.len() > before);
            if ledger.as_ref().is_some_and(|ledger| ledger.held_back.take()) {
                self.consumption.held_back.insert(agent);
            } else {
                self.consumption.held_back.remove(&agent);
            }
        }
        if on_all {
            self.eager.clear();
        }
        made.sort_by_key(|(framework, _)| *framework);
        made.into_iter().map(|(_, allocation)| allocation).collect()
    }

    pub(crate) fn is_whitelisted(&self, agent: &Agent) -> bool {
        self.whitelist.as_ref().is_none_or(|hosts| hosts.contains(&agent.options.hostname))
    }

    fn remember_outcome(&mut self, key: AgentKey, was_offered: bool) {
        // Of an agent that nobody could be asked about it is not worked out what it has.
        let is_used_up = self.agents.get(&key).is_none_or(|agent| agent.available.as_ref().is_some_and(Resources::is_empty));
        // What was offered may have been shared, or only a part: ask again next time.
        if was_offered && !is_used_up { self.changed.insert(key) } else { self.changed.remove(&key) };
        if was_offered || is_used_up { self.leftover.remove(&key) } else { self.leftover.insert(key) };
    }

    /// Offers roles with guarantees what they lack.
    fn fulfil_guarantees(&mut self, key: AgentKey, ledger: &mut Ledger, made: &mut Vec<(FrameworkKey, Allocation)>) {
        let roles = self.role_sorter.sort(&self.totals, &mut self.chance);
        for role_key in roles.iter() {
            let Some(role) = self.roles.get_mut(role_key) else { continue };
            let name = role.name.clone();
            if ledger.lacking(&name).is_none() {
                continue;
            }
            let frameworks = role.sorter.sort(&self.totals, &mut self.chance);
            for framework in frameworks.iter() {
                let Some(available) = self.agents.get_mut(&key).map(|agent| agent.available()) else { return };
                let shared = ledger.offered_shared.get(&key).cloned().unwrap_or_default();
                let usable = offerable_to_role(&available, &name, &shared);
                if usable.is_empty() {
                    break;
                }
                let mut fulfilled = ResourceQuantities::new();
                let mut part = |usable: &Resources| {
                    let (resources, quantities) = ledger.guarantee(&name, usable)?;
                    fulfilled = quantities;
                    Some(resources)
                };
                let Some(resources) = self.offer(key, *role_key, *framework, &usable, &mut part) else { continue };
                let Some(allocation) = self.allocate_to(key, *role_key, *framework, resources) else { continue };
                ledger.offered(&name, &allocation.resources, &fulfilled);
                *ledger.offered_shared.entry(key).or_default() += allocation.resources.shared().unallocated();
                made.push((*framework, allocation));
            }
        }
    }

    fn allocate_agent(
        &mut self,
        key: AgentKey,
        ask: Ask,
        mut ledger: Option<&mut Ledger>,
        made: &mut Vec<(FrameworkKey, Allocation)>,
    ) {
        let mut offered_shared =
            ledger.as_mut().and_then(|ledger| ledger.offered_shared.remove(&key)).unwrap_or_default();
        let roles = self.role_sorter.sort(&self.totals, &mut self.chance);
        for role_key in roles.iter() {
            if self.roles.get(role_key).is_none_or(|role| role.sorter.is_idle()) {
                continue;
            }
            let Some(available) = self.agents.get_mut(&key).map(|agent| agent.available()) else { return };
            if available.is_empty() {
                return;
            }
            if ask == Ask::TheEager && !self.is_anyone_eager(*role_key) {
                continue;
            }
            let Some(role) = self.roles.get_mut(role_key) else { continue };
            let mut usable = offerable_to_role(&available, &role.name, &offered_shared);
            if usable.is_empty() {
                continue;
            }
            let frameworks = role.sorter.sort(&self.totals, &mut self.chance);
            for framework in frameworks.iter() {
                if ask == Ask::TheEager && !self.eager.contains(&(*role_key, *framework)) {
                    continue;
                }
                let role = self.roles.get(role_key).map(|role| role.name.clone()).unwrap_or_default();
                let mut allow = |usable: &Resources| match &ledger {
                    Some(ledger) => Some(ledger.allow(&role, usable)),
                    None => Some(usable.clone()),
                };
                let Some(resources) = self.offer(key, *role_key, *framework, &usable, &mut allow) else { continue };
                let Some(allocation) = self.allocate_to(key, *role_key, *framework, resources) else { continue };
                if let Some(ledger) = &mut ledger {
                    ledger.offered(&role, &allocation.resources, &ResourceQuantities::new());
                }
                offered_shared += allocation.resources.shared().unallocated();
                let Some(available) = self.agents.get_mut(&key).map(|agent| agent.available()) else { return };
                usable = offerable_to_role(&available, &allocation.role, &offered_shared);
                made.push((*framework, allocation));
                if usable.is_empty() {
                    break;
                }
            }
        }
    }

    fn is_anyone_eager(&self, role: RoleKey) -> bool {
        let of_role = (role, FrameworkKey::default())..(RoleKey(role.0.saturating_add(1)), FrameworkKey::default());
        self.eager.range(of_role).next().is_some()
    }

    /// What of `usable` the framework is to be offered in the role, if anything. `part` says how much quota leaves.
    fn offer(
        &self,
        agent: AgentKey,
        role: RoleKey,
        key: FrameworkKey,
        usable: &Resources,
        part: &mut dyn FnMut(&Resources) -> Option<Resources>,
    ) -> Option<Resources> {
        let agent = self.agents.get(&agent)?;
        let record = self.roles.get(&role)?;
        let framework = self.frameworks.get(&key)?;
        if !self.is_worthwhile(usable, record, framework) || self.mismatch(framework, record, agent).is_some() {
            return None;
        }
        let stripped = strip_incapable(usable, framework);
        let resources = part(stripped.as_ref().unwrap_or(usable))?;
        let is_less = stripped.is_some() || !self.quotas.is_empty();
        let refused = (is_less && !self.is_worthwhile(&resources, record, framework)) || agent.is_refused(key, role, &resources);
        (!refused).then_some(resources)
    }

    /// The framework's own minima for the role, or else the master's.
    pub(crate) fn minima<'a>(&'a self, role: &Role, framework: &'a Framework) -> &'a [ResourceQuantities] {
        let own = &framework.options.min_allocatable_resources;
        match own.is_empty() {
            true => &self.options.min_allocatable_resources,
            false => own.get(&*role.name).unwrap_or(&self.options.min_allocatable_resources),
        }
    }

    /// Whether the resources reach one of the minima.
    pub(crate) fn is_worthwhile(&self, resources: &Resources, role: &Role, framework: &Framework) -> bool {
        let minima = self.minima(role, framework);
        let reaches = |minimum| resources.contains_quantities(minimum);
        !resources.is_empty() && (minima.is_empty() || minima.iter().any(reaches))
    }

    /// `None` if agent and framework understand each other, and the framework wants to have the agent.
    pub(crate) fn mismatch(&self, framework: &Framework, role: &Role, agent: &Agent) -> Option<Mismatch> {
        let capabilities = &framework.options.capabilities;
        if agent.has_gpu && self.options.filter_gpu_resources && !capabilities.gpu_resources {
            Some(Mismatch::Gpus)
        } else if agent.options.region.is_some() && agent.options.region != self.options.region && !capabilities.region_aware {
            Some(Mismatch::Region)
        } else if !agent.options.multi_role && capabilities.multi_role {
            Some(Mismatch::MultiRole)
        } else if !agent.options.hierarchical_role && role.name.contains('/') {
            Some(Mismatch::HierarchicalRole)
        } else if framework.options.offer_constraints.as_ref().is_some_and(|c| c.excludes(&role.name, &agent.options)) {
            Some(Mismatch::Constraint)
        } else {
            None
        }
    }

    fn allocate_to(
        &mut self,
        key: AgentKey,
        role: RoleKey,
        framework_key: FrameworkKey,
        mut resources: Resources,
    ) -> Option<Allocation> {
        let role = self.roles.get(&role)?.name.clone();
        let framework = self.frameworks.get(&framework_key)?.id.clone();
        resources.allocate_to(&role);
        let agent = self.agents.get_mut(&key)?;
        agent.increase_allocated(&framework, &resources);
        let id = agent.id.clone();
        self.count_anew(key);
        self.track_allocated(key, framework_key, &resources);
        Some(Allocation { framework, role, agent: id, resources })
    }
}

/// A shared resource is offered once per run only.
pub(crate) fn offerable_to_role(available: &Resources, role: &str, offered_shared: &Resources) -> Resources {
    let usable = available.allocatable_to(role);
    if offered_shared.is_empty() { usable } else { usable - offered_shared }
}

/// Without what the framework would not understand; `None` if that is nothing.
pub(crate) fn strip_incapable(resources: &Resources, framework: &Framework) -> Option<Resources> {
    let understands = |resource: &Resource| missing_capability(framework, resource).is_none();
    if resources.iter().all(understands) { None } else { Some(resources.filter(understands)) }
}

/// A capability that the framework needs for the resource and lacks.
#[inline]
pub(crate) fn missing_capability(framework: &Framework, resource: &Resource) -> Option<ResourceCapability> {
    let capabilities = &framework.options.capabilities;
    if resource.is_shared() && !capabilities.shared_resources {
        Some(ResourceCapability::Shared)
    } else if resource.is_revocable() && !capabilities.revocable_resources {
        Some(ResourceCapability::Revocable)
    } else if resource.has_refined_reservations() && !capabilities.reservation_refinement {
        Some(ResourceCapability::Refinement)
    } else {
        None
    }
}
