//! Messages that name in their body whom they speak for.

use crate::ids::{AgentId, Pid};
use crate::{IncomingMessage, Master};

impl Master {
    /// For whom `from` speaks without being it. Such a message is not to be handled.
    pub fn impersonated(&self, from: &Pid, message: &IncomingMessage) -> Option<String> {
        let agent = match message {
            IncomingMessage::Authenticate(message) => {
                let named: Pid = message.pid.parse().ok()?;
                return (named.address != from.address).then(|| named.to_string());
            }
            IncomingMessage::UpdateSlave(message) => &message.slave_id,
            IncomingMessage::StatusUpdate(message) => message.update.slave_id.as_ref()?,
            IncomingMessage::UpdateOperationStatus(message) => message.slave_id.as_ref()?,
            IncomingMessage::ExitedExecutor(message) => &message.slave_id,
            IncomingMessage::ExecutorToFramework(message) => &message.slave_id,
            // The handlers of the others look at the sender.
            _ => return None,
        };
        let id = AgentId::from(agent);
        (self.agent(&id)?.pid.address != from.address).then(|| format!("agent {id}"))
    }
}
