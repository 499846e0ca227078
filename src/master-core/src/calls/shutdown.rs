//! SHUTDOWN of an executor (upstream: src/master/master.cpp `shutdown`).

use proto::mesos::internal as m;
use proto::mesos::scheduler::call;
use record::{info, warning};

use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;

impl Master {
    pub(crate) fn shutdown_executor(&mut self, id: &FrameworkId, call: &call::Shutdown) {
        let agent = AgentId::from(&call.slave_id);
        let is_remembered = self.launches.shut_down(&self.state, &agent, (id.clone(), (&call.executor_id).into()));
        let pid = self.agent(&agent).map(|agent| agent.pid.clone());
        if pid.is_none() && !is_remembered {
            warning!(
                self,
                [id, agent, call.executor_id, self.refusal("SHUTDOWN", "unknown agent")],
                "Unable to shutdown executor '{}' of framework {id} of unknown agent {agent}",
                call.executor_id.value
            );
            return;
        }
        info!(
            self,
            [id, agent, call.executor_id, self.accepted("SHUTDOWN")],
            "Processing SHUTDOWN call for executor '{}' of framework {} on agent {agent}",
            call.executor_id.value,
            self.framework_name(id)
        );
        let message = m::ShutdownExecutorMessage {
            executor_id: Some(call.executor_id.clone()),
            framework_id: Some(id.to_proto()),
        };
        if let Some(pid) = pid {
            self.send(&pid, message);
        }
    }
}
