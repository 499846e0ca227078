//! The invariant that nothing is harmed without a cause: unless a fault, a call or an operator action in
//! [`crate::causes`] justifies it, no task is killed, no valid launch is dropped, no agent becomes unreachable, and the
//! leader stays.

use agent_core::message::IncomingMessage;
use master_core::state::is_terminal;
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{SlaveId, TaskState, TaskStatus};

use crate::causes::{Cause, ExecutorKey, Subject};
use crate::checks::{Check, ensure};
use crate::test_worlds::Words;
use crate::world::{EPOCH, MILLISECOND, Node, SECOND, World};

const KILLED: &str = "no task is killed without a cause";
const DROPPED: &str = "no valid launch is dropped without a cause";

/// How long an executor that was told to end may still be listed: the shutdown grace period, and the agent's hooks.
const LINGERS: u64 = 15 * SECOND;

/// ZooKeeper's session timeout, the registry's recovery, and `--agent_reregister_timeout`.
const PROMPT_FAILOVER: u64 = 26 * SECOND;

/// One launch of one task.
pub struct Launch {
    scheduler: Node,
    task: String,
    /// The ID of the first task of its group, or else its own.
    group: String,
    executor: ExecutorKey,
    agent_id: SlaveId,
    accepted_at: u64,
    /// The framework had seen the end of every earlier task with this ID.
    id_was_free: bool,
    /// Whether the master asked for a new executor. Known once the launch has reached the agent.
    new_executor: Option<bool>,
    started: bool,
    ended: bool,
}

/// The index of a task's launch, which is part of its name and its command.
pub fn launch_of(name: &str) -> usize {
    Words::new(name).number("launch").expect("a launch number") as usize
}

impl World {
    /// Records the tasks of a `launch` step. Their launches get consecutive indexes.
    pub fn record_launches(
        &mut self,
        scheduler: Node,
        step: &Words,
        agent: usize,
        agent_id: &SlaveId,
    ) {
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
        for task in tasks {
            self.launches.push(Launch {
                scheduler,
                task,
                group: group.to_owned(),
                executor: executor.clone(),
                agent_id: agent_id.clone(),
                accepted_at: self.now,
                id_was_free,
                new_executor: None,
                started: false,
                ended: false,
            });
        }
    }

    /// Called for every message to an agent.
    pub fn record_arrival(&mut self, message: &IncomingMessage) {
        let (tasks, new_executor) = match message {
            IncomingMessage::RunTask(run) => (std::slice::from_ref(&run.task), run.launch_executor),
            IncomingMessage::RunTaskGroup(run) => (&run.task_group.tasks[..], run.launch_executor),
            _ => return,
        };
        for task in tasks {
            self.launches[launch_of(&task.name)].new_executor = new_executor;
        }
    }

    pub fn record_start(&mut self, launch: usize) {
        self.launches[launch].started = true;
    }

    /// Called when a task's process gets a signal, or ends with its container.
    pub fn check_kill(&mut self, launch: usize) {
        let launch = &self.launches[launch];
        if !self.may_end(launch, self.now) {
            let (task, agent) = (&launch.task, launch.executor.agent);
            let detail = format!("{task} of {} is killed on a{agent}", launch.scheduler);
            self.violate(KILLED, detail);
        }
    }

    /// Called for every status that a framework receives.
    pub fn check_status(&mut self, scheduler: Node, status: &TaskStatus) {
        let (state, source) = (status.state(), status.source());
        let is_answer = source == Source::Master && status.reason() == Reason::Reconciliation;
        if is_answer || !(is_terminal(state) || state == TaskState::TaskUnreachable) {
            return;
        }
        // The status may have been delayed. Its timestamp is rounded.
        let at = status.timestamp.map_or(self.now, |seconds| {
            ((seconds * SECOND as f64) as u64 + MILLISECOND / 100).saturating_sub(EPOCH)
        });
        let Some(index) = self.launches.iter().rposition(|launch| {
            (launch.scheduler, &launch.task) == (scheduler, &status.task_id.value)
                && launch.accepted_at <= at
                && status.slave_id.as_ref().is_none_or(|id| *id == launch.agent_id)
                // Two launches of one ID can wait together, and each is refused once.
                && !(state == TaskState::TaskError && launch.ended)
                && (source == Source::Master || launch.new_executor.is_some())
        }) else {
            return;
        };
        self.launches[index].ended |= is_terminal(state);
        let launch = &self.launches[index];
        // An executor reports what happened to a process, which `check_kill` has seen.
        let justified = (source == Source::Executor && launch.started)
            || self.may_end(launch, at)
            || ((source == Source::Master || !launch.started) && self.may_be_dropped(launch, at))
            || (source == Source::Master && self.may_be_refused(launch, status, at));
        if !justified {
            let invariant = if launch.started { KILLED } else { DROPPED };
            let (task, state, message) = (&launch.task, state.as_str_name(), status.message());
            let detail = format!("{task} of {scheduler} is {state}: {message}");
            self.violate(invariant, detail);
        }
    }

    /// Must hold once the cluster has settled: no launch has vanished without a status.
    pub fn launches_are_answered(&self) -> Check {
        let unanswered = |launch: &&Launch| launch.id_was_free && !launch.started && !launch.ended;
        let mut launches = self.launches.iter().filter(unanswered);
        launches.try_for_each(|launch| {
            let justified = self.may_end(launch, self.now)
                || self.may_be_dropped(launch, self.now)
                || self.missed_teardown(launch)
                // A refusal names only the task ID, and is attributed to the latest launch with it.
                || self.namesakes(launch).any(|other| {
                    other.accepted_at > launch.accepted_at && other.started && other.ended
                });
            ensure(justified, DROPPED, || {
                format!("{} of {} got no status", launch.task, launch.scheduler)
            })
        })
    }

    /// The scheduler was behind with its events, and had not read yet that its framework was torn down.
    fn missed_teardown(&self, launch: &Launch) -> bool {
        let teardown = Subject::Teardown(launch.executor.framework.clone());
        self.read_late(launch)
            && self.has_cause(0, launch.accepted_at, |cause| cause.subject == teardown)
    }

    fn read_late(&self, launch: &Launch) -> bool {
        let (at, late) = (launch.accepted_at, Subject::LateReader(launch.scheduler));
        self.has_cause(at, at, |cause| cause.subject == late)
    }

    /// Called when a master steps down.
    pub fn check_demotion(&mut self, master: Node, reason: &str) {
        let on_masters = |cause: &Cause| cause.subject == Subject::Masters;
        if !self.has_cause(self.now, self.now, on_masters) {
            let detail = format!("{master} steps down: {reason}");
            self.violate("the leader stays unless a master has a fault", detail);
        }
    }

    /// Called when the leader asks the registry to mark an agent as unreachable.
    pub fn check_unreachable(&mut self, id: &str) {
        let owner = self.agents.iter().position(|host| {
            let own = host.core.as_ref().and_then(|core| core.snapshot().slave_id);
            own.is_some_and(|own| own.as_str() == id)
        });
        if let Some(agent) = owner.filter(|_| self.may_still_back_off(id)) {
            self.record_fault(Node::Agent(agent), 0);
        }
        let state = self.leader_state();
        let is_recovered = state.is_ok_and(|state| state.recovered_agents.contains_key(id));
        let justified = match owner {
            // A new leader refuses the agent of a machine that was taken down before it reregistered.
            Some(agent)
                if is_recovered
                    && self.has_cause(
                        self.now.saturating_sub(PROMPT_FAILOVER),
                        self.now,
                        |cause| cause.subject == Subject::Evacuation(agent),
                    ) =>
            {
                true
            }
            Some(agent) => self.has_cause(self.now, self.now, |cause| {
                [Subject::Agent(agent), Subject::Evacuation(agent)].contains(&cause.subject)
            }),
            // The agent is down, or it never got this ID, or has given it up.
            None => self.has_cause(0, self.now, |cause| {
                matches!(
                    cause.subject,
                    Subject::Masters | Subject::Agent(_) | Subject::Evacuation(_)
                )
            }),
        };
        if !justified {
            let invariant = "no agent becomes unreachable without a cause";
            self.violate(invariant, format!("agent {id}"));
        }
    }

    /// While masters cannot recover the registry, an agent's backoff can outgrow the simulator's short
    /// `--agent_reregister_timeout`. One prompt failover is not enough for that.
    fn may_still_back_off(&self, id: &str) -> bool {
        let state = self.leader_state();
        state.is_ok_and(|state| state.recovered_agents.contains_key(id))
            && self.has_cause(self.now, self.now, |cause| {
                cause.subject == Subject::Masters
                    && self.now - cause.from > PROMPT_FAILOVER + cause.delayed
            })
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
            Subject::Teardown(framework) => *framework == executor.framework,
            Subject::ExecutorEnded(key) => key == executor,
            Subject::Evacuation(agent) => *agent == executor.agent,
            _ => false,
        });
        decided
            || self.has_cause(at, at, |cause| match cause.subject {
                // If an agent returns with a task whose ID was used again, either copy may be killed.
                Subject::Agent(agent) => self
                    .namesakes(launch)
                    .any(|other| other.executor.agent == agent),
                Subject::Scheduler(node) => {
                    node == launch.scheduler && at - cause.from >= self.failover_timeout(node)
                }
                _ => false,
            })
    }

    fn failover_timeout(&self, node: Node) -> u64 {
        let framework = self.frameworks.iter().find(|known| known.node == node);
        framework.map_or(0, |known| known.info.failover_timeout() as u64 * SECOND)
    }

    /// Whether the launch may fail before its task has started.
    fn may_be_dropped(&self, launch: &Launch, at: u64) -> bool {
        let on_its_way = [
            Subject::Masters,
            Subject::Agent(launch.executor.agent),
            Subject::Scheduler(launch.scheduler),
        ];
        self.has_cause(launch.accepted_at, at, |cause| {
            on_its_way.contains(&cause.subject)
        }) || (launch.new_executor == Some(false) && self.executor_was_ending(launch, at))
    }

    /// The master has allocated no resources for a new executor, so the agent cannot start one in place of the old.
    fn executor_was_ending(&self, launch: &Launch, at: u64) -> bool {
        let executor = &launch.executor;
        let since = launch.accepted_at.saturating_sub(LINGERS + self.cleanup);
        self.has_cause(since, at, |cause| match &cause.subject {
            Subject::ExecutorEnded(key) | Subject::ExecutorRetired(key) => key == executor,
            // An executor is shut down if all its tasks are killed before it gets one.
            Subject::Kill(_, task) => self
                .launches
                .iter()
                .any(|other| other.executor == *executor && other.task == *task && !other.started),
            Subject::Evacuation(agent) => *agent == executor.agent,
            _ => false,
        })
    }

    /// Whether the master may find the launch invalid.
    fn may_be_refused(&self, launch: &Launch, status: &TaskStatus, at: u64) -> bool {
        // The model's hooks ask for too many resources, and outlast offers.
        let hooks = self.cluster.number("hooks").is_some_and(|count| count > 0);
        if status.state() == TaskState::TaskError {
            // The ID of a task that was lost with its agent can stay in use.
            let holds_id = |other: &Launch| {
                let agent = other.executor.agent;
                let losses = [Subject::Agent(agent), Subject::Evacuation(agent)];
                other.accepted_at < launch.accepted_at
                    && self.has_cause(other.accepted_at, at, |cause| {
                        losses.contains(&cause.subject)
                    })
            };
            let mut namesakes = self.namesakes(launch);
            return hooks || namesakes.any(|other| !other.id_was_free || holds_id(other));
        }
        let rescinds = |cause: &Cause| match cause.subject {
            Subject::Rescind(agent) => agent.is_none_or(|agent| agent == launch.executor.agent),
            _ => false,
        };
        status.reason() == Reason::InvalidOffers
            && (hooks || self.has_cause(launch.accepted_at, at, rescinds) || self.read_late(launch))
    }
}
