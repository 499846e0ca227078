//! ACKNOWLEDGE: the framework has seen a status (upstream: src/master/master.cpp `acknowledge`).

use proto::mesos::internal as m;
use proto::mesos::scheduler::call;
use record::{info, words};

use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::is_terminal;

impl Master {
    pub(crate) fn acknowledge(&mut self, id: &FrameworkId, call: call::Acknowledge) {
        self.state.counters.messages_status_update_acknowledgement += 1;
        let agent_id = AgentId::from(&call.slave_id);
        let task_id = TaskId::from(&call.task_id);
        let Some(agent) = self.agent(&agent_id).filter(|agent| agent.connected) else {
            self.invalid_acknowledgement(format!("agent {agent_id} is not registered or disconnected"));
            return;
        };
        let (pid, known) = (agent.pid.clone(), agent.has_task(id, &task_id));
        info!(
            self,
            [id, agent_id, task_id],
            "Processing ACKNOWLEDGE call for status {} for task {task_id} of framework {} on agent {agent_id}",
            words::uuid(&call.uuid),
            self.framework_name(id)
        );
        let task = self.framework(id).and_then(|framework| framework.tasks.get(&task_id)).filter(|_| known).cloned();
        if let Some(task) = task {
            let Some(state) = task.status_update_state() else {
                self.invalid_acknowledgement(format!("no update of task {task_id} was sent by this master"));
                return;
            };
            if self.framework(id).is_some_and(|framework| framework.unacknowledged.contains(&task_id))
                && task.status_update_uuid() == Some(&call.uuid)
                && let Some(framework) = self.framework_mut(id)
            {
                framework.unacknowledged.remove(&task_id);
            }
            if is_terminal(state) && task.status_update_uuid() == Some(&call.uuid) {
                self.remove_task(id, &task_id, false);
                self.check_drained(&agent_id);
            }
        }
        let message = m::StatusUpdateAcknowledgementMessage {
            slave_id: call.slave_id,
            framework_id: id.to_proto(),
            task_id: call.task_id,
            uuid: call.uuid,
        };
        self.send(&pid, message);
        self.state.counters.valid_status_update_acknowledgements += 1;
    }

    pub(super) fn invalid_acknowledgement(&mut self, why: String) {
        self.state.counters.invalid_status_update_acknowledgements += 1;
        self.warn(format!("Ignoring status update acknowledgement: {why}"));
    }
}
