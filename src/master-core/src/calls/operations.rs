//! Operations that are not performed: a framework that asked for feedback is told why, others find out from their
//! next offers (upstream: `Master::drop`).

use proto::mesos::offer::Operation;
use proto::mesos::{OperationState, OperationStatus};
use record::warning;
use resources::resource_provider;

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::state::AgentCapability;

impl Master {
    /// Whether the operation may have the feedback that it asks for; otherwise it is dropped.
    pub(super) fn may_have_feedback(&mut self, id: &FrameworkId, agent: &AgentId, operation: &Operation) -> bool {
        if operation.id.is_none() {
            return true;
        }
        let name = operation.r#type().as_str_name();
        if self.framework(id).is_none_or(|framework| framework.http().is_none()) {
            let text = "The 'id' field was set in an offer operation, but operation feedback is not supported \
                        for the SchedulerDriver API; please use the HTTP scheduler API for this feature";
            warning!(self, [id, self.refusal(name, text)], "Dropping {name} operation from framework {}: {text}", self.framework_name(id));
            self.notify(id, FrameworkMessage::Error(text.into()));
            return false;
        }
        let Some(entry) = self.agent(agent) else { return false };
        let lacks = if !entry.capabilities.has(AgentCapability::ResourceProvider) {
            format!("Operation requested feedback, but agent {agent} does not have the required RESOURCE_PROVIDER capability")
        } else if resource_provider(operation).is_none() && !entry.capabilities.has(AgentCapability::AgentOperationFeedback) {
            format!(
                "Operation on agent default resources requested feedback, but agent {agent} does not have the \
                 required AGENT_OPERATION_FEEDBACK and RESOURCE_PROVIDER capabilities"
            )
        } else {
            return true;
        };
        self.drop_operation(id, operation, &lacks);
        false
    }

    /// OPERATION_ERROR for those who asked for feedback, a log line in any case.
    pub(crate) fn drop_operation(&mut self, id: &FrameworkId, operation: &Operation, text: &str) {
        let name = operation.r#type().as_str_name();
        warning!(self, [id, self.refusal(name, text)], "Dropping {name} operation from framework {}: {text}", self.framework_name(id));
        self.note_rejection(id, name, name, text);
        let ended = (operation.r#type() as i32, OperationState::OperationError as i32);
        *self.state.counters.operations_over.entry(ended).or_insert(0) += 1;
        let http = self.framework(id).is_some_and(|framework| framework.http().is_some());
        if operation.id.is_none() || !http {
            return;
        }
        let status = OperationStatus {
            operation_id: operation.id.clone(),
            state: OperationState::OperationError as i32,
            message: Some(text.to_owned()),
            ..OperationStatus::default()
        };
        self.notify(id, FrameworkMessage::OperationStatus(Box::new(status)));
    }
}
