//! When agents are given up.

use stout::flags::FlagsError;
use stout::rate_limit::ParseRateLimitError;
use stout::{Duration, RateLimit, number};

/// The least time that agents get to come back; what agents themselves count on.
pub const MIN_AGENT_REREGISTER_TIMEOUT: Duration = Duration::from_mins(10);

stout::flags! {
    /// Which agents are taken, and when they are given up.
    pub struct AgentFlags {
        /// Time that an agent has to respond to a ping, from 1secs to 15mins. An agent
        /// that misses `--max_agent_ping_timeouts` consecutive pings is marked
        /// unreachable. The total should exceed the ZooKeeper session timeout, or agents
        /// reregister needlessly.
        agent_ping_timeout: Duration = Duration::from_secs(15), Implemented,
            deprecated "slave_ping_timeout", check ping_timeout_in_range;
        /// Number of consecutive missed pings after which an agent is marked unreachable.
        max_agent_ping_timeouts: usize = 5usize, Implemented,
            deprecated "max_slave_ping_timeouts", check at_least_one_ping_timeout;
        /// Time that an agent has to reregister after a disconnection or a master
        /// failover; at least 10mins. The agent is then marked unreachable, and its tasks
        /// are reported as unreachable or lost. The agent can still reregister later.
        agent_reregister_timeout: Duration = MIN_AGENT_REREGISTER_TIMEOUT, Implemented,
            deprecated "slave_reregister_timeout";
        /// Maximum percentage of agents that a new leader may mark unreachable because
        /// they did not reregister, from 0% to 100%. Above this limit the master exits
        /// instead, so that an operator can investigate.
        recovery_agent_removal_limit: String = "100%", Implemented,
            deprecated "recovery_slave_removal_limit";
        /// Maximum rate at which agents are marked unreachable, such as `1/10mins` or
        /// `2/3hrs`. Unlimited by default.
        agent_removal_rate_limit: Option<String>, Implemented,
            deprecated "slave_removal_rate_limit", extension without_rate;
        /// Reject agents that have no fault domain.
        require_agent_domain: bool = false, Implemented, since Apache(5);
        /// Maximum number of executors per agent. Intended for agents with the isolator
        /// `network/port_mapping`.
        max_executors_per_agent: Option<usize>, Implemented, deprecated "max_executors_per_slave";
    }
}

fn ping_timeout_in_range(timeout: &Duration) -> Result<(), String> {
    let (least, most) = (Duration::from_secs(1), Duration::from_mins(15));
    if *timeout < least || *timeout > most {
        return Err(format!("Expected `--agent_ping_timeout` to be between {least} and {most}"));
    }
    Ok(())
}

fn at_least_one_ping_timeout(timeouts: &usize) -> Result<(), String> {
    if *timeouts < 1 {
        return Err("Expected `--max_agent_ping_timeouts` to be at least 1".to_owned());
    }
    Ok(())
}

impl AgentFlags {
    /// The rate at which agents may become unreachable, if it is limited.
    pub fn removal_rate(&self) -> Result<Option<RateLimit>, FlagsError> {
        let Some(text) = &self.agent_removal_rate_limit else { return Ok(None) };
        let invalid = |error: ParseRateLimitError| {
            let form = "Format is <Number of agents>/<Duration>";
            FlagsError::Invalid(format!("Invalid agent_removal_rate_limit: {text}. {form}{error}"))
        };
        RateLimit::parse(text).map(Some).map_err(invalid)
    }

    /// The share of agents that a new master may give up, from 0 to 1.
    pub fn recovery_removal_share(&self) -> Result<f64, FlagsError> {
        let text = &self.recovery_agent_removal_limit;
        let invalid = |reason: String| {
            FlagsError::Invalid(format!("Invalid value '{text}' for --recovery_agent_removal_percent_limit: {reason}"))
        };
        let Some(percent) = text.strip_suffix('%') else { return Err(invalid("missing '%'".to_owned())) };
        let percent = number::numify_f64(percent).map_err(|error| invalid(error.to_string()))?;
        if !(0.0..=100.0).contains(&percent) {
            return Err(invalid("Must be within [0%-100%]".to_owned()));
        }
        Ok(percent / 100.0)
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.agent_reregister_timeout < MIN_AGENT_REREGISTER_TIMEOUT {
            return Err(FlagsError::Invalid(format!(
                "Invalid value '{}' for --agent_reregister_timeout: Must be at least {MIN_AGENT_REREGISTER_TIMEOUT}",
                self.agent_reregister_timeout
            )));
        }
        Ok(())
    }
}

fn without_rate(limit: &str) -> Option<&'static str> {
    let limit = stout::RateLimit::parse(limit).ok()?;
    (limit.permits <= 0 || limit.interval <= Duration::ZERO).then_some("aborts unless the number and the duration are positive")
}
