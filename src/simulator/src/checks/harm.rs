//! The invariant that no task is killed and no valid launch is dropped, unless a fault, a call or an operator action in
//! [`crate::checks::causes`] concerns that task.

mod answers;
mod idle_executors;
mod removals;
mod reused_ids;
mod statuses;

use agent_core::message::IncomingMessage;
use agent_core::state::AgentState;
use master_core::OutgoingMessage;
use master_core::state::is_terminal;
use proto::mesos::internal::{RunTaskGroupMessage, RunTaskMessage};
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{Offer, SlaveId, TaskInfo, TaskState, TaskStatus};

pub use self::removals::timed_out_frameworks;
pub use self::reused_ids::note_listed_ids;
use crate::checks::causes::{Cause, ExecutorKey, NEWS, Subject};
use crate::test_worlds::Words;
use crate::world::{EPOCH, MILLISECOND, Node, SECOND, World};

const KILLED: &str = "no task is killed without a cause";
const WRONG_GUESS: &str = "a wrong guess about an executor ends no task";
const DROPPED: &str = "no valid launch is dropped without a cause";

/// How long an executor that was told to end may still be listed: the shutdown grace period, and the agent's hooks.
const LINGERS: u64 = 15 * SECOND;

/// One launch of one task.
pub struct Launch {
    scheduler: Node,
    task: String,
    /// The ID of the first task of its group, or else its own.
    group: String,
    executor: ExecutorKey,
    agent_id: SlaveId,
    /// It starts with the ID of the master.
    offer_id: String,
    /// The offer was made to another framework ID than the scheduler has.
    foreign_offer: bool,
    checkpoint: bool,
    accepted_at: u64,
    /// The framework had seen the end of every earlier task with this ID.
    id_was_free: bool,
    /// While it was on its way, a master listed a task with this ID.
    met_listed_id: bool,
    /// Whether the master asked for a new executor. Known once it has sent the launch.
    new_executor: Option<bool>,
    sent_at: Option<u64>,
    /// When it reached the agent.
    arrived_at: Option<u64>,
    /// While it ran, its agent was asked to start its executor again.
    met_wrong_guess: bool,
    /// When it reached the agent, an executor with its ID ran with other settings.
    met_other_settings: bool,
    /// When it reached the agent, that was waiting for the answer to a reregistration.
    missed_report: bool,
    docker: bool,
    started_at: Option<u64>,
    /// When a master reported it as lost because its agent disconnected.
    disconnected_at: Option<u64>,
    /// Its process was killed for a cause. A hung step can delay the rest of its end.
    killed: bool,
    ended: bool,
    /// After it was sent, its framework got the end of an earlier task with its ID, or of none.
    got_earlier_end: bool,
    reported_unreachable: bool,
    received: statuses::Received,
}

impl Launch {
    fn started(&self) -> bool {
        self.started_at.is_some()
    }

    /// Whether both tasks were launched together, as one group.
    fn is_with(&self, other: &Self) -> bool {
        (self.accepted_at, &self.executor, &self.group)
            == (other.accepted_at, &other.executor, &other.group)
    }
}

/// The index of a task's launch, which is part of its name and its command.
pub fn launch_of(name: &str) -> usize {
    Words::new(name).number("launch").expect("a launch number") as usize
}

/// The tasks of a launch, and whether it asks for a new executor.
fn single(run: &RunTaskMessage) -> (&[TaskInfo], Option<bool>) {
    (std::slice::from_ref(&run.task), run.launch_executor)
}

fn group(run: &RunTaskGroupMessage) -> (&[TaskInfo], Option<bool>) {
    (&run.task_group.tasks, run.launch_executor)
}

impl World {
    /// Records the tasks of a `launch` step. Their launches get consecutive indexes.
    pub fn record_launches(&mut self, scheduler: Node, step: &Words, agent: usize, offer: &Offer) {
        let (group, number) = (step.at(3), step.key("executor").unwrap_or("0"));
        let mut tasks = vec![group.to_owned()];
        let id = match step.at(4) {
            "command" => group.to_owned(),
            kind => format!("{kind}{number}"),
        };
        if step.at(4) == "pod" {
            tasks.push(format!("{group}b"));
        }
        let executor = ExecutorKey {
            agent,
            framework: self.framework(scheduler).id().to_owned(),
            id,
        };
        let id_was_free = !self.launches.iter().any(|earlier| {
            earlier.scheduler == scheduler && tasks.contains(&earlier.task) && !earlier.ended
        });
        let checkpoint = self.framework(scheduler).info.checkpoint();
        for task in tasks {
            self.launches.push(Launch {
                checkpoint,
                scheduler,
                task,
                group: group.to_owned(),
                executor: executor.clone(),
                agent_id: offer.slave_id.clone(),
                offer_id: offer.id.value.clone(),
                foreign_offer: offer.framework_id.value != executor.framework,
                accepted_at: self.now,
                id_was_free,
                met_listed_id: false,
                new_executor: None,
                sent_at: None,
                arrived_at: None,
                met_wrong_guess: false,
                met_other_settings: false,
                missed_report: false,
                docker: step.has("docker") && step.at(4) != "pod",
                started_at: None,
                disconnected_at: None,
                killed: false,
                ended: false,
                got_earlier_end: false,
                reported_unreachable: false,
                received: statuses::Received::default(),
            });
        }
    }

    /// Called for every message from a master.
    pub fn record_departure(&mut self, message: &OutgoingMessage) {
        let (tasks, new_executor) = match message {
            OutgoingMessage::RunTask(run) => single(&run.message),
            OutgoingMessage::RunTaskGroup(run) => group(&run.message),
            _ => return,
        };
        for task in tasks {
            let launch = &mut self.launches[launch_of(&task.name)];
            launch.new_executor = new_executor;
            launch.sent_at = Some(self.now);
        }
    }

    /// Called for every message to an agent.
    pub fn record_arrival(&mut self, from: &str, message: &IncomingMessage) {
        let (tasks, new_executor) = match message {
            IncomingMessage::RunTask(run) => single(&run.message),
            IncomingMessage::RunTaskGroup(run) => group(&run.message),
            _ => return,
        };
        for task in tasks {
            let launch = &mut self.launches[launch_of(&task.name)];
            launch.arrived_at = Some(self.now);
            let agent = self.agents[launch.executor.agent].core.as_ref();
            launch.missed_report =
                agent.is_some_and(|core| core.snapshot().state == AgentState::Disconnected);
            launch.met_other_settings = self.containers.values().any(|container| {
                container.docker != launch.docker && container.key() == launch.executor
            });
        }
        if let Some(task) = tasks.first().filter(|_| new_executor == Some(true)) {
            let executor = self.launches[launch_of(&task.name)].executor.clone();
            for running in self.check_guess(from, &executor) {
                self.launches[running].met_wrong_guess = true;
            }
        }
    }

    pub fn record_start(&mut self, launch: usize, container: usize) {
        if self.launches[launch].docker != self.containers[&container].docker {
            let detail = format!("{} starts in x{container}", self.launches[launch].task);
            self.violate(
                "a task's executor has the settings that it asked for",
                detail,
            );
        }
        let launch = &mut self.launches[launch];
        if launch.started_at.replace(self.now).is_some() {
            let detail = format!("{} of {}", launch.task, launch.scheduler);
            self.violate("no launch runs twice", detail);
        }
    }

    /// Called when a task's process gets a signal, or its executor or container begins to end.
    pub fn check_kill(&mut self, index: usize) {
        let launch = &self.launches[index];
        if !self.may_end(launch, self.now) {
            let (task, agent) = (&launch.task, launch.executor.agent);
            let detail = format!("{task} of {} is killed on a{agent}", launch.scheduler);
            let invariant = if launch.met_wrong_guess {
                WRONG_GUESS
            } else {
                KILLED
            };
            self.violate(invariant, detail);
        }
        self.launches[index].killed = true;
    }

    /// Called for every status that a framework receives.
    pub fn check_status(&mut self, scheduler: Node, status: &TaskStatus) {
        let (state, source) = (status.state(), status.source());
        // The status may have been delayed. Its timestamp is rounded.
        let at = status.timestamp.map_or(self.now, |seconds| {
            ((seconds * SECOND as f64) as u64 + MILLISECOND / 100).saturating_sub(EPOCH)
        });
        self.check_order(scheduler, status, at);
        if source == Source::Master && status.reason() == Reason::Reconciliation {
            return self.require(self.check_answer(scheduler, status, at));
        }
        if !is_terminal(state) && state != TaskState::TaskUnreachable {
            return;
        }
        // An agent reports on a launch that it never got only when the master asks.
        let needs_no_arrival =
            source == Source::Master || status.reason() == Reason::Reconciliation;
        let Some(index) = self.launches.iter().rposition(|launch| {
            (launch.scheduler, &launch.task) == (scheduler, &status.task_id.value)
                && launch.accepted_at <= at
                && status.slave_id.as_ref().is_none_or(|id| *id == launch.agent_id)
                // Two launches of one ID can wait together, and each is refused once.
                && !(state == TaskState::TaskError && launch.ended)
                && (launch.arrived_at.is_some() || needs_no_arrival)
        }) else {
            // An agent answers a KILL of a task that it never got.
            return self.note_other_end(0, scheduler, status);
        };
        if self.launches[index].ended && status.reason() == Reason::InvalidOffers {
            self.note_second_refusal(index);
        }
        self.launches[index].ended |= is_terminal(state);
        self.note_other_end(index + 1, scheduler, status);
        self.launches[index].reported_unreachable |= state == TaskState::TaskUnreachable;
        if status.reason() == Reason::SlaveDisconnected {
            self.launches[index].disconnected_at = Some(at);
        }
        let launch = &self.launches[index];
        // An executor reports what happened to a process, which `check_kill` has seen.
        let justified = (source == Source::Executor && launch.started())
            || self.may_end(launch, at)
            || (launch.started_at.is_none_or(|start| start > at)
                && self.may_be_dropped(launch, at))
            || self.may_be_reported(launch, status, at)
            || (source == Source::Slave && self.end_was_not_written(index, at))
            || (source == Source::Master && self.may_be_refused(launch, status, at));
        if !justified {
            let invariant = if launch.started() { KILLED } else { DROPPED };
            let (task, state, message) = (&launch.task, state.as_str_name(), status.message());
            let detail = format!("{task} of {scheduler} is {state}: {message}");
            self.violate(invariant, detail);
        }
    }

    /// The status is not about the launches from `first` on, but the framework cannot tell.
    fn note_other_end(&mut self, first: usize, scheduler: Node, status: &TaskStatus) {
        for later in &mut self.launches[first..] {
            let is_namesake = later.scheduler == scheduler && later.task == status.task_id.value;
            later.got_earlier_end |=
                is_namesake && later.sent_at.is_some() && is_terminal(status.state());
        }
    }

    /// A refusal names only the ID. The second one for a launch shows that the first belonged to an
    /// earlier launch, which the master has not sent either.
    fn note_second_refusal(&mut self, index: usize) {
        let (earlier, rest) = self.launches.split_at_mut(index);
        let refused = earlier.iter_mut().rfind(|other| {
            (other.scheduler, &other.task) == (rest[0].scheduler, &rest[0].task)
                && other.sent_at.is_none()
                && !other.ended
        });
        if let Some(refused) = refused {
            refused.ended = true;
        }
    }

    fn read_late(&self, launch: &Launch) -> bool {
        let (at, late) = (launch.accepted_at, Subject::LateReader(launch.scheduler));
        self.has_cause(at, at, |cause| cause.subject == late)
    }

    /// The launches that use one of the task IDs of this launch's group, on any agent.
    fn namesakes(&self, launch: &Launch) -> impl Iterator<Item = &Launch> {
        let all = self.launches.iter();
        all.filter(|other| other.scheduler == launch.scheduler && other.group == launch.group)
    }

    /// Whether the task may end at that time, even if it runs.
    fn may_end(&self, launch: &Launch, at: u64) -> bool {
        let executor = &launch.executor;
        // A decision stands until it is carried out, but does not apply to later launches.
        let decided = self.has_cause(launch.accepted_at, at, |cause| match &cause.subject {
            Subject::Kill(framework, task) => {
                *framework == executor.framework
                    && self.namesakes(launch).any(|other| other.task == *task)
            }
            Subject::Teardown(framework) | Subject::Removed(framework) => {
                *framework == executor.framework
            }
            Subject::ExecutorEnded(key) => key == executor,
            Subject::LaunchFailed(index) => self.launches[*index].is_with(launch),
            Subject::Evacuation(agent) | Subject::Outage(agent) => *agent == executor.agent,
            _ => false,
        });
        decided
            || launch.killed
            || self.arrived_after_loss(launch, at)
            || self.joined_ending_run(launch)
            || self.loses_to_second_copy(launch, at)
            || self.group_is_incomplete(launch, at)
            || self.may_time_out(launch.scheduler, at)
            || self.has_cause(at, at, |cause| {
                cause.subject == Subject::Agent(executor.agent) && self.was_disconnected(launch, at)
            })
    }

    fn was_unreachable(&self, launch: &Launch, at: u64) -> bool {
        let marked = Subject::Unreachable(launch.agent_id.value.clone());
        self.has_cause(launch.accepted_at, at, |cause| cause.subject == marked)
    }

    /// Whether this status is justified, although a kill would not be.
    fn may_be_reported(&self, launch: &Launch, status: &TaskStatus, at: u64) -> bool {
        match (status.source(), status.state()) {
            (
                Source::Master,
                TaskState::TaskLost | TaskState::TaskUnreachable | TaskState::TaskDropped,
            ) => self.was_unreachable(launch, at),
            // The master repeats what a returning agent reports.
            (Source::Master, TaskState::TaskFinished) => {
                status.reason() == Reason::SlaveReregistered
            }
            _ => false,
        }
    }

    /// The task has exited, and its agent was restarted before it could write how.
    fn end_was_not_written(&self, index: usize, at: u64) -> bool {
        let launch = &self.launches[index];
        let lost = Subject::LostWrites(launch.executor.agent);
        let mut processes = self.containers.values().flat_map(|one| &one.tasks);

        !processes.any(|process| process.launch == index)
            && launch
                .started_at
                .is_some_and(|start| self.has_cause(start, at, |cause| cause.subject == lost))
    }

    /// The faults that kept the launch's agent away still have consequences.
    fn agent_is_returning(&self, launch: &Launch, at: u64) -> bool {
        let faults = [Subject::Agent(launch.executor.agent), Subject::Masters];
        self.has_cause(at, at, |cause| faults.contains(&cause.subject))
    }

    /// The task was reported as lost, and reached its agent so late that the agent's report may lack it.
    fn arrived_after_loss(&self, launch: &Launch, at: u64) -> bool {
        let fault = Subject::Agent(launch.executor.agent);
        let is_late = |arrival| {
            self.was_unreachable(launch, arrival)
                || self.has_cause(arrival, arrival, |cause| {
                    cause.subject == fault && arrival <= cause.end
                })
        };
        (launch.missed_report || launch.arrived_at.is_some_and(is_late))
            && self.was_unreachable(launch, at)
            && self.agent_is_returning(launch, at)
    }

    /// The master sent the task to an executor run whose SHUTDOWN it had already accepted.
    fn joined_ending_run(&self, launch: &Launch) -> bool {
        let starts = self.launches.iter().filter(|other| {
            other.executor == launch.executor
                && other.new_executor == Some(true)
                && other.accepted_at <= launch.accepted_at
        });
        let run_began = starts.map(|other| other.accepted_at).max();
        let Some((run_began, sent_at)) = run_began.zip(launch.sent_at) else {
            return false;
        };
        launch.new_executor == Some(false)
            && self
                .shutdown_times(&launch.executor)
                .any(|at| (run_began..=sent_at).contains(&at))
    }

    /// Only a task without `checkpoint` is given up for this.
    fn was_disconnected(&self, launch: &Launch, at: u64) -> bool {
        let disconnected = Subject::Disconnected(launch.executor.agent);
        !launch.checkpoint
            && self.has_cause(launch.accepted_at, at, |cause| {
                cause.subject == disconnected
            })
    }

    /// A group ends if the launch of one of its tasks fails.
    fn group_is_incomplete(&self, launch: &Launch, at: u64) -> bool {
        self.namesakes(launch).any(|other| {
            other.is_with(launch)
                && other.task != launch.task
                && !other.started()
                && self.may_be_dropped(other, at)
        })
    }

    /// Whether the launch may fail before its task has started.
    fn may_be_dropped(&self, launch: &Launch, at: u64) -> bool {
        let agent = Node::Agent(launch.executor.agent);
        let is_on_its_way = |cause: &Cause| match &cause.subject {
            Subject::Loss(Node::Master(_)) => true,
            Subject::Loss(node) => [agent, launch.scheduler].contains(node),
            Subject::Unreachable(id) => *id == launch.agent_id.value,
            Subject::NoExecutor(key) => *key == launch.executor,
            _ => false,
        };
        self.has_cause(launch.accepted_at, at, is_on_its_way)
            || (launch.new_executor == Some(false) && self.executor_was_ending(launch, at))
            || self.cannot_be_adopted(launch, at)
    }

    /// The master has forgotten the executor, and that is ending or has other settings.
    fn cannot_be_adopted(&self, launch: &Launch, at: u64) -> bool {
        self.was_forgotten(&launch.executor, launch.accepted_at)
            && (launch.met_other_settings || self.executor_was_ending(launch, at))
    }

    /// The master has allocated no resources for a new executor, so the agent cannot start one in place of the old.
    fn executor_was_ending(&self, launch: &Launch, at: u64) -> bool {
        let executor = &launch.executor;
        let since = launch.accepted_at.saturating_sub(LINGERS + self.cleanup);
        // A busy master can send a launch and its KILL long after the calls.
        let mut recent = self.launches.iter().filter(|other| {
            other.executor == *executor && other.arrived_at >= Some(since) && !other.started()
        });
        if recent.any(|other| self.was_killed_before_arrival(other)) {
            return true;
        }

        self.has_cause(since, at, |cause| match &cause.subject {
            Subject::ExecutorEnded(key) | Subject::ExecutorRetired(key) => key == executor,
            // An executor does not start if the launch that asks for it is killed.
            Subject::Kill(_, task) => self.launches.iter().any(|other| {
                other.executor == *executor && other.task == *task && !other.started()
            }),
            Subject::Evacuation(agent) => *agent == executor.agent,
            _ => false,
        })
    }

    fn was_killed_before_arrival(&self, launch: &Launch) -> bool {
        let is_its_kill = |cause: &Cause| matches!(&cause.subject, Subject::Kill(_, task) if *task == launch.task);
        launch
            .arrived_at
            .is_some_and(|arrived| self.has_cause(launch.accepted_at, arrived, is_its_kill))
    }

    /// Whether the master may find the launch invalid.
    fn may_be_refused(&self, launch: &Launch, status: &TaskStatus, at: u64) -> bool {
        if status.state() == TaskState::TaskError {
            let oversized = self.has_cause(launch.accepted_at, at, |cause| match cause.subject {
                Subject::Oversized(index) => self.launches[index].is_with(launch),
                _ => false,
            });
            let names_id = ["duplicate ID", "reuses the ID"]
                .iter()
                .any(|text| status.message().contains(text));
            return oversized || (names_id && self.id_may_be_in_use(launch, at));
        }
        let rescinds = |cause: &Cause| match cause.subject {
            Subject::Rescind(agent) => agent.is_none_or(|agent| agent == launch.executor.agent),
            _ => false,
        };
        // An offer can time out while a fault delays it, or the launch.
        let delays = [Subject::Masters, Subject::Scheduler(launch.scheduler)];
        let invalidates = |cause: &Cause| rescinds(cause) || delays.contains(&cause.subject);
        let unread = launch.accepted_at.saturating_sub(NEWS)..=at;
        status.reason() == Reason::InvalidOffers
            && (self.has_cause(launch.accepted_at, at, invalidates)
                || self.read_late(launch)
                || self.was_listed_again(launch.executor.agent, unread))
    }
}
