//! Why a framework is not offered an agent.
//!
//! [`Allocator::extract`] is the only step that runs on the allocator's thread. An [`Explainer`] then looks at the extract
//! in three states, with the predicates that allocation itself uses:
//!
//! * **idle**: as if every outstanding offer had been declined. What blocks here does not depend on other frameworks'
//!   offers, so it is named first.
//! * **current**: as it is.
//! * **next**: after a dry run of the next allocation, which shows who is served first.

mod question;
mod reason;

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use resources::{ResourceQuantities, Resources};

pub use question::Question;
pub use reason::{Mismatch, Reason, ResourceCapability, Rival};

use crate::allocator::{Allocator, Framework};
use crate::ids::AgentKey;
use crate::quota::Ledger;
use crate::{AgentId, Allocation, FrameworkId, Work};

/// What an [`Explainer`] needs of the allocator. It can be sent to another thread.
#[derive(Debug)]
pub struct Extract(Allocator);

impl Allocator {
    /// Costs a pointer for each agent and a copy of each framework's options and shares, however many tasks, offers and
    /// filters there are.
    pub fn extract(&self) -> Extract {
        let frameworks = self.frameworks.iter().map(|(key, framework)| {
            let copy = Framework {
                id: framework.id.clone(),
                options: framework.options.clone(),
                active: framework.active,
                tracked: BTreeMap::new(),
                filtered: BTreeMap::new(),
            };
            (*key, copy)
        });
        let (mut changed, mut eager) = (self.changed.clone(), self.eager.clone());
        if let Some(round) = &self.round {
            changed.extend(round.remaining());
            eager.extend(&round.eager);
        }
        Extract(Allocator {
            agents: self.agents.clone(),
            frameworks: frameworks.collect(),
            framework_keys: self.framework_keys.clone(),
            roles: self.roles.clone(),
            role_keys: self.role_keys.clone(),
            role_sorter: self.role_sorter.clone(),
            totals: self.totals.clone(),
            whitelist: self.whitelist.clone(),
            quotas: self.quotas.clone(),
            consumption: self.consumption.without_sums(),
            changed,
            leftover: self.leftover.clone(),
            eager,
            chance: self.chance.clone(),
            adaptive: self.adaptive.clone(),
            intervals: self.intervals,
            ..Allocator::new(self.options.clone())
        })
    }
}

/// One state of the allocator, with what quota allows in it.
struct View {
    allocator: Allocator,
    ledger: Option<Ledger>,
    /// What each unmet guarantee lacks.
    unmet: Arc<[(Arc<str>, ResourceQuantities)]>,
}

impl View {
    fn new(mut allocator: Allocator) -> Self {
        let ledger = allocator.open_ledger();
        let lacking = |role: &Arc<str>| Some((role.clone(), ledger.as_ref()?.lacking(role)?));
        let unmet = allocator.quotas.keys().filter_map(lacking).collect();
        Self {
            allocator,
            ledger,
            unmet,
        }
    }
}

/// Allocations, and for each agent the positions of its own.
struct ByAgent {
    all: Vec<Allocation>,
    positions: HashMap<AgentKey, Vec<usize>>,
}

impl ByAgent {
    fn new(all: Vec<Allocation>, keys: &HashMap<AgentId, AgentKey>) -> Self {
        let mut positions: HashMap<_, Vec<_>> = HashMap::new();
        for (position, allocation) in all.iter().enumerate() {
            if let Some(key) = keys.get(&allocation.agent) {
                positions.entry(*key).or_default().push(position);
            }
        }
        Self { all, positions }
    }

    fn on(&self, agent: AgentKey) -> impl Iterator<Item = (usize, &Allocation)> {
        let positions = self.positions.get(&agent).into_iter().flatten();
        positions.filter_map(|position| Some((*position, self.all.get(*position)?)))
    }
}

struct DryRun {
    allocations: ByAgent,
    /// Its ledger is the one with which the run ended.
    after: View,
}

/// Answers questions about one [`Extract`].
pub struct Explainer {
    idle: View,
    current: View,
    agent_keys: HashMap<AgentId, AgentKey>,
    offers: ByAgent,
    /// Made when first needed: it costs as much as an allocation.
    dry_run: OnceCell<DryRun>,
}

impl Explainer {
    /// `offers` are the outstanding ones, oldest first: the allocator does not tell them from what tasks use.
    pub fn new(Extract(mut current): Extract, offers: Vec<Allocation>) -> Self {
        current.recount();
        let agent_keys: HashMap<_, _> = current
            .agents
            .iter()
            .map(|(key, agent)| (agent.id.clone(), *key))
            .collect();

        let mut idle = current.clone();
        for offer in &offers {
            let Some(key) = agent_keys.get(&offer.agent) else {
                continue;
            };
            if let Some(agent) = idle.agents.get_mut(key) {
                agent.decrease_allocated(&offer.framework, &offer.resources);
                idle.count_anew(*key);
            }
        }
        Self {
            idle: View::new(idle),
            current: View::new(current),
            offers: ByAgent::new(offers, &agent_keys),
            dry_run: OnceCell::new(),
            agent_keys,
        }
    }

    fn dry_run(&self) -> &DryRun {
        self.dry_run.get_or_init(|| {
            let mut after = View::new(self.current.allocator.clone());
            after.allocator.interval_elapsed();
            let mut round = after.allocator.begin_round();
            let made = after
                .allocator
                .advance(&mut round, &mut after.ledger, Work::UNLIMITED);
            DryRun {
                allocations: ByAgent::new(made, &self.agent_keys),
                after,
            }
        })
    }

    /// Asks for an offer that has at least `wanted`, or for any offer if that is empty. Returns `None` unless the framework
    /// is subscribed to the role.
    pub fn ask<'a>(
        &'a self,
        framework: &FrameworkId,
        role: &str,
        wanted: &Resources,
    ) -> Option<Question<'a>> {
        Question::new(self, framework, role, wanted)
    }
}
