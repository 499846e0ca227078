//! The allocator's state and what can be asked of it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use litemap::LiteMap;
use resources::{ResourceQuantities, Resources, Scalar};

use crate::adaptive::Adaptive;
use crate::chance::Chance;
use crate::consumption::Consumption;
use crate::expirations::Expirations;
use crate::filters::Filter;
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::inverse_offers::Leaving;
use crate::quota::{self, Quota};
use crate::round::Round;
use crate::shared::Shared;
use crate::sorter::{Sorter, Totals};
use crate::{AgentId, AgentOptions, FrameworkId, FrameworkOptions, Options};

/// The hierarchical allocator. See the crate's documentation for the contract.
///
/// Maps that are iterated are ordered; the hash maps serve look-ups only.
#[derive(Clone, Debug)]
pub struct Allocator {
    pub(crate) options: Options,
    pub(crate) agents: BTreeMap<AgentKey, Shared<Agent>>,
    pub(crate) agent_keys: HashMap<AgentId, AgentKey>,
    pub(crate) frameworks: BTreeMap<FrameworkKey, Framework>,
    pub(crate) framework_keys: HashMap<FrameworkId, FrameworkKey>,
    /// The roles under which a framework is tracked.
    pub(crate) roles: BTreeMap<RoleKey, Role>,
    pub(crate) role_keys: HashMap<Arc<str>, RoleKey>,
    pub(crate) role_sorter: Sorter<RoleKey>,
    pub(crate) totals: Totals,
    pub(crate) whitelist: Option<Arc<BTreeSet<String>>>,
    /// Roles that have quota.
    pub(crate) quotas: Arc<BTreeMap<Arc<str>, Quota>>,
    pub(crate) consumption: Consumption,
    pub(crate) expirations: Expirations,
    pub(crate) leaving: Leaving,
    pub(crate) candidates: Candidates,
    pub(crate) adaptive: Option<Adaptive>,
    pub(crate) interval_due: bool,
    /// The round that is between two slices.
    pub(crate) round: Option<Round>,
    /// Agents for which "nothing to offer" is not known. An agent that is neither here, in `leftover` nor in `round` has
    /// nothing left.
    pub(crate) changed: BTreeSet<AgentKey>,
    /// Agents that have something left of which nobody wanted anything when last asked.
    pub(crate) leftover: BTreeSet<AgentKey>,
    /// Who may take what unchanged agents have, since it was last asked.
    pub(crate) eager: BTreeSet<(RoleKey, FrameworkKey)>,
    /// How often all agents were looked at.
    pub(crate) intervals: u64,
    pub(crate) chance: Chance,
    pub(crate) next_key: u64,
}

/// The agents that the next event-driven allocation looks at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Candidates {
    #[default]
    None,
    Some(BTreeSet<AgentKey>),
    All,
}

#[derive(Clone, Debug)]
pub(crate) struct Agent {
    pub(crate) id: AgentId,
    pub(crate) options: AgentOptions,
    pub(crate) activated: bool,
    pub(crate) total: Resources,
    pub(crate) has_gpu: bool,
    /// Offered or used, by framework; also of frameworks that are not added yet. No entry is empty.
    pub(crate) allocated: LiteMap<FrameworkId, Resources>,
    /// The sum of `allocated`.
    pub(crate) total_allocated: Resources,
    /// What is left; computed when asked for.
    pub(crate) available: Option<Resources>,
    pub(crate) filters: BTreeMap<(FrameworkKey, RoleKey), Vec<Filter>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Framework {
    pub(crate) id: FrameworkId,
    pub(crate) options: FrameworkOptions,
    pub(crate) active: bool,
    /// The roles under which it is tracked (subscribed, or with something allocated), each with the agents on
    /// which something is allocated.
    pub(crate) tracked: BTreeMap<RoleKey, BTreeSet<AgentKey>>,
    /// The agents on which it has filters, by role.
    pub(crate) filtered: BTreeMap<RoleKey, BTreeSet<AgentKey>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Role {
    pub(crate) name: Arc<str>,
    pub(crate) frameworks: BTreeSet<FrameworkKey>,
    pub(crate) sorter: Sorter<FrameworkKey>,
}

impl Allocator {
    pub fn new(options: Options) -> Self {
        Self {
            role_sorter: Sorter::new(options.role_sorter),
            totals: Totals::new(&options.fair_sharing_excluded_resource_names),
            chance: Chance::new(options.seed),
            adaptive: options.adaptive.then(Adaptive::default),
            options,
            agents: BTreeMap::new(),
            agent_keys: HashMap::new(),
            frameworks: BTreeMap::new(),
            framework_keys: HashMap::new(),
            roles: BTreeMap::new(),
            role_keys: HashMap::new(),
            whitelist: None,
            quotas: Arc::default(),
            consumption: Consumption::default(),
            expirations: Expirations::default(),
            leaving: Leaving::default(),
            candidates: Candidates::None,
            interval_due: false,
            round: None,
            changed: BTreeSet::new(),
            leftover: BTreeSet::new(),
            eager: BTreeSet::new(),
            intervals: 0,
            next_key: 0,
        }
    }

    pub fn options(&self) -> &Options {
        &self.options
    }

    pub fn contains_framework(&self, id: &FrameworkId) -> bool {
        self.framework_keys.contains_key(id)
    }

    /// Weights of roles; a role that has none weighs 1. Takes effect at the next allocation.
    pub fn update_weights<'a>(&mut self, weights: impl IntoIterator<Item = (&'a str, f64)>) {
        for (role, weight) in weights {
            self.role_sorter.update_weight(role, weight);
        }
    }

    /// The sum of all agents' scalars.
    pub fn total(&self) -> &ResourceQuantities {
        self.totals.quantities()
    }

    /// What of the agents' resources of this name is offered or used. Walks all agents.
    pub fn offered_or_allocated(&self, name: &str) -> Scalar {
        self.agents.values().filter_map(|agent| agent.total_allocated.scalar(name)).sum()
    }

    /// What of an agent is offered or used, by framework.
    pub fn agent_allocation(&self, id: &AgentId) -> Option<&LiteMap<FrameworkId, Resources>> {
        self.agent(id).map(|agent| &agent.allocated)
    }

    /// What of an agent is neither offered nor used; shared resources are always there.
    pub fn agent_available(&self, id: &AgentId) -> Option<Resources> {
        self.agent(id).map(Agent::compute_available)
    }

    pub fn agent_total(&self, id: &AgentId) -> Option<&Resources> {
        self.agent(id).map(|agent| &agent.total)
    }

    /// How many filters frameworks have set up, by role. No count is 0.
    pub fn active_filters(&self) -> &Arc<BTreeMap<Arc<str>, usize>> {
        self.expirations.of_role()
    }

    /// The roles under which frameworks are tracked, each with its dominant share divided by its weight.
    pub fn role_shares(&self) -> impl Iterator<Item = (&str, f64)> + '_ {
        self.roles.iter().map(|(key, role)| (&*role.name, self.role_sorter.share(*key, &self.totals).unwrap_or(0.0)))
    }

    /// The roles of which a framework is subscribed and wants no offers.
    pub fn suppressed_roles(&self, id: &FrameworkId) -> Option<&BTreeSet<String>> {
        self.framework(id).map(|framework| &framework.options.suppressed_roles)
    }

    pub(crate) fn new_key(&mut self) -> u64 {
        self.next_key += 1;
        self.next_key
    }

    pub(crate) fn agent(&self, id: &AgentId) -> Option<&Agent> {
        Some(self.agents.get(self.agent_keys.get(id)?)?)
    }

    pub(crate) fn framework(&self, id: &FrameworkId) -> Option<&Framework> {
        self.frameworks.get(self.framework_keys.get(id)?)
    }
}

impl Shared<Agent> {
    /// What can be offered, in the order of offers: what quota counts comes last.
    pub(crate) fn available(&mut self) -> Resources {
        if let Some(available) = &self.available {
            return available.clone();
        }
        let available = self.compute_available();
        let available = available.with_last(quota::counts);
        self.available = Some(available.clone());
        available
    }

    /// How much of its CPUs or memory is offered or used, whichever is more, in thousandths.
    pub(crate) fn fullness(&mut self) -> u32 {
        let available = self.available();
        let used = |name| Some(1.0 - available.scalar(name).unwrap_or_default().value() / self.total.scalar(name)?.value());
        (1000.0 * ["cpus", "mem"].into_iter().filter_map(used).fold(0.0, f64::max)).ceil() as u32
    }
}

impl Agent {
    /// The total without what is allocated. Shared resources can be offered although they are in use.
    pub(crate) fn compute_available(&self) -> Resources {
        let allocated = self.total_allocated.unallocated();
        if self.total.iter().any(resources::Resource::is_shared) {
            (self.total.non_shared() - allocated.non_shared()) + self.total.shared()
        } else {
            &self.total - &allocated
        }
    }

    pub(crate) fn increase_allocated(&mut self, framework: &FrameworkId, resources: &Resources) {
        if resources.is_empty() {
            return;
        }
        match self.allocated.get_mut(framework) {
            Some(allocated) => *allocated += resources,
            None => {
                self.allocated.insert(framework.clone(), resources.clone());
            }
        }
        self.total_allocated += resources;
        self.available = None;
    }

    /// Takes off what of `resources` the framework has.
    pub(crate) fn decrease_allocated(&mut self, framework: &FrameworkId, resources: &Resources) {
        let Some(allocated) = self.allocated.get_mut(framework) else { return };
        *allocated -= resources;
        if allocated.is_empty() {
            self.allocated.remove(framework);
        }
        self.total_allocated -= resources;
        self.available = None;
    }

    /// Whether the framework has anything here that is allocated to the role.
    pub(crate) fn has_allocated(&self, framework: &FrameworkId, role: &str) -> bool {
        self.allocated.get(framework).is_some_and(|resources| resources.has_allocation(role))
    }
}
