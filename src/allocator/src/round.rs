//! A round of allocation, which runs in slices of bounded work.
//!
//! A round fixes its agents and their order when it begins. It visits them twice: first for the roles with unmet guarantees, then
//! for all roles. Anything may change between two slices:
//!
//! * Each slice reads the current quota consumption, so limits and headroom hold.
//! * Resources that return during a round count toward shares until it ends. Otherwise a framework that declines quickly would be
//!   first in every slice.
//! * A change to an agent or a framework stays marked for the next round, because this one may have passed the agent.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use resources::Resources;

use crate::adaptive::{Adaptive, Withheld};
use crate::allocation::{Allocation, offerable_to_role};
use crate::allocator::{Allocator, Candidates};
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::quota::Ledger;
use crate::shortlist::{Minima, Shortlist};
use crate::work::Work;

/// The result of [`Allocator::allocate_slice`].
#[derive(Debug)]
pub struct Slice {
    /// Ordered by framework, and then by when the agents were added. A stable order lets a first-fit scheduler fill few agents.
    /// The adaptive policy lists fuller agents first.
    pub allocations: Vec<Allocation>,
    /// Set if this slice was the last of its round.
    pub completed: Option<Trigger>,
}

/// Why a round runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    Event,
    Interval,
    /// Resources were freed or declined under the adaptive policy.
    Prompt,
}

/// One pass over the agents of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Guarantees(Agents),
    Rest(Agents),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Agents {
    /// Those whose ports are not all in an offer. An offer that quota has cut takes all ports, so the next one would have none.
    Intact,
    All,
}

const STAGES: &[Stage] = &[Stage::Guarantees(Agents::All), Stage::Rest(Agents::All)];

const ADAPTIVE_QUOTA_STAGES: &[Stage] = &[
    Stage::Guarantees(Agents::Intact),
    Stage::Guarantees(Agents::All),
    Stage::Rest(Agents::Intact),
    Stage::Rest(Agents::All),
];

/// Which frameworks may want an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ask {
    Everyone,
    /// Only those that became eager since the agent last had nothing to offer.
    TheEager,
}

#[derive(Clone, Debug)]
pub(crate) struct Round {
    pub(crate) trigger: Trigger,
    agents: Vec<(AgentKey, Ask)>,
    /// The current stage and those after it.
    stages: &'static [Stage],
    /// How many agents the current stage has visited.
    visited: usize,
    /// Who was eager when a round on all agents began.
    pub(crate) eager: BTreeSet<(RoleKey, FrameworkKey)>,
    /// Shared resources are offered once per round. Has an entry for each unfinished agent of which anything was offered.
    pub(crate) offered_shared: BTreeMap<AgentKey, Resources>,
}

impl Round {
    /// The agents that the round has not finished.
    pub(crate) fn remaining(&self) -> impl Iterator<Item = AgentKey> {
        let finished = if self.stages.len() == 1 {
            self.visited
        } else {
            0
        };
        self.agents.iter().skip(finished).map(|(key, _)| *key)
    }

    pub(crate) fn stage(&self) -> Option<Stage> {
        self.stages
            .first()
            .copied()
            .filter(|_| !self.agents.is_empty())
    }
}

/// Orders allocations: by framework, by the agent's fullness if that counts, and by agent.
type Place = (FrameworkKey, Reverse<u32>, AgentKey);

/// The working state of one slice.
pub(crate) struct Pass<'a> {
    pub(crate) round: &'a mut Round,
    pub(crate) ledger: &'a mut Option<Ledger>,
    pub(crate) minima: Minima,
    pub(crate) work: Work,
    limit: Work,
    /// Of the agent that is being visited.
    pub(crate) withheld: Option<Withheld>,
    pub(crate) made: Vec<(Place, Allocation)>,
}

impl Pass<'_> {
    /// The part of an agent's available resources that this round may still offer to the role.
    pub(crate) fn usable(
        &mut self,
        agent: AgentKey,
        available: &Resources,
        role: &str,
    ) -> Resources {
        self.work += Work::matching(available);
        offerable_to_role(
            available,
            role,
            self.round
                .offered_shared
                .get(&agent)
                .unwrap_or(&Resources::new()),
        )
    }

    /// The next agent of the stage, unless the slice is full.
    fn next_agent(&mut self) -> Option<(AgentKey, Ask)> {
        let next = self
            .round
            .agents
            .get(self.round.visited)
            .filter(|_| self.work < self.limit)?;
        self.round.visited += 1;
        self.withheld = None;
        self.work += Work::VISIT;
        Some(*next)
    }
}

impl Allocator {
    /// Whether [`Allocator::allocate_slice`] has something to do.
    pub fn is_allocation_due(&self) -> bool {
        self.round.is_some()
            || self.interval_due
            || self.candidates != Candidates::None
            || self
                .adaptive
                .as_ref()
                .is_some_and(Adaptive::is_prompt_round_due)
    }

    /// The next round looks at all agents.
    pub fn interval_elapsed(&mut self) {
        self.interval_due = true;
    }

    /// Continues the current round, or begins one. Stops after the first agent at which the work reaches `limit`.
    pub fn allocate_slice(&mut self, now: Duration, limit: Work) -> Slice {
        if let Some(adaptive) = &mut self.adaptive {
            adaptive.now = now;
        }
        let mut round = self.round.take().unwrap_or_else(|| {
            self.expire_filters(now, false);
            if self.interval_due {
                self.begin_adaptive_interval(now);
            }
            self.begin_round()
        });
        let mut ledger = self.open_ledger();
        let allocations = self.advance(&mut round, &mut ledger, limit);
        let completed = round.stage().is_none().then_some(round.trigger);
        match completed {
            Some(trigger) => self.end_round(trigger, now),
            None => self.round = Some(round),
        }
        Slice {
            allocations,
            completed,
        }
    }

    /// Runs a round in one slice.
    pub fn allocate(&mut self, now: Duration) -> Vec<Allocation> {
        self.allocate_slice(now, Work::UNLIMITED).allocations
    }

    /// Runs an interval's round in one slice.
    pub fn allocate_all(&mut self, now: Duration) -> Vec<Allocation> {
        self.interval_elapsed();
        self.allocate(now)
    }

    pub(crate) fn begin_round(&mut self) -> Round {
        let candidates = std::mem::take(&mut self.candidates);
        let (trigger, candidates) = match std::mem::take(&mut self.interval_due) {
            true => (Trigger::Interval, Candidates::All),
            false if candidates == Candidates::None => (Trigger::Prompt, candidates),
            false => (Trigger::Event, candidates),
        };
        if trigger == Trigger::Interval {
            self.review_headroom();
        }
        self.leaving.look_at(&candidates);
        let (mut keys, eager) = match candidates {
            Candidates::None => (self.take_prompt_agents(), BTreeSet::new()),
            Candidates::Some(agents) => (agents.into_iter().collect(), BTreeSet::new()),
            Candidates::All => (self.agents_to_ask(), std::mem::take(&mut self.eager)),
        };
        keys.retain(|key| self.is_offerable(*key));
        let ask = |key| match trigger == Trigger::Prompt
            || self.changed.remove(&key)
            || self.consumption.held_back.contains(&key)
        {
            true => (key, Ask::Everyone),
            false => (key, Ask::TheEager),
        };
        let mut agents: Vec<_> = keys.into_iter().map(ask).collect();
        if self.options.shuffle_agents {
            self.chance.shuffle(&mut agents);
        }
        let mut stages = STAGES;
        if self.adaptive.is_some() && !self.quotas.is_empty() {
            agents.sort_by_cached_key(|(key, _)| {
                self.holds_headroom(*key) == self.is_headroom_open()
            });
            stages = ADAPTIVE_QUOTA_STAGES;
        }
        Round {
            trigger,
            agents,
            stages,
            visited: 0,
            eager,
            offered_shared: BTreeMap::new(),
        }
    }

    /// The agents that may have something to offer in a round on all agents.
    fn agents_to_ask(&mut self) -> Vec<AgentKey> {
        let mut agents: Vec<AgentKey> = if self.eager.is_empty() {
            self.changed.iter().copied().collect()
        } else {
            self.changed.union(&self.leftover).copied().collect()
        };
        if !self.quotas.is_empty() && self.may_quota_allow_more() {
            // What an agent may offer depends on what roles have elsewhere.
            agents.extend(&self.consumption.held_back);
            agents.sort();
            agents.dedup();
            self.all_are_asked();
        }
        agents
    }

    pub(crate) fn is_offerable(&self, key: AgentKey) -> bool {
        self.agents
            .get(&key)
            .is_some_and(|agent| agent.activated && self.is_whitelisted(agent))
    }

    pub(crate) fn advance(
        &mut self,
        round: &mut Round,
        ledger: &mut Option<Ledger>,
        limit: Work,
    ) -> Vec<Allocation> {
        if round.agents.is_empty() {
            return Vec::new();
        }
        let mut pass = Pass {
            round,
            ledger,
            minima: Minima::of(self),
            work: Work::default(),
            limit,
            withheld: None,
            made: Vec::new(),
        };
        while let Some(stage) = pass.round.stage() {
            match stage {
                Stage::Guarantees(_) => self.visit_for_guarantees(&mut pass),
                Stage::Rest(agents) => self.visit_for_the_rest(agents, &mut pass),
            }
            if pass.round.visited < pass.round.agents.len() {
                break;
            }
            (pass.round.stages, pass.round.visited) = (&pass.round.stages[1..], 0);
        }
        pass.made.sort_by_key(|(place, _)| *place);
        pass.made
            .into_iter()
            .map(|(_, allocation)| allocation)
            .collect()
    }

    fn visit_for_guarantees(&mut self, pass: &mut Pass<'_>) {
        let mut unmet = self.unmet_guarantees(pass.ledger.as_ref());
        while !unmet.is_empty() {
            let Some((key, _)) = pass.next_agent() else {
                return;
            };
            self.fulfil_guarantees(key, &mut unmet, pass);
        }
        pass.round.visited = pass.round.agents.len();
    }

    fn visit_for_the_rest(&mut self, agents: Agents, pass: &mut Pass<'_>) {
        self.adjust_headroom(pass.ledger.as_ref(), pass.round.remaining());
        let mut shortlist = Shortlist::of(self);
        while let Some((key, ask)) = pass.next_agent() {
            if self.is_offerable(key) {
                let held_back = self.offer_to_roles(key, ask, &mut shortlist, pass);
                if agents == Agents::All {
                    self.remember_outcome(
                        key,
                        pass.round.offered_shared.remove(&key).is_some(),
                        held_back,
                    );
                }
            }
        }
    }

    fn end_round(&mut self, trigger: Trigger, now: Duration) {
        if self.role_sorter.forget_returned() {
            for role in self.roles.values_mut() {
                role.sorter.forget_returned();
            }
        }
        if trigger == Trigger::Interval {
            self.intervals += 1;
            self.expire_filters(now, true);
        }
    }

    /// How many rounds of intervals have begun.
    pub(crate) fn intervals_begun(&self) -> u64 {
        let running = self
            .round
            .as_ref()
            .is_some_and(|round| round.trigger == Trigger::Interval);
        self.intervals + u64::from(running)
    }
}
