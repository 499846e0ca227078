//! One task, and what its last status means.

use std::borrow::Cow;

use proto::mesos::TaskState;
use proto::mesos::task_status::{Reason, Source};

const LONGEST_MESSAGE: usize = 300;
const LONGEST_PATH: usize = 60;

/// `healthy`, `reason`, `source` and `message` are those of the last status.
#[derive(Clone, Debug, Default)]
pub struct Task<'a> {
    pub id: Cow<'a, str>,
    pub name: Cow<'a, str>,
    /// The first value of the label [`crate::service::LABEL`] that is not empty.
    pub service_label: Option<Cow<'a, str>>,
    /// Whether the label [`crate::declared::JOB`] is `true`.
    pub declared_job: bool,
    /// The label [`crate::declared::REPLICAS`]. [`crate::declared::wanted`] has the current count.
    pub declared_replicas: Option<usize>,
    pub framework_id: Cow<'a, str>,
    pub agent_id: Cow<'a, str>,
    pub state: TaskState,
    pub has_health_check: bool,
    pub healthy: Option<bool>,
    /// Whether any status was TASK_RUNNING.
    pub has_run: bool,
    /// Whether any status had the result of a health check. A check reports no failure during its
    /// grace period.
    pub has_health_result: bool,
    /// The time of the first status, or 0.
    pub started: f64,
    /// The time of the last status, or 0. For an unhealthy task, that of the first failed check, if known.
    pub updated: f64,
    pub reason: Option<Reason>,
    pub source: Option<Source>,
    pub message: Cow<'a, str>,
}

/// What a task contributes to its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Not running yet, or waiting for its first health check.
    Starting,
    /// Running, and passing its health check if it has one.
    Healthy,
    Unhealthy,
    Finished,
    /// Killed, or being killed, on request.
    Stopped,
    /// Ended or cut off by a drain, or by the loss or restart of its agent.
    Displaced,
    /// Failed, or killed as unhealthy.
    Crashed,
}

impl Task<'_> {
    pub fn service(&self) -> String {
        crate::service::of(self.service_label.as_deref(), &self.name, &self.id)
    }

    pub(crate) fn guessed_service(&self) -> String {
        crate::service::of(None, &self.name, &self.id)
    }

    pub fn condition(&self) -> Condition {
        use TaskState::*;
        match (self.state, self.healthy) {
            (TaskStaging | TaskStarting, _) => Condition::Starting,
            (TaskRunning, Some(false)) => Condition::Unhealthy,
            (TaskRunning, None) if self.has_health_check => Condition::Starting,
            (TaskRunning, _) => Condition::Healthy,
            (TaskFinished, _) => Condition::Finished,
            (TaskUnreachable | TaskUnknown | TaskGoneByOperator, _) => Condition::Displaced,
            _ if self.reason.is_some_and(displaces) => Condition::Displaced,
            (TaskKilled, Some(false)) if self.source != Some(Source::Master) => Condition::Crashed,
            (TaskKilled | TaskKilling, _) => Condition::Stopped,
            (TaskFailed, _) => Condition::Crashed,
            _ if matches!(self.source, None | Some(Source::Master)) => Condition::Displaced,
            (TaskLost | TaskDropped | TaskGone | TaskError, _) => Condition::Crashed,
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        matches!(
            self.condition(),
            Condition::Starting | Condition::Healthy | Condition::Unhealthy
        )
    }

    pub(crate) fn may_be_job(&self) -> bool {
        if self.declared_job || self.declared_replicas.is_some() {
            return self.declared_job;
        }

        // Marathon runs no jobs.
        !self.has_health_check && !self.id.contains("._app.")
    }

    /// Seconds since its first status, or 0 without one.
    pub(crate) fn age(&self, now: f64) -> f64 {
        if self.started == 0.0 {
            0.0
        } else {
            now - self.started
        }
    }

    /// Seconds from its first status to its last.
    pub(crate) fn duration(&self) -> f64 {
        self.updated - self.started
    }

    pub(crate) fn ran(&self) -> bool {
        self.has_run || matches!(self.state, TaskState::TaskRunning | TaskState::TaskFinished)
    }

    /// Whether it got past its start. Masters keep only the latest result of a health check.
    pub(crate) fn has_started_up(&self) -> bool {
        self.ran() && (self.has_health_result || !self.has_health_check)
    }

    /// Whether the agent could not start it. A failure that its executor reports is the task's own.
    pub(crate) fn failed_to_launch(&self) -> bool {
        let by_executor = self.source == Some(Source::Executor)
            && self.reason != Some(Reason::ContainerLaunchFailed);
        self.condition() == Condition::Crashed && !self.ran() && !by_executor
    }

    /// Whether it failed to launch, exceeded a limit, lost its executor or was killed as unhealthy.
    pub(crate) fn was_ended_by_mesos(&self) -> bool {
        let is_limited = matches!(
            self.reason,
            Some(
                Reason::ContainerLimitation
                    | Reason::ContainerLimitationDisk
                    | Reason::ContainerLimitationMemory
            )
        );
        let is_imposed =
            is_limited || self.state == TaskState::TaskKilled || self.source == Some(Source::Slave);
        self.failed_to_launch() || self.condition() == Condition::Crashed && is_imposed
    }

    /// Its reason, or else its state, and its message.
    pub fn ending(&self) -> String {
        let reason = match self.reason {
            _ if self.state == TaskState::TaskKilled && self.healthy == Some(false) => {
                "a failed health check"
            }
            Some(reason) => reason.as_str_name(),
            None => self.state.as_str_name(),
        };
        match brief(&self.message) {
            message if message.is_empty() => reason.to_owned(),
            message => format!("{reason}: {message}"),
        }
    }
}

fn displaces(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::SlaveDraining
            | Reason::SlaveRestarted
            | Reason::SlaveDisconnected
            | Reason::SlaveRemoved
            | Reason::SlaveRemovedByOperator
            | Reason::ExecutorReregistrationTimeout
            | Reason::Reconciliation
            | Reason::InvalidOffers
            | Reason::ContainerPreempted
    )
}

/// A message on one short line. Long paths lose their middle first, then the whole does, because the cause tends to come last.
pub fn brief(message: &str) -> String {
    let words = message.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let words = words.filter(|word| !word.is_empty()).map(|word| {
        let is_path = word.contains('/') && !word.contains("://");
        without_middle(
            word,
            if is_path {
                LONGEST_PATH
            } else {
                LONGEST_MESSAGE
            },
        )
    });
    without_middle(&words.collect::<Vec<_>>().join(" "), LONGEST_MESSAGE)
}

fn without_middle(text: &str, most: usize) -> String {
    let (length, head) = (text.chars().count(), most / 3);
    if length <= most {
        return text.to_owned();
    }
    let tail: String = text.chars().skip(length - (most - head - 3)).collect();
    format!("{text:.head$}...{tail}")
}
