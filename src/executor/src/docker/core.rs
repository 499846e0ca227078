//! The decisions of the docker executor: inputs in, effects out, in order; no I/O, no clock.
//!
//! TASK_RUNNING waits for `docker inspect`, whose output it carries; the last status comes after it, and a container is
//! not asked to stop before docker knows it.
//!
//! Differences from upstream: the executor ends as soon as the last status is acknowledged; a `docker stop` that failed
//! or hangs is repeated whoever wanted the kill, and a grace period is not begun anew by that; a repeated kill sends no
//! second stop signal; a task may have a check.

mod ending;
mod pause;

use std::time::Instant;

use bytes::Bytes;
use docker::{Container, End};
use launch::log::Severity;
use proto::mesos::executor::{Call, Event, event};
use proto::mesos::task_status::Reason;
use proto::mesos::{
    CheckStatusInfo, ContainerStatus, FrameworkInfo, NetworkInfo, TaskInfo, TaskState, TaskStatus, container_info,
};
use stout::Duration;

use crate::Session;
use crate::checks::Pause;
use crate::clock::Now;

/// How long docker may take to tell about a container when something waits for that.
const INSPECT_PATIENCE: Duration = Duration::from_secs(5);

/// What happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The agent said something.
    Event(Box<Event>),
    /// What docker says about the container, and its words; `None` if it never ran.
    Inspected(Option<(Container, String)>),
    /// `docker run` cannot be started: the message for the task's status.
    NotRun(String),
    /// `docker run` ended with this wait status.
    Ended(i32),
    /// What docker knows about the end, after [`Effect::Explain`].
    Explained(Option<End>),
    /// The container's first process has ended: `docker run` should do so, too.
    ProcessEnded,
    /// `docker stop` did not do it.
    NotStopped(String),
    /// The task's check has a new result.
    Check(Box<CheckStatusInfo>),
    /// The task's health changed or is still bad.
    Health {
        /// Whether it is well.
        healthy: bool,
        /// Whether it was ill often enough.
        kill: bool,
    },
    /// [`DockerExecutor::next_timeout`] is over.
    Timeout,
}

/// What to do about it.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send to the agent.
    Send(Box<Call>),
    /// Write a log line.
    Log(Severity, String),
    /// `docker run`, and `docker inspect` until the container has started or `docker run` has ended.
    Run(Box<TaskInfo>),
    /// What docker says about the container does not matter any more.
    StopInspecting,
    /// Start the task's check and health check, in the container of this process.
    StartChecks(Box<TaskInfo>, Option<i32>),
    /// No results of checks count any more.
    StopChecks,
    /// Ask docker why `docker run` failed, then report [`Input::Explained`].
    Explain,
    /// `docker stop`, which kills the container after this time. It replaces an earlier one.
    Stop(Duration),
    /// End with this exit status.
    Exit(i32),
}

/// What to do because the Docker daemon is down, hangs or is back. [`Effect`] is a released API and cannot gain variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OutageEffect {
    /// Suspend the checks that need `docker exec`.
    PauseCommandChecks,
    /// Continue them.
    ResumeChecks,
    /// Send the container's stop signal to its first process, without docker.
    SendStopSignal,
    /// Send SIGKILL to the container's first process, without docker.
    SendKillSignal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    /// Docker has been told, and has not answered yet.
    Starting,
    Running,
    /// It ended without success, and docker is asked why.
    Failing { wait_status: i32 },
    Terminated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Asked,
    Unhealthy,
    TooLong,
}

/// A kill under way.
#[derive(Debug, Clone, Copy)]
struct Kill {
    cause: Cause,
    /// How long the container may take to end.
    grace: Duration,
    /// When docker is to kill it; nothing before docker was told.
    end: Option<Instant>,
    /// Whether docker was told.
    begun: bool,
    /// Whether the daemon hangs, so that the executor sends the signals itself.
    direct: bool,
    /// Since when `docker stop` runs, unless it has failed at once.
    stopping_since: Option<Instant>,
    /// Whether the task has had its stop signal, although `docker stop` has lost the daemon.
    is_signaled: bool,
    /// When to tell it again.
    again: Option<Instant>,
}

/// The executor's state.
#[derive(Debug)]
pub struct DockerExecutor {
    /// How long after a shutdown the agent destroys the container, and how long a task has to end if it does not say.
    shutdown_grace_period: Duration,
    session: Session,
    phase: Phase,
    framework: Option<FrameworkInfo>,
    task: Option<TaskInfo>,
    network: Option<NetworkInfo>,
    kill: Option<Kill>,
    /// Whether the connection to the Docker daemon is lost.
    detached: bool,
    /// The last results of the health check and the check.
    healthy: Option<bool>,
    check: Option<CheckStatusInfo>,
    pause: Pause,
    /// How `docker run` ended, before docker told about the container.
    ended: Option<i32>,
    /// When something has waited long enough for `docker inspect`.
    inspect_by: Option<Instant>,
    /// When the end is told without docker's reason.
    explain_by: Option<Instant>,
    /// When `docker run` should have noticed that the container ended.
    notice_by: Option<Instant>,
    completion: Option<(Instant, Duration)>,
    /// The UUID of the last status.
    last: Option<Bytes>,
    give_up: Option<Instant>,
    effects: Vec<Effect>,
    outage_effects: Vec<OutageEffect>,
}

impl DockerExecutor {
    /// An executor that nobody talked to yet.
    pub fn new(shutdown_grace_period: Duration, session: Session) -> DockerExecutor {
        DockerExecutor {
            shutdown_grace_period,
            session,
            phase: Phase::Idle,
            framework: None,
            task: None,
            network: None,
            kill: None,
            detached: false,
            healthy: None,
            check: None,
            pause: Pause::default(),
            ended: None,
            inspect_by: None,
            explain_by: None,
            notice_by: None,
            completion: None,
            last: None,
            give_up: None,
            effects: Vec::new(),
            outage_effects: Vec::new(),
        }
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        let again = self.kill.as_ref().and_then(|kill| kill.again);
        let completion = self.completion.map(|(at, _)| at);
        [again, completion, self.inspect_by, self.explain_by, self.notice_by, self.give_up].into_iter().flatten().min()
    }

    /// Applies one input.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        match input {
            Input::Event(event) => self.receive(now, *event),
            Input::Inspected(found) => self.inspected(now, found),
            Input::NotRun(message) => self.terminated(now, TaskState::TaskFailed, None, message),
            Input::Ended(wait_status) => self.ended(now, wait_status),
            Input::Explained(end) => self.explained(now, end.as_ref()),
            Input::ProcessEnded => self.process_ended(now),
            Input::NotStopped(why) => self.not_stopped(now, &why),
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

    fn receive(&mut self, now: Now, event: Event) {
        match event.r#type() {
            event::Type::Subscribed => {
                let Some(subscribed) = event.subscribed else { return };
                self.info(format!("Registered docker executor on {}", subscribed.slave_info.hostname));
                self.framework = Some(subscribed.framework_info);
                self.session.subscribed();
            }
            event::Type::Launch => {
                if let Some(launch) = event.launch {
                    self.launch(now, launch.task);
                }
            }
            event::Type::Kill => {
                if let Some(kill) = event.kill {
                    self.kill_asked(now, &kill);
                }
            }
            event::Type::Acknowledged => {
                let Some(acknowledged) = event.acknowledged else { return };
                self.session.acknowledged(&acknowledged.uuid);
                if self.last == Some(acknowledged.uuid) {
                    self.effects.push(Effect::Exit(0));
                }
            }
            event::Type::Shutdown => self.shut_down(now),
            event::Type::Error => {
                let message = event.error.map(|error| error.message).unwrap_or_default();
                self.log(Severity::Error, format!("Error: {message}"));
            }
            event::Type::LaunchGroup | event::Type::Message | event::Type::Heartbeat | event::Type::Unknown => {}
        }
    }

    fn launch(&mut self, now: Now, task: TaskInfo) {
        if self.task.is_some() {
            let mut refused = self.session.status(&task, TaskState::TaskFailed);
            refused.message = Some("Attempted to run multiple tasks using a \"docker\" executor".to_owned());
            self.update(now, refused);
            return;
        }
        self.task = Some(task.clone());
        let limit = task.max_completion_time.as_ref().map_or(0, |limit| limit.nanoseconds);
        if limit > 0 {
            let limit = Duration::from_nanos(limit);
            self.info(format!("Task {} has a max completion time of {limit}", task.task_id.value));
            self.completion = Some((now.instant + limit.to_std(), limit));
        }
        self.info(format!("Starting task {}", task.task_id.value));
        self.update(now, self.session.status(&task, TaskState::TaskStarting));
        let docker = task.container.as_ref().is_some_and(|info| info.r#type() == container_info::Type::Docker);
        if !docker || task.command.is_none() {
            let message = "Failed to create docker run options: the task has no docker container or no command";
            self.terminated(now, TaskState::TaskFailed, None, message.to_owned());
            return;
        }
        self.phase = Phase::Starting;
        self.effects.push(Effect::Run(Box::new(task)));
    }

    fn inspected(&mut self, now: Now, found: Option<(Container, String)>) {
        if self.phase != Phase::Starting {
            return;
        }
        self.inspect_by = None;
        self.phase = Phase::Running;
        if let Some((container, output)) = found
            && let Some(task) = self.task.clone()
            && self.kill.is_none_or(|kill| kill.cause != Cause::TooLong)
        {
            self.network = task.container.as_ref().and_then(|asked| docker::networks_of_status(asked, &container));
            let mut running = self.session.status(&task, TaskState::TaskRunning);
            running.data = Some(output.into());
            running.container_status = self.container_status();
            self.update(now, running);
            if self.kill.is_none() && self.ended.is_none() {
                self.effects.push(Effect::StartChecks(Box::new(task), container.pid));
                self.outage_effects.extend(self.detached.then_some(OutageEffect::PauseCommandChecks));
            }
        }
        if let Some(wait_status) = self.ended.take() {
            self.run_ended(now, wait_status);
        } else if self.kill.is_some() {
            self.begin_kill(now);
        }
    }

    /// Whether a kill or the task's end waits for [`Input::Inspected`].
    pub(super) fn awaits_inspection(&self) -> bool {
        self.inspect_by.is_some()
    }

    /// Whether the next timeout would report the task's end without an exit status.
    pub(super) fn gives_up_on_exit_status(&self, now: Instant) -> bool {
        self.notice_by.is_some_and(|at| at <= now)
    }

    /// The agent is gone, and may return.
    pub(super) fn disconnected(&mut self) {
        self.session.disconnected();
    }

    /// The connection to the Docker daemon is lost. The container may still run.
    pub(super) fn detach(&mut self, now: Now) -> Vec<Effect> {
        self.log(Severity::Warning, "Lost the connection to the Docker daemon; leaving the container running and reconnecting");
        (self.detached, self.ended) = (true, None);
        if let Some(kill) = &mut self.kill {
            kill.is_signaled |= kill.has_reached_daemon(now);
        }
        self.outage_effects.push(OutageEffect::PauseCommandChecks);
        std::mem::take(&mut self.effects)
    }

    /// The Docker daemon answers again.
    pub(super) fn attach(&mut self) -> Vec<Effect> {
        self.info("Reconnected to the Docker daemon");
        self.detached = false;
        // Checks would fail in a container that has ended meanwhile.
        self.outage_effects.extend(self.notice_by.is_none().then_some(OutageEffect::ResumeChecks));
        std::mem::take(&mut self.effects)
    }

    /// These follow the effects of the last input.
    pub(super) fn take_outage_effects(&mut self) -> Vec<OutageEffect> {
        std::mem::take(&mut self.outage_effects)
    }

    fn container_status(&self) -> Option<ContainerStatus> {
        let network = self.network.clone()?;
        Some(ContainerStatus { network_infos: vec![network], ..ContainerStatus::default() })
    }

    fn check_updated(&mut self, now: Now, check: CheckStatusInfo) {
        let Some(mut status) = self.status_while_running() else { return };
        self.info(format!("Received check update '{}'", proto::json::to_string(&check)));
        status.reason = Some(Reason::TaskCheckStatusUpdated as i32);
        status.check_status = Some(check);
        self.check = Some(check);
        self.update(now, status);
    }

    fn health_updated(&mut self, now: Now, healthy: bool, kill: bool) {
        let Some(mut status) = self.status_while_running() else { return };
        self.info(format!("Received task health update, healthy: {healthy}"));
        status.reason = Some(Reason::TaskHealthCheckStatusUpdated as i32);
        status.healthy = Some(healthy);
        self.healthy = Some(healthy);
        self.update(now, status);
        if kill {
            let grace = self.grace_period(None);
            self.kill(now, grace, Cause::Unhealthy);
        }
    }

    /// What results of checks are added to; nothing once the task is being killed.
    fn status_while_running(&self) -> Option<TaskStatus> {
        let task = self.task.as_ref().filter(|_| self.phase == Phase::Running && self.kill.is_none())?;
        let running = self.session.status(task, TaskState::TaskRunning);
        Some(TaskStatus { container_status: self.container_status(), message: self.pause.message(), ..running })
    }

    /// Sends a status; gives its UUID.
    fn update(&mut self, now: Now, mut status: TaskStatus) -> Bytes {
        let call = self.session.update(now, &mut status);
        self.effects.push(Effect::Send(Box::new(call)));
        status.uuid.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
