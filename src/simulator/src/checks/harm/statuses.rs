//! The invariants that a task's end is final, and that a launch gets no other task's statuses.

use std::collections::BTreeSet;

use master_core::state::is_terminal;
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{TaskState, TaskStatus};

use super::Launch;
use crate::checks::causes::Subject;
use crate::world::{Node, World};

const FINAL: &str = "an end is final";
const OWN: &str = "a launch gets no other task's statuses";

/// What a framework has received about one launch.
#[derive(Default)]
pub(super) struct Received {
    uuids: BTreeSet<Vec<u8>>,
    /// The end that its agent or executor produced, and when that status was made.
    end: Option<(TaskState, u64)>,
}

/// An answer about a task that the master or the agent does not have.
fn is_about_unknown_task(status: &TaskStatus) -> bool {
    match status.reason() {
        Reason::Reconciliation => status.message() != "Reconciliation: Latest task state",
        _ => status.message() == "Cannot find executor",
    }
}

/// The master's own verdict, after which the task may still run.
fn is_given_up(status: &TaskStatus) -> bool {
    let is_relayed = [Reason::Reconciliation, Reason::SlaveReregistered].contains(&status.reason());
    status.source() == Source::Master && !is_relayed
}

impl World {
    /// Checks a status that was made at that time against the earlier ones of its launch.
    pub(super) fn check_order(&mut self, scheduler: Node, status: &TaskStatus, at: u64) {
        let index = self.launch_of_status(scheduler, status, at);
        let Some(index) = index.filter(|_| !is_about_unknown_task(status)) else {
            return;
        };

        let received = &mut self.launches[index].received;
        if is_given_up(status) {
            received.end = None;
            return;
        }
        let uuid = status.uuid.as_ref().map(|uuid| uuid.to_vec());
        if uuid.is_some_and(|uuid| !received.uuids.insert(uuid)) {
            return;
        }

        let (state, earlier) = (status.state(), received.end);
        if is_terminal(state) {
            received.end.get_or_insert((state, at));
        }

        let launch = &self.launches[index];
        let detail = format!("{} of {scheduler} is {}", launch.task, state.as_str_name());
        let has_run = [TaskState::TaskRunning, TaskState::TaskFinished].contains(&state);
        if has_run && !launch.started() && !self.cluster.has("anonymous") {
            self.violate(OWN, format!("{detail}, but has never started"));
        } else if let Some((end, ended_at)) = earlier
            && end != state
            && !self.end_was_forgotten(launch, ended_at)
        {
            self.violate(FINAL, format!("{detail} after {}", end.as_str_name()));
        }
    }

    /// The launch that the framework takes the status for. `None` if the master had not sent it.
    fn launch_of_status(&self, scheduler: Node, status: &TaskStatus, at: u64) -> Option<usize> {
        let index = self.launches.iter().rposition(|launch| {
            (launch.scheduler, &launch.task) == (scheduler, &status.task_id.value)
                && status.slave_id.as_ref() == Some(&launch.agent_id)
                && launch.accepted_at <= at
        })?;

        let sent_at = self.launches[index].sent_at;
        sent_at.is_some_and(|sent| sent <= at).then_some(index)
    }

    /// Nobody has a record of the end: the agent's disk has lost it, and the leader has changed.
    fn end_was_forgotten(&self, launch: &Launch, ended_at: u64) -> bool {
        let agent = launch.executor.agent;
        let losses = [Subject::LostWrites(agent), Subject::Outage(agent)];
        let mut terms = self.masters.iter().filter_map(|host| host.term.as_ref());

        self.has_cause(ended_at, self.now, |cause| losses.contains(&cause.subject))
            && terms.any(|term| term.began > ended_at)
    }
}
