//! A master removes a framework after its failover timeout. An agent may hear of that much later,
//! so the removal is judged when it happens, and then stands like a teardown.

use master_core::State;

use crate::checks::causes::{Cause, Subject};
use crate::world::{Node, SECOND, World};

/// The IDs of the frameworks that this master has removed after their failover timeouts.
pub fn timed_out_frameworks(state: &State) -> Vec<String> {
    let completed = state.completed_frameworks.iter();
    let timed_out = completed.filter(|(_, framework)| framework.timed_out);
    timed_out.map(|(id, _)| id.to_string()).collect()
}

impl World {
    /// Does nothing unless a fault of the scheduler justifies the removal at that time.
    pub fn record_removal(&mut self, framework: String, at: u64) {
        let mut frameworks = self.frameworks.iter();
        let removed = frameworks.find(|known| known.id() == framework);
        if removed.is_some_and(|known| self.may_time_out(known.node, at)) {
            self.add_cause(Subject::Removed(framework), at);
        }
    }

    /// Whether a fault that still counts has kept the scheduler away for its failover timeout.
    pub(super) fn may_time_out(&self, node: Node, at: u64) -> bool {
        self.has_cause(at, at, |cause| {
            cause.subject == Subject::Scheduler(node) && self.failover_expired(node, cause, at)
        })
    }

    /// The failover timeout has passed since a fault began, and the scheduler did not subscribe again in time.
    fn failover_expired(&self, node: Node, fault: &Cause, at: u64) -> bool {
        let framework = self.frameworks.iter().find(|known| known.node == node);
        framework.is_some_and(|known| {
            let deadline = fault.from + known.info.failover_timeout() as u64 * SECOND;
            // An earlier response may have been on its way when the fault ended.
            let in_time = fault.end + self.latency..deadline;
            at >= deadline && !known.subscribed_at.iter().any(|at| in_time.contains(at))
        })
    }
}
