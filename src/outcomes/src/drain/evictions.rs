//! The declared replicas that moves or earlier drains have stopped.
//!
//! If an agent is already deactivated or drained, an earlier drain is taken to have stopped each
//! declared replica that was killed there on request in the last 24 hours. If that is wrong, the
//! command only waits for that service's count, and for room for the agent's tasks.

use proto::mesos::TaskState::{TaskFinished, TaskKilled, TaskKilling};
use proto::mesos::task_status::Reason;
use proto::mesos::v1::master::response::GetState;

use super::mobility::Listing;
use super::room::Pin;
use super::rule::Service;
use super::{DrainObstacle, Guard, IndexedReading, MEMORY_SECONDS, Stranded, task_key};
use crate::{Condition, Task};

impl Guard {
    /// Whether a move or an earlier drain may have stopped it. No status tells a move from a
    /// scheduler's own kill, so every kill counts on an agent that was already out of service.
    pub(super) fn was_evicted(&self, indexed: &IndexedReading<'_>, task: &Task<'_>) -> bool {
        let agent = &*task.agent_id;
        // No other agent replaces the replica of one machine.
        if self.drained.contains(agent) || indexed.index.is_per_host(&task.framework_id) {
            return false;
        }
        if task.is_live() || indexed.killed.contains(&task_key(task)) {
            return indexed.is_leaving(task);
        }

        // Some executors report a killed replica as finished.
        let was_killed = matches!(task.state, TaskKilling | TaskKilled | TaskFinished)
            || task.reason == Some(Reason::SlaveDraining);

        // Another team's service that its own health check keeps killing must not hold up a drain.
        was_killed
            && task.condition() != Condition::Crashed
            && indexed.reading.now.time - task.updated < MEMORY_SECONDS
            && (indexed.is_leaving(task) || self.resumed.iter().any(|ids| ids.contains(agent)))
    }

    /// The services that use the selected agents, and lack their count after an eviction.
    pub(super) fn short_after_evictions(
        &mut self,
        indexed: &IndexedReading<'_>,
        state: &GetState,
    ) -> Vec<DrainObstacle> {
        let mut obstacles = Vec::new();
        for service in indexed.declared() {
            let tasks = service.group.tasks.iter().copied();
            let evicted: Vec<_> = tasks
                .filter(|task| self.was_evicted(indexed, task))
                .collect();
            let selected = &self.settings.selected;
            let has_remaining = !service.group.live_on(selected).is_empty();
            let was_selected = evicted
                .iter()
                .any(|task| selected.contains(&*task.agent_id));
            let is_affected = !evicted.is_empty() && (has_remaining || was_selected);
            if !is_affected || !self.is_short(indexed, service) {
                continue;
            }

            if !has_remaining && let Some(pin) = self.pin_of_lost(indexed, service, &evicted, state)
            {
                let stranded = Stranded::new(indexed, service, pin);
                self.stranded.insert(service.key.clone(), stranded);
            } else {
                obstacles.push(self.shortage(indexed, service));
            }
        }
        obstacles
    }

    /// Whether the service lacks only a stranded replica, so that a repeated drain finishes as the
    /// first one did.
    fn pin_of_lost<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        service: Service<'a>,
        evicted: &[&'a Task<'a>],
        state: &GetState,
    ) -> Option<Pin> {
        let stable = self.stable(indexed, service.group);
        if stable.len() + 1 != service.wanted || service.group.live().count() > stable.len() {
            return None;
        }

        // The leader may have forgotten the evicted replica, and then another shows what it needs.
        let listing = Listing::new(indexed, state);
        let latest = evicted
            .iter()
            .max_by(|a, b| a.updated.total_cmp(&b.updated));
        let own = latest.and_then(|task| listing.last_demand(task));
        let other = stable
            .first()
            .and_then(|task| listing.demand_of_another(task));

        let room = self.room(indexed, state);
        (own.into_iter().chain(other))
            .filter_map(|demand| room.pin(&demand))
            .find(|pin| self.may_strand(service, *pin))
    }
}
