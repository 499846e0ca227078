//! ExitedExecutorMessage (upstream: src/master/master.cpp `exitedExecutor`).

use proto::mesos::internal as m;
use record::{info, warning, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, ExecutorId, FrameworkId};
use crate::master::Master;

impl Master {
    pub(crate) fn exited_executor(&mut self, message: m::ExitedExecutorMessage) {
        self.state.counters.messages_exited_executor += 1;
        let agent = AgentId::from(&message.slave_id);
        let framework = FrameworkId::from(&message.framework_id);
        let executor = ExecutorId::from(&message.executor_id);
        if !self.agent(&agent).is_some_and(|agent| agent.has_executor(&framework, &executor)) {
            warning!(
                self,
                [executor, framework, agent],
                "Ignoring unknown exited executor '{executor}' of framework {framework} on agent {}",
                self.agent_name(&agent)
            );
            return;
        }
        info!(
            self,
            [executor, framework, agent],
            "Executor '{executor}' of framework {framework} on agent {}: {}",
            self.agent_name(&agent),
            words::wait_status(message.status)
        );
        self.remove_executor(&agent, &framework, &executor);
        if self.framework(&framework).is_some_and(|framework| framework.connected()) {
            self.notify(&framework, FrameworkMessage::ExitedExecutor(message));
        }
    }
}
