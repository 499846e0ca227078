//! What a reused task ID justifies, by the rules of docs/frameworks/statuses.md#reusing-task-ids.

use master_core::State;
use master_core::state::Origin;

use super::Launch;
use crate::checks::causes::{NEWS, Subject};
use crate::world::World;

/// Called before and after each batch of a master.
pub fn note_listed_ids(launches: &mut [Launch], state: &State) {
    let waiting = launches
        .iter_mut()
        .filter(|launch| launch.sent_at.is_none() && !launch.ended);
    for launch in waiting {
        let Some(framework) = state.frameworks.get(launch.executor.framework.as_str()) else {
            continue;
        };

        let task = launch.task.as_str().into();
        launch.met_listed_id |=
            framework.tasks.contains_key(&task) || framework.unreachable_tasks.contains(&task);
    }
}

impl World {
    /// Whether the master may refuse the launch because an earlier task has one of its group's IDs.
    pub(super) fn id_may_be_in_use(&self, launch: &Launch, at: u64) -> bool {
        let is_listed = self
            .namesakes(launch)
            .any(|other| other.is_with(launch) && other.met_listed_id);
        let holds_id = |other: &Launch| {
            // Each can lose or delay the acknowledgement, or bring back a task that was given up.
            let agent = other.executor.agent;
            let faults = [
                Subject::Masters,
                Subject::Scheduler(launch.scheduler),
                Subject::Agent(agent),
                Subject::Evacuation(agent),
                Subject::Unreachable(other.agent_id.value.clone()),
            ];
            let had_fault = self.has_cause(other.accepted_at, at, |cause| {
                faults.contains(&cause.subject)
            });
            let may_be_stray = other.agent_id == launch.agent_id
                && (self.was_disconnected(other, at) || self.was_unreachable(other, at));

            other.accepted_at < launch.accepted_at && had_fault && (is_listed || may_be_stray)
        };

        self.namesakes(launch)
            .filter(|other| other.accepted_at <= at)
            .any(|other| !other.id_was_free || holds_id(other))
    }

    /// If an agent returns with a lost task whose ID was used again, one of the two is killed.
    pub(super) fn loses_to_second_copy(&self, launch: &Launch, at: u64) -> bool {
        let mut others = self
            .namesakes(launch)
            .filter(|other| !other.is_with(launch));
        others.any(|other| {
            let (first, second) = if other.accepted_at < launch.accepted_at {
                (other, launch)
            } else {
                (launch, other)
            };
            second.accepted_at <= at
                && (self.was_unreachable(first, second.accepted_at)
                    || self.loss_was_forgotten(first))
                && self.agent_is_returning(first, at)
                && self.may_stay_in_place_of(other, launch, at)
        })
    }

    /// Rules 2, 3 and 5. The other two only decide against a task that is ending for its own cause.
    fn may_stay_in_place_of(&self, other: &Launch, launch: &Launch, at: u64) -> bool {
        // The master knows when a task started from its first status, which comes a little later.
        let may_be_later = match (other.started_at, launch.started_at) {
            (Some(other), Some(own)) => own <= other + NEWS,
            (Some(_), None) => false,
            (None, _) => true,
        };

        let (_, highest) = self.origins(other, at);
        let (lowest, _) = self.origins(launch, at);
        highest > lowest || (highest == lowest && may_be_later)
    }

    /// The lowest and the highest origin that the task can have for the leader.
    fn origins(&self, launch: &Launch, at: u64) -> (Origin, Origin) {
        let leader = self.zookeeper.leader().map(|master| &self.masters[master]);
        let is_own = leader.is_some_and(|host| launch.offer_id.starts_with(&host.info.id));

        match (is_own, self.was_unreachable(launch, at)) {
            (true, false) => (Origin::Launched, Origin::Launched),
            (false, false) => (Origin::Recovered, Origin::Recovered),
            // The agent may have been marked after the decision, or have returned before a failover.
            (true, true) => (Origin::Returned, Origin::Launched),
            (false, true) => (Origin::Returned, Origin::Recovered),
        }
    }

    /// An earlier leader reported the task as lost when its agent disconnected, and did not get to kill it.
    fn loss_was_forgotten(&self, launch: &Launch) -> bool {
        let mut terms = self.masters.iter().filter_map(|host| host.term.as_ref());
        !launch.killed
            && launch
                .disconnected_at
                .is_some_and(|at| terms.any(|term| term.began > at))
    }
}
