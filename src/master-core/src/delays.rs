//! The master's own delay never counts against a peer.
//!
//! The shell reports every time that an input or an output waited for the master. A deadline is extended by twice the longest delay
//! since it started: once for the master's message, and once for the peer's response. A delay that is still growing therefore keeps
//! the deadline from expiring, and under constant load a dead peer is detected later but not never.

use std::time::Duration;

use crate::dispatch::Source;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::time::Instant;
use crate::timers::Timer;
use crate::validation::framework::failover_timeout;

/// Delays are rounded up to a multiple of this, which bounds the number that are stored.
const RESOLUTION: Duration = Duration::from_millis(10);

/// How often an offer is checked whose response may be among its framework's held calls.
const RECHECK: Duration = Duration::from_secs(1);

/// Each delay that is longer than all later ones, with the time of its report.
#[derive(Debug, Default)]
pub(crate) struct Delays(Vec<(Instant, Duration)>);

impl Delays {
    fn record(&mut self, now: Instant, delay: Duration) {
        let steps = delay.as_nanos().div_ceil(RESOLUTION.as_nanos());
        let delay = RESOLUTION * u32::try_from(steps).unwrap_or(u32::MAX);
        self.0
            .truncate(self.0.partition_point(|(_, earlier)| *earlier > delay));
        self.0.push((now, delay));
    }

    fn longest_since(&self, start: Instant) -> Duration {
        let first = self.0.partition_point(|(at, _)| *at < start);
        self.0
            .get(first)
            .map_or(Duration::ZERO, |(_, delay)| *delay)
    }
}

impl Master {
    /// Reports that something waited `delay` for this master, or has been waiting that long.
    pub fn record_delay(&mut self, now: Instant, delay: Duration) {
        self.delays.record(now, delay);
    }

    /// The time since `start`, without the master's own delay.
    pub(crate) fn time_to_respond(&self, start: Instant) -> Duration {
        (self.now.instant - start).saturating_sub(2 * self.delays.longest_since(start))
    }

    /// The later time for a timer that would act against a peer which the master has delayed.
    pub(crate) fn extended(&self, timer: &Timer) -> Option<Instant> {
        if matches!(timer, Timer::Failover(id) if self.taken_over.contains(id)) {
            return Some(self.now.instant + RESOLUTION);
        }
        let (deadline, timeout) = self.peer_deadline(timer)?;
        if timeout.is_zero() {
            return None;
        }
        let start = Instant(0) + (deadline - Instant(0)).saturating_sub(timeout);
        let later = deadline + 2 * self.delays.longest_since(start);
        if later > self.now.instant {
            return Some(later);
        }
        let unanswered = self
            .first_held_call(timer)
            .is_some_and(|arrived| arrived <= later);
        unanswered.then(|| self.now.instant + RECHECK)
    }

    /// For an offer's timer: the arrival of the oldest call of its framework that the master has held and not handled.
    fn first_held_call(&self, timer: &Timer) -> Option<Instant> {
        let id = match timer {
            Timer::Offer(id) => &self.state.offers.get(id)?.framework_id,
            Timer::InverseOffer(id) => &self.state.inverse_offers.get(id)?.framework_id,
            _ => return None,
        };
        self.first_held_call_of(id)
    }

    pub(crate) fn first_held_call_of(&self, id: &FrameworkId) -> Option<Instant> {
        self.held_back.first_key_value()?;
        let source = Source::of(self.framework(id)?)?;
        self.held_back.get(&source).copied()
    }

    /// The unextended deadline of a timer, and its length. `None` if the timer does not wait for a peer.
    fn peer_deadline(&self, timer: &Timer) -> Option<(Instant, Duration)> {
        let (config, state) = (&self.config, &self.state);
        Some(match timer {
            Timer::Failover(id) => {
                let framework = self.framework(id)?;
                let timeout = failover_timeout(&framework.info).unwrap_or_default();
                (framework.failover_deadline?, timeout)
            }
            Timer::AgentReregister(id) => (
                self.agent(id)?.reregistration_deadline?,
                config.agent_reregister_timeout,
            ),
            Timer::RecoveredAgents(deadline) => (*deadline, config.agent_reregister_timeout),
            Timer::Offer(id) => (state.offers.get(id)?.deadline?, config.offer_timeout?),
            Timer::InverseOffer(id) => (
                state.inverse_offers.get(id)?.deadline?,
                config.offer_timeout?,
            ),
            Timer::Allocation | Timer::RegistryGc | Timer::Permissions(_) | Timer::Question(_) => {
                return None;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_delays_since_the_start_count() {
        let mut delays = Delays::default();
        for (at, millis) in [(1, 500), (2, 20), (3, 91), (4, 1)] {
            delays.record(Instant(at), Duration::from_millis(millis));
        }
        let longest = [1, 2, 3, 4, 5].map(|start| delays.longest_since(Instant(start)).as_millis());
        assert_eq!(longest, [500, 100, 100, 10, 0]);
    }

    #[test]
    fn steady_delays_take_constant_memory() {
        let mut delays = Delays::default();
        for at in 0..10_000 {
            delays.record(Instant(at), Duration::from_micros(20_000 - at));
        }
        assert_eq!(delays.0.len(), 1);
    }
}
