//! Which held offers are rescinded for a framework that is waiting.
//!
//! Some frameworks hold offers by design, are slow, or gather several agents. So a holder first loses only its newest agents, and only
//! until it and the waiting framework have equal shares. It loses the others after a longer time, which doubles whenever that happens.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use resources::{ResourceQuantities, Resources};

use super::{Client, is_usable};
use crate::allocation::strip_incapable;
use crate::allocator::Allocator;
use crate::ids::AgentKey;
use crate::quota::{Ledger, counts};
use crate::{AgentId, FrameworkId};

/// No younger offer is rescinded.
const GRACE: Duration = Duration::from_secs(6);

/// The first grace for offers within the holder's fair share.
const FAIR_GRACE: Duration = Duration::from_secs(30);

const MOST_DOUBLINGS: u32 = 4;

/// Rescinds within this time of the first one double the grace only once.
const EPISODE: Duration = Duration::from_secs(10);

/// Each waiting client costs a pass over all offers, so only this many are examined in an interval, in turn.
const EXAMINED: usize = 3;

/// An interval frees a tenth of the agents at most, or this many.
const AGENTS_AT_ONCE: usize = 8;

/// An outstanding offer.
#[derive(Clone, Copy, Debug)]
pub struct HeldOffer<'a> {
    pub framework: &'a FrameworkId,
    pub role: &'a str,
    pub agent: &'a AgentId,
    pub resources: &'a Resources,
    /// How long the framework has had to respond.
    pub age: Duration,
}

/// How often a holder's graces have doubled.
#[derive(Clone, Debug, Default)]
pub(super) struct Backoff {
    /// Because it tried to use a rescinded offer.
    late: u32,
    has_lost_offers: bool,
    /// Because it lost offers within its share.
    episodes: u32,
    episode_ends: Duration,
}

impl Backoff {
    fn grace(&self, within_share: bool, now: Duration) -> Duration {
        let doubled = |grace: Duration, times: u32| grace * (1 << times.min(MOST_DOUBLINGS));
        let grace = doubled(GRACE, self.late);
        let past_episodes = self.episodes - u32::from(now < self.episode_ends);
        if within_share {
            grace.max(doubled(FAIR_GRACE, past_episodes))
        } else {
            grace
        }
    }

    fn record_rescind(&mut self, within_share: bool, now: Duration) {
        self.has_lost_offers = true;
        if within_share && now >= self.episode_ends {
            (self.episodes, self.episode_ends) = (self.episodes + 1, now + EPISODE);
        }
    }
}

/// One client's offers on one agent.
#[derive(Default)]
struct Holding {
    holder: Client,
    agent: AgentKey,
    positions: Vec<usize>,
    resources: Resources,
    /// Of the oldest offer.
    age: Duration,
}

impl Allocator {
    /// Whether [`Allocator::offers_to_rescind`] may find any.
    pub fn has_waiting_framework(&self) -> bool {
        self.frameworks.len() > 1
            && self
                .adaptive
                .iter()
                .flat_map(|adaptive| adaptive.habits.values())
                .any(|habit| habit.is_waiting)
    }

    /// Reports that a framework accepted an offer that no longer exists.
    pub fn record_late_accept(&mut self, framework: &FrameworkId) {
        let (Some(adaptive), Some(key)) = (&mut self.adaptive, self.framework_keys.get(framework))
        else {
            return;
        };
        for role in self
            .frameworks
            .get(key)
            .into_iter()
            .flat_map(|framework| framework.tracked.keys())
        {
            if let Some(habit) = adaptive.habits.get_mut(&(*role, *key)) {
                habit.backoff.late += u32::from(std::mem::take(&mut habit.backoff.has_lost_offers));
            }
        }
    }

    /// To be called after the round of an interval. Returns a waiting framework, and the positions of the offers to rescind for it.
    pub fn offers_to_rescind(
        &mut self,
        offers: &[HeldOffer<'_>],
        now: Duration,
    ) -> Option<(FrameworkId, Vec<usize>)> {
        let (ledger, holdings) = (self.open_ledger(), self.holdings(offers));
        let habits = self
            .adaptive
            .as_ref()?
            .habits
            .iter()
            .filter(|(_, habit)| habit.is_waiting);
        // Those without any usable offer go first, but every other interval the turn is strict, so that they cannot block the rest.
        let urgent_first = self.intervals.is_multiple_of(2);
        let mut waiting: Vec<_> = habits
            .map(|(client, habit)| {
                (
                    urgent_first && habit.has_had_usable_offer(),
                    habit.examined,
                    *client,
                )
            })
            .collect();
        waiting.sort_unstable();
        for (.., client) in waiting.into_iter().take(EXAMINED) {
            self.adaptive.as_mut()?.habits.get_mut(&client)?.examined = now;
            let wanted: Vec<_> = holdings
                .iter()
                .filter(|holding| self.would_help(client, holding, ledger.as_ref()) == Some(true))
                .collect();
            let excess = self.beyond_fair_shares(client, &wanted, ledger.as_ref());
            let positions = match excess.is_empty() {
                true => self.expired(&wanted, true, offers, now),
                false => self.expired(&excess, false, offers, now),
            };
            if !positions.is_empty() {
                return Some((self.frameworks.get(&client.1)?.id.clone(), positions));
            }
        }
        None
    }

    /// Those of the clients that have held any offer for the shortest grace, newest first.
    fn holdings(&self, offers: &[HeldOffer<'_>]) -> Vec<Holding> {
        let holders: BTreeSet<_> = offers
            .iter()
            .filter(|offer| offer.age >= GRACE)
            .map(|offer| offer.framework)
            .collect();
        let mut holdings = BTreeMap::new();
        for (position, offer) in offers
            .iter()
            .enumerate()
            .filter(|(_, offer)| holders.contains(offer.framework))
        {
            let Some((holder, agent)) = self
                .client(offer.framework, offer.role)
                .zip(self.agent_keys.get(offer.agent).copied())
            else {
                continue;
            };
            let holding = holdings.entry((holder, agent)).or_insert_with(|| Holding {
                holder,
                agent,
                ..Holding::default()
            });
            holding.positions.push(position);
            holding.resources += offer.resources.unallocated();
            holding.age = holding.age.max(offer.age);
        }
        let mut holdings: Vec<_> = holdings.into_values().collect();
        holdings.sort_by_key(|holding| holding.age);
        holdings
    }

    /// Whether the client would be offered the agent, and that would be much more than it has been offered since its demand.
    fn would_help(
        &self,
        client: Client,
        holding: &Holding,
        ledger: Option<&Ledger>,
    ) -> Option<bool> {
        let (role, framework, agent) = (
            self.roles.get(&client.0)?,
            self.frameworks.get(&client.1)?,
            self.agents.get(&holding.agent)?,
        );
        let (habit, held) = (
            self.adaptive.as_ref()?.habits.get(&client)?,
            holding.resources.allocatable_to(&role.name),
        );
        let may_get =
            role.sorter.is_active(client.1) && holding.holder.1 != client.1 && !held.is_empty();
        if !may_get
            || habit.has_seen_the_like(&held.quantities())
            || !self.is_offerable(holding.agent)
        {
            return Some(false);
        }
        let free = &held + &agent.compute_available().allocatable_to(&role.name);
        let mut offer = strip_incapable(&free, framework).unwrap_or(free);
        let holders_role = &self.roles.get(&holding.holder.0)?.name;
        if let Some(ledger) =
            ledger.filter(|ledger| ledger.account(holders_role) != ledger.account(&role.name))
        {
            if ledger.needs_for_guarantee(holders_role, &held) {
                return Some(false);
            }
            let counted = offer.filter(counts);
            offer = &(&offer - &counted)
                + &ledger.within_limits(&role.name, &counted, &ResourceQuantities::new());
        }
        let quantities = offer.quantities();
        Some(
            is_usable(&quantities)
                && !habit.has_seen_the_like(&quantities)
                && self.is_worthwhile(&offer, role, framework)
                && self.mismatch(framework, role, agent).is_none()
                && !agent.is_refused(client.1, client.0, &offer),
        )
    }

    /// The first holdings of each holder, up to the point at which the client's share would reach the holder's.
    fn beyond_fair_shares<'a>(
        &self,
        client: Client,
        wanted: &[&'a Holding],
        ledger: Option<&Ledger>,
    ) -> Vec<&'a Holding> {
        let Some(role) = self.roles.get(&client.0) else {
            return Vec::new();
        };
        let is_guaranteed = ledger.is_some_and(|ledger| ledger.lacking(&role.name).is_some());
        let mut moved: BTreeMap<Client, ResourceQuantities> = BTreeMap::new();
        let is_excess = |holding: &&Holding| {
            let (holder, moved) = (holding.holder, moved.entry(holding.holder).or_default());
            let exceeds = match holder.0 == client.0 {
                true => role.sorter.exceeds(holder.1, client.1, moved, &self.totals),
                false => {
                    (is_guaranteed && moved.is_empty())
                        || self
                            .role_sorter
                            .exceeds(holder.0, client.0, moved, &self.totals)
                }
            };
            *moved += &holding.resources.scalar_quantities();
            exceeds
        };
        wanted.iter().copied().filter(is_excess).collect()
    }

    /// The positions of the offers whose grace is over. Their holders' backoff assumes that they are rescinded.
    fn expired(
        &mut self,
        holdings: &[&Holding],
        within_share: bool,
        offers: &[HeldOffer<'_>],
        now: Duration,
    ) -> Vec<usize> {
        let Some(adaptive) = &mut self.adaptive else {
            return Vec::new();
        };
        let expire = |holding: &&Holding| {
            let backoff = &mut adaptive.habits.entry(holding.holder).or_default().backoff;
            if holding.age < backoff.grace(within_share, now) {
                return None;
            }
            backoff.record_rescind(within_share, now);
            let grace = backoff.grace(false, now);
            Some(
                holding
                    .positions
                    .clone()
                    .into_iter()
                    .filter(move |position| offers[*position].age >= grace),
            )
        };
        holdings
            .iter()
            .filter_map(expire)
            .take(AGENTS_AT_ONCE.max(self.agents.len() / 10))
            .flatten()
            .collect()
    }
}
