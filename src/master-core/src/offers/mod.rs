//! Offers: from an allocation to their end (upstream: src/master/master.cpp `offer`, `rescindOffer`,
//! `discardOffer`).

mod adaptive;
mod end;
mod inverse;
mod make;
mod message;
mod waits;

pub use message::Offers;

use std::time::Duration;

use allocator::{Options, SorterKind, Trigger};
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
        adaptive: config.adaptive_offers,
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
    fn are_offers_held(&self) -> bool {
        self.hold_offers.is_some_and(|hold| hold.applies(self.state.agents.len(), self.now.instant))
    }

    /// The clock as the allocator counts it.
    pub(crate) fn allocator_time(&self) -> Duration {
        Duration::from_nanos(self.now.instant.0)
    }

    pub(crate) fn is_allocation_due(&self) -> bool {
        self.state.is_leading() && self.allocator.is_allocation_due() && !self.are_offers_held()
    }

    /// Runs one slice of allocation and sends its offers. Returns whether that completed a round.
    pub(crate) fn allocate_slice(&mut self) -> bool {
        self.hold_offers = None;
        let slice = self.allocator.allocate_slice(self.allocator_time(), self.config.allocation_slice);
        self.make_offers(slice.allocations);
        let Some(trigger) = slice.completed else { return false };
        self.state.counters.allocation_runs += 1;
        self.make_inverse_offers();
        if trigger == Trigger::Interval {
            self.rescind_for_waiting_framework();
            self.begin_allocation_interval();
        }
        true
    }

    /// The next interval begins when the round for this one ends.
    pub(crate) fn allocation_interval_elapsed(&mut self) {
        if self.are_offers_held() {
            return self.begin_allocation_interval();
        }
        self.hold_offers = None;
        self.allocator.interval_elapsed();
    }

    pub(crate) fn begin_allocation_interval(&mut self) {
        self.timers.set(self.now.instant + self.config.allocation_interval, Timer::Allocation);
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
