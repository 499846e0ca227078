//! An operator kills one task. The agent gets the same message as for a framework's KILL, so the framework sees an
//! ordinary TASK_KILLED. Apache Mesos has no such call.

use std::sync::Arc;

use proto::mesos::{KillPolicy, internal as m};
use record::info;

use super::force_kill::{Force, absent_agent};
use super::permit::Permit;
use super::{Refusal, bad};
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::{Framework, Task, is_terminal};

/// Which task to kill, and how.
#[derive(Clone, Debug, PartialEq)]
pub struct KillTask {
    pub framework: FrameworkId,
    pub task: TaskId,
    /// Only the task on this agent: a framework may reuse an ID.
    pub agent: Option<AgentId>,
    /// Overrides the task's own policy.
    pub policy: Option<KillPolicy>,
    /// Destroy the container of its executor.
    pub force: Option<Force>,
}

impl KillTask {
    fn means(&self, task: &Task) -> bool {
        task.id == self.task && self.agent.as_ref().is_none_or(|id| *id == task.agent_id)
    }
}

/// Status and text of the response.
pub(super) type Outcome = (u16, String);

fn deferred(task: &Task, agent_state: &str) -> Outcome {
    let text = format!(
        "The agent of task '{}' is {agent_state}. The task is killed when the agent returns, unless the leading master changes first.",
        task.id
    );
    (202, text)
}

impl Master {
    /// The framework of that ID, also if it has completed.
    pub(super) fn remembered_framework(&self, id: &FrameworkId) -> Option<&Arc<Framework>> {
        let state = &self.state;
        state
            .frameworks
            .get(id)
            .or_else(|| state.completed_frameworks.get(id))
    }

    pub(super) fn kill_for_operator(
        &mut self,
        call: &KillTask,
        permit: Permit,
    ) -> Result<Outcome, Refusal> {
        let framework = self.remembered_framework(&call.framework).cloned();
        let framework = framework.ok_or_else(|| bad("No framework found with specified ID"))?;
        permit.check()?;
        let live = framework
            .tasks
            .get(&call.task)
            .filter(|task| call.means(task));
        if let Some(task) = live.filter(|task| !is_terminal(task.state)) {
            if let Some(force) = call.force {
                return self.force_kill(task, force);
            }
            return Ok(self.send_kill(task, call.policy));
        }
        let unreachable = framework.unreachable_tasks.get(&call.task);
        let unreachable = unreachable.filter(|task| call.means(task));
        if let Some(task) =
            unreachable.filter(|task| self.state.unreachable_agents.contains_key(&task.agent_id))
        {
            if call.force.is_some() {
                return Err(absent_agent(task, "unreachable"));
            }
            self.launches.kill(&self.state, task, call.policy);
            return Ok(deferred(task, "unreachable"));
        }
        let completed = || {
            framework
                .completed_tasks
                .iter()
                .filter(|task| call.means(task))
                .last()
        };
        let ended = live.or(unreachable).or_else(completed);
        let ended = ended.ok_or_else(|| bad("No task found with specified ID"))?;
        Ok((
            200,
            format!(
                "Task '{}' has already ended as {}.",
                ended.id,
                ended.state.as_str_name()
            ),
        ))
    }

    pub(super) fn send_kill(&mut self, task: &Task, kill_policy: Option<KillPolicy>) -> Outcome {
        self.note_kill(task, kill_policy);
        let (id, framework) = (&task.id, &task.framework_id);
        self.launches.kill(&self.state, task, kill_policy);
        let agent = self
            .agent(&task.agent_id)
            .map(|agent| (agent.pid.clone(), agent.connected));
        let Some((pid, true)) = agent else {
            return deferred(task, "disconnected");
        };
        info!(
            self,
            [framework, id, task.agent_id],
            "Telling agent {} to kill task {id} of framework {} at an operator's request",
            self.agent_name(&task.agent_id),
            self.framework_name(framework)
        );
        let message = m::KillTaskMessage {
            framework_id: framework.to_proto(),
            task_id: id.to_proto(),
            kill_policy,
        };
        self.send(&pid, message);
        (202, format!("Task '{id}' is being killed."))
    }
}
