//! How long a restarted agent waits for its executors.
//!
//! Executors queue for their TLS handshakes, which the core does not see as its own delay. So the
//! timeout counts from the latest executor that has returned.

use super::Agent;
use crate::config::MAX_EXECUTOR_REREGISTRATION_TIMEOUT;
use crate::state::AgentState;
use crate::timers::Timer;

impl Agent {
    pub(super) fn start_reregistration_timeout(&mut self) {
        self.awaits_executors_since = Some(self.now);
        self.count_down_reregistration();
    }

    /// Called when an executor has returned.
    pub(super) fn restart_reregistration_timeout(&mut self) {
        let (AgentState::Recovering, Some(start)) = (self.state, self.awaits_executors_since)
        else {
            return;
        };

        let deadline = self.now + self.config.executor_reregistration_timeout;
        if deadline <= start + MAX_EXECUTOR_REREGISTRATION_TIMEOUT {
            self.count_down_reregistration();
        }
    }

    fn count_down_reregistration(&mut self) {
        let timer = Timer::ExecutorReregistration;
        let timeout = self.config.executor_reregistration_timeout;

        self.timers.cancel_countdown(&timer);
        self.timers.count_down(self.now, timeout, timer);
    }
}
