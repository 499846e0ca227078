//! Making offers (upstream: `HierarchicalAllocatorProcess::__generateOffers`).

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::Arc;

use resources::{Resource, ResourceQuantities, Resources};

use crate::adaptive::Client;
use crate::allocator::{Agent, Allocator, Framework, Role};
use crate::explain::{Mismatch, ResourceCapability};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::quota::counted_quantities;
use crate::round::{Agents, Ask, Pass, Stage, Trigger};
use crate::shortlist::{Shortlist, Unmet};
use crate::work::Work;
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

impl Allocator {
    pub(crate) fn is_whitelisted(&self, agent: &Agent) -> bool {
        self.whitelist.as_ref().is_none_or(|hosts| hosts.contains(&agent.options.hostname))
    }

    pub(crate) fn remember_outcome(&mut self, key: AgentKey, was_offered: bool, held_back: bool) {
        let held_back = held_back || self.holds_headroom(key);
        if held_back { self.consumption.held_back.insert(key) } else { self.consumption.held_back.remove(&key) };
        // Of an agent that nobody could be asked about it is not worked out what it has.
        let is_used_up = self.agents.get(&key).is_none_or(|agent| agent.available.as_ref().is_some_and(Resources::is_empty));
        // What was offered may have been shared, or only a part: ask again next time.
        if was_offered && !is_used_up {
            self.changed.insert(key);
        }
        if was_offered || is_used_up { self.leftover.remove(&key) } else { self.leftover.insert(key) };
    }

    /// What the agent has left for the current stage, if that is enough for any framework.
    fn supply(&mut self, key: AgentKey, pass: &Pass<'_>) -> Option<Resources> {
        let (agent, stage) = (self.agents.get_mut(&key)?, pass.round.stage()?);
        let available = agent.available();
        let (Stage::Guarantees(agents) | Stage::Rest(agents)) = stage;
        let has_ports = |resources: &Resources| resources.iter().any(|resource| *resource.name() == "ports" && resource.is_unreserved());
        if agents == Agents::Intact && has_ports(&agent.total) && !has_ports(&available) {
            return None;
        }
        let supply = if matches!(stage, Stage::Rest(_)) { self.spare(key, available) } else { available };
        pass.minima.admit(&supply).then_some(supply)
    }

    fn role_order(&mut self, pass: &mut Pass<'_>) -> Arc<[RoleKey]> {
        pass.work += Work::ordering(self.roles.len(), self.options.role_sorter);
        self.role_sorter.sort(&self.totals, &mut self.chance)
    }

    /// Offers roles with guarantees what they lack.
    pub(crate) fn fulfil_guarantees(&mut self, key: AgentKey, unmet: &mut Unmet, pass: &mut Pass<'_>) {
        let Some(mut available) = self.supply(key, pass).filter(|_| self.is_offerable(key)) else { return };
        let counted = counted_quantities(&available);
        let helps = |lacking: &ResourceQuantities| lacking.iter().any(|(name, _)| !counted.get(name.as_str()).is_zero());
        for role_key in self.role_order(pass).iter() {
            if !unmet.get(role_key).is_some_and(helps) {
                continue;
            }
            let Some(role) = self.roles.get_mut(role_key) else { continue };
            let name = role.name.clone();
            let frameworks = role.sorter.sort(&self.totals, &mut self.chance);
            pass.work += Work::ordering(frameworks.len(), self.options.framework_sorter);
            for framework in frameworks.iter() {
                let usable = pass.usable(key, &available, &name);
                if self.offer_to(key, (*role_key, *framework), &usable, pass) {
                    match pass.ledger.as_ref().and_then(|ledger| ledger.lacking(&name)) {
                        Some(lacking) => unmet.insert(*role_key, lacking),
                        None => unmet.remove(role_key),
                    };
                    let Some(left) = self.supply(key, pass) else { return };
                    available = left;
                }
            }
        }
    }

    /// Offers the rest of an agent. Returns whether quota may have withheld some of what is left.
    pub(crate) fn offer_to_roles(&mut self, key: AgentKey, ask: Ask, shortlist: &mut Shortlist, pass: &mut Pass<'_>) -> bool {
        if !shortlist.has_open() && !shortlist.has_capped() {
            return false;
        }
        let Some(mut available) = self.supply(key, pass) else { return false };
        let exempt = shortlist.exempt(&available);
        let mut held_back = shortlist.has_capped();
        if !shortlist.has_open() && exempt.is_empty() {
            return held_back;
        }
        if let Some(client) = self.first_in_turn(key)
            && let Some(role) = self.roles.get(&client.0)
        {
            let usable = pass.usable(key, &available, &role.name);
            self.offer_to(key, client, &usable, pass);
            held_back |= shortlist.review(self, pass.ledger.as_ref(), client.0);
            let Some(left) = self.supply(key, pass) else { return false };
            available = left;
        }
        let ask = if self.changed.contains(&key) { Ask::Everyone } else { ask };
        let mut demoted = Vec::new();
        for role in self.role_order(pass).iter() {
            let is_listed = shortlist.is_open(*role) || exempt.binary_search(role).is_ok();
            if !is_listed || (ask == Ask::TheEager && !self.is_eager(pass, *role, FrameworkKey(0)..=FrameworkKey(u64::MAX))) {
                continue;
            }
            let left = self.offer_in_role(key, *role, ask, available, &mut demoted, pass);
            held_back |= shortlist.review(self, pass.ledger.as_ref(), *role);
            let Some(left) = left else { return false };
            available = left;
        }
        demoted.sort_unstable();
        for (_, client) in demoted {
            let Some(role) = self.roles.get(&client.0) else { continue };
            let usable = pass.usable(key, &available, &role.name);
            self.offer_to(key, client, &usable, pass);
            held_back |= shortlist.review(self, pass.ledger.as_ref(), client.0);
            let Some(left) = self.supply(key, pass) else { return false };
            available = left;
        }
        held_back
    }

    /// Returns what is left, if that is enough for any framework. Those that are served last are only added to `demoted`.
    fn offer_in_role(
        &mut self,
        key: AgentKey,
        role_key: RoleKey,
        ask: Ask,
        mut available: Resources,
        demoted: &mut Vec<(u64, Client)>,
        pass: &mut Pass<'_>,
    ) -> Option<Resources> {
        let Some(role) = self.roles.get_mut(&role_key) else { return Some(available) };
        let name = role.name.clone();
        let mut usable = pass.usable(key, &available, &name);
        if usable.is_empty() {
            return Some(available);
        }
        let frameworks = role.sorter.sort(&self.totals, &mut self.chance);
        pass.work += Work::ordering(frameworks.len(), self.options.framework_sorter);
        for framework in frameworks.iter() {
            if ask == Ask::TheEager && !self.is_eager(pass, role_key, *framework..=*framework) {
                continue;
            }
            pass.work += Work::matching(&usable);
            let client = (role_key, *framework);
            let is_kept = self.is_kept_for(client, key);
            if !is_kept && pass.round.trigger == Trigger::Prompt && self.saves_up_for(client, key, &usable) {
                return None;
            }
            if let Some(place) = self.adaptive.as_ref().filter(|_| !is_kept).and_then(|adaptive| adaptive.place_at_end(client, &usable)) {
                demoted.push((place, client));
            } else if self.offer_to(key, client, &usable, pass) {
                available = self.supply(key, pass)?;
                usable = pass.usable(key, &available, &name);
                if usable.is_empty() {
                    break;
                }
            }
        }
        Some(available)
    }

    /// Allocates what the current stage and the client's filters allow of `usable`. Returns whether that is anything.
    fn offer_to(&mut self, key: AgentKey, client: Client, usable: &Resources, pass: &mut Pass<'_>) -> bool {
        let (is_prompt, for_guarantee) = (pass.round.trigger == Trigger::Prompt, matches!(pass.round.stage(), Some(Stage::Guarantees(_))));
        let withheld = pass.withheld.as_ref();
        let rest = withheld.and_then(|withheld| Some(withheld.rest(usable, &self.roles.get(&client.0)?.name, pass.ledger.as_ref())));
        let usable = rest.as_ref().unwrap_or(usable);
        if let Some(withheld) = self.withheld_for(client, key, usable, pass.ledger.as_ref()) {
            pass.withheld = Some(withheld);
            // The others must be asked again when the turn is over.
            self.changed.insert(key);
        }
        let mut fulfilled = ResourceQuantities::new();
        let mut part = |usable: &Resources| {
            let Some(ledger) = &pass.ledger else { return Some(usable.clone()) };
            let role = &self.roles.get(&client.0)?.name;
            pass.work += Work::limiting(usable);
            if !for_guarantee {
                return Some(ledger.allow(role, usable));
            }
            let resources;
            (resources, fulfilled) = ledger.guarantee(role, usable)?;
            Some(resources)
        };
        let Some(resources) = self.offer(key, client.0, client.1, usable, &mut part) else { return false };
        let mut fullness = 0;
        if let Some(adaptive) = &mut self.adaptive {
            if adaptive.is_left_out(client, key, &resources, is_prompt) {
                return false;
            }
            adaptive.record_offer(client, &resources, is_prompt);
            fullness = self.agents.get_mut(&key).map_or(0, |agent| agent.fullness());
        }
        let Some(allocation) = self.allocate_to(key, client.0, client.1, resources) else { return false };
        pass.ledger.iter_mut().for_each(|ledger| ledger.offered(&allocation.role, &allocation.resources, &fulfilled));
        pass.work += Work::offering(&allocation.resources);
        *pass.round.offered_shared.entry(key).or_default() += allocation.resources.shared().unallocated();
        pass.made.push(((client.1, Reverse(fullness), key), allocation));
        true
    }

    /// Whether one of these frameworks was eager in the role when the round began, or has become so since.
    fn is_eager(&self, pass: &Pass<'_>, role: RoleKey, frameworks: RangeInclusive<FrameworkKey>) -> bool {
        let range = (role, *frameworks.start())..=(role, *frameworks.end());
        [&pass.round.eager, &self.eager].iter().any(|eager| eager.range(range.clone()).next().is_some())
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
        if agent.is_refused(key, role, usable) {
            return None;
        }
        let stripped = strip_incapable(usable, framework);
        let resources = part(stripped.as_ref().unwrap_or(usable))?;
        let is_less = stripped.is_some() || !self.quotas.is_empty();
        let refused = is_less && (!self.is_worthwhile(&resources, record, framework) || agent.is_refused(key, role, &resources));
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
