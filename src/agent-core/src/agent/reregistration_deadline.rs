//! How long a restarted agent waits for its executors.
//!
//! Executors share the CPUs for their TLS handshakes, which the core does not see as its own delay.
//! They may return one after the other, or all together at the end. So the timeout counts from the
//! latest executor that has returned, and the agent keeps waiting while many are missing.

use stout::Duration;

use super::Agent;
use crate::config::MAX_EXECUTOR_REREGISTRATION_TIMEOUT;
use crate::state::{AgentState, ExecutorState};
use crate::timers::Timer;

/// If this many executors are missing, a slow machine is more likely than that they all hang.
const MANY_MISSING: usize = 5;

/// A countdown of almost nothing would end at once, and be started again forever.
const SHORTEST_EXTENSION: Duration = Duration::from_secs(1);

impl Agent {
    pub(super) fn start_reregistration_timeout(&mut self) {
        self.awaits_executors_since = Some(self.now);
        self.count_down_reregistration(self.config.executor_reregistration_timeout);
    }

    /// Called when an executor has returned.
    pub(super) fn restart_reregistration_timeout(&mut self) {
        let timeout = self.config.executor_reregistration_timeout;
        if self.longest_extension().is_some_and(|rest| rest >= timeout) {
            self.count_down_reregistration(timeout);
        }
    }

    pub(super) fn reregistration_timed_out(&mut self) {
        let executors = self.frameworks.values().flat_map(|f| f.executors.values());
        let missing = executors.filter(|executor| executor.state == ExecutorState::Registering);
        let many_are_missing = missing.count() >= MANY_MISSING;

        match self.longest_extension() {
            Some(rest) if many_are_missing && rest >= SHORTEST_EXTENSION => {
                self.note("Waiting longer, because many executors have not reregistered yet");
                self.count_down_reregistration(rest);
            }
            _ => self.end_reregistration(),
        }
    }

    /// What is left of the longest wait, if the agent is waiting.
    fn longest_extension(&self) -> Option<Duration> {
        let end = self.awaits_executors_since? + MAX_EXECUTOR_REREGISTRATION_TIMEOUT;
        (self.state == AgentState::Recovering && self.now < end).then(|| end.since(self.now))
    }

    fn count_down_reregistration(&mut self, timeout: Duration) {
        let timer = Timer::ExecutorReregistration;

        self.timers.cancel_countdown(&timer);
        self.timers.count_down(self.now, timeout, timer);
    }
}
