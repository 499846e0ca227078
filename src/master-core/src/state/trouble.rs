//! Recent trouble with agents and schedulers, for `mesos doctor`. No decision depends on it, and a healthy agent has no entry.
//!
//! Agents are known here by their address, which stays the same when one registers again under a new ID.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::BoundedMap;
use crate::ids::AgentId;
use crate::time::Instant;

const MOST_AGENTS: usize = 20_000;
const MOST_STRANGERS: usize = 1000;
const MOST_SCHEDULERS: usize = 100;
/// For one framework.
pub(super) const MOST_REJECTIONS: usize = 16;
const MOST_RETURNS: usize = 10;

/// The limit for text that a peer has chosen, in characters.
const LONGEST_TEXT: usize = 200;

/// An agent retries at least once a minute. After this long, it has given up.
const REFUSALS_END: Duration = Duration::from_secs(150);

/// What went wrong between this leader and the agent at one address.
#[derive(Clone, Debug)]
pub struct Link {
    pub agent: AgentId,
    pub hostname: Arc<str>,
    /// Since the agent last showed that the master's messages reach it.
    pub silence: Option<Silence>,
    /// When it registered again after a disconnection or a ping timeout. The latest times, oldest first.
    pub returns: Vec<Instant>,
    /// It was disconnected or marked unreachable, and has not registered since.
    pub(crate) lost: bool,
}

/// A time in which no message of the master is known to have reached an agent.
#[derive(Clone, Copy, Debug)]
pub struct Silence {
    /// The pings that it missed while it seemed to run: it was connected, or kept registering.
    pub missed_pings: u32,
    /// Its registrations in that time, which show that its own messages arrive.
    pub registrations: Option<Attempts>,
    /// When it has missed too many pings to stay registered.
    pub ping_deadline: Instant,
    /// No ping round has ended since it began. A pong that the round reports may be older than the silence.
    pub(crate) in_first_round: bool,
}

impl Silence {
    pub(crate) fn until(ping_deadline: Instant) -> Self {
        Self {
            missed_pings: 0,
            registrations: None,
            ping_deadline,
            in_first_round: true,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempts {
    pub count: u32,
    pub first: Instant,
    pub last: Instant,
}

impl Attempts {
    pub(crate) fn add(earlier: Option<Self>, now: Instant) -> Self {
        Self {
            count: earlier.map_or(1, |earlier| earlier.count.saturating_add(1)),
            first: earlier.map_or(now, |earlier| earlier.first),
            last: now,
        }
    }

    /// Like [`Self::add`], but the count starts again after a long pause.
    pub(crate) fn continued(earlier: Option<Self>, now: Instant) -> Self {
        Self::add(earlier.filter(|earlier| earlier.continue_at(now)), now)
    }

    /// Whether another one can be expected.
    pub fn continue_at(&self, now: Instant) -> bool {
        now - self.last < REFUSALS_END
    }
}

/// The latest refusal of an agent's registration or authentication. All of its text comes from the peer.
#[derive(Clone, Debug)]
pub struct RefusedAgent {
    pub agent: Option<AgentId>,
    /// Unknown if the authentication failed.
    pub hostname: Option<Arc<str>>,
    pub reason: Arc<str>,
    pub attempts: Attempts,
}

/// The latest of a scheduler's similar calls, tasks or operations that the master has refused.
#[derive(Clone, Debug)]
pub struct Rejection {
    pub what: Arc<str>,
    /// For a subscription, the user that the framework named.
    pub user: Option<Arc<str>>,
    pub message: Arc<str>,
    pub attempts: Attempts,
}

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Trouble {
    pub links: BoundedMap<SocketAddr, Link>,
    /// Of peers that have authenticated, or whose address is that of an admitted agent.
    refused_members: BoundedMap<SocketAddr, RefusedAgent>,
    /// Of all others, who can only evict each other.
    refused_strangers: BoundedMap<SocketAddr, RefusedAgent>,
    /// When the agents of the registry that have not registered with this leader are marked unreachable.
    pub recovery_deadline: Option<Instant>,
    /// Subscriptions, by the framework's name.
    pub refused_frameworks: BoundedMap<Arc<str>, Rejection>,
    /// Authentications and HTTP requests of schedulers.
    pub refused_clients: BoundedMap<IpAddr, Rejection>,
    /// A copy of the allocator's.
    pub whitelist: Option<Arc<BTreeSet<String>>>,
}

impl Default for Trouble {
    fn default() -> Self {
        Self {
            links: BoundedMap::new(MOST_AGENTS),
            refused_members: BoundedMap::new(MOST_AGENTS),
            refused_strangers: BoundedMap::new(MOST_STRANGERS),
            recovery_deadline: None,
            refused_frameworks: BoundedMap::new(MOST_SCHEDULERS),
            refused_clients: BoundedMap::new(MOST_SCHEDULERS),
            whitelist: None,
        }
    }
}

pub(crate) fn shortened(text: &str) -> Arc<str> {
    format!("{text:.LONGEST_TEXT$}").into()
}

impl Link {
    pub(crate) fn record_return(&mut self, now: Instant) {
        if self.returns.len() == MOST_RETURNS {
            self.returns.remove(0);
        }
        self.returns.push(now);
    }
}

impl Trouble {
    /// Those of members come first.
    pub fn refusals(&self) -> impl Iterator<Item = (&SocketAddr, &RefusedAgent)> {
        self.refused_members
            .iter()
            .chain(self.refused_strangers.iter())
    }

    pub(crate) fn mentions(&self, address: &SocketAddr) -> bool {
        self.links.contains(address)
            || self.refused_members.contains(address)
            || self.refused_strangers.contains(address)
    }

    pub(crate) fn forget_refusal(&mut self, address: &SocketAddr) -> Option<RefusedAgent> {
        let member = self.refused_members.remove(address);
        member.or(self.refused_strangers.remove(address))
    }

    /// `refusal` has one attempt, which is added to the earlier ones.
    pub(crate) fn refuse(&mut self, address: SocketAddr, member: bool, mut refusal: RefusedAgent) {
        let member = member || self.refused_members.contains(&address);
        let now = refusal.attempts.last;
        let earlier = self.forget_refusal(&address).map(|entry| entry.attempts);
        refusal.attempts = Attempts::continued(earlier, now);
        if member {
            self.refused_members.set(address, refusal);
        } else {
            self.refused_strangers.set(address, refusal);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuse(trouble: &mut Trouble, port: u16, member: bool, seconds: u64) {
        let refusal = RefusedAgent {
            agent: None,
            hostname: None,
            reason: shortened(&"é".repeat(1000)),
            attempts: Attempts::add(None, Instant(0) + Duration::from_secs(seconds)),
        };
        trouble.refuse(([10, 0, 0, 1], port).into(), member, refusal);
    }

    #[test]
    fn strangers_evict_only_each_other() {
        let mut trouble = Trouble::default();
        refuse(&mut trouble, 1, true, 0);
        refuse(&mut trouble, 1, false, 0);
        (2..5000).for_each(|port| refuse(&mut trouble, port, false, 1));
        assert_eq!(trouble.refusals().count(), 1 + MOST_STRANGERS);
        let (address, refusal) = trouble.refusals().next().unwrap();
        assert_eq!(
            (address.port(), refusal.reason.chars().count()),
            (1, LONGEST_TEXT)
        );
    }

    #[test]
    fn refusals_are_counted_anew_after_a_long_pause() {
        let mut trouble = Trouble::default();
        let counts = [0, 60, 120, 600].map(|seconds| {
            refuse(&mut trouble, 1, false, seconds);
            trouble
                .refusals()
                .map(|(_, entry)| entry.attempts.count)
                .sum::<u32>()
        });
        assert_eq!(counts, [1, 2, 3, 1]);
    }
}
