//! A framework changed its info or its address (upstream: `Slave::updateFramework`).

use std::sync::Arc;

use proto::mesos::internal::UpdateFrameworkMessage;
use record::{info, warning};

use super::Agent;
use crate::ids::{FrameworkId, Pid};
use crate::state::{AgentState, FrameworkState};

impl Agent {
    pub(super) fn update_framework(&mut self, message: UpdateFrameworkMessage) {
        let id = FrameworkId::from(&message.framework_id);
        if self.state != AgentState::Running {
            let state = self.state.as_str();
            warning!(self, [id], "Dropping updateFramework message for {id} because the agent is in {state} state");
            self.metrics.invalid_framework_messages += 1;
            return;
        }
        let Some(framework) = self.framework_mut(&id) else {
            info!(self, [id], "Ignoring info update for framework {id} because it does not exist");
            return;
        };
        match framework.state {
            FrameworkState::Terminating => {
                warning!(self, [id], "Ignoring info update for framework {id} because it is terminating");
            }
            FrameworkState::Running => {
                if let Some(mut info) = message.framework_info {
                    // An update does not take the id away, nor what has been checkpointed so far.
                    info.id.get_or_insert_with(|| id.to_proto());
                    info.checkpoint = framework.info.checkpoint;
                    framework.info = Arc::new(info);
                }
                framework.pid = message.pid.as_deref().map(Pid::new).filter(|pid| !pid.is_empty());
                let checkpoint = framework.checkpoint();
                info!(self, [id], "Updating info for framework {id}");
                if checkpoint {
                    self.checkpoint_framework(&id);
                }
                // Those of the others are on their way: after a failover every framework brings such a message.
                for update in self.updates.resend(self.now, &id) {
                    self.forward(update);
                }
            }
        }
    }
}
