//! The lines that a service logs on standard error.

use mesos_sdk::v1::types::task_status::{Reason, Source};
use mesos_sdk::v1::types::{TaskState, TaskStatus};

use super::messages;
use crate::mesos::output::time;
use crate::mesos::output::{counted, escaped, note};
use service_core::scheduler::{Report, Update};
use service_core::template::Template;

const ROLLBACK: &str = "To roll back, stop this process and run the previous command with --update";
const RETRY: &str = "To try again, change any task option, for example with --env ATTEMPT=2";
const FILE_ROLLBACK: &str = "To roll back, restore the previous definition and reload";
const FILE_RETRY: &str = "To try again, change any task option, such as a variable, and reload";

#[derive(Clone, Default)]
pub struct Log {
    /// The service's name, if it is one of several in the process.
    file_service: Option<String>,
}

impl Log {
    pub fn of_file_service(name: &str) -> Self {
        Self {
            file_service: Some(name.to_owned()),
        }
    }

    pub fn line(&self, text: &str) {
        let name = self.file_service.as_ref().map(|name| format!("{name}: "));
        let (now, name) = (time::shown(time::now()), name.unwrap_or_default());
        note(&format!("{now}  {name}{}", escaped(text)));
    }

    pub fn lines(&self, text: &str) {
        for line in text.lines() {
            self.line(line);
        }
    }

    /// A remark that has no time or name if the process runs only one task or service.
    pub fn note(&self, text: &str) {
        match self.file_service {
            Some(_) => self.lines(text),
            None => note(text),
        }
    }

    /// How to roll back, and how to try again.
    fn remedies(&self) -> [&'static str; 2] {
        match self.file_service {
            Some(_) => [FILE_ROLLBACK, FILE_RETRY],
            None => [ROLLBACK, RETRY],
        }
    }
}

/// Says why a process will not continue the update that it has taken over.
pub fn explain_old_replicas(log: &Log, update: Update, count: usize) {
    let [rollback, retry] = log.remedies();
    let replicas = counted(count, "old replica");
    match update {
        Update::Off if count > 0 => {
            log.line(&format!("Keeping {replicas}. To continue, add --update"))
        }
        Update::Failed if count == 0 => {
            log.line("Update failed earlier. No old replica remains");
            log.line(retry);
        }
        Update::Failed => {
            log.line(&format!("Update failed earlier. Keeping {replicas}"));
            log.line(rollback);
            log.line(retry);
        }
        _ => {}
    }
}

pub fn show(log: &Log, report: Report, template: &Template, healthy: usize, wanted: usize) {
    let state = if template.has_health_check() {
        "healthy"
    } else {
        "running"
    };
    let prefix = match report {
        _ if template.definition.is_job() => String::new(),
        // At a takeover, the health of the replicas is not known yet.
        Report::UpdateStarted(_) => String::new(),
        _ => format!("{healthy}/{wanted} {state}  "),
    };

    for line in lines(log, report, template) {
        log.line(&format!("{prefix}{line}"));
    }
}

fn lines(log: &Log, report: Report, template: &Template) -> Vec<String> {
    let line = match report {
        Report::Changed(task) => messages::state(&task),
        Report::Surplus(task) => format!(
            "Killing the extra replica {} on {}",
            task.id,
            task.location()
        ),
        Report::Replaced(task) => {
            format!("Killing the old replica {} on {}", task.id, task.location())
        }
        Report::Unreachable(task) | Report::Ended(task, None) => {
            format!("{} is unreachable on {}", task.id, task.location())
        }
        Report::TimedOut | Report::NotLaunched => return Vec::new(),
        Report::Ended(_, Some(status)) => return end(&status, template),
        Report::Backoff(delay) => format!("Waiting {}s before the next launch", delay.as_secs()),
        Report::Relaunching(task) => format!("{} did not start. Trying the stored image", task.id),
        Report::StoredImage(task, cause) => messages::stored_image(&task, &cause),
        Report::UpdateStarted(count) => format!(
            "Updating {} to version {}",
            counted(count, "replica"),
            template.version
        ),
        Report::UpdateAwaitsOffer(host) => format!(
            "The update waits for an offer from {host}, which has room. \
             If none comes, make room with: mesos task kill OLD_REPLICA"
        ),
        Report::UpdateLacksRoom(task) => format!(
            "The update keeps {} on {}, because the master does not list {template} there",
            task.id,
            task.location()
        ),
        Report::NoMatchingAgent => {
            "No active agent matches 'on'. Compare it with 'mesos agent list -o wide'".to_owned()
        }
        Report::UpdateWaits(task) => format!(
            "The update waits until the agent of {} on {} is active",
            task.id,
            task.location()
        ),
        Report::UpdateFailed(id, old_replicas) => {
            let line = match old_replicas {
                0 => format!("Update failed at {id}. No old replica remains"),
                _ => format!("Update failed at {id}. The old replicas stay"),
            };
            let [rollback, retry] = log.remedies();
            return vec![line, rollback.to_owned(), retry.to_owned()];
        }
        Report::UpdateOutlastsReboot => {
            "A reboot has ended a new replica. The update continues, unless that happens again"
                .to_owned()
        }
        Report::Restored(task) => format!(
            "The update has failed, so {} has the old version of the replica that it replaces",
            task.id
        ),
        Report::UpdateComplete => "Update complete".to_owned(),
    };
    vec![line]
}

fn end(status: &TaskStatus, template: &Template) -> Vec<String> {
    let mut lines = vec![messages::end(status, &template.definition)];
    let has_failed = status.state() == TaskState::TaskFailed || status.healthy == Some(false);
    if status.reason() == Reason::ContainerLimitationMemory {
        lines.push(messages::MORE_MEMORY.to_owned());
    } else if has_failed && status.source() == Source::Executor {
        lines.push(format!("See why: mesos task show {}", status.task_id.value));
    }
    lines
}
