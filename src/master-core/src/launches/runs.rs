//! The runs of custom and default executors.
//!
//! A report can be older than a run. If the master then forgot the executor, it would offer its resources, and its next
//! launch would ask for a new one. Agents of Apache Mesos then shut down the first with its tasks.

use std::collections::BTreeSet;

use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::Reason;
use proto::mesos::{TaskInfo, TaskState, TaskStatus};

use super::{Decision, ExecutorKey, Generation, Launches, Report, TaskKey, is_launching, listed};
use crate::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use crate::state::{Agent, State, Task, is_terminal};

/// The latest run with one executor ID.
#[derive(Debug)]
pub(super) struct Run {
    generation: Generation,
    state: RunState,
    /// The master has accepted a SHUTDOWN of this run.
    pub(super) must_end: bool,
}

#[derive(Debug)]
enum RunState {
    /// No task of the launch that starts it has a status.
    Starting {
        tasks: Vec<TaskId>,
        /// The agent's last report lacked the executor.
        unreported: bool,
    },
    /// The agent will report its exit.
    Running { since: Generation },
    /// It is not listed, because its agent is disconnected or unreachable.
    Away {
        /// The agent can return with a report that is older than the run, so a SHUTDOWN must outlast that report.
        was_starting: bool,
    },
}

impl Run {
    /// A listed executor without an entry is in this state.
    const REPORTED: Self = Self {
        generation: Generation::REPORTED,
        state: RunState::Running {
            since: Generation::REPORTED,
        },
        must_end: false,
    };

    pub(super) fn is_away(&self) -> bool {
        matches!(self.state, RunState::Away { .. })
    }

    /// Takes a report that lacks this run, and returns whether the run may be newer than it.
    /// `is_in_flight` says whether a task's launch may still be on its way.
    fn survives(&mut self, report: &Report<'_>, is_in_flight: impl Fn(&TaskId) -> bool) -> bool {
        match &mut self.state {
            RunState::Starting { tasks, unreported } => {
                *unreported = true;
                tasks.retain(is_in_flight);
                !tasks.is_empty()
            }
            RunState::Running { since } => *since > report.arrived,
            RunState::Away { .. } => false,
        }
    }
}

fn is_refusal(status: &TaskStatus) -> bool {
    matches!(status.state(), TaskState::TaskDropped | TaskState::TaskLost)
        || matches!(
            status.reason(),
            Reason::TaskUnauthorized | Reason::TaskGroupUnauthorized
        )
}

impl Launches {
    /// The launch of these tasks starts a new run. Call it before they are listed.
    pub(crate) fn start_run(&mut self, agent: &AgentId, executor: ExecutorKey, tasks: &[TaskInfo]) {
        let tasks = tasks.iter().map(|task| (&task.task_id).into()).collect();
        let run = Run {
            generation: self.next_generation(),
            state: RunState::Starting {
                tasks,
                unreported: false,
            },
            must_end: false,
        };
        self.agent_mut(agent).executors.insert(executor, run);
    }

    fn run_mut(&mut self, agent: &AgentId, executor: &ExecutorKey) -> Option<&mut Run> {
        self.agents.get_mut(agent)?.executors.get_mut(executor)
    }

    fn listed_run(&mut self, agent: &AgentId, executor: ExecutorKey) -> &mut Run {
        self.agent_mut(agent)
            .executors
            .entry(executor)
            .or_insert(Run::REPORTED)
    }

    /// Returns whether there is such a run.
    pub(super) fn shut_down_run(
        &mut self,
        state: &State,
        agent: &AgentId,
        executor: &ExecutorKey,
    ) -> bool {
        let is_listed = state
            .agents
            .get(agent)
            .is_some_and(|agent| agent.has_executor(&executor.0, &executor.1));
        let run = if is_listed {
            Some(self.listed_run(agent, executor.clone()))
        } else {
            self.run_mut(agent, executor)
        };
        let Some(run) = run else { return false };
        run.must_end = true;
        true
    }

    /// The master is about to unlist an executor that may still run.
    pub(crate) fn give_up_run(&mut self, agent: &AgentId, executor: ExecutorKey) {
        let run = self.listed_run(agent, executor);
        let was_starting = matches!(run.state, RunState::Starting { .. });
        run.state = RunState::Away { was_starting };
    }

    /// Unless it was given up, the run has ended.
    pub(crate) fn executor_unlisted(&mut self, agent: &AgentId, executor: &ExecutorKey) {
        if self
            .run_mut(agent, executor)
            .is_some_and(|run| !run.is_away())
        {
            self.agent_mut(agent).executors.remove(executor);
        }
        self.remove_if_empty(agent);
    }

    /// Takes an update of a listed task. Only the launch that starts a run decides whether it exists.
    pub(super) fn update_run(&mut self, task: &Task, status: &TaskStatus) -> Option<Decision> {
        let executor = task.executor_id().filter(|_| !is_terminal(task.state))?;
        let key = (task.framework_id.clone(), ExecutorId::from(executor));
        let since = self.next_generation();
        let run = self.run_mut(&task.agent_id, &key)?;
        let RunState::Starting { tasks, unreported } = &run.state else {
            return None;
        };
        if task.generation < run.generation || !tasks.contains(&task.id) {
            return None;
        }
        if *unreported && is_refusal(status) {
            return Some(Decision::RemoveUnstartedExecutor(key));
        }
        let missed_shutdown = *unreported && run.must_end;
        run.state = RunState::Running { since };
        missed_shutdown.then_some(Decision::RepeatShutdown(key))
    }

    /// Takes an update of a live stray task. It can be the first sign of a run that started after the agent's report.
    pub(super) fn shut_down_late_run(
        &self,
        agent: &AgentId,
        framework: &FrameworkId,
        update: &StatusUpdate,
    ) -> Option<Decision> {
        let executor = update
            .executor_id
            .as_ref()
            .or(update.status.executor_id.as_ref())?;
        let key = (framework.clone(), ExecutorId::from(executor));
        let run = self.agents.get(agent)?.executors.get(&key)?;
        (run.is_away() && run.must_end).then_some(Decision::RepeatShutdown(key))
    }

    /// Compares the listed executors with a report, whose tasks with a status are `started_tasks`.
    pub(super) fn reconcile_runs(
        &mut self,
        state: &State,
        report: &Report<'_>,
        started_tasks: &BTreeSet<TaskKey>,
    ) -> Vec<Decision> {
        let agent = report.agent;
        let reported: BTreeSet<_> = report.executors().map(|(key, _)| key).collect();
        let mut decisions = Vec::new();
        for (framework, executors) in &agent.executors {
            // A reported task that has started belongs to an earlier run of the executor.
            let is_in_flight = |task: &TaskId| {
                let key = (framework.clone(), task.clone());
                !started_tasks.contains(&key)
                    && listed(state, &agent.id, &key).is_some_and(is_launching)
            };
            for executor in executors.keys() {
                let key = (framework.clone(), executor.clone());
                let run = self.run_mut(&agent.id, &key);
                if !reported.contains(&key) {
                    if !(report.launches_may_arrive
                        && run.is_some_and(|run| run.survives(report, is_in_flight)))
                    {
                        decisions.push(Decision::RemoveUnreportedExecutor(key));
                    }
                } else if let Some(run) = run {
                    // It stays in this state, because the agent may have reported an earlier run.
                    if let RunState::Starting { unreported, .. } = &mut run.state {
                        *unreported = false;
                    }
                    if run.must_end {
                        decisions.push(Decision::RepeatShutdown(key));
                    }
                }
            }
        }
        decisions
    }

    /// Lists the other executors of a report again, and shuts down those that the master had given up.
    pub(super) fn find_unlisted_runs(
        &mut self,
        state: &State,
        report: &Report<'_>,
    ) -> Vec<Decision> {
        let mut decisions = Vec::new();
        let mut returned = BTreeSet::new();
        for (key, info) in report.executors() {
            let Some(framework) = state.frameworks.get(&key.0) else {
                continue;
            };
            if report.agent.has_executor(&key.0, &key.1) {
                continue;
            }
            decisions.push(Decision::ListExecutor(
                key.0.clone(),
                Box::new(info.clone()),
            ));
            let run = self.run_mut(&report.agent.id, &key);
            let is_given_up =
                run.is_some_and(|run| run.is_away()) || !self.completes_recovery(report);
            if !report.was_connected && !framework.info.checkpoint() && is_given_up {
                decisions.push(Decision::ShutDownStray(key.clone()));
            }
            returned.insert(key);
        }
        let has_returned = |framework: &FrameworkId, id: &ExecutorId| {
            returned.contains(&(framework.clone(), id.clone()))
        };
        decisions.extend(self.resume_runs(report.agent, has_returned));
        decisions
    }

    /// An agent is back. No run can have started while it was away, so it has those that were given up, or none.
    pub(super) fn resume_runs(
        &mut self,
        agent: &Agent,
        has_returned: impl Fn(&FrameworkId, &ExecutorId) -> bool,
    ) -> Vec<Decision> {
        let mut decisions = Vec::new();
        let Some(record) = self.agents.get_mut(&agent.id) else {
            return decisions;
        };
        record.executors.retain(|key, run| {
            let RunState::Away { was_starting } = run.state else {
                return true;
            };
            if !has_returned(&key.0, &key.1) {
                return run.must_end && was_starting;
            }
            run.state = RunState::Running {
                since: Generation::REPORTED,
            };
            if run.must_end {
                decisions.push(Decision::RepeatShutdown(key.clone()));
            }
            run.must_end
        });
        decisions
    }
}
