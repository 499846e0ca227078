//! Which held offers are rescinded for a framework that is waiting.
//!
//! Some frameworks hold offers by design, are slow, or gather several agents. So a holder first loses only its newest agents, and only
//! until it and the waiting framework have equal shares. It loses the others after a longer time, which doubles whenever that happens.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use resources::{ResourceQuantities, Resources};

use super::backoff::GRACE;
use super::{Adaptive, Client, is_usable};
use crate::allocation::strip_incapable;
use crate::allocator::Allocator;
use crate::ids::AgentKey;
use crate::quota::{Ledger, counts};
use crate::{AgentId, FrameworkId};

/// Each waiting client costs a pass over all offers, so only this many are examined in an interval, in turn.
const EXAMINED: usize = 3;

/// The most agents that one interval frees.
const MOST_AGENTS: usize = 512;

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
                habit.backoff.record_late_accept();
            }
        }
    }

    /// To be called after the round of an interval. Returns a waiting framework, and the positions of the offers to rescind for it.
    pub fn offers_to_rescind(
        &mut self,
        offers: &[HeldOffer<'_>],
        now: Duration,
    ) -> Option<(FrameworkId, Vec<usize>)> {
        self.review_held_fragments(offers);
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
            let (framework, role) = (
                self.frameworks.get(&client.1)?.id.clone(),
                &self.roles.get(&client.0)?.name,
            );
            let habit = self.adaptive.as_mut()?.habits.get_mut(&client)?;
            habit.examined = now;
            for own in offers
                .iter()
                .filter(|offer| *offer.framework == framework && *offer.role == **role)
            {
                habit.record_seen(own.resources);
            }
            let chosen = self.choose(client, &holdings, ledger.as_ref(), now)?;
            if !chosen.is_empty() {
                return Some((
                    framework,
                    self.adaptive
                        .as_mut()?
                        .reclaim(client, &chosen, offers, now),
                ));
            }
        }
        None
    }

    /// The holdings that the client gets now, each with whether it is within its holder's share.
    fn choose<'a>(
        &self,
        client: Client,
        holdings: &'a [Holding],
        ledger: Option<&Ledger>,
        now: Duration,
    ) -> Option<Vec<(&'a Holding, bool)>> {
        let habits = &self.adaptive.as_ref()?.habits;
        let claims = &habits.get(&client)?.claims;
        let mut wanted: Vec<_> = holdings
            .iter()
            .filter(|holding| self.would_help(client, holding, ledger) == Some(true))
            .collect();
        wanted.sort_by_key(|holding| claims.agents.contains(&holding.agent));
        let mut excess = self.beyond_fair_shares(client, holdings, &wanted, ledger);
        if excess.is_empty() && self.hold_more_together(client, &wanted) {
            excess.extend(wanted.first());
        }
        let with_excess: BTreeSet<_> = excess.iter().map(|holding| holding.holder).collect();
        let fair = wanted
            .into_iter()
            .filter(|holding| !with_excess.contains(&holding.holder));
        let candidates = excess
            .into_iter()
            .map(|holding| (holding, false))
            .chain(fair.map(|holding| (holding, true)));
        let is_expired = |(holding, within_share): &(&Holding, bool)| {
            habits
                .get(&holding.holder)
                .is_some_and(|habit| holding.age >= habit.backoff.grace(*within_share, now))
        };
        Some(
            candidates
                .filter(is_expired)
                .take(claims.allowed(now).min(MOST_AGENTS))
                .collect(),
        )
    }

    /// Whether several holders keep more CPUs idle than the client has.
    fn hold_more_together(&self, client: Client, wanted: &[&Holding]) -> bool {
        let own = self
            .roles
            .get(&client.0)
            .and_then(|role| role.sorter.allocation(client.1));
        wanted
            .windows(2)
            .any(|pair| pair[0].holder.1 != pair[1].holder.1)
            && own.is_some_and(|own| {
                own.get("cpus")
                    < wanted
                        .iter()
                        .filter_map(|holding| holding.resources.cpus())
                        .sum()
            })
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
        // A scheduler works through a message from its start.
        holdings.sort_by_key(|holding| (holding.age, Reverse(holding.agent)));
        holdings
    }

    /// Whether the client would be offered the agent, and may want it.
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
            || !habit.may_want(holding.agent, &held.quantities())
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
                && habit.may_want(holding.agent, &quantities)
                && self.is_worthwhile(&offer, role, framework)
                && self.mismatch(framework, role, agent).is_none()
                && !agent.is_refused(client.1, client.0, &offer),
        )
    }

    /// The first holdings of each holder, up to the point at which the client's share would reach the holder's.
    fn beyond_fair_shares<'a>(
        &self,
        client: Client,
        all: &[Holding],
        wanted: &[&'a Holding],
        ledger: Option<&Ledger>,
    ) -> Vec<&'a Holding> {
        let Some(role) = self.roles.get(&client.0) else {
            return Vec::new();
        };
        let is_guaranteed = ledger.is_some_and(|ledger| ledger.lacking(&role.name).is_some());
        let mut moved: BTreeMap<Client, (ResourceQuantities, ResourceQuantities)> = BTreeMap::new();
        // Remnants that a holder has not had time to decline would inflate its share.
        for holding in all.iter().take_while(|holding| holding.age < GRACE) {
            let quantities = holding.resources.scalar_quantities();
            if !is_usable(&quantities) {
                moved.entry(holding.holder).or_default().0 += &quantities;
            }
        }
        let is_excess = |holding: &&Holding| {
            let (holder, moved) = (holding.holder, moved.entry(holding.holder).or_default());
            let exceeds = match holder.0 == client.0 {
                true => role.sorter.exceeds(holder.1, client.1, moved, &self.totals),
                false => {
                    (is_guaranteed && moved.1.is_empty())
                        || self
                            .role_sorter
                            .exceeds(holder.0, client.0, moved, &self.totals)
                }
            };
            let quantities = holding.resources.scalar_quantities();
            moved.0 += &quantities;
            moved.1 += &quantities;
            exceeds
        };
        wanted.iter().copied().filter(is_excess).collect()
    }
}

impl Adaptive {
    /// Earmarks the agents for the client, and returns the positions of the offers to rescind.
    fn reclaim(
        &mut self,
        client: Client,
        chosen: &[(&Holding, bool)],
        offers: &[HeldOffer<'_>],
        now: Duration,
    ) -> Vec<usize> {
        self.habits
            .entry(client)
            .or_default()
            .claims
            .record(chosen.iter().map(|(holding, _)| holding.agent), now);
        let mut positions = Vec::new();
        for (holding, within_share) in chosen {
            let backoff = &mut self.habits.entry(holding.holder).or_default().backoff;
            backoff.record_rescind(*within_share, now);
            positions.extend(
                holding
                    .positions
                    .iter()
                    .filter(|position| offers[**position].age >= backoff.grace(false, now)),
            );
            self.earmarked.insert(holding.agent, client);
            self.prompt.insert(holding.agent);
        }
        positions
    }
}
