//! An operator has the container of a task's executor destroyed, which ends all tasks of that executor. They belong to
//! one framework, so the permission to kill one of them covers the others.

use std::sync::Arc;

use proto::mesos::{self, DurationInfo, KillPolicy, internal as m};
use record::info;
use record::words::list;
use validation::destroy_executor::{DestroyExecutor, Target};

use super::Refusal;
use super::kill::Outcome;
use crate::master::Master;
use crate::state::{Task, is_terminal};

/// The conditions of a forced kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Force {
    /// Refuse if more tasks than this would end: the executor may have got another since the operator confirmed.
    pub max_tasks: Option<usize>,
}

/// A command task has an executor with its own ID.
fn executor_of(task: &Task) -> &str {
    task.executor_id().unwrap_or(task.id.as_str())
}

/// Nobody knows which tasks the executor will have when the agent returns, so a forced kill does not wait for that.
pub(super) fn absent_agent(task: &Task, agent_state: &str) -> Refusal {
    let text = format!(
        "The agent of task '{}' is {agent_state}, and a forced kill cannot wait for it. Nothing was changed.",
        task.id
    );
    (409, text)
}

impl Master {
    pub(super) fn force_kill(
        &mut self,
        task: &Arc<Task>,
        force: Force,
    ) -> Result<Outcome, Refusal> {
        let agent = self.agent(&task.agent_id).filter(|agent| agent.connected);
        let pid = agent
            .ok_or_else(|| absent_agent(task, "disconnected"))?
            .pid
            .clone();
        let (id, framework, executor) = (&task.id, &task.framework_id, executor_of(task));
        let ending = self.tasks_of_same_executor(task);
        let count = ending.len();
        if force.max_tasks.is_some_and(|most| count > most) {
            let text = format!(
                "The executor of task '{id}' has {count} tasks, more than were confirmed. Nothing was changed."
            );
            return Err((409, text));
        }
        info!(
            self,
            [framework, id, task.agent_id],
            "Telling agent {} to destroy executor '{executor}' of framework {} at an operator's request, which ends tasks [ {} ]",
            self.agent_name(&task.agent_id),
            self.framework_name(framework),
            list(ending.iter().map(|task| task.id.as_str()))
        );
        let target = Target {
            framework: framework.to_string(),
            executor: executor.to_owned(),
            task: id.to_string(),
        };
        self.send(&pid, DestroyExecutor(target));
        // The kill ends a task that has no executor yet.
        self.send_kill(
            task,
            Some(KillPolicy {
                grace_period: Some(DurationInfo { nanoseconds: 0 }),
            }),
        );
        // An agent of Apache Mesos drops the first message. It destroys the container when the shutdown times out.
        let shutdown = m::ShutdownExecutorMessage {
            executor_id: Some(mesos::ExecutorId {
                value: executor.to_owned(),
            }),
            framework_id: Some(framework.to_proto()),
        };
        self.send(&pid, shutdown);
        let others = match count.saturating_sub(1) {
            0 => String::new(),
            1 => ", with 1 other task of its executor".to_owned(),
            others => format!(", with {others} other tasks of its executor"),
        };
        Ok((
            202,
            format!("Task '{id}' is being killed by force{others}."),
        ))
    }

    /// Those that have not ended, including `task`.
    fn tasks_of_same_executor(&self, task: &Task) -> Vec<Arc<Task>> {
        let (Some(agent), Some(framework)) = (
            self.agent(&task.agent_id),
            self.framework(&task.framework_id),
        ) else {
            return Vec::new();
        };
        let ids = agent.tasks.get(&task.framework_id).into_iter().flatten();
        ids.filter_map(|id| framework.tasks.get(id))
            .filter(|other| !is_terminal(other.state) && executor_of(other) == executor_of(task))
            .cloned()
            .collect()
    }
}
