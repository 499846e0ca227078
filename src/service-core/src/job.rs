//! Decides when a recurring job runs. The [`Scheduler`] launches and follows each run as a single
//! task, and the [`ledger`] has all that outlasts a process.
//!
//! ```text
//!           a slot is due           the ledger is stored, then the launch
//!   Idle ─────────────────► Waiting ─────────────────────────────────────► Launched
//!    ▲ ▲    start-timeout: missed │  the next slot: missed, and that waits   │  a slot: missed
//!    │ └──────────────────────────┘                                          │
//!    └────────────── the result is stored, then acknowledged ────────────────┘
//! ```
//!
//! * A slot starts at most once. It is launched again only if a status proves that it never started.
//! * Each slot is started or reported as missed. After an outage, only the latest is started.
//! * No run starts while another may be live, and none is killed except at its `time-limit`.
//! * The wall clock only says which slots are due. All timeouts use the steady clock.

pub mod ledger;

use std::time::Duration;

use outcomes::job::{Ended, Job, Outcome, Run, shown};
use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{TaskState, TaskStatus};

use self::ledger::Ledger;
use crate::Definition;
use crate::lists::{Framework, Lists, State};
use crate::scheduler::{Input, Report, Scheduler, Task};
use crate::template::Template;

/// For a job without a `start-timeout`.
const START_TIMEOUT: Duration = Duration::from_secs(3600);
/// After an outage, the previous run's end gets this long to arrive before a slot is skipped.
const SETTLE_TIME: Duration = Duration::from_secs(15);
/// A process that takes no step for this long has been suspended.
const LONGEST_STEP: Duration = Duration::from_secs(5);

const OUTAGE: &str = "no scheduler was connected to a master, or its clock jumped";
const NO_AGENT: &str = "it found no agent in time";

/// One reading of both clocks.
#[derive(Clone, Copy)]
pub struct Now {
    pub steady: Duration,
    /// In seconds since 1970.
    pub wall: i64,
}

/// What the master has said about the current run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// Nothing since the last subscription. A new leader is silent until the run's agent returns.
    Unlisted,
    Live,
    Unreachable,
}

pub struct Runs {
    ledger: Ledger,
    /// The slot that this process has begun, until its run has ended.
    begun: Option<i64>,
    /// A run of an earlier process, until the scheduler has it.
    inherited: Option<Task>,
    standing: Standing,
    has_timed_out: bool,
    /// Since when it has been subscribed and awake.
    attentive_since: Option<Duration>,
    last_step: Duration,
    /// Why the begun slot has found no agent so far.
    pub cause_of_wait: Option<String>,
}

/// The template of one run of this job.
pub fn run_template(job: &Template) -> Template {
    Template {
        version: job.version.clone(),
        definition: Definition {
            replicas: None,
            start_timeout: job.definition.start_timeout.or(Some(START_TIMEOUT)),
            ..job.definition.clone()
        },
    }
}

impl Runs {
    pub fn new(ledger: Ledger) -> Self {
        Self {
            inherited: ledger.job.current.as_ref().map(task_of),
            ledger,
            begun: None,
            standing: Standing::Unlisted,
            has_timed_out: false,
            attentive_since: None,
            last_step: Duration::ZERO,
            cause_of_wait: None,
        }
    }

    /// It must be stored before the scheduler's next effect is executed.
    pub fn job(&self) -> &Job {
        &self.ledger.job
    }

    /// The master has accepted the subscription, and the framework is the only one with the name.
    pub fn attach(&mut self, framework_id: &str) {
        self.ledger.job.framework_id = Some(framework_id.to_owned());
    }

    /// Returns the inputs that the scheduler gets in place of `input`.
    pub fn translate(&mut self, now: Now, input: Input, scheduler: &Scheduler) -> Vec<Input> {
        self.follow_connection(now, &input);
        let mut adopted = self.inherited.take();
        if let Input::Update(status) = &input
            && adopted.is_none()
            && !scheduler.has_task()
        {
            adopted = self.adopt_stray(now, status);
        }

        let is_occupied = adopted.is_some() || scheduler.has_task();
        let mut inputs = Vec::from_iter(adopted.map(Box::new).map(Input::AdoptRun));
        if self.take_due_slot(now, is_occupied) {
            inputs.push(Input::BeginRun);
        }
        inputs.push(self.filter(input));
        inputs
    }

    fn follow_connection(&mut self, now: Now, input: &Input) {
        let has_slept = now.steady > self.last_step + LONGEST_STEP;
        self.last_step = now.steady;
        match input {
            Input::Subscribed => {
                (self.attentive_since, self.standing) = (Some(now.steady), Standing::Unlisted);
            }
            Input::Disconnected => self.attentive_since = None,
            _ if has_slept => self.attentive_since = self.attentive_since.and(Some(now.steady)),
            _ => {}
        }
    }

    /// The scheduler would give up a task that stays unreachable, but a run may still work there.
    fn filter(&mut self, input: Input) -> Input {
        let (Input::Update(status), Some(run)) = (&input, &self.ledger.job.current) else {
            return input;
        };
        if status.task_id.value != run.task {
            return input;
        }
        if status.state() == TaskState::TaskUnreachable {
            self.standing = Standing::Unreachable;
            // The master's own updates need no acknowledgement.
            return Input::Tick;
        }
        self.standing = Standing::Live;
        input
    }

    /// Follows a task that the ledger lacks or has given up, as after the loss of the record.
    fn adopt_stray(&mut self, now: Now, status: &TaskStatus) -> Option<Task> {
        use TaskState::*;
        let (id, last) = (&status.task_id.value, self.ledger.job.last.as_ref());
        let known = last.filter(|last| last.run.task == *id);
        let was_lost = known.is_some_and(|last| last.result == Outcome::Lost);
        let is_news = match status.state() {
            TaskStaging | TaskStarting | TaskRunning | TaskKilling => known.is_none() || was_lost,
            TaskFinished | TaskFailed | TaskKilled => was_lost && self.begun.is_none(),
            _ => false,
        };
        let agent = status.agent_id.as_ref().filter(|_| is_news)?;
        let run = known.map_or_else(
            || Run {
                slot: now.wall,
                task: id.clone(),
                agent: agent.value.clone(),
                hostname: String::new(),
            },
            |last| last.run.clone(),
        );

        self.give_up(now, &format!("{run} was still live"));
        self.has_timed_out = false;
        Some(task_of(self.ledger.job.current.insert(run)))
    }

    /// Returns whether a run must begin.
    fn take_due_slot(&mut self, now: Now, is_occupied: bool) -> bool {
        let (Some(since), Some(slot)) = (self.attentive_since, self.ledger.due(now.wall)) else {
            return false;
        };
        if is_occupied {
            if now.steady >= since + SETTLE_TIME {
                self.ledger.miss_until(slot, &self.obstacle(), now.wall);
            }
            return false;
        }
        if self.begun >= Some(slot) {
            return false;
        }

        self.give_up(now, &self.no_agent());
        self.ledger.miss_until(slot - 1, OUTAGE, now.wall);
        (self.begun, self.has_timed_out, self.cause_of_wait) = (Some(slot), false, None);
        true
    }

    fn obstacle(&self) -> String {
        let state = match self.standing {
            Standing::Live => "was still live",
            Standing::Unreachable => "was unreachable",
            Standing::Unlisted => "may have been live on an agent that had not returned",
        };
        let run = self.ledger.job.current.clone().unwrap_or_default();
        format!("{run} {state}")
    }

    fn no_agent(&self) -> String {
        let cause = self.cause_of_wait.as_ref();
        NO_AGENT.to_owned() + &cause.map_or_default(|cause| format!(": {cause}"))
    }

    /// Ends the wait of the begun slot, if there is one. A launch that it had has never started.
    fn give_up(&mut self, now: Now, cause: &str) {
        if let Some(slot) = self.begun.take() {
            self.ledger.job.current = None;
            self.ledger.miss(slot, slot, cause, now.wall);
        }
    }

    /// The scheduler reports a task before it launches it, and an end before it acknowledges it.
    pub fn apply(&mut self, now: Now, report: &Report) {
        match report {
            Report::Changed(task) => self.note_launch(task),
            Report::TimedOut => self.has_timed_out = true,
            Report::NotLaunched => self.give_up(now, &self.no_agent()),
            Report::Ended(_, status) => self.note_end(now, status.as_deref()),
            _ => {}
        }
    }

    fn note_launch(&mut self, task: &Task) {
        let current = self.ledger.job.current.as_ref();
        let is_new = current.is_none_or(|run| run.task != task.id);
        if let Some(slot) = self.begun.filter(|_| is_new) {
            self.standing = Standing::Live;
            self.ledger.start(Run {
                slot,
                task: task.id.clone(),
                agent: task.agent.clone(),
                hostname: task.hostname.clone().unwrap_or_default(),
            });
        }
    }

    fn note_end(&mut self, now: Now, status: Option<&TaskStatus>) {
        self.begun = None;
        let job = &mut self.ledger.job;
        if let Some(run) = job.current.take() {
            let result = status.map_or(Outcome::Lost, |one| outcome(one, self.has_timed_out));
            job.last = Some(Ended {
                run,
                result,
                detail: match result {
                    Outcome::Succeeded | Outcome::TimedOut => String::new(),
                    _ => status.map_or_else(|| "its agent is unknown".to_owned(), detail),
                },
                time: now.wall,
            });
        }
    }
}

fn task_of(run: &Run) -> Task {
    let mut task = Task::new(&run.task, &run.agent);
    task.hostname = Some(run.hostname.clone()).filter(|name| !name.is_empty());
    task
}

fn outcome(status: &TaskStatus, has_timed_out: bool) -> Outcome {
    match status.state() {
        _ if status.reason() == Reason::MaxCompletionTimeReached => Outcome::TimedOut,
        TaskState::TaskFinished => Outcome::Succeeded,
        TaskState::TaskKilled if has_timed_out => Outcome::TimedOut,
        TaskState::TaskKilled => Outcome::Killed,
        TaskState::TaskFailed | TaskState::TaskError => Outcome::Failed,
        _ => Outcome::Lost,
    }
}

/// The rest of a message can quote URLs and output, which not every reader of labels may see.
fn detail(status: &TaskStatus) -> String {
    let mut subjects = ["Command ", "Container "].into_iter();
    let exit = subjects.find_map(|subject| status.message().strip_prefix(subject));
    let exit = exit.and_then(|text| text.split([':', '(', ';']).next());
    let is_exit = |text: &&str| text.starts_with("exited ") || text.starts_with("terminated ");
    match (exit.filter(is_exit), status.reason) {
        _ if status.source() == Source::Master && status.reason() == Reason::Reconciliation => {
            "the master does not know it, so it may never have started".to_owned()
        }
        (_, Some(_)) if status.reason() != Reason::CommandExecutorFailed => {
            status.reason().as_str_name().to_owned()
        }
        (exit, _) => exit.unwrap_or_default().trim_end().to_owned(),
    }
}

/// Why a run by hand could overlap another, as a clause. `manual_name` is that of the frameworks of
/// such runs.
pub fn live_run(lists: &Lists, job: &str, manual_name: &str, now: i64) -> Option<String> {
    let own = lists.namesakes(job);
    // Without a scheduler, a run that has ended stays in the label, but the master lists its end.
    let has_ended = |run: &Run| {
        let mut tasks = own.iter().flat_map(|one| &one.tasks);
        tasks.any(|task| task.id == run.task && task.state == State::Inactive)
    };
    let mut published = own.iter().filter_map(|one| one.job()?.current);
    if let Some(run) = published.find(|run| !has_ended(run)) {
        return Some(format!("{run} has not ended"));
    }

    // Without a scheduler, a run by hand is the only way to get one.
    let connected = own.iter().filter(|one| one.connected);
    let mut slots = connected.filter_map(|one| one.job()?.next);
    if let Some(slot) = slots.find(|slot| *slot <= now) {
        return Some(format!("the run of {} is waiting to start", shown(slot)));
    }

    let is_busy = |one: &&Framework| {
        one.active_tasks().next().is_some()
            || !one.unreachable_tasks.is_empty()
            // The ACL view_tasks can hide a task, but not its resources.
            || !one.used_resources.nonzero().0.is_empty()
    };
    let mut all = own.iter().copied().chain(lists.namesakes(manual_name));
    if let Some(framework) = all.find(is_busy) {
        return Some(format!("framework {} has a live task", framework.name));
    }
    // Only a connected scheduler's label covers the agents whose tasks the master does not know.
    let is_known = own.iter().any(|one| one.connected);
    let absent = lists.recovering_agents().next().filter(|_| !is_known)?;
    let hostname = &absent.hostname;
    Some(format!(
        "a run may be live on {hostname}, which has not reregistered"
    ))
}
