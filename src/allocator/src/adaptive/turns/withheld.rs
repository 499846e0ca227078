//! What a round may not offer because of a turn.

use std::sync::Arc;

use resources::Resources;

use crate::adaptive::Client;
use crate::allocator::Allocator;
use crate::ids::AgentKey;
use crate::quota::{Ledger, counts};

/// In the first intervals of a turn, room under the client's quota limit adds up too.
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
