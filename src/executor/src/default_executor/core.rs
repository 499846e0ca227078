//! The decisions of the default executor: inputs in, effects out, in order; no I/O, no clock.
//!
//! Differences from upstream: a kill also ends a launch, and is repeated until the task has ended; a launch that the agent's
//! restart interrupts affects only its own group; a refused WAIT or KILL is repeated.

mod ending;
mod interrupted;
mod killing;
mod launching;
mod refusals;

use std::collections::BTreeMap;
use std::time::Instant;

use launch::log::Severity;
use proto::mesos::executor::{Call, Event, event};
use proto::mesos::task_status::Reason;
use proto::mesos::{
    CheckStatusInfo, ContainerId, ContainerStatus, FrameworkInfo, TaskId, TaskInfo, TaskState, TaskStatus, agent,
};
use stout::Duration;

use crate::agent_api::{Answer, Unanswered};
use crate::checks::Pause;
use crate::clock::Now;
use crate::Session;
use crate::uuid::show;

/// How long to wait before asking the agent again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long statuses may stay without acknowledgement once there is nothing more to do.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// A question to the agent that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// What happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The agent can be talked to.
    Connected,
    /// The agent is gone.
    Disconnected,
    /// The agent said something.
    Event(Box<Event>),
    /// What came of an [`Effect::Ask`].
    Answered(Ticket, Result<Answer, Unanswered>),
    /// A task's check has a new result.
    Check(TaskId, Box<CheckStatusInfo>),
    /// A task's health changed or is still bad.
    Health {
        /// Whose.
        task: TaskId,
        /// Whether it is well.
        healthy: bool,
        /// Whether it was ill often enough.
        kill: bool,
    },
    /// [`DefaultExecutor::next_timeout`] is over.
    Timeout,
}

/// What to do about it.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send to the agent's executor API.
    Send(Box<Call>),
    /// Write a log line.
    Log(Severity, String),
    /// Send to the agent's operator API, then report [`Input::Answered`].
    Ask(Ticket, Box<agent::Call>),
    /// The answer to a question is of no interest any more.
    Forget(Ticket),
    /// Let `tasks/<task>` lead to the sandbox of this container.
    LinkSandbox {
        /// Whose.
        task: TaskId,
        /// Where.
        container: ContainerId,
    },
    /// Start the task's check and health check.
    StartChecks {
        /// Whose.
        task: Box<TaskInfo>,
        /// Where.
        container: ContainerId,
    },
    /// No results of this task's checks count any more.
    StopChecks(TaskId),
    /// Check nothing for the time being.
    PauseChecks,
    /// Check everything again, at once.
    ResumeChecks,
    /// End with exit status 0.
    Exit,
}

/// What a question to the agent was about.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Question {
    Launch(TaskId),
    Wait(TaskId),
    /// See [`interrupted`] and [`refusals`].
    Probe(TaskId),
    Signal(TaskId),
}

impl Question {
    fn task(&self) -> &TaskId {
        match self {
            Question::Launch(task) | Question::Wait(task) | Question::Probe(task) | Question::Signal(task) => task,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Launch {
    Asked,
    /// The response is lost; see [`interrupted`].
    Interrupted,
    /// The agent answered; others of the group are still awaited.
    Answered(Result<(), String>),
    Launched,
    Refused(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Waiting {
    No,
    Asked(Ticket),
    /// Ask then.
    Again(Instant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Asked,
    TooLong,
}

#[derive(Debug, Clone, Copy)]
struct Kill {
    cause: Cause,
    grace: Duration,
    /// SIGTERM until the agent has accepted it, then SIGKILL.
    signal: i32,
    /// When to send it. `None` while a call is in progress.
    due: Option<Instant>,
}

/// A task and its container.
#[derive(Debug)]
struct Child {
    task: TaskInfo,
    container: ContainerId,
    /// Tasks that were launched together have the same number.
    group: u64,
    launch: Launch,
    waiting: Waiting,
    /// The last refused WAIT of this connection.
    wait_refusal: Option<refusals::Refusal>,
    /// Since when all probes have found no container.
    missing_since: Option<Instant>,
    /// Whether the executor was disconnected since this launch began.
    was_disconnected: bool,
    /// The next step for an interrupted launch. `None` while a probe is in progress.
    inquiry: Option<(Instant, interrupted::Inquiry)>,
    kill: Option<Kill>,
    completion: Option<(Instant, Duration)>,
    /// Whether any status of the task was acknowledged.
    acknowledged: bool,
    /// Whether others of the group were killed because of one, so that this one's end is no further reason.
    group_ends: bool,
    last_status: TaskStatus,
    pause: Pause,
}

/// The executor's state.
#[derive(Debug)]
pub struct DefaultExecutor {
    /// What tasks are told as MESOS_CONTAINER_IP.
    container_ip: String,
    session: Session,
    framework: Option<FrameworkInfo>,
    container: Option<ContainerId>,
    /// In the order of their launches.
    children: Vec<Child>,
    groups: u64,
    tickets: u64,
    questions: BTreeMap<Ticket, Question>,
    /// Whether any task ever was killed for bad health.
    unhealthy: bool,
    give_up: Option<Instant>,
    effects: Vec<Effect>,
}

impl DefaultExecutor {
    /// An executor that nobody talked to yet.
    pub fn new(container_ip: String, session: Session) -> DefaultExecutor {
        DefaultExecutor {
            container_ip,
            session,
            framework: None,
            container: None,
            children: Vec::new(),
            groups: 0,
            tickets: 0,
            questions: BTreeMap::new(),
            unhealthy: false,
            give_up: None,
            effects: Vec::new(),
        }
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        let children = self.children.iter().flat_map(|child| {
            let wait = match child.waiting {
                Waiting::Again(at) => Some(at),
                Waiting::Asked(_) | Waiting::No => None,
            };
            let calls = [wait, child.inquiry.map(|(at, _)| at), child.kill.and_then(|kill| kill.due)].into_iter().filter(|_| self.session.is_subscribed());
            calls.chain([child.completion.map(|(at, _)| at)])
        });
        children.chain([self.session.next_timeout(), self.give_up]).flatten().min()
    }

    /// Applies one input.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        match input {
            Input::Connected => self.subscribe(now),
            Input::Disconnected => self.disconnected(now),
            Input::Event(event) => self.receive(now, *event),
            Input::Answered(ticket, answer) => self.answered(now, ticket, answer),
            Input::Check(task, check) => self.check_updated(now, &task, *check),
            Input::Health { task, healthy, kill } => self.health_updated(now, &task, healthy, kill),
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

    fn child(&mut self, task: &TaskId) -> Option<&mut Child> {
        self.children.iter_mut().find(|child| child.task.task_id == *task)
    }

    fn tasks(&self, which: impl Fn(&Child) -> bool) -> Vec<TaskId> {
        self.children.iter().filter(|child| which(child)).map(|child| child.task.task_id.clone()).collect()
    }

    /// The containers of the tasks that have not ended.
    pub(super) fn containers(&self) -> impl Iterator<Item = &ContainerId> {
        self.children.iter().map(|child| &child.container)
    }

    /// Cancels the calls whose responses no longer matter.
    fn forget(&mut self, which: impl Fn(&Question) -> bool) {
        let tickets: Vec<Ticket> =
            self.questions.iter().filter(|(_, question)| which(question)).map(|(ticket, _)| *ticket).collect();
        for ticket in tickets {
            self.questions.remove(&ticket);
            self.effects.push(Effect::Forget(ticket));
        }
    }

    fn ask(&mut self, question: Question, call: agent::Call) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.questions.insert(ticket, question);
        self.effects.push(Effect::Ask(ticket, Box::new(call)));
        ticket
    }

    fn subscribe(&mut self, now: Now) {
        // Including tasks that are still launching: the agent drops a staging task that its executor does not list.
        let unknown = self.children.iter().filter(|child| !child.acknowledged);
        let unacknowledged_tasks = unknown.map(|child| child.task.clone()).collect();
        let call = self.session.subscribe(now, unacknowledged_tasks);
        self.effects.push(Effect::Send(Box::new(call)));
    }

    fn disconnected(&mut self, now: Now) {
        self.info("Disconnected from agent");
        self.session.disconnected();
        for child in &mut self.children {
            child.wait_refusal = None;
            child.missing_since = None;
            child.was_disconnected = true;
            if let Waiting::Asked(ticket) = std::mem::replace(&mut child.waiting, Waiting::No) {
                self.questions.remove(&ticket);
                self.effects.push(Effect::Forget(ticket));
            }
        }
        self.restart_inquiries(now);
        self.effects.push(Effect::PauseChecks);
    }

    fn receive(&mut self, now: Now, event: Event) {
        let kind = event.r#type();
        self.info(format!("Received {} event", kind.as_str_name()));
        match kind {
            event::Type::Subscribed => {
                if let Some(subscribed) = event.subscribed {
                    self.subscribed(subscribed);
                }
            }
            event::Type::Launch => {
                self.log(Severity::Error, "LAUNCH event is not supported");
                self.shut_down(now);
            }
            event::Type::LaunchGroup => {
                if let Some(launch) = event.launch_group {
                    self.launch_group(now, launch.task_group);
                }
            }
            event::Type::Kill => {
                if let Some(kill) = event.kill {
                    self.kill_asked(now, &kill.task_id, kill.kill_policy.as_ref());
                }
            }
            event::Type::Acknowledged => {
                if let Some(acknowledged) = event.acknowledged {
                    self.status_acknowledged(&acknowledged);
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

    fn subscribed(&mut self, subscribed: event::Subscribed) {
        self.info(format!("Subscribed executor on {}", subscribed.slave_info.hostname));
        self.framework = Some(subscribed.framework_info);
        if subscribed.container_id.is_none() {
            self.log(Severity::Error, "The agent does not tell the id of this container");
        }
        self.container = subscribed.container_id.or(self.container.take());
        self.session.subscribed();
        self.wait_for(|child| child.launch != Launch::Asked);
        self.effects.push(Effect::ResumeChecks);
    }

    fn status_acknowledged(&mut self, acknowledged: &event::Acknowledged) {
        let uuid = &acknowledged.uuid;
        if self.session.acknowledged(uuid).is_none() {
            let text = format!("Received acknowledgement {} for unknown status update", show(uuid));
            return self.log(Severity::Warning, text);
        }
        if let Some(child) = self.child(&acknowledged.task_id) {
            child.acknowledged = true;
        }
        if self.children.is_empty() && self.session.unacknowledged().is_empty() {
            self.effects.push(Effect::Exit);
        }
    }

    fn answered(&mut self, now: Now, ticket: Ticket, answer: Result<Answer, Unanswered>) {
        match self.questions.remove(&ticket) {
            Some(Question::Launch(task)) => self.launch_answered(now, &task, answer),
            Some(Question::Wait(task)) => self.waited(now, &task, answer),
            Some(Question::Probe(task)) => self.probe_answered(now, &task, answer),
            Some(Question::Signal(task)) => self.signal_answered(now, &task, answer),
            None => {}
        }
    }

    fn check_updated(&mut self, now: Now, task: &TaskId, check: CheckStatusInfo) {
        let Some(mut status) = self.status_while_running(task) else { return };
        self.info(format!("Received check update '{}' for task '{}'", proto::json::to_string(&check), task.value));
        status.reason = Some(Reason::TaskCheckStatusUpdated as i32);
        status.check_status = Some(check);
        self.forward(now, status);
    }

    fn health_updated(&mut self, now: Now, task: &TaskId, healthy: bool, kill: bool) {
        let Some(mut status) = self.status_while_running(task) else { return };
        let health = if healthy { "healthy" } else { "not healthy" };
        self.info(format!("Received task health update for task '{}', task is {health}", task.value));
        status.reason = Some(Reason::TaskHealthCheckStatusUpdated as i32);
        status.healthy = Some(healthy);
        self.forward(now, status);
        if kill {
            self.unhealthy = true;
            self.kill_asked(now, task, None);
        }
    }

    /// `message` says why the task's checks cannot run. `None` if they can.
    pub(super) fn checks_paused(&mut self, now: Now, task: &TaskId, message: Option<String>) -> Vec<Effect> {
        // Without an agent, the status would arrive only after the pause.
        if self.session.is_subscribed()
            && let Some(text) = self.child(task).and_then(|child| child.pause.change(message))
            && let Some(status) = self.status_while_running(task)
        {
            self.log(Severity::Warning, format!("Task '{}': {text}", task.value));
            if let Some(status) = Pause::announce(text, status) {
                self.forward(now, status);
            }
        }
        std::mem::take(&mut self.effects)
    }

    /// The last status, which results of checks are added to; nothing once the task is being killed.
    fn status_while_running(&mut self, task: &TaskId) -> Option<TaskStatus> {
        let child = self.child(task)?;
        let is_running = child.launch == Launch::Launched && child.kill.is_none();
        is_running.then(|| TaskStatus { message: child.pause.message(), ..child.last_status.clone() })
    }

    fn timed_out(&mut self, now: Now) {
        let over = |at: Option<Instant>| at.is_some_and(|at| at <= now.instant);
        if over(self.session.next_timeout()) {
            self.subscribe(now);
        }
        if self.session.is_subscribed() {
            self.wait_for(|child| matches!(child.waiting, Waiting::Again(at) if at <= now.instant));
            for task in self.tasks(|child| over(child.inquiry.map(|(at, _)| at))) {
                self.inquire(now, &task);
            }
            for task in self.tasks(|child| over(child.kill.and_then(|kill| kill.due))) {
                self.send_signal(&task);
            }
        }
        for task in self.tasks(|child| over(child.completion.map(|(at, _)| at))) {
            self.took_too_long(now, &task);
        }
        if over(self.give_up) {
            self.give_up = self.session.expects_agent(now).then(|| now.instant + ACKNOWLEDGEMENT_TIMEOUT.to_std());
            self.effects.extend(self.give_up.is_none().then_some(Effect::Exit));
        }
    }

    /// A status without UUID and time.
    fn status(&self, task: &TaskInfo, container: &ContainerId, state: TaskState) -> TaskStatus {
        let container_status = ContainerStatus { container_id: Some(container.clone()), ..ContainerStatus::default() };
        TaskStatus { container_status: Some(container_status), ..self.session.status(task, state) }
    }

    /// Gives a status its UUID and time, sends it, and keeps it until it is acknowledged.
    fn forward(&mut self, now: Now, mut status: TaskStatus) {
        let call = self.session.update(now, &mut status);
        if let Some(child) = self.child(&status.task_id) {
            child.last_status = status;
        }
        self.effects.push(Effect::Send(Box::new(call)));
    }

    /// There is nothing more to do, except to wait for the last acknowledgements.
    fn leave(&mut self, now: Now) {
        if self.session.unacknowledged().is_empty() {
            self.effects.push(Effect::Exit);
        } else if self.give_up.is_none() {
            self.info(format!("Terminating after {ACKNOWLEDGEMENT_TIMEOUT}"));
            self.give_up = Some(now.instant + ACKNOWLEDGEMENT_TIMEOUT.to_std());
        }
    }
}

#[cfg(test)]
mod tests;
