//! Who gets the next turn.

use std::collections::BTreeMap;

use super::{LONGEST_PERIOD, Turn};
use crate::adaptive::Client;
use crate::allocator::Allocator;

/// After this many requested turns without a launch, a client gets only one per `LONGEST_PERIOD`. Its task may fit nowhere.
const PROMPT_REQUESTS: u32 = 3;

/// When a client last had each kind of turn.
#[derive(Clone, Debug, Default)]
pub(in crate::adaptive) struct LastTurns {
    /// Since when it has waited for a regular turn. A newcomer joins the end of the queue.
    queued: Option<u64>,
    requested: u64,
    /// Whether it has shown demand since its last requested turn began.
    pub(in crate::adaptive) has_request: bool,
    /// Its requested turns since it last launched or had no demand.
    pub(in crate::adaptive) unused_requests: u32,
}

impl LastTurns {
    fn is_request_due(&self, interval: u64) -> bool {
        self.has_request
            && (self.unused_requests < PROMPT_REQUESTS
                || interval >= self.requested + LONGEST_PERIOD)
    }
}

impl Allocator {
    /// The clients that may need more than a fragment, furthest below their share first.
    fn turn_candidates(&mut self) -> Vec<(Client, LastTurns)> {
        let mut candidates = Vec::new();
        let Some(adaptive) = &mut self.adaptive else {
            return candidates;
        };
        for role_key in self.role_sorter.sort(&self.totals, &mut self.chance).iter() {
            let Some(role) = self.roles.get_mut(role_key) else {
                continue;
            };
            for key in role.sorter.sort(&self.totals, &mut self.chance).iter() {
                let client = (*role_key, *key);
                // With a minimum of its own, it is not even offered the fragments.
                let has_minimum = self.frameworks.get(key).is_some_and(|framework| {
                    framework
                        .options
                        .min_allocatable_resources
                        .contains_key(&*role.name)
                });
                if let Some(habit) = adaptive.habits.get_mut(&client)
                    && (has_minimum || !habit.uses_its_offers(adaptive.now))
                {
                    habit.turns.queued.get_or_insert(self.intervals);
                    candidates.push((client, habit.turns.clone()));
                }
            }
        }
        candidates
    }

    /// The turn goes to the longest wait, or with `by_share` to the smallest share that is below its quota limit.
    pub(super) fn begin_regular_turn(&mut self, by_share: bool) -> Option<Turn> {
        let candidates = self.turn_candidates();
        let longest_waiting = candidates.iter().min_by_key(|(_, last)| last.queued)?;
        let neediest = candidates
            .iter()
            .find(|(client, _)| by_share && !self.is_at_limit(*client));
        let (client, mut last) = neediest.unwrap_or(longest_waiting).clone();
        // Behind those that have joined in this interval.
        last.queued = Some(self.intervals + 1);
        self.begin_turn(client, last)
    }

    fn is_at_limit(&mut self, client: Client) -> bool {
        let Some((ledger, role)) = self.open_ledger().zip(self.roles.get(&client.0)) else {
            return false;
        };
        ["cpus", "mem"].iter().any(|name| {
            ledger
                .limit(&role.name, name)
                .is_some_and(|limit| ledger.consumed(&role.name).get(name) >= limit)
        })
    }

    pub(super) fn begin_requested_turn(&mut self) -> Option<Turn> {
        let candidates = self.turn_candidates().into_iter();
        let requesting = candidates.filter(|(client, last)| {
            last.is_request_due(self.intervals) && !self.has_just_launched(*client)
        });
        let (client, mut last) = requesting.min_by_key(|(_, last)| last.requested)?;
        last.requested = self.intervals;
        last.has_request = false;
        last.unused_requests = last.unused_requests.saturating_add(1);
        self.begin_turn(client, last)
    }

    fn begin_turn(&mut self, client: Client, last: LastTurns) -> Option<Turn> {
        self.adaptive.as_mut()?.habits.get_mut(&client)?.turns = last;
        Some(Turn {
            client,
            age: 0,
            width: self.agents.len(),
            agents: BTreeMap::new(),
            cost: 0.0,
            quota_cost: 0.0,
            overrides_order: false,
        })
    }
}
