//! Turns, in which fragments add up for one client.
//!
//! Prompt rounds hand each freed CPU to whoever can use it, so a client with larger tasks would never see enough in one offer. Its calls
//! do not show whether it has such tasks. Every client that leaves fragments unused therefore gets a turn from time to time.
//!
//! During a turn, agents on which tasks end are withheld from those who come after the client in the allocation order. That is all such
//! agents in the first interval, and then only those with the most room. Times are counted in allocation intervals.
//!
//! * Turns alternate between the client that is furthest below its share and the client that has
//!   waited longest.
//! * While tasks end, a turn starts every 10 to 45 intervals. A turn lasts up to 15 intervals.
//! * A subscription, revive or launch starts an extra turn. After three extra turns without a
//!   launch, a client gets one per 45 intervals.
//! * A turn gives up an agent on which no task ends for 5 intervals.
//! * For the first 5 intervals of a turn, other clients under the same quota limit can get no
//!   offers.
//!
//! `scripts/bench sharing` compares both policies with Apache Mesos 1.11.0, and draws
//! docs/reference/sharing.svg.

mod order;
mod withheld;

use std::collections::BTreeMap;

use resources::ResourceQuantities;

pub(super) use order::LastTurns;
pub(crate) use withheld::Withheld;

use super::backoff::GRACE;
use super::{Client, HeldOffer};
use crate::allocator::Allocator;
use crate::ids::AgentKey;

const LONGEST_TURN: u64 = 15;

/// An agent is released if no task has ended on it for this long.
const LONGEST_STALL: u64 = 5;

/// A turn keeps this fraction of its agents from one interval to the next, but at least one in `NARROWEST` of the cluster's.
const NARROWING: usize = 3;
const NARROWEST: usize = 32;

/// From this cost on, a turn keeps an agent only while a task ends on it in every interval. Only small clusters reach it.
const HIGH_COST: f64 = 2.0;

/// The time between the starts of two regular turns. Within its bounds, they leave 4 % of the cluster idle.
const PERIOD_PER_COST: f64 = 25.0;
const SHORTEST_PERIOD: u64 = 10;
const LONGEST_PERIOD: u64 = 45;

#[derive(Clone, Debug)]
struct Turn {
    client: Client,
    age: u64,
    /// The most agents that it may keep.
    width: usize,
    /// Each with the turn's age when a task last ended on it.
    agents: BTreeMap<AgentKey, u64>,
    /// What it has left idle. The whole cluster for one interval is 1.
    cost: f64,
    /// The same for a quota limit that the client shares. It delays the next turn, but does not shorten this one.
    quota_cost: f64,
    /// The client holds only fragments. They count toward its share and its guarantee, so the order would never let it have more.
    /// It therefore goes first on the agents of this turn, which ends with a [`Handover`].
    overrides_order: bool,
}

/// An agent that only one client is offered. That lasts long enough for it to return its offers there and get them back merged.
#[derive(Clone, Debug)]
struct Handover {
    agent: AgentKey,
    client: Client,
    until: u64,
}

const HANDOVER_INTERVALS: u64 = 3;

/// How far one agent of a turn has come.
struct Progress {
    key: AgentKey,
    /// In CPUs, but less if memory is scarcer.
    room: f64,
    is_empty: bool,
    last_end: u64,
}

/// No agent is in both turns.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns {
    /// Goes round all clients, whatever they have called.
    regular: Option<Turn>,
    /// The earliest interval for the next regular turn.
    next_regular: u64,
    /// Every second regular turn goes by share, so that a long queue cannot delay the smallest share.
    is_next_by_share: bool,
    /// Spares a client that has shown demand the wait for its regular turn. It ends with a launch.
    requested: Option<Turn>,
    handovers: Vec<Handover>,
}

impl Turns {
    fn of(&self, client: Client) -> impl Iterator<Item = &Turn> {
        let turns = self.regular.iter().chain(&self.requested);
        turns.filter(move |turn| turn.client == client)
    }

    pub(super) fn handed_to(&self, agent: AgentKey) -> Option<Client> {
        let handover = self
            .handovers
            .iter()
            .find(|handover| handover.agent == agent);
        handover.map(|handover| handover.client)
    }

    pub(super) fn keeps(&self, client: Client, agent: AgentKey) -> bool {
        self.of(client).any(|turn| turn.agents.contains_key(&agent))
    }
}

impl Allocator {
    /// Decides whether the turns that have just begun override the order.
    pub(super) fn review_held_fragments(&mut self, offers: &[HeldOffer<'_>]) {
        self.change_turns(|allocator, turns| {
            let all = turns.regular.iter_mut().chain(&mut turns.requested);
            for turn in all.filter(|turn| turn.age == 0) {
                let held = allocator.held_fragments(turn.client, offers);
                turn.overrides_order =
                    held.is_some_and(|held| allocator.is_below_another_without(turn.client, held));
            }
        });
    }

    /// The sum of the client's offers, if it holds on to them and none is a whole agent.
    fn held_fragments(
        &self,
        client: Client,
        offers: &[HeldOffer<'_>],
    ) -> Option<ResourceQuantities> {
        let mut held = ResourceQuantities::new();
        let mut has_old_offer = false;
        for offer in offers
            .iter()
            .filter(|offer| self.client(offer.framework, offer.role) == Some(client))
        {
            if offer.resources.cpus() == self.agent(offer.agent)?.total.cpus() {
                return None;
            }
            held += &offer.resources.scalar_quantities();
            has_old_offer |= offer.age > GRACE / 2;
        }
        has_old_offer.then_some(held)
    }

    /// Whether the client would not have the largest share if it returned `held`.
    fn is_below_another_without(&self, client: Client, held: ResourceQuantities) -> bool {
        let moved = (held, ResourceQuantities::new());
        self.roles.iter().any(|(key, role)| {
            if *key != client.0 {
                return !self
                    .role_sorter
                    .exceeds(client.0, *key, &moved, &self.totals);
            }
            let mut others = role.frameworks.iter().filter(|other| **other != client.1);
            others.any(|other| !role.sorter.exceeds(client.1, *other, &moved, &self.totals))
        })
    }

    /// A task has ended on the agent.
    pub(super) fn add_to_turn(&mut self, agent: AgentKey) {
        self.change_turns(|allocator, turns| {
            let mut is_taken = false;
            for turn in turns.regular.iter_mut().chain(&mut turns.requested) {
                turn.agents.remove(&agent);
                if !is_taken
                    && turn.agents.len() < turn.width
                    && allocator.could_serve(turn.client, agent) == Some(true)
                {
                    turn.agents.insert(agent, turn.age);
                    is_taken = true;
                }
            }
        });
    }

    /// To be called at the start of an interval. Turns begin only while tasks end, so an idle cluster has none.
    pub(super) fn advance_turns(&mut self, have_tasks_ended: bool) {
        self.change_turns(|allocator, turns| {
            turns
                .handovers
                .retain(|handover| allocator.intervals < handover.until);
            if let Some(ended) = turns
                .regular
                .take_if(|turn| !allocator.continue_turn(turn, &mut turns.handovers))
            {
                let cost = ended.cost.max(ended.quota_cost);
                let period =
                    ((cost * PERIOD_PER_COST) as u64).clamp(SHORTEST_PERIOD, LONGEST_PERIOD);
                turns.next_regular = allocator.intervals + period.saturating_sub(ended.age).max(1);
            }
            turns.requested.take_if(|turn| {
                allocator.has_just_launched(turn.client)
                    || !allocator.continue_turn(turn, &mut turns.handovers)
            });
            if !have_tasks_ended || allocator.frameworks.len() < 2 {
                return;
            }
            if turns.regular.is_none() && allocator.intervals >= turns.next_regular {
                turns.regular = allocator.begin_regular_turn(turns.is_next_by_share);
                if turns.regular.is_some() {
                    turns.is_next_by_share = !turns.is_next_by_share;
                }
            }
            if turns.requested.is_none() {
                turns.requested = allocator.begin_requested_turn();
            }
        });
    }

    fn change_turns(&mut self, change: impl FnOnce(&mut Self, &mut Turns)) {
        let Some(adaptive) = &mut self.adaptive else {
            return;
        };
        let mut turns = std::mem::take(&mut adaptive.turns);
        change(self, &mut turns);
        if let Some(adaptive) = &mut self.adaptive {
            adaptive.turns = turns;
        }
    }

    /// Whether the client would be offered the agent if it were empty.
    fn could_serve(&self, client: Client, key: AgentKey) -> Option<bool> {
        let role = self.roles.get(&client.0)?;
        let framework = self.frameworks.get(&client.1)?;
        let agent = self.agents.get(&key)?;
        let whole = agent.total.allocatable_to(&role.name);
        Some(
            self.is_offerable(key)
                && self.is_worthwhile(&whole, role, framework)
                && self.mismatch(framework, role, agent).is_none()
                && !agent.is_refused(client.1, client.0, &whole),
        )
    }

    fn has_just_launched(&self, client: Client) -> bool {
        self.adaptive.as_ref().is_some_and(|adaptive| {
            let since = adaptive
                .now
                .saturating_sub(self.options.allocation_interval);
            adaptive
                .habits
                .get(&client)
                .is_some_and(|habit| habit.has_launched_since(since))
        })
    }

    /// Narrows the turn to the agents with the most room. Returns whether it goes on.
    fn continue_turn(&mut self, turn: &mut Turn, handovers: &mut Vec<Handover>) -> bool {
        turn.quota_cost += self.withheld_part_of_limit(turn).unwrap_or_default();
        turn.age += 1;
        turn.width = turn
            .width
            .div_ceil(NARROWING)
            .max(self.agents.len().div_ceil(NARROWEST));
        let cluster_cpus = self.total().get("cpus").value().max(1.0);
        let longest_stall = if turn.cost < HIGH_COST {
            LONGEST_STALL
        } else {
            1
        };
        let mut ranked = Vec::new();
        for (key, last_end) in &turn.agents {
            let Some(agent) = self.agents.get_mut(key) else {
                continue;
            };
            let fullness = agent.fullness();
            let room = agent.total.cpus().unwrap_or_default().value()
                * (1.0 - f64::from(fullness) / 1000.0);
            turn.cost += room / cluster_cpus;
            ranked.push(Progress {
                key: *key,
                room,
                is_empty: fullness == 0,
                last_end: *last_end,
            });
        }
        ranked.sort_by(|one, other| other.room.total_cmp(&one.room));
        let growing = ranked
            .iter()
            .filter(|agent| !agent.is_empty && turn.age - agent.last_end <= longest_stall);
        turn.agents = growing
            .take(turn.width)
            .map(|agent| (agent.key, agent.last_end))
            .collect();

        let wants_offers = self
            .roles
            .get(&turn.client.0)
            .is_some_and(|role| role.sorter.is_active(turn.client.1));
        let is_spent = turn.cost >= HIGH_COST && turn.agents.is_empty();
        let goes_on = wants_offers && !is_spent && turn.age < LONGEST_TURN;
        let Some(best) = ranked.first() else {
            return goes_on;
        };
        let is_released = !goes_on || !turn.agents.contains_key(&best.key);
        if turn.overrides_order && is_released && wants_offers {
            handovers.push(Handover {
                agent: best.key,
                client: turn.client,
                until: self.intervals + HANDOVER_INTERVALS,
            });
            return false;
        }
        goes_on && !best.is_empty
    }
}
