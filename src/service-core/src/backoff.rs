//! When and where to launch again after failures. Times are durations since the start.

use std::collections::BTreeMap;
use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(30);
/// After this long without a failure, the delay starts again.
const RESET_AFTER: Duration = Duration::from_secs(60);
/// An agent is avoided after this many failures, with less than [`AVOID_FOR`] between them.
const AGENT_FAILURES: u32 = 3;
const AVOID_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
pub struct Backoff {
    delay: Duration,
    /// The end of the latest delay.
    until: Duration,
    /// The end of the delay before that.
    previous_until: Duration,
    agents: BTreeMap<String, Failures>,
}

#[derive(Default)]
struct Failures {
    count: u32,
    expires: Duration,
}

impl Backoff {
    pub fn blame_agent(&mut self, now: Duration, agent: &str) {
        self.agents.retain(|_, failures| now < failures.expires);
        let failures = self.agents.entry(agent.to_owned()).or_default();
        failures.count += 1;
        failures.expires = now + AVOID_FOR;
    }

    /// Starts the count again for the agents that `is_excused` selects.
    pub fn excuse(&mut self, is_excused: impl Fn(&str) -> bool) {
        for (agent, failures) in &mut self.agents {
            if is_excused(agent) {
                failures.count = 0;
            }
        }
    }

    /// Starts the next delay, and returns it.
    pub fn record_failure(&mut self, now: Duration) -> Duration {
        if now >= self.until + RESET_AFTER {
            self.delay = Duration::ZERO;
        }
        self.delay = (self.delay * 2).clamp(FIRST_DELAY, MAX_DELAY);
        self.previous_until = std::mem::replace(&mut self.until, now + self.delay);
        self.delay
    }

    /// When the latest delay that is over has ended.
    pub fn last_retry(&self, now: Duration) -> Duration {
        if now < self.until {
            self.previous_until
        } else {
            self.until
        }
    }

    /// The time until the next launch is allowed.
    pub fn remaining(&self, now: Duration) -> Duration {
        self.until.saturating_sub(now)
    }

    /// Orders agents that are otherwise equal, so that one that fails does not get every launch.
    pub fn last_failure(&self, now: Duration, agent: &str) -> Option<Duration> {
        let failures = self.agents.get(agent).filter(|one| now < one.expires)?;
        Some(failures.expires - AVOID_FOR)
    }

    /// A broken agent never has a replica, so spreading alone would choose it every time.
    pub fn avoids(&self, now: Duration, agent: &str) -> bool {
        self.agents
            .get(agent)
            .is_some_and(|failures| failures.count >= AGENT_FAILURES && now < failures.expires)
    }
}
