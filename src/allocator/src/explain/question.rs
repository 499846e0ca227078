//! Follows one agent's resources through the steps of allocation, up to the first step that leaves too little.

use resources::{Resource, ResourceQuantities, Resources};

use super::{ByAgent, DryRun, Explainer, Reason, Rival, View};
use crate::allocation::{missing_capability, offerable_to_role, strip_incapable};
use crate::allocator::{Agent, Framework, Role};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::quota::{Ledger, counts};
use crate::{AgentId, Allocation, FrameworkId};

/// A framework, one of its roles, and the resources that it wants.
pub struct Question<'a> {
    explainer: &'a Explainer,
    framework_key: FrameworkKey,
    framework: &'a Framework,
    role_key: RoleKey,
    role: &'a Role,
    wanted: Resources,
}

/// What ordinary tasks can use, by name alone: without reservations, disk sources, volumes and revocable resources.
fn plain(resources: &Resources) -> Resources {
    if resources.iter().all(Resource::is_plain) {
        return resources.unallocated();
    }
    let ordinary =
        resources.filter(|resource| !resource.is_revocable() && !resource.is_persistent_volume());
    ordinary
        .unallocated()
        .map(|resource| match resource.as_scalar() {
            Some(amount) => Resource::scalar(resource.name().as_str(), amount),
            None => resource.to_unreserved(),
        })
}

/// [`plain`], with the size of ranges and sets where `wanted` has a number: `ports:2` means any two ports.
fn comparable(resources: &Resources, wanted: &Resources) -> Resources {
    let plain = plain(resources);
    let is_counted = |resource: &Resource| {
        let has_number =
            |one: &Resource| one.name() == resource.name() && one.as_scalar().is_some();
        resource.as_scalar().is_none() && wanted.iter().any(has_number)
    };
    if !plain.iter().any(is_counted) {
        return plain;
    }
    plain.map(|resource| {
        if is_counted(resource) {
            Resource::scalar(resource.name().as_str(), resource.value().quantity())
        } else {
            resource.clone()
        }
    })
}

fn covers(resources: &Resources, wanted: &Resources) -> bool {
    !resources.is_empty() && (wanted.is_empty() || comparable(resources, wanted).contains(wanted))
}

fn is_quota(reason: &Reason) -> bool {
    matches!(reason, Reason::QuotaLimit { .. } | Reason::Headroom { .. })
}

impl<'a> Question<'a> {
    pub(super) fn new(
        explainer: &'a Explainer,
        id: &FrameworkId,
        role: &str,
        wanted: &Resources,
    ) -> Option<Self> {
        let allocator = &explainer.current.allocator;
        let (framework_key, role_key) = (
            *allocator.framework_keys.get(id)?,
            *allocator.role_keys.get(role)?,
        );
        let framework = allocator.frameworks.get(&framework_key)?;
        framework.options.roles.contains(role).then_some(Self {
            explainer,
            framework_key,
            framework,
            role_key,
            role: allocator.roles.get(&role_key)?,
            wanted: plain(wanted),
        })
    }

    /// The reason that applies to all agents alike, if there is one.
    pub fn reason_for_all(&self) -> Option<Reason> {
        if self.role.sorter.is_active(self.framework_key) {
            return None;
        }
        Some(if self.framework.active {
            Reason::Suppressed
        } else {
            Reason::Inactive
        })
    }

    /// An offer has at least one of these amounts, unless there are none.
    pub fn minima(&self) -> &'a [ResourceQuantities] {
        self.explainer
            .current
            .allocator
            .minima(self.role, self.framework)
    }

    /// Returns `None` only for an agent that the allocator does not have.
    pub fn reason(&self, agent: &AgentId) -> Option<Reason> {
        let Explainer {
            idle,
            current,
            offers,
            ..
        } = self.explainer;
        let key = *self.explainer.agent_keys.get(agent)?;
        let agent = current.allocator.agents.get(&key)?;
        // Offers of one agent can be accepted together.
        let held = self.own_resources(offers, key);
        let own_offer = offers.on(key).find(|(_, offer)| self.is_own(offer));
        if let Some((offer, _)) = own_offer.filter(|_| covers(&held, &self.wanted)) {
            return Some(Reason::Offered { offer });
        }
        if let Some(reason) = self.reason_for_all().or_else(|| self.unfit(agent)) {
            return Some(reason);
        }
        let blocked = self
            .obstacle(idle, key, &self.wanted)
            .or_else(|| self.obstacle_of_offers(key, &held));
        // With unmet guarantees an allocation has two passes, which together may offer more than either alone.
        if blocked.is_some() && idle.unmet.is_empty() {
            return blocked;
        }
        let held_soon = &held + &self.own_resources(&self.explainer.dry_run().allocations, key);
        if covers(&held_soon, &self.wanted) {
            return Some(Reason::Due);
        }
        Some(blocked.unwrap_or_else(|| self.lost_in_dry_run(key, &held, &held_soon)))
    }

    /// What is still wanted beside `held`.
    fn lacking(&self, held: &Resources) -> Resources {
        &self.wanted - &comparable(held, &self.wanted)
    }

    fn is_own(&self, allocation: &Allocation) -> bool {
        allocation.framework == self.framework.id && allocation.role == self.role.name
    }

    fn own_resources(&self, allocations: &ByAgent, agent: AgentKey) -> Resources {
        let own = allocations.on(agent).filter(|(_, one)| self.is_own(one));
        own.map(|(_, one)| &one.resources).sum()
    }

    /// What would block even if nothing were allocated on the agent.
    fn unfit(&self, agent: &Agent) -> Option<Reason> {
        let allocator = &self.explainer.current.allocator;
        if !agent.activated {
            return Some(Reason::AgentDeactivated);
        }
        if !allocator.is_whitelisted(agent) {
            return Some(Reason::NotWhitelisted);
        }
        if let Some(mismatch) = allocator.mismatch(self.framework, self.role, agent) {
            return Some(Reason::Mismatch(mismatch));
        }
        match self.usable(&agent.total, &self.wanted).err()? {
            Reason::InUse {
                unused,
                below_minimum,
            } => Some(Reason::TooSmall {
                total: unused,
                below_minimum,
            }),
            reason => Some(reason),
        }
    }

    /// Which offer is in the way, given that nothing would block without any offers.
    fn obstacle_of_offers(&self, agent: AgentKey, held: &Resources) -> Option<Reason> {
        let Explainer {
            current, offers, ..
        } = self.explainer;
        let reason = self.obstacle(current, agent, &self.lacking(held))?;
        if is_quota(&reason) || matches!(reason, Reason::Filtered { .. }) {
            return Some(reason);
        }
        let holder = self
            .competing(offers, agent)
            .or_else(|| offers.on(agent).next());
        Some(holder.map_or(reason, |(offer, _)| Reason::OfferedElsewhere { offer }))
    }

    /// Why the dry run did not make an offer that nothing blocked before it.
    fn lost_in_dry_run(&self, agent: AgentKey, held: &Resources, held_soon: &Resources) -> Reason {
        let DryRun {
            after: next,
            allocations: upcoming,
        } = self.explainer.dry_run();
        if held_soon != held {
            // The dry run made an offer that is too small. Usually quota has cut it.
            let cut = self.obstacle_with_quota(&self.explainer.current, next, agent, &self.wanted);
            if let Some(reason) = cut.filter(is_quota) {
                return reason;
            }
        }
        let later = self.obstacle(next, agent, &self.lacking(held_soon));
        match (later, self.competing(upcoming, agent)) {
            (Some(reason), _) if is_quota(&reason) => reason,
            (_, Some((_, first))) => Reason::Behind(self.rival(first)),
            (later, None) => later.unwrap_or(Reason::Due),
        }
    }

    /// The first allocation to another framework or role, preferably one with resources that this role could use.
    fn competing<'b>(
        &self,
        allocations: &'b ByAgent,
        agent: AgentKey,
    ) -> Option<(usize, &'b Allocation)> {
        let is_useful = |resource: &Resource| {
            let is_wanted = self.wanted.is_empty()
                || self.wanted.iter().any(|one| one.name() == resource.name());
            is_wanted && resource.is_allocatable_to(&self.role.name)
        };
        let others = allocations.on(agent).filter(|(_, one)| !self.is_own(one));
        others.min_by_key(|(_, one)| !one.resources.iter().any(is_useful))
    }

    fn rival(&self, allocation: &Allocation) -> Rival {
        let View {
            allocator, ledger, ..
        } = &self.explainer.current;
        let (share, own_share) = if allocation.role == self.role.name {
            let share = |key: &FrameworkKey| self.role.sorter.share(*key, &allocator.totals);
            (
                allocator
                    .framework_keys
                    .get(&allocation.framework)
                    .and_then(share),
                share(&self.framework_key),
            )
        } else {
            let share = |key: &RoleKey| allocator.role_sorter.share(*key, &allocator.totals);
            (
                allocator.role_keys.get(&allocation.role).and_then(share),
                share(&self.role_key),
            )
        };
        let lacking = ledger
            .as_ref()
            .and_then(|ledger| ledger.lacking(&allocation.role));
        Rival {
            framework: allocation.framework.clone(),
            role: allocation.role.clone(),
            has_unmet_guarantee: lacking.is_some() && allocation.role != self.role.name,
            is_preferred_by_policy: self.is_preferred_by_policy(allocation),
            share: share.unwrap_or_default(),
            own_share: own_share.unwrap_or_default(),
        }
    }

    fn is_preferred_by_policy(&self, rival: &Allocation) -> bool {
        let allocator = &self.explainer.current.allocator;
        let client = (self.role_key, self.framework_key);
        if allocator
            .adaptive
            .as_ref()
            .is_some_and(|adaptive| adaptive.place_at_end(client, &rival.resources).is_some())
        {
            true
        } else if rival.role == self.role.name {
            let sorter = &self.role.sorter;
            let key = allocator.framework_keys.get(&rival.framework);
            key.is_some_and(|key| sorter.rank(*key) < sorter.rank(self.framework_key))
        } else {
            let sorter = &allocator.role_sorter;
            let key = allocator.role_keys.get(&rival.role);
            key.is_some_and(|key| sorter.rank(*key) < sorter.rank(self.role_key))
        }
    }

    fn is_enough(&self, resources: &Resources, wanted: &Resources) -> bool {
        let allocator = &self.explainer.current.allocator;
        allocator.is_worthwhile(resources, self.role, self.framework) && covers(resources, wanted)
    }

    /// What blocks an offer of the agent's free resources in one state, apart from the order of frameworks.
    fn obstacle(&self, view: &View, key: AgentKey, wanted: &Resources) -> Option<Reason> {
        self.obstacle_with_quota(view, view, key, wanted)
    }

    fn obstacle_with_quota(
        &self,
        view: &View,
        quota: &View,
        key: AgentKey,
        wanted: &Resources,
    ) -> Option<Reason> {
        let agent = view.allocator.agents.get(&key)?;
        let free = agent
            .available
            .clone()
            .unwrap_or_else(|| agent.compute_available());
        let allowed = self
            .usable(&free, wanted)
            .and_then(|usable| match &quota.ledger {
                Some(ledger) => self.allowed(quota, ledger, key, &usable, wanted),
                None => Ok(vec![usable]),
            });
        let candidates = match allowed {
            Ok(candidates) => candidates,
            Err(reason) => return Some(reason),
        };
        let filtered_until = |candidate| {
            let filters = agent.refusals(self.framework_key, self.role_key, candidate);
            filters.map(|filter| filter.ends.0).max()
        };
        // `None`, for a candidate that no filter covers, is the minimum.
        let until = candidates.iter().map(filtered_until).min()??;
        Some(Reason::Filtered { until })
    }

    /// The part of `pool` that suits the role and the framework's capabilities, if that is enough.
    fn usable(&self, pool: &Resources, wanted: &Resources) -> Result<Resources, Reason> {
        if !self.is_enough(pool, wanted) {
            return Err(Reason::InUse {
                unused: pool.clone(),
                below_minimum: covers(pool, wanted),
            });
        }
        let of_role = offerable_to_role(pool, &self.role.name, &Resources::new());
        if of_role.len() < pool.len() && !self.is_enough(&of_role, wanted) {
            return Err(Reason::Reserved {
                roles: (pool - &of_role).reservations().into_keys().collect(),
            });
        }
        let Some(stripped) = strip_incapable(&of_role, self.framework) else {
            return Ok(of_role);
        };
        let missing = |resource: &Resource| missing_capability(self.framework, resource);
        let suffices = |capability| {
            let with_it =
                of_role.filter(|resource| missing(resource).is_none_or(|one| one == capability));
            self.is_enough(&with_it, wanted)
        };
        match of_role
            .iter()
            .filter_map(missing)
            .min_by_key(|capability| !suffices(*capability))
        {
            Some(capability) if !self.is_enough(&stripped, wanted) => {
                Err(Reason::Capability(capability))
            }
            _ => Ok(stripped),
        }
    }

    /// The sufficient offers that quota allows: one towards the role's guarantee, and one beyond guarantees.
    fn allowed(
        &self,
        view: &View,
        ledger: &Ledger,
        agent: AgentKey,
        usable: &Resources,
        wanted: &Resources,
    ) -> Result<Vec<Resources>, Reason> {
        let role = &*self.role.name;
        let beyond = ledger.allow(role, &view.allocator.spare(agent, usable.clone()));
        let guaranteed = ledger
            .guarantee(role, usable)
            .map(|(resources, _)| resources);
        let candidates = guaranteed.into_iter().chain([beyond.clone()]);
        let candidates: Vec<_> = candidates
            .filter(|candidate| self.is_enough(candidate, wanted))
            .collect();
        if !candidates.is_empty() {
            return Ok(candidates);
        }
        let counted = usable.filter(counts);
        let limited = &(usable - &counted)
            + &ledger.within_limits(role, &counted, &ResourceQuantities::new());
        Err(match view.allocator.quotas.get(ledger.account(role)) {
            Some(quota) if !self.is_enough(&limited, wanted) => Reason::QuotaLimit {
                limits: quota.limits.clone(),
                consumed: ledger.consumed(role),
            },
            _ => Reason::Headroom {
                withheld: (&limited - &beyond).scalar_quantities(),
                unmet: view.unmet.clone(),
            },
        })
    }
}
