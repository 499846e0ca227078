//! An exit message that arrives before the first status of an executor's run.
//!
//! Usually the executor has failed to start. But the message names no run, and an older agent can
//! repeat that of an earlier one. The master cannot ask an agent about an executor, so it unlists
//! the run, and lists it again if its tasks outlive the message.

use std::sync::Arc;

use proto::mesos::ExecutorInfo;

use super::{Decision, ExecutorKey, Generation, Launches, TaskKey, is_launching, listed};
use crate::ids::{AgentId, ExecutorId};
use crate::state::{Agent, State, Task, is_terminal};

/// One run of an executor on an agent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    pub(crate) agent: AgentId,
    executor: ExecutorKey,
    generation: Generation,
}

/// A run whose exit is in doubt.
#[derive(Debug)]
pub(crate) struct EarlyExit {
    run: RunId,
    info: Arc<ExecutorInfo>,
    is_listed_again: bool,
}

fn live_tasks<'a>(state: &'a State, agent: &Agent, run: &RunId) -> Vec<&'a Task> {
    let (framework, executor) = &run.executor;
    let ids = agent.tasks.get(framework).into_iter().flatten();

    ids.filter_map(|id| listed(state, &agent.id, &(framework.clone(), id.clone())))
        .filter(|task| task.generation >= run.generation && !is_terminal(task.state))
        .filter(|task| task.executor_id().map(ExecutorId::from).as_ref() == Some(executor))
        .collect()
}

impl Launches {
    /// Call it for an exit message, before the executor is unlisted.
    pub(crate) fn early_exit(&self, agent: &Agent, executor: ExecutorKey) -> Option<EarlyExit> {
        let info = agent.executors.get(&executor.0)?.get(&executor.1)?;
        let generation = self.starting_run(&agent.id, &executor)?;

        Some(EarlyExit {
            run: RunId {
                agent: agent.id.clone(),
                executor,
                generation,
            },
            info: info.clone(),
            is_listed_again: false,
        })
    }

    /// The caller must review the returned run for as long as its exit is in doubt.
    pub(crate) fn doubt_exit(&mut self, exit: EarlyExit) -> RunId {
        let run = exit.run.clone();
        self.early_exits
            .insert((run.agent.clone(), run.executor.clone()), exit);
        run
    }

    pub(crate) fn doubts_exit(&self, run: &RunId) -> bool {
        self.early_exits
            .get(&(run.agent.clone(), run.executor.clone()))
            .is_some_and(|exit| exit.run == *run)
    }

    /// A report, a new run or another exit has settled whether the executor exists.
    pub(super) fn end_doubt(&mut self, agent: &AgentId, executor: &ExecutorKey) {
        self.early_exits.remove(&(agent.clone(), executor.clone()));
    }

    /// Call it after a task's update. A run that was listed again may be dead, so it must not stay
    /// listed after its last task: the agent would drop a relaunch.
    pub(crate) fn review_relisted_run(
        &mut self,
        state: &State,
        agent: &AgentId,
        task: TaskKey,
    ) -> Option<Decision> {
        let executor = listed(state, agent, &task)?.executor_id()?.into();
        let exit = self.early_exits.get(&(agent.clone(), (task.0, executor)))?;
        let run = exit.is_listed_again.then(|| exit.run.clone())?;

        self.review_exit(state, &run)
    }

    /// Lists the run while it has a task that has started.
    pub(crate) fn review_exit(&mut self, state: &State, run: &RunId) -> Option<Decision> {
        if !self.doubts_exit(run) {
            return None;
        }

        let key = (run.agent.clone(), run.executor.clone());
        let mut exit = self.early_exits.remove(&key)?;
        let agent = state.agents.get(&run.agent)?;
        let tasks = live_tasks(state, agent, run);
        let has_started_task = tasks.iter().any(|task| !is_launching(task));

        // The exit may have been true, and the terminal updates only late. No second message would
        // follow then, and the agent would drop every launch for the listed executor.
        if exit.is_listed_again && !has_started_task {
            return Some(Decision::RemoveUnstartedExecutor(run.executor.clone()));
        }
        if tasks.is_empty() {
            return None;
        }

        let mut decision = None;
        if has_started_task && agent.connected && !exit.is_listed_again {
            let info = Box::new((*exit.info).clone());
            decision = Some(Decision::ListExecutor(run.executor.0.clone(), info));
            exit.is_listed_again = true;
        }
        self.early_exits.insert(key, exit);
        decision
    }
}
