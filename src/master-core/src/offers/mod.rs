//! Offers: from an allocation to their end (upstream: src/master/master.cpp `offer`, `rescindOffer`,
//! `discardOffer`).

mod end;
mod inverse;
mod make;
mod message;

pub use message::Offers;

use std::time::Duration;

use allocator::{Options, SorterKind};
use imbl::OrdMap;
use proto::mesos::Filters;
use record::debug;
use resources::{ResourceQuantities, Scalar};

use crate::Resources;
use crate::Instant;
use crate::config::Config;
use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::Agent;
use crate::timers::Timer;

/// The allocator's part of the flags.
pub(crate) fn options(config: &Config) -> Options {
    let alternatives = config.min_allocatable_resources.iter().map(|alternative| {
        let mut quantities = ResourceQuantities::new();
        for (name, amount) in alternative {
            quantities.add_amount(&name.as_str().into(), Scalar::from_f64(*amount));
        }
        quantities
    });
    let sorter = |random| if random { SorterKind::Random } else { SorterKind::Drf };
    Options {
        allocation_interval: config.allocation_interval,
        min_allocatable_resources: alternatives.collect(),
        fair_sharing_excluded_resource_names: config.fair_sharing_excluded_resource_names.clone(),
        filter_gpu_resources: config.filter_gpu_resources,
        region: config.info.domain.as_ref().and_then(allocator::region),
        role_sorter: sorter(config.random_role_sorter),
        framework_sorter: sorter(config.random_framework_sorter),
        seed: config.seed,
        shuffle_agents: config.shuffle_agents,
    }
}

/// After a failover with quota: nothing is offered until so many agents are back, or the time is over (upstream:
/// `HierarchicalAllocatorProcess::recover`).
#[derive(Clone, Copy, Debug)]
pub(crate) struct HoldOffers {
    pub(crate) expected: usize,
    pub(crate) until: Instant,
}

impl HoldOffers {
    pub(crate) fn applies(&self, agents: usize, now: Instant) -> bool {
        agents < self.expected && now < self.until
    }
}

/// Whether the agent has reached `--max_executors_per_agent`.
pub(crate) fn has_most_executors(agent: &Agent, limit: Option<usize>) -> bool {
    limit.is_some_and(|limit| agent.executors.values().map(OrdMap::len).sum::<usize>() >= limit)
}

impl Master {
    fn are_offers_held(&mut self) -> bool {
        let Some(hold) = self.hold_offers else { return false };
        let held = hold.applies(self.state.agents.len(), self.now.instant);
        if !held {
            self.hold_offers = None;
        }
        held
    }

    /// The clock as the allocator counts it.
    pub(crate) fn allocator_time(&self) -> Duration {
        Duration::from_nanos(self.now.instant.0)
    }

    /// Offers what the event made available. Part of every event.
    pub(crate) fn run_allocation(&mut self) {
        if self.state.is_leading() && self.allocator.is_allocation_due() && !self.are_offers_held() {
            self.state.counters.allocation_runs += 1;
            let allocations = self.allocator.allocate(self.allocator_time());
            self.make_offers(allocations);
            self.make_inverse_offers();
        }
    }

    /// A timer: looks at all agents.
    pub(crate) fn allocate_all(&mut self) {
        self.timers.set(self.now.instant + self.config.allocation_interval, Timer::Allocation);
        if self.are_offers_held() {
            return;
        }
        self.state.counters.allocation_runs += 1;
        let allocations = self.allocator.allocate_all(self.allocator_time());
        self.make_offers(allocations);
        self.make_inverse_offers();
    }

    /// Gives resources back to the allocator; `filters` keeps them from the framework for a while.
    pub(crate) fn recover_resources(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &Resources,
        filters: Option<&Filters>,
    ) {
        let refuse = allocator::refuse_timeout(filters);
        self.allocator.recover_resources(framework, agent, resources, refuse, self.allocator_time());
        debug!(self, in ALLOCATOR, [framework, agent], "Recovered {resources} on agent {agent} from framework {framework}");
        if let Some(refuse) = refuse.filter(|_| !resources.is_empty()) {
            debug!(
                self,
                in ALLOCATOR,
                [framework, agent, refuse],
                "Framework {framework} filtered agent {agent} for {}",
                crate::validation::text::duration(refuse)
            );
        }
    }
}
