//! KILL (upstream: src/master/master.cpp `kill`).

use proto::mesos::internal as m;
use proto::mesos::scheduler::call;
use record::{info, warning};

use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;

impl Master {
    pub(crate) fn kill(&mut self, id: &FrameworkId, call: &call::Kill) {
        self.state.counters.messages_kill_task += 1;
        let task_id = TaskId::from(&call.task_id);
        info!(self, [id, task_id], "Processing KILL call for task '{task_id}' of framework {}", self.framework_name(id));
        let Some(task) = self.framework(id).and_then(|framework| framework.tasks.get(&task_id)).cloned() else {
            self.kill_unlisted(id, &task_id, call);
            let task = call::reconcile::Task { task_id: call.task_id.clone(), slave_id: call.slave_id.clone() };
            self.reconcile(id, &[task]);
            return;
        };
        if let Some(agent) = call.slave_id.as_ref().map(AgentId::from).filter(|agent| *agent != task.agent_id) {
            warning!(
                self,
                [id, task_id, agent, self.refusal("KILL", "wrong agent")],
                "Cannot kill task {task_id} of agent {agent} of framework {} because it belongs to different agent {}",
                self.framework_name(id),
                task.agent_id
            );
            return;
        }
        self.note_kill(&task, call.kill_policy);
        self.launches.kill(&self.state, &task, call.kill_policy);
        let Some(agent) = self.agent(&task.agent_id) else { return };
        if !agent.connected {
            warning!(
                self,
                [id, task_id, task.agent_id, self.accepted("KILL")],
                "Cannot kill task {task_id} of framework {} because the agent {} is disconnected. Kill will be retried if the agent reregisters",
                self.framework_name(id),
                self.agent_name(&task.agent_id)
            );
            return;
        }
        let pid = agent.pid.clone();
        info!(
            self,
            [id, task_id, task.agent_id, self.accepted("KILL")],
            "Telling agent {} to kill task {task_id} of framework {}",
            self.agent_name(&task.agent_id),
            self.framework_name(id)
        );
        let message = m::KillTaskMessage {
            framework_id: id.to_proto(),
            task_id: task_id.to_proto(),
            kill_policy: call.kill_policy,
        };
        self.send(&pid, message);
    }

    /// Remembers the call if the task is unreachable.
    fn kill_unlisted(&mut self, id: &FrameworkId, task_id: &TaskId, call: &call::Kill) {
        let task = self.state.unreachable_task(id, task_id);
        let Some(task) = task.filter(|task| call.slave_id.as_ref().is_none_or(|agent| agent.value == task.agent_id.as_str())) else {
            warning!(
                self,
                [id, task_id, self.refusal("KILL", "unknown task")],
                "Cannot kill task {task_id} of framework {} because it is unknown; performing reconciliation",
                self.framework_name(id)
            );
            return;
        };
        self.launches.kill(&self.state, task, call.kill_policy);
        let agent = task.agent_id.clone();
        warning!(
            self,
            [id, task_id, agent, self.accepted("KILL")],
            "Cannot kill task {task_id} of framework {} because the agent {agent} is unreachable. Kill will be retried if the agent reregisters",
            self.framework_name(id)
        );
    }
}
