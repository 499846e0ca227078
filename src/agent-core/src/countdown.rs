//! The agent's own delay never counts against an executor.
//!
//! A deadline against an executor is counted down in steps, and each step starts when the previous one is handled. The
//! shell queues a timeout behind the inputs that have arrived, so a step is late by as much as a pause or a backlog delays
//! the executor's response. That time is not counted. The longest delay is also added to the remaining time, because
//! the agent's own message may have been delayed too. Under constant load a dead executor is still detected, only later.

use stout::Duration;

/// A pause that lies within one step goes unnoticed.
const STEPS: i64 = 20;

/// The time that an executor has left.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Countdown {
    timeout: Duration,
    /// After the current step.
    remaining: Duration,
    longest_delay: Duration,
}

impl Countdown {
    pub(crate) fn new(timeout: Duration) -> Self {
        let timeout = timeout.max(Duration::ZERO);
        Self {
            timeout,
            remaining: timeout,
            longest_delay: Duration::ZERO,
        }
    }

    /// Starts the next step and returns its length, or `None` if the time is up. The previous step was `late`.
    pub(crate) fn next_step(&mut self, late: Duration) -> Option<Duration> {
        let late = late.min(self.timeout);
        if late > self.longest_delay {
            self.remaining = (self.remaining + (late - self.longest_delay)).min(self.timeout);
            self.longest_delay = late;
        }
        let step = self
            .remaining
            .min(Duration::from_nanos(self.timeout.as_nanos() / STEPS));
        self.remaining = self.remaining - step;
        (step > Duration::ZERO).then_some(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sum of the steps of a 2 s timeout in milliseconds, if `late` gives the delay before each step.
    fn granted(late: impl Fn(i64) -> i64) -> i64 {
        let mut countdown = Countdown::new(Duration::from_secs(2));
        let steps =
            (0..1000).map_while(|step| countdown.next_step(Duration::from_millis(late(step))));
        steps.map(|step| step.as_nanos() / 1_000_000).sum()
    }

    #[test]
    fn a_punctual_agent_grants_exactly_the_timeout() {
        assert_eq!(granted(|_| 0), 2000);
    }

    #[test]
    fn a_pause_across_the_deadline_adds_at_most_the_timeout() {
        assert_eq!(granted(|step| if step == STEPS { 300 } else { 0 }), 2300);
        assert_eq!(
            granted(|step| if step == STEPS { 3_600_000 } else { 0 }),
            4000
        );
    }

    #[test]
    fn the_time_runs_out_although_delays_keep_growing() {
        assert!(granted(|step| step * 100) <= 4000);
    }
}
