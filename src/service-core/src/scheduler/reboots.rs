//! Lets an update outlast one reboot of an agent's machine.
//!
//! A reboot ends a replica with TASK_FAILED, but says as little about its version as a lost agent
//! does. A second reboot fails the update, because the new version may be what crashes machines.

use std::time::Duration;

use proto::mesos::v1::TaskStatus;
use proto::mesos::v1::task_status::Source;

use super::{Phase, Report, Scheduler, Task};

/// No reason code names a reboot. Our agent's message ends with this.
const REBOOTED: &str = "; the agent's machine has rebooted";
/// The whole message of an agent of Apache Mesos that has lost a task's container.
const CONTAINER_LOST: &str = "Abnormal executor termination: unknown container";

pub struct Reboot {
    agent: String,
    noticed: Duration,
}

impl Scheduler {
    /// Returns whether the first reboot of this update has ended the task, which may be unknown.
    pub(super) fn excuse_reboot(&mut self, status: &TaskStatus, task: Option<&Task>) -> bool {
        let id = &status.task_id.value;
        if !self.would_fail_update(id) || !is_by_reboot(status, task) {
            return false;
        }

        let agent = status.agent_id.clone().unwrap_or_default().value;
        if let Some(first) = &self.reboot {
            // One reboot ends all replicas that the agent had.
            return first.agent == agent && task.is_none_or(|one| one.known_since <= first.noticed);
        }
        self.reboot = Some(Reboot {
            agent,
            noticed: self.now,
        });
        self.report(Report::UpdateOutlastsReboot);
        true
    }
}

fn is_by_reboot(status: &TaskStatus, task: Option<&Task>) -> bool {
    // Apache's agent also has no container for a task that none of its containerizers can run.
    let has_run = task.is_some_and(|task| task.phase == Phase::Running);
    status.source() == Source::Agent
        && (status.message().ends_with(REBOOTED) || has_run && status.message() == CONTAINER_LOST)
}
