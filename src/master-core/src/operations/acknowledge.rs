//! ACKNOWLEDGE_OPERATION_STATUS (upstream: `Master::acknowledgeOperationStatus`).

use std::sync::Arc;

use proto::mesos::scheduler::call;
use record::warning;

use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::state::{Operation, is_final};

/// The number of acknowledged operations that are recognized in an agent's outdated report.
const REMEMBERED: usize = 1000;

impl Master {
    pub(crate) fn acknowledge_operation_status(&mut self, id: &FrameworkId, call: &call::AcknowledgeOperationStatus) {
        self.state.counters.messages_operation_status_update_acknowledgement += 1;
        let Some(operation) = self.acknowledged_operation(id, call) else {
            self.state.counters.invalid_operation_status_update_acknowledgements += 1;
            let operation = &call.operation_id.value;
            warning!(self, [id], "Dropping the acknowledgement of operation '{operation}' of framework {id}: it is not known");
            return;
        };
        let acknowledged = operation.statuses.iter().find(|status| {
            status.uuid.as_ref().is_some_and(|uuid| uuid.value == call.uuid)
        });
        let Some(status) = acknowledged else {
            // Upstream counts this one among those of tasks.
            self.state.counters.invalid_status_update_acknowledgements += 1;
            self.warn(format!("Dropping an acknowledgement of operation {}: its status is not known", operation.uuid));
            return;
        };
        self.state.counters.valid_operation_status_update_acknowledgements += 1;
        self.acknowledge_operation(&operation, proto::mesos::Uuid { value: call.uuid.clone() });
        if is_final(status.state()) {
            let acknowledged = &mut self.pending.acknowledged_operations;
            acknowledged.truncate(REMEMBERED - 1);
            acknowledged.push_front(operation.uuid);
            self.remove_operation(&operation.agent_id, &operation.uuid);
        }
    }

    /// The operation on a connected agent that the framework names by its own id.
    fn acknowledged_operation(&self, id: &FrameworkId, call: &call::AcknowledgeOperationStatus) -> Option<Arc<Operation>> {
        let agent = self.agent(&AgentId::from(call.slave_id.as_ref()?)).filter(|agent| agent.connected)?;
        self.state.operation(id, &call.operation_id.value, Some(&agent.id)).cloned()
    }
}
