//! Repeats a WAIT that the agent refuses, and meanwhile probes the container with signal 0 to notice its end.

use std::time::Instant;

use launch::log::Severity;
use proto::mesos::{TaskId, TaskState};
use stout::Duration;

use super::ending::End;
use super::{Child, DefaultExecutor, Launch, Question, RETRY_INTERVAL, Waiting};
use crate::agent_api::calls;
use crate::clock::Now;

/// How often a refused WAIT is repeated.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(5);
/// How long the report of a missing container waits for a WAIT that brings its exit status.
const EXIT_STATUS_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
pub(super) struct Refusal {
    code: u16,
    /// By then the next WAIT has stayed open long enough to count as accepted.
    expires: Instant,
}

impl Child {
    /// The status code with which the agent currently refuses WAIT.
    pub(super) fn refusal_code(&self, now: Now) -> Option<u16> {
        let refusal = self.wait_refusal?;
        (now.instant < refusal.expires).then_some(refusal.code)
    }
}

impl DefaultExecutor {
    pub(super) fn wait_refused(&mut self, now: Now, task: &TaskId, code: u16, received: &str) {
        let probe = Question::Probe(task.clone());
        let is_probing = self.questions.values().any(|question| *question == probe);
        let Some(child) = self.child(task) else {
            return;
        };
        let again = now.instant + REFUSAL_INTERVAL.to_std();
        child.waiting = Waiting::Again(again);
        let previous = child.wait_refusal.replace(Refusal {
            code,
            expires: again + RETRY_INTERVAL.to_std(),
        });
        // A kill and an interrupted launch send their own signals.
        let has_started = matches!(child.launch, Launch::Launched | Launch::Answered(Ok(())));
        if has_started && child.kill.is_none() && !is_probing {
            let call = calls::kill(&child.container, 0);
            self.ask(probe, call);
        }
        if previous.is_none_or(|previous| previous.code != code) {
            self.log(Severity::Error, format!("{received}; the task keeps running, and the call is repeated every {REFUSAL_INTERVAL}"));
        }
    }

    /// Records a probe's result, and ends a task whose container stays missing while WAIT is refused.
    pub(super) fn end_if_missing(&mut self, now: Now, task: &TaskId, is_missing: bool) {
        let Some(child) = self.child(task) else {
            return;
        };
        if !is_missing {
            child.missing_since = None;
            return;
        }
        let since = *child.missing_since.get_or_insert(now.instant);
        let Some(code) = child.refusal_code(now) else {
            return;
        };
        if child.kill.is_some() || now.instant < since + EXIT_STATUS_TIMEOUT.to_std() {
            return;
        }
        // The command may have succeeded, so the rest of its group keeps running.
        child.group_ends = true;
        let message = format!(
            "Command terminated with unknown status: the agent refuses WAIT_NESTED_CONTAINER with status code {code}"
        );
        self.terminated(now, task, End::new(TaskState::TaskFailed, Some(message)));
    }
}
