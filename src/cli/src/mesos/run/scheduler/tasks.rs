//! What the scheduler knows about its tasks, and how status updates change that.

use std::time::Duration;

use mesos_sdk::v1::types::task_status::{Reason, Source};
use mesos_sdk::v1::types::{TaskState, TaskStatus};

use super::{Goal, Report, Scheduler};

/// A new leader says nothing about a dead agent's tasks for ten minutes. This is its default timeout for pings.
const SILENCE_LIMIT: Duration = Duration::from_secs(75);

/// A task only moves forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    #[default]
    Launching,
    Running,
    Stopping,
}

#[derive(Clone, Debug, Default)]
pub struct Task {
    pub id: String,
    pub agent: String,
    pub hostname: Option<String>,
    pub port: Option<u64>,
    pub phase: Phase,
    pub healthy: Option<bool>,
    /// When its phase or health last changed.
    pub(super) changed_at: Duration,
    /// The time of the oldest reconciliation that has no response.
    pub(super) unconfirmed_since: Option<Duration>,
    pub(super) unreachable_since: Option<Duration>,
    /// Whether this process has sent a KILL, which it must repeat.
    pub(super) is_surplus: bool,
}

impl Task {
    pub fn new(id: &str, agent: &str) -> Self {
        Self {
            id: id.to_owned(),
            agent: agent.to_owned(),
            ..Self::default()
        }
    }

    /// Where it runs, as precisely as that is known.
    pub fn location(&self) -> String {
        match (&self.hostname, self.port) {
            (Some(hostname), Some(port)) => format!("{hostname}:{port}"),
            (Some(hostname), None) => hostname.clone(),
            (None, _) => format!("agent {}", self.agent),
        }
    }
}

impl Scheduler {
    pub(super) fn update(&mut self, status: &TaskStatus) {
        match status.state() {
            TaskState::TaskStaging | TaskState::TaskStarting => {
                self.task_is_alive(status, Phase::Launching)
            }
            TaskState::TaskRunning => self.task_is_alive(status, Phase::Running),
            TaskState::TaskKilling => self.task_is_alive(status, Phase::Stopping),
            _ if matches!(self.goal, Goal::Replicas(_)) => self.replica_is_gone(status),
            _ => self.single_task_is_gone(status),
        }
    }

    fn task_is_alive(&mut self, status: &TaskStatus, phase: Phase) {
        let id = &status.task_id.value;
        if let (Goal::Replicas(_), Some(agent)) = (self.goal, &status.agent_id) {
            self.tasks
                .entry(id.clone())
                .or_insert_with(|| Task::new(id, &agent.value));
        }
        let Some(task) = self.tasks.get_mut(id) else {
            return;
        };
        task.unconfirmed_since = None;
        task.unreachable_since = None;
        let before = (task.phase, task.healthy);
        task.phase = task.phase.max(phase);
        // Not every update repeats the result of the last check.
        task.healthy = status.healthy.or(task.healthy);
        if before != (task.phase, task.healthy) {
            task.changed_at = self.now;
            let report = Report::Changed(task.clone());
            self.report(report);
        }
    }

    fn replica_is_gone(&mut self, status: &TaskStatus) {
        let Some(task) = self.tasks.remove(&status.task_id.value) else {
            return;
        };
        // A drain, an operator's kill or a lost agent says nothing about the next launch.
        let has_failed = match status.state() {
            TaskState::TaskFinished
            | TaskState::TaskFailed
            | TaskState::TaskError
            | TaskState::TaskDropped => true,
            TaskState::TaskKilled => status.healthy == Some(false),
            _ => false,
        };
        self.report(Report::Ended(task.clone(), Some(Box::new(status.clone()))));
        // Replicas that fail together count once.
        if has_failed && !task.is_surplus && self.placement.backoff.remaining(self.now).is_zero() {
            if self.is_agent_suspect(&task.agent) {
                self.placement.backoff.blame_agent(self.now, &task.agent);
            }
            let delay = self.placement.backoff.record_failure(self.now);
            self.report(Report::Backoff(delay));
        }
    }

    /// A service that fails everywhere must stay spread. So a replica elsewhere must have outlasted the previous failure.
    fn is_agent_suspect(&self, agent: &str) -> bool {
        let last_retry = self.placement.backoff.until;
        self.goal == Goal::Replicas(1)
            || self.live().any(|other| {
                other.agent != agent && self.is_healthy(other) && other.changed_at < last_retry
            })
    }

    fn single_task_is_gone(&mut self, status: &TaskStatus) {
        let Some(task) = self.tasks.get_mut(&status.task_id.value) else {
            return;
        };
        let has_reason = |reason: Reason| {
            status.source() == Source::Master && status.reason == Some(reason.into())
        };
        match status.state() {
            TaskState::TaskUnreachable | TaskState::TaskUnknown => {
                if task.unreachable_since.is_none() {
                    task.unreachable_since = Some(self.now);
                    let report = Report::Unreachable(task.clone());
                    self.report(report);
                }
            }
            // The agent will repeat its own update, which has the exit status.
            TaskState::TaskFinished | TaskState::TaskFailed | TaskState::TaskKilled
                if has_reason(Reason::Reconciliation) =>
            {
                task.unreachable_since = None
            }
            // The offer was rescinded while the launch was on its way.
            TaskState::TaskDropped if has_reason(Reason::InvalidOffers) => self.tasks.clear(),
            _ => {
                let report = Report::Ended(task.clone(), Some(Box::new(status.clone())));
                self.report(report);
                self.tasks.clear();
                self.goal = Goal::Stop;
            }
        }
    }

    pub(super) fn abandon_silent_tasks(&mut self) {
        let is_service = matches!(self.goal, Goal::Replicas(_));
        let is_overdue = |task: &&Task| {
            // Giving up a single task ends it, so that needs the master's verdict.
            let since = if is_service {
                task.unconfirmed_since
            } else {
                task.unreachable_since
            };
            since.is_some_and(|since| self.now >= since + SILENCE_LIMIT)
        };
        let overdue: Vec<_> = self.tasks.values().filter(is_overdue).cloned().collect();
        for task in overdue {
            self.tasks.remove(&task.id);
            self.report(Report::Ended(task, None));
            if !is_service {
                self.goal = Goal::Stop;
            }
        }
    }
}
