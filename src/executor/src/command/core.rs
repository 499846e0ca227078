//! The decisions of the command executor: inputs in, effects out, in order; no I/O, no clock.
//!
//! Differences from upstream, both for the better delivery of a task's last status: the executor ends as soon
//! as that is acknowledged, with either protocol, and with the v0 protocol it waits for it as long as with HTTP
//! instead of one second. A kill policy that comes with a kill counts with the v0 protocol, too.

mod ending;
mod orphans;

use std::time::Instant;

use bytes::Bytes;
use launch::log::Severity;
use proto::mesos::executor::{Call, Event, event};
use proto::mesos::task_status::Reason;
use proto::mesos::{CheckStatusInfo, FrameworkInfo, TaskInfo, TaskState, TaskStatus};
use stout::Duration;

use super::kill::Kill;
use super::status;
use crate::Session;
use crate::checks::Pause;
pub use crate::clock::Now;
use crate::uuid::show;

/// What happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The agent can be talked to.
    Connected,
    /// The agent is gone.
    Disconnected,
    /// The agent said something.
    Event(Box<Event>),
    /// What came of [`Effect::Launch`]: the process, or why there is none.
    Launched(Result<i32, String>),
    /// [`Effect::Terminate`] is done: everything that belongs to the process has the signal.
    Terminating,
    /// The task's process ended with this wait status.
    Reaped(i32),
    /// The same before the command started, with the message of the guard that stopped it.
    Refused(i32, String),
    /// The task's check has a new result.
    Check(Box<CheckStatusInfo>),
    /// The task's health changed or is still bad.
    Health {
        /// Whether it is well.
        healthy: bool,
        /// Whether it was ill often enough.
        kill: bool,
    },
    /// [`CommandExecutor::next_timeout`] is over.
    Timeout,
}

/// What to do about it.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send to the agent.
    Send(Box<Call>),
    /// Write a log line.
    Log(Severity, String),
    /// Start the task's process, then report [`Input::Launched`].
    Launch(Box<TaskInfo>),
    /// Start the task's check and health check.
    StartChecks(Box<TaskInfo>),
    /// No results of checks count any more.
    StopChecks,
    /// SIGTERM to everything that belongs to the process, then report [`Input::Terminating`].
    Terminate(i32),
    /// SIGKILL to it.
    Kill(i32),
    /// End with this exit status.
    Exit(i32),
}

/// What the executor knows from the start.
#[derive(Debug, Clone)]
pub struct Config {
    /// How long after a shutdown the agent destroys the container.
    pub shutdown_grace_period: Duration,
    /// Whether an unacknowledged last status is a failure of this executor: with the HTTP API.
    pub http: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Launching,
    Running { pid: i32 },
    Terminated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Asked,
    Unhealthy,
    TooLong,
}

/// The executor's state.
#[derive(Debug)]
pub struct CommandExecutor {
    config: Config,
    session: Session,
    phase: Phase,
    framework: Option<FrameworkInfo>,
    task: Option<TaskInfo>,
    /// Whether any status of the task was acknowledged.
    acknowledged: bool,
    kill: Option<(Kill, Cause)>,
    /// Set while processes outlive the command.
    exited: Option<orphans::Exited>,
    completion: Option<(Instant, Duration)>,
    last_status: Option<TaskStatus>,
    pause: Pause,
    give_up: Option<Instant>,
    effects: Vec<Effect>,
}

impl CommandExecutor {
    /// An executor that nobody talked to yet.
    pub fn new(config: Config, session: Session) -> CommandExecutor {
        CommandExecutor {
            config,
            session,
            phase: Phase::Idle,
            framework: None,
            task: None,
            acknowledged: false,
            kill: None,
            exited: None,
            completion: None,
            last_status: None,
            pause: Pause::default(),
            give_up: None,
            effects: Vec::new(),
        }
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        let escalation = self.kill.as_ref().and_then(|(kill, _)| kill.escalation());
        let completion = self.completion.map(|(at, _)| at);
        [self.session.next_timeout(), escalation, completion, self.orphans_deadline(), self.give_up].into_iter().flatten().min()
    }

    /// Applies one input.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        match input {
            Input::Connected => self.subscribe(now),
            Input::Disconnected => self.session.disconnected(),
            Input::Event(event) => self.receive(now, *event),
            Input::Launched(Ok(pid)) => self.launched(now, pid),
            Input::Launched(Err(error)) => self.launch_failed(now, &error),
            Input::Terminating => self.terminating(now),
            Input::Reaped(wait_status) => self.reaped(now, wait_status, None),
            Input::Refused(wait_status, why) => self.reaped(now, wait_status, Some(why)),
            Input::Check(check) => self.check_updated(now, *check),
            Input::Health { healthy, kill } => self.health_updated(now, healthy, kill),
            Input::Timeout => self.timed_out(now),
        }
        std::mem::take(&mut self.effects)
    }

    fn log(&mut self, severity: Severity, text: impl Into<String>) {
        self.effects.push(Effect::Log(severity, text.into()));
    }

    fn info(&mut self, text: impl Into<String>) {
        self.log(Severity::Info, text);
    }

    fn subscribe(&mut self, now: Now) {
        let unacknowledged_tasks = self.task.iter().filter(|_| !self.acknowledged).cloned().collect();
        let call = self.session.subscribe(now, unacknowledged_tasks);
        self.effects.push(Effect::Send(Box::new(call)));
    }

    fn receive(&mut self, now: Now, event: Event) {
        let kind = event.r#type();
        self.info(format!("Received {} event", kind.as_str_name()));
        match kind {
            event::Type::Subscribed => {
                let Some(subscribed) = event.subscribed else { return };
                self.info(format!("Subscribed executor on {}", subscribed.slave_info.hostname));
                self.framework = Some(subscribed.framework_info);
                self.session.subscribed();
            }
            event::Type::Launch => {
                if let Some(launch) = event.launch {
                    self.launch(now, launch.task);
                }
            }
            event::Type::LaunchGroup => {
                self.log(Severity::Error, "LAUNCH_GROUP event is not supported");
                self.shut_down(now);
            }
            event::Type::Kill => {
                if let Some(kill) = event.kill {
                    self.kill_asked(now, &kill);
                }
            }
            event::Type::Acknowledged => {
                if let Some(acknowledged) = event.acknowledged {
                    self.status_acknowledged(&acknowledged.uuid);
                }
            }
            event::Type::Shutdown => self.shut_down(now),
            event::Type::Error => {
                let message = event.error.map(|error| error.message).unwrap_or_default();
                self.log(Severity::Error, format!("Error: {message}"));
            }
            event::Type::Message | event::Type::Heartbeat => {}
            event::Type::Unknown => self.log(Severity::Warning, "Received an UNKNOWN event and ignored"),
        }
    }

    fn status_acknowledged(&mut self, uuid: &Bytes) {
        let Some(status) = self.session.acknowledged(uuid) else {
            let text = format!("Received acknowledgement {} for unknown status update", show(uuid));
            return self.log(Severity::Warning, text);
        };
        self.acknowledged = true;
        if status::is_terminal(status.state()) && self.phase == Phase::Terminated {
            self.effects.push(Effect::Exit(0));
        }
    }

    fn launch(&mut self, now: Now, task: TaskInfo) {
        if self.task.is_some() {
            let mut refused = self.session.status(&task, TaskState::TaskFailed);
            refused.message = Some("Attempted to run multiple tasks using a \"command\" executor".to_owned());
            self.forward(now, refused);
            return;
        }
        self.task = Some(task.clone());
        let starting = self.session.status(&task, TaskState::TaskStarting);
        self.update(now, starting);
        let limit = task.max_completion_time.as_ref().map_or(0, |limit| limit.nanoseconds);
        if limit > 0 {
            let limit = Duration::from_nanos(limit);
            self.info(format!("Task {} has a max completion time of {limit}", task.task_id.value));
            self.completion = Some((now.instant + limit.to_std(), limit));
        }
        self.info(format!("Starting task {}", task.task_id.value));
        self.phase = Phase::Launching;
        self.effects.push(Effect::Launch(Box::new(task)));
    }

    fn launched(&mut self, now: Now, pid: i32) {
        let Some(task) = self.task.clone() else { return };
        self.info(format!("Forked command at {pid}"));
        self.phase = Phase::Running { pid };
        let running = self.session.status(&task, TaskState::TaskRunning);
        self.effects.push(Effect::StartChecks(Box::new(task)));
        self.update(now, running);
    }

    fn launch_failed(&mut self, now: Now, error: &str) {
        let message = format!("Failed to launch task subprocess: {error}");
        self.log(Severity::Error, message.clone());
        self.terminated(now, TaskState::TaskFailed, None, message);
    }

    fn check_updated(&mut self, now: Now, check: CheckStatusInfo) {
        let Some(mut status) = self.status_while_running() else { return };
        self.info(format!("Received check update '{}'", proto::json::to_string(&check)));
        status.reason = Some(Reason::TaskCheckStatusUpdated as i32);
        status.check_status = Some(check);
        self.update(now, status);
    }

    fn health_updated(&mut self, now: Now, healthy: bool, kill: bool) {
        let Some(mut status) = self.status_while_running() else { return };
        self.info(format!("Received task health update, healthy: {healthy}"));
        status.reason = Some(Reason::TaskHealthCheckStatusUpdated as i32);
        status.healthy = Some(healthy);
        self.update(now, status);
        if kill {
            self.completion = None;
            let policy = self.task.as_ref().and_then(|task| task.kill_policy.as_ref());
            let period = policy.and_then(|policy| policy.grace_period.as_ref());
            let grace = period.map_or(Duration::from_secs(3), |period| Duration::from_nanos(period.nanoseconds));
            self.kill(now, grace, Cause::Unhealthy);
        }
    }

    /// `message` says why the task's checks cannot run. `None` if they can.
    pub(crate) fn checks_paused(&mut self, now: Now, message: Option<String>) -> Vec<Effect> {
        if let Some(status) = self.status_while_running()
            && let Some(text) = self.pause.change(message)
        {
            self.log(Severity::Warning, text.clone());
            if let Some(status) = Pause::announce(text, status) {
                self.update(now, status);
            }
        }
        std::mem::take(&mut self.effects)
    }

    /// The last status, which results of checks are added to; nothing once the task is being killed.
    fn status_while_running(&self) -> Option<TaskStatus> {
        let running = matches!(self.phase, Phase::Running { .. }) && self.kill.is_none() && self.exited.is_none();
        let last = self.last_status.clone().filter(|_| running)?;
        Some(TaskStatus { message: self.pause.message(), ..last })
    }

    fn timed_out(&mut self, now: Now) {
        let over = |at: Option<Instant>| at.is_some_and(|at| at <= now.instant);
        if over(self.session.next_timeout()) {
            self.subscribe(now);
        }
        if over(self.orphans_deadline()) {
            self.kill_orphans(now);
        }
        if let Some((_, limit)) = self.completion.filter(|(at, _)| over(Some(*at))) {
            self.completion = None;
            let task_id = self.task.as_ref().map(|task| task.task_id.value.clone()).unwrap_or_default();
            self.info(format!("Killing task {task_id} which exceeded its maximum completion time of {limit}"));
            self.kill(now, Duration::ZERO, Cause::TooLong);
        }
        if let (Some((kill, _)), Phase::Running { pid }) = (&mut self.kill, self.phase)
            && over(kill.escalation())
        {
            let grace = kill.escalate();
            self.info(format!(
                "Process {pid} did not terminate after {grace}, sending SIGKILL to process tree at {pid}"
            ));
            self.effects.push(Effect::Kill(pid));
        }
        if over(self.give_up) && self.session.expects_agent(now) {
            self.give_up = Some(now.instant + ending::ACKNOWLEDGEMENT_TIMEOUT.to_std());
        } else if over(self.give_up) {
            self.give_up = None;
            let text = "Did not receive ACK for the terminal status update from the agent";
            self.log(Severity::Error, text);
            self.effects.push(Effect::Exit(i32::from(self.config.http && !self.session.is_shutting_down())));
        }
    }

    /// Sends a status that later ones build on.
    fn update(&mut self, now: Now, status: TaskStatus) {
        let status = self.forward(now, status);
        self.last_status = Some(status);
    }

    fn forward(&mut self, now: Now, mut status: TaskStatus) -> TaskStatus {
        let call = self.session.update(now, &mut status);
        self.effects.push(Effect::Send(Box::new(call)));
        status
    }
}

#[cfg(test)]
mod tests;
