//! What the scheduler knows about its tasks, and how status updates change that.

use std::time::Duration;

use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{TaskState, TaskStatus};

use super::offers::count_by_agent;
use super::{Effect, Goal, Report, Scheduler};
use crate::capacity::Size;
use crate::pulls::ImageSource;

/// By default, an agent notices a restart of its only master after this time without a ping.
const AGENT_TIMEOUT: Duration = Duration::from_secs(75);
/// The time for the agent to reregister after that, and again for the master to respond.
const RESPONSE_TIME: Duration = Duration::from_secs(10);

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
    pub ports: Vec<u64>,
    /// Set if an earlier process launched it, possibly with other options.
    pub size: Option<Size>,
    /// The service's count at the launch of an inherited replica.
    pub launch_count: Option<usize>,
    pub phase: Phase,
    pub healthy: Option<bool>,
    /// When this process launched it, or first heard of it.
    pub(super) known_since: Duration,
    /// When its phase or health last changed.
    pub(super) changed_at: Duration,
    /// When this process first heard that it runs.
    pub(super) running_since: Option<Duration>,
    /// The time of the oldest reconciliation that has no response.
    pub(super) unconfirmed_since: Option<Duration>,
    pub(super) unreachable_since: Option<Duration>,
    /// The deadline for the response to the last reconciliation that it gets.
    pub(super) abandon_at: Option<Duration>,
    pub(super) image_source: ImageSource,
    /// Whether this process has sent a KILL, which it must repeat.
    pub(super) is_killed: bool,
    /// When this process first heard of TASK_KILLING.
    pub(super) killing_since: Option<Duration>,
}

impl Task {
    pub fn new(id: &str, agent: &str) -> Self {
        Self {
            id: id.to_owned(),
            agent: agent.to_owned(),
            ..Self::default()
        }
    }

    /// Its executor is ending it, probably because of the health check.
    fn is_stopping_unhealthy(&self) -> bool {
        self.phase == Phase::Stopping && self.healthy == Some(false) && !self.is_killed
    }

    /// Where it runs, as precisely as that is known.
    pub fn location(&self) -> String {
        match (&self.hostname, self.ports.first()) {
            (Some(hostname), Some(port)) => format!("{hostname}:{port}"),
            (Some(hostname), None) => hostname.clone(),
            (None, _) => format!("agent {}", self.agent),
        }
    }
}

impl Scheduler {
    pub(super) fn apply_status(&mut self, status: &TaskStatus) {
        self.note_loss(status);
        if self.relaunch_from_store(status) {
            return;
        }

        match status.state() {
            TaskState::TaskStaging | TaskState::TaskStarting => {
                self.task_is_alive(status, Phase::Launching)
            }
            TaskState::TaskRunning => self.task_is_alive(status, Phase::Running),
            TaskState::TaskKilling => self.task_is_alive(status, Phase::Stopping),
            _ if self.goal.is_service() => self.replica_is_gone(status),
            _ => self.single_task_is_gone(status),
        }
    }

    /// Returns whether the status ends a needed task that asked the registry and never started.
    fn relaunch_from_store(&mut self, status: &TaskStatus) -> bool {
        let id = &status.task_id.value;
        let Some(task) = self.tasks.get(id) else {
            return false;
        };
        if status.state() == TaskState::TaskDropped {
            self.placement.pulls.plan(task.image_source.clone());
            return false;
        }

        // No status says whether the registry was the cause. Other causes fail the next task too.
        let never_started = task.phase == Phase::Launching
            && status.state() == TaskState::TaskFailed
            && matches!(
                status.reason(),
                Reason::ContainerLaunchFailed | Reason::ExecutorRegistrationTimeout
            );
        let is_needed = match self.goal {
            // Its exit status would not show that it ran an old build, although it has `--pull`.
            Goal::Once => !self.definition().pull,
            Goal::Replicas(wanted) => self.live().count() <= wanted,
            Goal::Each => true,
            Goal::Stop => false,
        };
        if !never_started || task.image_source != ImageSource::Registry || !is_needed {
            return false;
        }

        self.report(Report::Relaunching(task.clone()));
        self.tasks.remove(id);
        // The failed pull is no wait for an offer, so it must not use up the start timeout.
        self.waits_since = self.now;

        // The stored image may be the old build, so it must not justify killing more old replicas.
        self.note_failure(id);

        let cause = status.message().to_owned();
        self.placement.pulls.plan(ImageSource::Fallback(cause));
        true
    }

    fn task_is_alive(&mut self, status: &TaskStatus, phase: Phase) {
        let id = &status.task_id.value;
        if status.healthy.is_some() {
            self.checked_versions.insert(self.version_of(id).to_owned());
        }

        if let (true, Some(agent)) = (self.goal.is_service(), &status.agent_id) {
            self.tasks.entry(id.clone()).or_insert_with(|| Task {
                known_since: self.now,
                ..Task::new(id, &agent.value)
            });
        }
        let Some(task) = self.tasks.get_mut(id) else {
            return;
        };
        task.unconfirmed_since = None;
        task.unreachable_since = None;
        task.abandon_at = None;

        if phase == Phase::Running
            && let ImageSource::Fallback(cause) = std::mem::take(&mut task.image_source)
        {
            let report = Report::StoredImage(task.clone(), cause);
            self.effects.push(Effect::Report(report));
        }

        if phase == Phase::Running {
            task.running_since.get_or_insert(self.now);
        } else if phase == Phase::Stopping {
            task.killing_since.get_or_insert(self.now);
        }
        let before = (task.phase, task.healthy);
        task.phase = task.phase.max(phase);
        // Not every update repeats the result of the last check.
        task.healthy = status.healthy.or(task.healthy);
        if before != (task.phase, task.healthy) {
            task.changed_at = self.now;
            let task = task.clone();
            self.report(Report::Changed(task.clone()));

            // It counts as missing from now on, so its end would be too late for the delay.
            if task.is_stopping_unhealthy() && self.goal.is_service() {
                self.delay_next_launch(&task.agent);
            }
        }
    }

    fn replica_is_gone(&mut self, status: &TaskStatus) {
        // A lost agent, or the kill of a replica that was not unhealthy, is no failure.
        let has_failed = match status.state() {
            TaskState::TaskFinished
            | TaskState::TaskFailed
            | TaskState::TaskError
            | TaskState::TaskDropped => true,
            TaskState::TaskKilled => status.healthy == Some(false),
            _ => false,
        };
        let task = self.tasks.remove(&status.task_id.value);
        if let Some(task) = &task {
            self.report(Report::Ended(task.clone(), Some(Box::new(status.clone()))));
            if status.state() == TaskState::TaskUnreachable {
                self.note_lost_machine(task);
            }
        }
        if !has_failed || task.as_ref().is_some_and(|task| task.is_killed) {
            return;
        }

        // A dropped task says nothing about its version.
        if status.state() != TaskState::TaskDropped && !self.excuse_reboot(status, task.as_ref()) {
            self.note_failure(&status.task_id.value);
        }

        if let Some(task) = task.filter(|task| !task.is_stopping_unhealthy()) {
            self.delay_next_launch(&task.agent);
        }
    }

    /// Records that a replica on `agent` has failed. Replicas that fail together count once.
    fn delay_next_launch(&mut self, agent: &str) {
        self.excuse_other_agents(agent);
        if !self.placement.backoff.remaining(self.now).is_zero() {
            return;
        }

        // Such a replica has no other agent.
        if !self.is_bound_to_hosts() {
            self.placement.backoff.blame_agent(self.now, agent);
        }

        let delay = self.placement.backoff.record_failure(self.now);
        if self.is_per_host() || self.live().count() < self.wanted_count() {
            self.report(Report::Backoff(delay));
        }
    }

    /// A failure on `agent` can show that earlier failures elsewhere had a common cause, such as a
    /// download. Avoiding those agents would then only stack the replicas.
    fn excuse_other_agents(&mut self, agent: &str) {
        let is_suspect = self.is_agent_suspect(agent);
        let counts = count_by_agent(self.live());

        // The replica may have come here only because an emptier agent was avoided.
        self.placement.backoff.excuse(|other| {
            other != agent && (!is_suspect || counts.get(other) < counts.get(agent))
        });
    }

    /// A service that fails everywhere must stay spread. So a replica elsewhere must have outlasted the previous failure.
    fn is_agent_suspect(&self, agent: &str) -> bool {
        let last_retry = self.placement.backoff.last_retry(self.now);
        self.goal == Goal::Replicas(1)
            || self.live().any(|other| {
                other.agent != agent && self.is_healthy(other) && other.changed_at < last_retry
            })
    }

    /// The Docker executors of Apache Mesos and of 0.11 send SIGTERM again at each KILL, which makes
    /// a worker abandon its job. So a task that is known to stop has its grace period undisturbed.
    pub(super) fn repeat_kill(&mut self, task: Task) {
        let is_over = |since: Duration| self.now >= since + self.longest_grace_period;
        if task.killing_since.is_none_or(is_over) {
            self.effects.push(Effect::Kill(task));
        }
    }

    pub(super) fn enforce_time_limit(&mut self) {
        let (Goal::Once, Some(limit)) = (self.goal, self.definition().time_limit) else {
            return;
        };
        let mut starts = self.tasks.values().filter_map(|task| task.running_since);
        if !self.has_adopted && starts.any(|start| self.now >= start + limit) {
            self.goal = Goal::Stop;
            self.next_reconciliation = self.now;
            self.report(Report::TimedOut);
        }
    }

    /// A launched task is left alone, because it may run although its status has not arrived.
    pub(super) fn enforce_start_timeout(&mut self) {
        let limit = self.definition().start_timeout;
        let is_late = limit.is_some_and(|limit| self.now >= self.waits_since + limit);
        if is_late && self.goal == Goal::Once && self.tasks.is_empty() {
            self.goal = Goal::Stop;
            self.report(Report::NotLaunched);
        }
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
                task.unreachable_since = None;
                task.abandon_at = None;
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

    /// Called with each reconciliation. A new leader says nothing about a dead agent's tasks for
    /// ten minutes, so a task is given up if it is silent when a live agent would have returned.
    pub(super) fn set_deadlines_of_silent_tasks(&mut self) {
        let limit = self.agent_timeout.unwrap_or_default().max(AGENT_TIMEOUT) + RESPONSE_TIME;
        for task in self.tasks.values_mut() {
            // Giving up a single task ends it, so that needs the master's verdict.
            let since = match self.goal {
                Goal::Replicas(_) | Goal::Each => task.unconfirmed_since,
                Goal::Once | Goal::Stop => task.unreachable_since,
            };
            if since.is_some_and(|since| self.now >= since + limit) {
                task.abandon_at.get_or_insert(self.now + RESPONSE_TIME);
            }
        }
    }

    pub(super) fn abandon_silent_tasks(&mut self) {
        let overdue = self
            .tasks
            .values()
            .filter(|task| task.abandon_at.is_some_and(|time| self.now >= time));
        for task in overdue.cloned().collect::<Vec<_>>() {
            self.note_silent_loss(&task);
            self.tasks.remove(&task.id);
            self.report(Report::Ended(task.clone(), None));
            self.note_lost_machine(&task);
            if self.goal == Goal::Once {
                self.goal = Goal::Stop;
            }
        }
    }
}
