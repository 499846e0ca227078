//! UpdateOperationStatusMessage: an agent says how an operation goes (upstream: `Master::updateOperationStatus`,
//! `Master::updateOperation`).

use std::sync::Arc;

use proto::mesos::{OperationState, internal as m};
use record::{Field, info, warning, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, OperationUuid};
use crate::master::Master;
use crate::state::{Operation, is_final};
use crate::time::WallTime;

/// How many statuses are kept per operation: far more than there are states.
const MAX_STATUSES: usize = 64;

/// How long after an agent came statuses wait for frameworks that are not there yet: 10 minutes, in nanoseconds.
const RETURN_OF_FRAMEWORKS: i64 = 600_000_000_000;

impl Master {
    pub(crate) fn update_operation_status(&mut self, message: &m::UpdateOperationStatusMessage) {
        self.state.counters.messages_operation_status_update += 1;
        let Some(agent) = message.slave_id.as_ref().map(AgentId::from) else {
            self.state.counters.invalid_operation_status_updates += 1;
            self.warn("Dropping an operation status update without agent".into());
            return;
        };
        if self.agent(&agent).is_none() {
            self.state.counters.invalid_operation_status_updates += 1;
            warning!(self, [agent], "Dropping an operation status update of agent {agent}, which is not registered");
            return;
        }
        let uuid = message.operation_uuid.as_ref().and_then(OperationUuid::from_proto);
        match uuid.and_then(|uuid| self.record_operation_status(&agent, &uuid, message)) {
            Some(operation) => {
                self.state.counters.valid_operation_status_updates += 1;
                self.tell_operation_status(&operation, message);
            }
            // Answers to reconciliation, and operations that are over: only their framework can tell.
            None => {
                if let Some(uuid) = uuid.filter(|_| is_final(message.status.state()) && message.framework_id.is_some()) {
                    self.forget_absent(&agent, uuid);
                }
                self.state.counters.invalid_operation_status_updates += u64::from(message.operation_uuid.is_some());
                if let Some(framework) = message.framework_id.as_ref().map(FrameworkId::from) {
                    self.notify_operation_status(&framework, message.status.clone());
                }
            }
        }
    }

    fn record_operation_status(
        &mut self,
        agent: &AgentId,
        uuid: &OperationUuid,
        message: &m::UpdateOperationStatusMessage,
    ) -> Option<Arc<Operation>> {
        let operation = Arc::make_mut(self.agent_mut(agent)?.operations.get_mut(uuid)?);
        let status = message.latest_status.as_ref().unwrap_or(&message.status);
        let ended = !is_final(operation.latest.state()) && is_final(status.state());
        if !is_final(operation.latest.state()) {
            operation.latest = status.clone();
        }
        let repeated = operation.statuses.last() == Some(status);
        if !repeated {
            operation.statuses.push(status.clone());
            // A hostile agent could alternate states for ever.
            if operation.statuses.len() > MAX_STATUSES {
                operation.statuses.remove(0);
            }
        }
        let operation = Arc::new(operation.clone());
        info!(
            self,
            [agent, operation.framework_id, (Field::State, status.state().as_str_name())],
            "Updating the state of operation '{}' (uuid: {}) for {} (latest state: {}, status update state: {})",
            operation.info.id.as_ref().map_or("", |id| &id.value),
            words::uuid(&uuid.to_proto().value),
            self.operation_owner(operation.framework_id.as_ref()),
            operation.latest.state().as_str_name(),
            message.status.state().as_str_name()
        );
        if repeated && message.status.uuid.is_some() {
            self.hint_on_repeated_status(&operation);
        }
        if ended {
            self.count_operation(&operation, operation.latest.state());
            self.release(&operation, super::hold::made_of(&operation.latest));
        }
        Some(operation)
    }

    fn tell_operation_status(&mut self, operation: &Operation, message: &m::UpdateOperationStatusMessage) {
        let framework = operation.framework_id.clone().filter(|id| self.may_acknowledge(id, operation));
        let uuid = operation.latest.uuid.clone();
        if let Some(framework) = &framework {
            let mut status = message.status.clone();
            status.operation_id = operation.info.id.clone();
            // The agent may have applied it before it learned its ID, which the acknowledgement needs.
            if let Some(id) = status.slave_id.as_mut().filter(|id| id.value.is_empty()) {
                *id = operation.agent_id.to_proto();
            }
            self.notify_operation_status(framework, status);
        } else if let Some(uuid) = &uuid {
            // Nobody else will.
            self.acknowledge_operation(operation, uuid.clone());
        }
        // The agent reported the operation before it had stored it, and lost it in a restart. No status is left to acknowledge.
        let answers_master = message.framework_id.is_none() && message.status.uuid.is_none();
        let forgotten = answers_master && message.status.state() == OperationState::OperationDropped;
        if is_final(operation.latest.state()) && (framework.is_none() || uuid.is_none() || forgotten) {
            self.remove_operation(&operation.agent_id, &operation.uuid);
        }
    }

    /// Whether the framework wants to know, and is there or may still come back to this master.
    fn may_acknowledge(&self, id: &FrameworkId, operation: &Operation) -> bool {
        if !operation.wants_feedback() || self.state.completed_frameworks.contains(id) {
            return false;
        }
        let since = self.agent(&operation.agent_id).map_or(WallTime::default(), |agent| {
            agent.reregistered_time.unwrap_or(agent.registered_time)
        });
        self.framework(id).is_some() || self.now.wall.0.saturating_sub(since.0) < RETURN_OF_FRAMEWORKS
    }

    fn notify_operation_status(&mut self, framework: &FrameworkId, status: proto::mesos::OperationStatus) {
        if self.framework(framework).is_some_and(|framework| framework.connected()) {
            self.notify(framework, FrameworkMessage::OperationStatus(Box::new(status)));
        } else {
            warning!(self, [framework], "Dropping an operation status update for framework {framework}, which is not connected");
        }
    }

    pub(super) fn acknowledge_operation(&mut self, operation: &Operation, status_uuid: proto::mesos::Uuid) {
        let Some(pid) = self.agent(&operation.agent_id).map(|agent| agent.pid.clone()) else { return };
        self.send(&pid, m::AcknowledgeOperationStatusMessage {
            status_uuid,
            operation_uuid: operation.uuid.to_proto(),
            resource_provider_id: resources::resource_provider(&operation.info).cloned(),
        });
    }

    pub(super) fn add_operation(&mut self, operation: Operation) {
        let operation = Arc::new(operation);
        let Some(agent) = self.agent_mut(&operation.agent_id) else { return };
        agent.operations.insert(operation.uuid, operation.clone());
        self.state.operation_ids.insert(&operation);
    }

    pub(super) fn remove_operation(&mut self, agent: &AgentId, uuid: &OperationUuid) {
        if let Some(operation) = self.agent_mut(agent).and_then(|entry| entry.operations.remove(uuid)) {
            self.state.operation_ids.remove(&operation);
        }
        self.check_drained(agent);
    }
}
