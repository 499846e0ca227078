//! What a framework's recent calls say about its need for offers in one role.

use std::time::Duration;

use resources::{ResourceQuantities, Resources};

use super::backoff::{Backoff, Claims, GRACE};
use super::is_usable;
use super::turns::LastTurns;
use crate::ids::AgentKey;

/// A client is served last once the offers that it declined were with it for this long in total.
const PATIENCE: Duration = Duration::from_secs(1);

/// A quicker decline counts as this time, so 20 declines use up the patience.
const QUICKEST_DECLINE: Duration = Duration::from_millis(50);

/// How long a client is served last. Then it gets its place back, because many frameworks do not revive when they get work.
const SHORTEST_DEMOTION: Duration = Duration::from_secs(10);
const LONGEST_DEMOTION: Duration = Duration::from_secs(60);

/// How long a subscription, revive or launch counts as demand after the client has had a usable offer.
const DEMAND_LASTS: Duration = Duration::from_secs(60);

/// A client that takes longer to respond gets its offers once per interval. One message for each fragment would only lengthen its backlog.
const SLOW: Duration = Duration::from_millis(250);

/// A client that revives in this many intervals without launching may need a particular agent.
const INSISTENT: u32 = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct Habit {
    /// The time of the first offer after its latest response.
    unanswered: Option<Duration>,
    was_slow: bool,
    last_launch: Option<Duration>,
    /// Whether it has left a usable offer unused since then.
    has_declined: bool,
    pub(super) turns: LastTurns,
    /// In how many intervals it has shown demand, beginning with that of its latest launch.
    demands: u32,
    pub(super) claims: Claims,
    declines: Declines,
    /// The number of its latest offer.
    last_offer: u64,
    /// The most of each resource in one offer since its latest demand.
    offered: ResourceQuantities,
    /// Whether it has shown demand in the current interval.
    has_new_demand: bool,
    /// The end of the latest interval in which it did.
    demand: Option<Duration>,
    /// Whether its demand has lasted for a whole interval.
    pub(super) is_waiting: bool,
    /// When offers were last examined on its behalf.
    pub(super) examined: Duration,
    pub(super) backoff: Backoff,
}

/// The declines since the latest demand or demotion.
#[derive(Clone, Debug, Default)]
struct Declines {
    /// The most of each resource in one offer.
    largest: ResourceQuantities,
    time: Duration,
    demoted_until: Option<Duration>,
}

/// Without the resources that only some frameworks are offered.
fn amounts(resources: &Resources) -> ResourceQuantities {
    resources
        .iter()
        .filter(|resource| !resource.is_revocable() && !resource.is_shared())
        .collect()
}

fn raise(most: &mut ResourceQuantities, amounts: ResourceQuantities) {
    *most += &(amounts - most);
}

impl Habit {
    pub(super) fn record_demand(&mut self) {
        self.declines = Declines::default();
        self.offered = ResourceQuantities::new();
        self.has_new_demand = true;
        self.turns.has_request = true;
    }

    pub(super) fn record_offer(&mut self, resources: &Resources, number: u64, now: Duration) {
        self.unanswered.get_or_insert(now);
        self.last_offer = number;
        self.record_seen(resources);
    }

    pub(super) fn record_response(&mut self, now: Duration) {
        if let Some(since) = self.unanswered.take() {
            self.was_slow = now > since + SLOW;
        }
    }

    pub(super) fn is_slow(&self, now: Duration) -> bool {
        self.was_slow || self.unanswered.is_some_and(|since| now > since + SLOW)
    }

    pub(super) fn has_backlog(&self, now: Duration) -> bool {
        self.is_slow(now) && self.unanswered.is_some_and(|since| since < now)
    }

    pub(super) fn record_seen(&mut self, resources: &Resources) {
        raise(&mut self.offered, resources.quantities());
    }

    pub(super) fn record_launch(&mut self, now: Duration) {
        self.record_demand();
        (self.last_launch, self.demands) = (Some(now), 0);
        self.claims.agents.clear();
        self.has_declined = false;
        self.turns.unused_requests = 0;
    }

    pub(super) fn has_launched_since(&self, time: Duration) -> bool {
        self.last_launch.is_some_and(|launch| launch >= time)
    }

    /// Whether it has launched on its latest usable offer, and holds none.
    pub(super) fn uses_its_offers(&self, now: Duration) -> bool {
        self.last_launch.is_some()
            && !self.has_declined
            && self.unanswered.is_none_or(|since| now < since + GRACE)
    }

    pub(super) fn record_decline(
        &mut self,
        resources: &Resources,
        held: Duration,
        frameworks: usize,
        now: Duration,
    ) {
        let declined = amounts(resources);
        if !is_usable(&declined) {
            return;
        }
        self.has_declined = true;
        raise(&mut self.declines.largest, declined);
        // Choosing one of several offers is not a habit of declining.
        if self
            .last_launch
            .is_some_and(|launch| now <= launch + held + QUICKEST_DECLINE)
        {
            return;
        }
        self.declines.time = self
            .declines
            .time
            .saturating_add(held.max(QUICKEST_DECLINE));
        if self.declines.time >= PATIENCE {
            // If all frameworks were this slow, their regular turns would occupy a free agent for a quarter of the time.
            let turns = held.saturating_mul(u32::try_from(4 * frameworks).unwrap_or(u32::MAX));
            self.declines
                .demoted_until
                .get_or_insert(now + turns.clamp(SHORTEST_DEMOTION, LONGEST_DEMOTION));
        }
    }

    pub(super) fn begin_interval(&mut self, wants_offers: bool, now: Duration) {
        if self
            .declines
            .demoted_until
            .is_some_and(|until| until <= now)
        {
            self.declines = Declines::default();
        }
        let lasts = |at: &Duration| now < *at + DEMAND_LASTS || !self.has_had_usable_offer();
        self.demand = self.demand.filter(|at| wants_offers && lasts(at));
        self.is_waiting = self.demand.is_some();
        if std::mem::take(&mut self.has_new_demand) && wants_offers {
            (self.demand, self.demands) = (Some(now), self.demands.saturating_add(1));
        }
        if self.demand.is_none() {
            (self.claims, self.demands) = Default::default();
            self.turns.has_request = false;
            self.turns.unused_requests = 0;
        }
        self.backoff.expire(now);
    }

    /// A demoted client keeps its place for more than it has declined: it may be waiting for a larger offer.
    pub(super) fn place_at_end(&self, resources: &Resources) -> Option<u64> {
        self.declines.demoted_until?;
        self.declines
            .largest
            .contains(&amounts(resources))
            .then_some(self.last_offer)
    }

    pub(super) fn has_had_usable_offer(&self) -> bool {
        is_usable(&self.offered)
    }

    /// Whether it has demand, and has declined at least the agent's `free` resources, but never as much as its `total`.
    pub(super) fn awaits_more(&self, free: &Resources, total: &Resources) -> bool {
        let covers = |resources: &Resources| {
            ["cpus", "mem"].iter().all(|name| {
                self.declines.largest.get(name) >= resources.scalar(name).unwrap_or_default()
            })
        };
        (self.has_new_demand || self.demand.is_some())
            && !self.declines.largest.is_empty()
            && covers(free)
            && !covers(total)
    }

    /// Whether this is more than twice what it has been offered since its latest demand, or it insists and has not tried the agent.
    pub(super) fn may_want(&self, agent: AgentKey, quantities: &ResourceQuantities) -> bool {
        !(self.offered.clone() + &self.offered).contains(quantities)
            || (self.demands >= INSISTENT && !self.claims.agents.contains(&agent))
    }
}
