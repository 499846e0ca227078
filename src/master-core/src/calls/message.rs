//! MESSAGE, to an executor and back (upstream: src/master/master.cpp `message`, `executorMessage`).

use proto::mesos::internal as m;
use proto::mesos::scheduler::call;
use record::{info, warning};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;

impl Master {
    pub(crate) fn message_to_executor(&mut self, id: &FrameworkId, call: call::Message) {
        self.state.counters.messages_framework_to_executor += 1;
        let agent_id = AgentId::from(&call.slave_id);
        let Some(pid) = self.agent(&agent_id).filter(|agent| agent.connected).map(|agent| agent.pid.clone()) else {
            self.state.counters.invalid_framework_to_executor_messages += 1;
            warning!(self, [id, agent_id], "Cannot send a message of framework {id} to agent {agent_id}: not connected");
            return;
        };
        info!(
            self,
            [id, agent_id, call.executor_id],
            "Processing MESSAGE call from framework {} to agent {}",
            self.framework_name(id),
            self.agent_name(&agent_id)
        );
        let message = m::FrameworkToExecutorMessage {
            slave_id: call.slave_id,
            framework_id: id.to_proto(),
            executor_id: call.executor_id,
            data: call.data,
        };
        self.send(&pid, message);
        self.state.counters.valid_framework_to_executor_messages += 1;
    }

    pub(crate) fn executor_message(&mut self, message: m::ExecutorToFrameworkMessage) {
        self.state.counters.messages_executor_to_framework += 1;
        let agent = AgentId::from(&message.slave_id);
        let id = FrameworkId::from(&message.framework_id);
        let connected = self.framework(&id).is_some_and(|framework| framework.connected());
        if self.agent(&agent).is_none() || !connected {
            self.state.counters.invalid_executor_to_framework_messages += 1;
            warning!(self, [agent, id], "Not forwarding a message from agent {agent} to framework {id}");
            return;
        }
        self.notify(&id, FrameworkMessage::Message(message));
        self.state.counters.valid_executor_to_framework_messages += 1;
    }
}
