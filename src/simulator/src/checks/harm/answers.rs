//! The invariants that every launch gets a status, and that reconciliation tells the truth during faults too.

use master_core::state::is_terminal;
use proto::mesos::{TaskState, TaskStatus};

use super::{DROPPED, Launch};
use crate::checks::causes::Subject;
use crate::checks::{Check, ensure};
use crate::world::{Node, World};

impl World {
    /// Checks an answer that a master made at that time.
    pub(super) fn check_answer(&self, scheduler: Node, status: &TaskStatus, at: u64) -> Check {
        let has_started = |launch: &Launch| {
            launch.scheduler == scheduler
                && launch.task == status.task_id.value
                && launch.started_at.is_some_and(|start| start <= at)
        };
        let may_be_denied = |launch: &Launch| {
            status
                .slave_id
                .as_ref()
                .is_some_and(|id| *id != launch.agent_id)
                || self.may_end(launch, at)
                || self.was_unreachable(launch, at)
                || self.was_disconnected(launch, at)
        };
        let state = status.state();
        let is_true = if is_terminal(state)
            || matches!(state, TaskState::TaskUnreachable | TaskState::TaskUnknown)
        {
            let processes = self
                .containers
                .values()
                .flat_map(|container| &container.tasks);
            let running = processes.map(|process| &self.launches[process.launch]);
            running
                .filter(|launch| has_started(launch))
                .all(may_be_denied)
        } else {
            state != TaskState::TaskRunning || self.launches.iter().any(has_started)
        };
        ensure(is_true, "reconciliation tells the truth", || {
            format!(
                "{scheduler} is told that {} is {}",
                status.task_id.value,
                state.as_str_name()
            )
        })
    }

    /// Must hold once the cluster has settled: no launch has vanished without a status.
    pub fn launches_are_answered(&self) -> Check {
        let unanswered = |launch: &&Launch| {
            launch.id_was_free && !launch.started() && !launch.ended && !launch.reported_unreachable
        };
        let mut launches = self.launches.iter().filter(unanswered);
        launches.try_for_each(|launch| {
            let justified = self.framework_was_removed(launch)
                || self.status_may_be_lost(launch)
                || self.missed_teardown(launch)
                || (launch.got_earlier_end && self.is_unknown_to_agent(launch))
                // A refusal names only the task ID, and is attributed to the latest launch with it.
                || self.namesakes(launch).any(|other| {
                    other.accepted_at > launch.accepted_at && other.started() && other.ended
                });
            ensure(justified, DROPPED, || {
                format!("{} of {} got no status", launch.task, launch.scheduler)
            })
        })
    }

    /// The launch has not arrived, or its agent was restarted before it could write it.
    fn is_unknown_to_agent(&self, launch: &Launch) -> bool {
        let lost = Subject::LostWrites(launch.executor.agent);
        launch
            .arrived_at
            .is_none_or(|arrival| self.has_cause(arrival, self.now, |cause| cause.subject == lost))
    }

    fn framework_was_removed(&self, launch: &Launch) -> bool {
        let teardown = Subject::Teardown(launch.executor.framework.clone());
        let mut frameworks = self.frameworks.iter();
        frameworks.any(|framework| framework.node == launch.scheduler && framework.gone)
            || self.has_cause(launch.accepted_at, self.now, |cause| {
                cause.subject == teardown
            })
    }

    /// The scheduler had not read yet that its framework was torn down. Or it is a driver, which is never told, and an old
    /// retry of its first SUBSCRIBE has earned it the offers of a new framework.
    fn missed_teardown(&self, launch: &Launch) -> bool {
        let teardown = Subject::Teardown(launch.executor.framework.clone());
        (self.read_late(launch) || launch.foreign_offer)
            && self.has_cause(0, launch.accepted_at, |cause| cause.subject == teardown)
    }

    fn agent_was_shut_down(&self, launch: &Launch) -> bool {
        let evacuation = Subject::Evacuation(launch.executor.agent);
        self.has_cause(launch.accepted_at, self.now, |cause| {
            cause.subject == evacuation
        })
    }

    /// Whether a fault can have lost both the launch and its status. A leader that stays reports what an agent loses.
    fn status_may_be_lost(&self, launch: &Launch) -> bool {
        let had_fault = |subject: Subject, until| {
            self.has_cause(launch.accepted_at, until, |cause| cause.subject == subject)
        };
        let leader_stayed = self
            .leader_state()
            .is_ok_and(|state| launch.offer_id.starts_with(&state.info.id));
        // Once the agent has the launch, it reports to any leader, unless it is shut down.
        let missed_agent = had_fault(Subject::Masters, launch.arrived_at.unwrap_or(self.now))
            || had_fault(Subject::Agent(launch.executor.agent), self.now)
            || self.agent_was_shut_down(launch);
        // A status names only the task ID, so it may have been attributed to another launch.
        let is_ambiguous = self
            .namesakes(launch)
            .any(|other| other.accepted_at > launch.accepted_at);
        (had_fault(Subject::Scheduler(launch.scheduler), self.now)
            && had_fault(Subject::SchedulerLostMessages(launch.scheduler), self.now))
            || (!leader_stayed && missed_agent)
            || (is_ambiguous && self.may_be_dropped(launch, self.now))
    }
}
