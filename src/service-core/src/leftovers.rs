//! Decides when a waiting service asks for what another service of its process has left of an offer.
//!
//! The master offers a whole agent to one framework, and offers the rest again only in its next
//! round, so an agent would start one service in each `--allocation_interval`. A REVIVE starts a
//! round at once. The master still chooses who gets the offer, so other frameworks keep their turn.
//!
//! ```text
//!          REVIVE              a decline
//!  Idle ───────────► Asking ─────────────► Declined
//!   ▲                 │  ▲      REVIVE        │
//!   └─────────────────┘  └────────────────────┘
//!    SUPPRESS or a disconnection, also from Declined
//! ```
//!
//! After a boot, agents register one after the other, and no replica moves later. A launch that
//! puts all replicas of a service on one agent therefore hurries nobody until every service has
//! listed the agents again. Otherwise they would all do the same before they noticed a new agent.
//!
//! A process sends at most one extra REVIVE for each launch, and one for each REVIVE of a scheduler.

use std::time::Duration;

use crate::placement::LIST_INTERVAL;
use crate::scheduler::{Effect, Scheduler};

/// What the master has been told by one service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Interest {
    #[default]
    Idle,
    /// It wants offers, and has no filter.
    Asking,
    /// It wants offers, and has declined one.
    Declined,
}

impl Interest {
    /// REVIVE clears filters, so a service that fits nowhere would get every offer again.
    pub fn may_ask_for_rest(self) -> bool {
        self == Self::Asking
    }
}

/// A call that changes what the master offers.
#[derive(Clone, Copy, Debug)]
pub enum Call {
    Revive,
    Suppress,
    Launch,
    /// It leaves a service with several replicas on only one agent.
    LaunchWithoutRedundancy,
    Decline,
}

impl Call {
    /// `effect` is one of the `scheduler`.
    pub fn of(effect: &Effect, scheduler: &Scheduler) -> Option<Self> {
        match effect {
            Effect::Revive => Some(Self::Revive),
            Effect::Suppress => Some(Self::Suppress),
            Effect::Launch(_) if scheduler.has_all_on_one_agent() => {
                Some(Self::LaunchWithoutRedundancy)
            }
            Effect::Launch(_) => Some(Self::Launch),
            Effect::Decline(_) | Effect::DeclineUnfit(_) | Effect::DeclineUntilRevive(_) => {
                Some(Self::Decline)
            }
            _ => None,
        }
    }
}

/// One for each process.
#[derive(Default)]
pub struct Leftovers {
    has_rest: bool,
    paused_until: Duration,
}

impl Leftovers {
    /// Records a call of the service with this `interest`, after the master has responded.
    pub fn record(&mut self, now: Duration, interest: &mut Interest, call: Call) {
        match (call, *interest) {
            (Call::Revive, _) => *interest = Interest::Asking,
            (Call::Suppress, _) => *interest = Interest::Idle,
            (Call::Launch, _) => self.has_rest = true,
            (Call::LaunchWithoutRedundancy, _) => self.paused_until = now + LIST_INTERVAL,
            (Call::Decline, Interest::Asking) => {
                *interest = Interest::Declined;
                self.has_rest = true;
            }
            // In a busy cluster, a service that fits nowhere declines all the time. A round for
            // each decline would never let the master's allocator rest.
            (Call::Decline, Interest::Declined | Interest::Idle) => {}
        }
        self.has_rest &= now >= self.paused_until;
    }

    /// Whether resources have returned to the master that no service has asked for.
    pub fn has_rest(&self) -> bool {
        self.has_rest
    }

    /// Whether the service with this `interest` must send REVIVE now.
    pub fn take_rest(&mut self, interest: Interest) -> bool {
        interest.may_ask_for_rest() && std::mem::take(&mut self.has_rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(leftovers: &mut Leftovers, calls: &[Call]) -> Interest {
        let mut interest = Interest::default();
        for call in calls {
            leftovers.record(Duration::ZERO, &mut interest, *call);
        }
        interest
    }

    #[test]
    fn a_launch_without_redundancy_hurries_nobody_for_a_while() {
        let mut leftovers = Leftovers::default();
        let calls = [Call::Revive, Call::Launch, Call::LaunchWithoutRedundancy];
        let waiting = service(&mut leftovers, &calls);

        let asks = [LIST_INTERVAL / 2, LIST_INTERVAL].map(|now| {
            leftovers.record(now, &mut Interest::Asking, Call::Launch);
            leftovers.take_rest(waiting)
        });
        assert_eq!(asks, [false, true]);
    }

    #[test]
    fn one_waiting_service_asks_for_the_rest_of_all_launches() {
        let mut leftovers = Leftovers::default();
        let waiting = service(&mut leftovers, &[Call::Revive]);
        assert!(!leftovers.take_rest(waiting));

        let launches = [Call::Revive, Call::Launch, Call::Launch, Call::Suppress];
        let complete = service(&mut leftovers, &launches);
        let asks = [complete, waiting, waiting].map(|one| leftovers.take_rest(one));
        assert_eq!(asks, [false, true, false]);
    }

    #[test]
    fn a_service_that_fits_nowhere_keeps_its_filters_and_causes_one_round() {
        let mut leftovers = Leftovers::default();
        let waiting = service(&mut leftovers, &[Call::Revive]);
        let mut unfit = service(&mut leftovers, &[Call::Revive, Call::Decline]);
        assert!(!leftovers.take_rest(unfit));
        assert!(leftovers.take_rest(waiting));

        leftovers.record(Duration::ZERO, &mut unfit, Call::Decline);
        assert!(!leftovers.take_rest(waiting));
    }
}
