//! The agent's two clocks: a monotonic one for timers, and the wall clock for timestamps.

use std::time::{Duration, Instant, SystemTime};

use agent_core::{Agent, Effect, Event, Time};

use crate::recovery::to_time;

/// The longest sleep. Every platform can add it to an `Instant`.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// The wall clock at the start plus a monotonic clock.
pub(super) struct Clock {
    start: Time,
    origin: Instant,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self {
            start: to_time(SystemTime::now()),
            origin: Instant::now(),
        }
    }

    pub(super) fn now(&self) -> Time {
        let elapsed = u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Time(self.start.0.saturating_add(elapsed))
    }

    /// When to wake up for a timer.
    pub(super) fn instant(&self, time: Time) -> Instant {
        let remaining = Duration::from_nanos(time.0.saturating_sub(self.now().0));
        Instant::now() + remaining.min(YEAR)
    }

    /// Gives the core an event with the readings of both clocks.
    pub(super) fn handle(&self, agent: &mut Agent, event: Event) -> Vec<Effect> {
        agent.handle_at(self.now(), to_time(SystemTime::now()), event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_lie_ahead_after_years_of_uptime() {
        let clock = Clock {
            start: Time(0),
            origin: Instant::now().checked_sub(2 * YEAR).unwrap(),
        };
        let in_an_hour = Time(clock.now().0 + 3_600_000_000_000);
        assert!(clock.instant(in_an_hour) > Instant::now());
    }
}
