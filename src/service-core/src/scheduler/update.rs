//! `--update`: replaces the replicas of other versions, with at most `--surge` extra ones.
//!
//! ```text
//!          an old replica is seen            a new replica fails
//!  Idle ───────────────────────────► Rolling ───────────────────► Failed
//!    ▲                                  │
//!    └──────────────────────────────────┘ all replicas are new and stable
//! ```
//!
//! Each step follows from the tasks alone, so any later process can continue. Only `Failed` must
//! be remembered, which a label of the framework does.

use std::cmp::Reverse;
use std::time::Duration;

use outcomes::update::STABLE_SECONDS;

use super::offers::count_by_agent;
use super::{Effect, Phase, Report, Scheduler, Task};
use crate::capacity::{Agents, is_active};

/// How long every new replica must have been healthy before an old one is killed.
const STABLE_AFTER: Duration = Duration::from_secs(STABLE_SECONDS);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Update {
    /// Without `--update`.
    #[default]
    Off,
    Idle,
    Rolling,
    Failed,
}

impl Scheduler {
    pub fn update_state(&self) -> Update {
        self.update
    }

    pub fn is_old(&self, id: &str) -> bool {
        self.version_of(id) != self.template.version
    }

    pub(super) fn will_replace(&self, task: &Task) -> bool {
        self.update == Update::Rolling && self.is_old(&task.id)
    }

    pub(super) fn has_replicas_to_replace(&self) -> bool {
        self.live().any(|task| self.will_replace(task))
    }

    pub fn old_count(&self) -> usize {
        self.tasks.keys().filter(|id| self.is_old(id)).count()
    }

    pub(super) fn advance_update(&mut self, wanted: usize) {
        match self.update {
            Update::Idle if self.old_count() > 0 => {
                self.update = Update::Rolling;
                self.report(Report::UpdateStarted(self.old_count()));
            }
            Update::Rolling if self.old_count() == 0 && self.is_stable(wanted) => {
                self.update = Update::Idle;
                self.report(Report::UpdateComplete);
            }
            _ => {}
        }
    }

    pub(super) fn would_fail_update(&self, id: &str) -> bool {
        self.update == Update::Rolling && !self.is_old(id) && !self.excused.contains(id)
    }

    /// The task may be unknown, because it can have failed while no process was running.
    pub(super) fn note_failure(&mut self, id: &str) {
        if self.would_fail_update(id) {
            self.update = Update::Failed;
            self.record_failed_update();
            self.report(Report::UpdateFailed(id.to_owned(), self.old_count()));
        }
    }

    pub(super) fn record_failed_update(&mut self) {
        self.effects.push(Effect::RecordFailedUpdate {
            wants_offers: self.wants_offers,
        });
    }

    /// Whether no replica is missing or stopping, and all new ones have been healthy for a while.
    pub(super) fn is_stable(&self, wanted: usize) -> bool {
        if self.is_per_host() {
            return self.are_hosts_stable();
        }
        self.tasks.len() >= wanted
            && self.vacant_hosts().is_empty()
            && self.tasks.values().all(|task| {
                if self.is_old(&task.id) {
                    task.phase != Phase::Stopping
                } else {
                    self.is_proven(task)
                }
            })
    }

    pub(super) fn is_proven(&self, task: &Task) -> bool {
        self.is_healthy(task) && self.now >= task.changed_at + STABLE_AFTER
    }

    /// How many new replicas may start now, before old ones stop.
    pub(super) fn extra_replicas(&self, wanted: usize) -> usize {
        let surge = self.definition().surge();
        if surge == 0 || self.tasks.len() < wanted || !self.has_replicas_to_replace() {
            return 0;
        }

        let new = || self.live().filter(|task| !self.is_old(&task.id));
        let is_proven = |task: &Task| self.is_proven(task);
        // A version that never works gets one launch, however large the surge is.
        if surge > 1 && new().any(is_proven) && new().all(|task| task.healthy != Some(false)) {
            let allowed = (wanted + surge).saturating_sub(self.tasks.len());
            return allowed.min(wanted.saturating_sub(new().count()));
        }
        usize::from(wanted > 0 && self.tasks.len() == wanted && self.is_stable(wanted))
    }

    /// With a surge of 0, the successor of an old replica starts only when that has ended.
    pub(super) fn old_ones_to_await(&self) -> usize {
        let awaited = self.tasks.values().filter(|task| {
            self.definition().surge() == 0 && task.phase == Phase::Stopping && self.is_old(&task.id)
        });
        awaited.count()
    }

    /// Requires [`Scheduler::is_stable`]. `agents` is the result of a confirmation.
    pub(super) fn kill_old_replicas(&mut self, wanted: usize, agents: &Agents) {
        let extra = self.tasks.len() - wanted;
        for _ in 0..extra.min(self.definition().surge()).max(1) {
            let live = self.live().count();
            self.kill_old_replica(wanted, agents);
            if self.live().count() == live || !self.has_replicas_to_replace() {
                break;
            }
        }
    }

    fn kill_old_replica(&mut self, wanted: usize, agents: &Agents) {
        let needs_room = self.tasks.len() == wanted || self.is_pinned();
        if !self
            .live()
            .all(|task| self.is_old(&task.id) || self.counts(task, agents, needs_room))
        {
            return self.report_inactive_agent(agents);
        }

        let place = self.places(agents, None).next();
        if let Some((agent, hostname)) = place.map(|(id, room)| (id.clone(), room.hostname.clone()))
            && needs_room
            && !self.is_pinned()
            && self.definition().surge() > 0
        {
            return self.report_wait(agent, Report::UpdateAwaitsOffer(hostname));
        }

        // Without room for an extra replica, an old one must stop first, so the service is one short.
        let serving = self.count_serving(agents, needs_room);
        let required = wanted - usize::from(needs_room);
        let candidates = self
            .live()
            .filter(|task| self.is_old(&task.id))
            .filter(|task| {
                !self.is_healthy(task)
                    || serving >= required + usize::from(self.counts(task, agents, needs_room))
            })
            .filter(|task| {
                if self.is_pinned() {
                    self.has_successor(task, agents)
                } else if needs_room {
                    self.places(agents, Some(task)).next().is_some()
                } else {
                    !self.serves_alone(task, agents)
                }
            });

        match self.choose_victim(candidates.collect(), agents) {
            Some(id) => self.kill(&id, Report::Replaced),
            None if self.is_pinned() => self.report_host_without_room(agents),
            None => self.report_inactive_agent(agents),
        }
    }

    fn counts(&self, task: &Task, agents: &Agents, needs_room: bool) -> bool {
        self.is_healthy(task) && counts_on(agents, &task.agent, needs_room)
    }

    /// The other replicas may all be on deactivated agents that are down, so killing this one could
    /// take the service offline.
    fn serves_alone(&self, task: &Task, agents: &Agents) -> bool {
        let mut others = self.live().filter(|other| other.id != task.id);
        self.serves(task, agents) && !others.any(|other| self.serves(other, agents))
    }

    fn count_serving(&self, agents: &Agents, needs_room: bool) -> usize {
        self.live()
            .filter(|task| self.counts(task, agents, needs_room))
            .count()
    }

    /// Prefers a replica that is unhealthy or on an inactive agent, then one whose room spreads the
    /// new replicas better, and then one on a crowded agent.
    fn choose_victim(&self, candidates: Vec<&Task>, agents: &Agents) -> Option<String> {
        let all = count_by_agent(self.live());
        let new = count_by_agent(self.live().filter(|task| !self.is_old(&task.id)));
        let fewest_new_with_room = self
            .places(agents, None)
            .map(|(agent, _)| new.get(agent).copied().unwrap_or(0))
            .fold(usize::MAX, usize::min);

        let victim = candidates.into_iter().min_by_key(|task| {
            let new_on_agent = new.get(&task.agent).copied().unwrap_or(0);
            (
                self.is_healthy(task),
                is_active(agents, &task.agent),
                new_on_agent.min(fewest_new_with_room),
                Reverse(all.get(&task.agent)),
            )
        });
        victim.map(|task| task.id.clone())
    }

    /// Names a deactivated agent only if none is disconnected or draining.
    fn report_inactive_agent(&mut self, agents: &Agents) {
        let found = self
            .live()
            .filter(|task| !is_active(agents, &task.agent))
            .min_by_key(|task| agents.contains_key(&task.agent))
            .cloned();
        if let Some(task) = found {
            self.report_wait(task.agent.clone(), Report::UpdateWaits(task));
        }
    }

    fn report_host_without_room(&mut self, agents: &Agents) {
        let found = self
            .live()
            .filter(|task| self.is_old(&task.id) && is_active(agents, &task.agent))
            .find(|task| !self.has_successor(task, agents))
            .cloned();
        match found {
            Some(task) => self.report_wait(task.agent.clone(), Report::UpdateLacksRoom(task)),
            None => self.report_inactive_agent(agents),
        }
    }

    pub(super) fn report_wait(&mut self, agent: String, report: Report) {
        if self.awaited_agent.as_ref() != Some(&agent) {
            self.awaited_agent = Some(agent);
            self.report(report);
        }
    }

    pub(super) fn makes_room(&self, task: &Task, agents: &Agents) -> bool {
        agents
            .get(&task.agent)
            .is_some_and(|room| self.capacity_without(room, task).slots(self.definition()) > 0)
    }

    /// A KILL may have been lost, and the replacement may need the old replica's room.
    pub(super) fn repeat_kills(&mut self, wanted: usize, agents: &Agents) {
        let serving = self.count_serving(agents, false);
        let killed = self.tasks.values().filter(|task| task.is_killed);
        let due = killed.filter(|task| serving + 1 >= wanted || !self.passes_check(task));
        let due: Vec<_> = due.cloned().collect();
        due.into_iter().for_each(|task| self.repeat_kill(task));
    }
}

/// Whether an update relies on the replicas of this agent.
///
/// A deactivated agent may be down without the master showing it. Its replicas count for a kill
/// whose replacement already runs, so that an update and a drain do not wait for each other.
/// They do not count for a kill that makes room, which would leave the service two replicas short.
fn counts_on(agents: &Agents, agent: &str, needs_room: bool) -> bool {
    is_active(agents, agent) || !needs_room && agents.contains_key(agent)
}
