//! What a round may not offer because of a turn.

use std::sync::Arc;

use resources::Resources;

use super::Turn;
use crate::adaptive::Client;
use crate::allocator::Allocator;
use crate::ids::AgentKey;
use crate::quota::{Ledger, counts};

/// In the first intervals of a turn, room under the client's quota limit adds up too.
/// That includes agents which the client cannot use, because others would use up the room there.
const QUOTA_INTERVALS: u64 = 5;

/// What a turn in this role withholds from the remaining clients, while a round visits one agent.
pub(crate) enum Withheld {
    Agent(Arc<str>),
    Quota(Arc<str>),
}

impl Withheld {
    /// The part of `usable` that may still be offered to `role`.
    pub(crate) fn rest(
        &self,
        usable: &Resources,
        role: &str,
        ledger: Option<&Ledger>,
    ) -> Resources {
        match (self, ledger) {
            (Self::Agent(owner), _) => usable
                .filter(|resource| resource.is_revocable() || !resource.is_allocatable_to(owner)),
            (Self::Quota(owner), Some(ledger)) if ledger.account(owner) == ledger.account(role) => {
                usable.filter(|resource| !counts(resource))
            }
            (Self::Quota(_), _) => usable.clone(),
        }
    }
}

impl Allocator {
    pub(crate) fn is_kept_for(&self, client: Client, agent: AgentKey) -> bool {
        self.adaptive
            .as_ref()
            .is_some_and(|adaptive| adaptive.turns.keeps(client, agent))
    }

    /// What the client's turn, if it has one, withholds of an agent that has `usable` for it.
    pub(crate) fn withheld_for(
        &self,
        client: Client,
        agent: AgentKey,
        usable: &Resources,
        ledger: Option<&Ledger>,
    ) -> Option<Withheld> {
        let turns = &self.adaptive.as_ref()?.turns;
        let role = || Some(self.roles.get(&client.0)?.name.clone());
        if turns.keeps(client, agent) || turns.handed_to(agent) == Some(client) {
            return role().map(Withheld::Agent);
        }
        let age = turns.of(client).map(|turn| turn.age).min()?;
        let role = role()?;
        let ledger = ledger.filter(|_| age < QUOTA_INTERVALS)?;
        let counted = usable.filter(counts);
        let allowed = ledger.within_limits(&role, &counted, &Default::default());
        let is_cut = allowed.cpus() != counted.cpus() || allowed.mem() != counted.mem();
        is_cut.then_some(Withheld::Quota(role))
    }

    /// The fraction of a quota limit that the turn now keeps from other clients under that limit.
    pub(super) fn withheld_part_of_limit(&mut self, turn: &Turn) -> Option<f64> {
        if turn.age >= QUOTA_INTERVALS {
            return None;
        }
        let ledger = self.open_ledger()?;
        let account = ledger.account(&self.roles.get(&turn.client.0)?.name);
        let is_shared = self.roles.values().any(|role| {
            let mut others = role.frameworks.iter().filter(|key| **key != turn.client.1);
            ledger.account(&role.name) == account && others.any(|key| role.sorter.is_active(*key))
        });
        if !is_shared {
            return None;
        }
        let parts = ["cpus", "mem"].into_iter().filter_map(|name| {
            let limit = ledger.limit(account, name)?;
            let room = limit - ledger.consumed(account).get(name);
            let cuts_offers = self
                .agents
                .values()
                .any(|agent| agent.total.scalar(name) > Some(room));
            (cuts_offers && limit.value() > 0.0).then(|| room.value().max(0.0) / limit.value())
        });
        // The scarcer resource decides how much more the others could have run.
        parts.min_by(f64::total_cmp)
    }

    /// The client that goes first on the agent, whatever its share. Only guarantees come before it.
    pub(crate) fn first_in_turn(&self, agent: AgentKey) -> Option<Client> {
        let turns = &self.adaptive.as_ref()?.turns;
        let mut all = turns.regular.iter().chain(&turns.requested);
        let overriding = all.find(|turn| turn.overrides_order && turn.agents.contains_key(&agent));
        let client = turns
            .handed_to(agent)
            .or(overriding.map(|turn| turn.client))?;
        self.roles
            .get(&client.0)?
            .sorter
            .is_active(client.1)
            .then_some(client)
    }
}
