//! `--offer_policy=adaptive`: changes to the order and timing of offers that keep frameworks from starving.
//!
//! | Rule | Where |
//! |---|---|
//! | Freed and declined resources are offered at once, in *prompt* rounds | here |
//! | Frameworks that keep declining are served last, in turn | [`habit`] |
//! | Fragments add up for each framework in turn | [`turns`] |
//! | Offers are rescinded for a framework that is waiting | [`reclaim`], [`backoff`] |
//! | Headroom is kept on the emptiest agents | [`headroom`] |
//! | Quota cuts offers from intact agents first, and full agents are listed first | `round` |
//! | A role's quota applies to its subroles | `quota` |
//!
//! The master cannot see a framework's queue, so the policy guesses from the framework's calls. A
//! wrong guess costs time or capacity, but no running task. The guesses are that a framework:
//!
//! * has no work if it has not subscribed, revived or launched for 60 s. It still gets turns, but
//!   no offer is rescinded for it.
//! * has work if it made such a call within 60 s. If not, a holder loses one agent for nothing, and
//!   more if the calls continue.
//! * does not want the offers that it keeps declining. It regains its place within 60 s, and keeps
//!   its place for larger offers.
//! * may need a larger offer if it leaves offers unused. If not, its turns leave resources idle,
//!   and delay others on those agents.
//! * is content with small offers if it launched on its last offer. It gets turns again with its
//!   next decline, and always if it has `min_allocatable_resources`.
//! * needs a turn most if it has the smallest share. The others get every second turn, and the
//!   agents that this framework declines.
//! * has a backlog if it responds after 250 ms. Its offers wait for the next interval, or for the
//!   end of its turn.
//! * will not use an offer that it holds while another waits. If it does, one launch is dropped,
//!   and the framework gets twice the time.
//! * has large enough offers if it holds its share or its guarantee in them. Held offers do not
//!   count against it in its turns, but still count toward a limit.
//! * will need whole agents if it leaves a guarantee unused. Other roles get those agents in every
//!   16th interval.

mod backoff;
mod habit;
mod headroom;
mod reclaim;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use resources::{ResourceQuantities, Resources};

pub use reclaim::HeldOffer;
pub(crate) use turns::Withheld;

use self::habit::Habit;
use self::headroom::Headroom;
use self::turns::Turns;
use crate::allocator::Allocator;
use crate::ids::{AgentKey, FrameworkKey, RoleKey};
use crate::{AgentId, FrameworkId};

/// No prompt round begins after this many prompt offers in one interval, plus one for each task that has ended.
/// Without a bound, every framework would see every declined agent in every interval.
const PROMPT_OFFERS: usize = 500;

/// A framework in one of its roles.
pub(crate) type Client = (RoleKey, FrameworkKey);

/// What a framework did with an offer.
#[derive(Clone, Copy, Debug)]
pub enum Response<'a> {
    /// It launched a task or applied another operation.
    Used,
    /// It declined the resources or let them expire, after holding them for this time.
    Unused(&'a Resources, Duration),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Adaptive {
    habits: BTreeMap<Client, Habit>,
    headroom: Headroom,
    turns: Turns,
    /// The agents of the next prompt round.
    prompt: BTreeSet<AgentKey>,
    /// Who declined what is left of an agent in this interval. Prompt rounds pass them over, even if they set no filter.
    returned: BTreeMap<AgentKey, Vec<FrameworkKey>>,
    /// The agents on which a task has ended in this interval.
    freed: BTreeSet<AgentKey>,
    /// For whom an agent's offers were rescinded in this interval, until it responds.
    earmarked: BTreeMap<AgentKey, Client>,
    prompt_offers: usize,
    ended_tasks: usize,
    /// Numbers the offers.
    offers: u64,
    /// The time of the latest slice.
    pub(crate) now: Duration,
}

/// Whether an ordinary task could run on this.
fn is_usable(quantities: &ResourceQuantities) -> bool {
    ["cpus", "mem"]
        .iter()
        .all(|name| !quantities.get(name).is_zero())
}

impl Adaptive {
    pub(crate) fn is_prompt_round_due(&self) -> bool {
        !self.prompt.is_empty() && self.prompt_offers < PROMPT_OFFERS + self.ended_tasks
    }

    /// The client has subscribed, revived or launched.
    pub(crate) fn record_demand(&mut self, client: Client) {
        self.habits.entry(client).or_default().record_demand();
    }

    pub(crate) fn record_offer(&mut self, client: Client, resources: &Resources, is_prompt: bool) {
        self.offers += 1;
        self.prompt_offers += usize::from(is_prompt);
        self.habits
            .entry(client)
            .or_default()
            .record_offer(resources, self.offers, self.now);
    }

    /// If the client is served last for these resources: its place among such clients.
    pub(crate) fn place_at_end(&self, client: Client, resources: &Resources) -> Option<u64> {
        self.habits.get(&client)?.place_at_end(resources)
    }

    pub(crate) fn is_left_out(
        &self,
        client: Client,
        agent: AgentKey,
        resources: &Resources,
        is_prompt: bool,
    ) -> bool {
        let has_declined = || {
            self.returned
                .get(&agent)
                .is_some_and(|frameworks| frameworks.contains(&client.1))
        };
        let can_wait =
            |habit: &Habit| habit.has_backlog(self.now) || habit.place_at_end(resources).is_some();
        match self.earmarked.get(&agent) {
            Some(waiting) => *waiting != client,
            None if self.turns.handed_to(agent) == Some(client) => is_prompt && has_declined(),
            // A client that holds its offers would split the agent again, so it gets it when the turn releases it.
            None if self.turns.keeps(client, agent) => {
                let is_busy = |habit: &Habit| {
                    habit.has_backlog(self.now) || (is_prompt && habit.is_slow(self.now))
                };
                (is_prompt && has_declined()) || self.habits.get(&client).is_some_and(is_busy)
            }
            None => is_prompt && (has_declined() || self.habits.get(&client).is_some_and(can_wait)),
        }
    }
}

impl Allocator {
    fn client(&self, framework: &FrameworkId, role: &str) -> Option<Client> {
        Some((
            *self.role_keys.get(role)?,
            *self.framework_keys.get(framework)?,
        ))
    }

    /// Reports the end of an offer, in addition to [`Allocator::recover_resources`]. Only the adaptive policy uses it.
    pub fn record_response(
        &mut self,
        framework: &FrameworkId,
        role: &str,
        agent: &AgentId,
        response: Response<'_>,
        now: Duration,
    ) {
        let keys = self.adaptive.as_ref().and_then(|_| {
            self.client(framework, role)
                .zip(self.agent_keys.get(agent).copied())
        });
        let (Some(adaptive), Some((client, agent))) = (&mut self.adaptive, keys) else {
            return;
        };
        adaptive.prompt.insert(agent);
        adaptive.earmarked.remove(&agent);
        let habit = adaptive.habits.entry(client).or_default();
        habit.record_response(now);
        match response {
            Response::Used => habit.record_launch(now),
            Response::Unused(resources, held) => {
                adaptive.returned.entry(agent).or_default().push(client.1);
                habit.record_decline(resources, held, self.frameworks.len(), now)
            }
        }
    }

    /// Reports that a task or an executor has ended, in addition to [`Allocator::recover_resources`].
    pub fn record_freed(&mut self, agent: &AgentId) {
        if let Some(adaptive) = &mut self.adaptive
            && let Some(agent) = self.agent_keys.get(agent)
        {
            adaptive.prompt.insert(*agent);
            adaptive.returned.remove(agent);
            adaptive.freed.insert(*agent);
            adaptive.ended_tasks += 1;
            self.add_to_turn(*agent);
        }
    }

    /// The agents of a prompt round. Remnants that no ordinary task can use wait for the interval.
    pub(crate) fn take_prompt_agents(&mut self) -> Vec<AgentKey> {
        let agents = self
            .adaptive
            .as_mut()
            .map(|adaptive| std::mem::take(&mut adaptive.prompt));
        let has_room = |key: &AgentKey| {
            self.agents
                .get_mut(key)
                .is_some_and(|agent| is_usable(&agent.available().scalar_quantities()))
        };
        let agents: Vec<_> = agents.into_iter().flatten().filter(has_room).collect();
        // A prompt round leaves frameworks out, so the next interval must look at its agents again.
        self.changed.extend(&agents);
        agents
    }

    /// Whether a prompt round stops at this client, so that what tasks free on the agent adds up until the interval.
    /// Small tasks would otherwise use every fragment, and a client that is slow or has larger ones would never get its share.
    pub(crate) fn saves_up_for(&self, client: Client, key: AgentKey, free: &Resources) -> bool {
        let Some(adaptive) = self
            .adaptive
            .as_ref()
            .filter(|adaptive| adaptive.freed.contains(&key))
        else {
            return false;
        };
        adaptive
            .habits
            .get(&client)
            .zip(self.agents.get(&key))
            .is_some_and(|(habit, agent)| {
                habit.awaits_more(free, &agent.total)
                    || (habit.is_slow(adaptive.now) && habit.place_at_end(free).is_none())
            })
    }

    pub(crate) fn begin_adaptive_interval(&mut self, now: Duration) {
        let Some(adaptive) = &mut self.adaptive else {
            return;
        };
        let have_tasks_ended = !adaptive.freed.is_empty();
        adaptive.prompt.clear();
        adaptive.returned.clear();
        adaptive.freed.clear();
        let earmarked = std::mem::take(&mut adaptive.earmarked).into_keys();
        self.changed
            .extend(earmarked.filter(|key| self.agents.contains_key(key)));
        (adaptive.prompt_offers, adaptive.ended_tasks) = (0, 0);
        adaptive.habits.retain(|(role, framework), habit| {
            let role = self
                .roles
                .get(role)
                .filter(|role| role.frameworks.contains(framework));
            role.inspect(|role| habit.begin_interval(role.sorter.is_active(*framework), now))
                .is_some()
        });
        self.advance_turns(have_tasks_ended);
    }
}
