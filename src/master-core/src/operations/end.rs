//! Operations whose agent or framework is gone.

use proto::mesos::{OperationState, OperationStatus};

use crate::frameworks::FrameworkMessage;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::{Agent, AgentCapabilities, AgentCapability, Operation, is_final};

impl Master {
    /// Tells frameworks over HTTP what became of the operations that they follow (upstream:
    /// `Master::sendBulkOperationFeedback`).
    pub(crate) fn give_up_operations(&mut self, agent: &Agent, state: OperationState, message: &str) {
        for operation in agent.operations.values() {
            self.count_operation(operation, state);
        }
        for operation in agent.operations.values().chain(&agent.absent_operations).filter(|operation| operation.wants_feedback()) {
            let Some(framework) = &operation.framework_id else { continue };
            if self.framework(framework).is_none_or(|framework| framework.http().is_none()) {
                continue;
            }
            let status = OperationStatus {
                operation_id: operation.info.id.clone(),
                state: state as i32,
                message: Some(message.to_owned()),
                slave_id: Some(agent.id.to_proto()),
                resource_provider_id: resources::resource_provider(&operation.info).cloned(),
                ..OperationStatus::default()
            };
            self.notify(framework, FrameworkMessage::OperationStatus(Box::new(status)));
        }
    }

    /// An agent that was replaced by an older one knows nothing of statuses that nobody acknowledged.
    pub(crate) fn end_feedback(&mut self, agent: &Agent, now: &AgentCapabilities) {
        let feedback = AgentCapability::AgentOperationFeedback;
        if now.has(feedback) || !agent.capabilities.has(feedback) {
            return;
        }
        let own = |operation: &Operation| resources::resource_provider(&operation.info).is_none();
        for operation in agent.operations.values().filter(|operation| own(operation) && operation.info.id.is_some()) {
            if is_final(operation.latest.state()) {
                self.remove_operation(&agent.id, &operation.uuid);
            }
        }
    }

    pub(super) fn count_operation(&mut self, operation: &Operation, state: OperationState) {
        let key = (operation.info.r#type() as i32, state as i32);
        *self.state.counters.operations_over.entry(key).or_insert(0) += 1;
    }

    /// Statuses that a removed framework did not acknowledge are acknowledged in its place.
    pub(crate) fn adopt_operations(&mut self, framework: &FrameworkId) {
        let agents: Vec<_> = self.state.agents.values().cloned().collect();
        for agent in agents {
            for operation in agent.operations.values() {
                if operation.framework_id.as_ref() != Some(framework) {
                    continue;
                }
                self.hold_without_framework(operation);
                if let Some(uuid) = operation.latest.uuid.clone() {
                    self.acknowledge_operation(operation, uuid);
                }
                if is_final(operation.latest.state()) {
                    self.remove_operation(&agent.id, &operation.uuid);
                }
            }
        }
    }
}
