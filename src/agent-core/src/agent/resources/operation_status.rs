//! How the master hears of operations, until it acknowledges them (upstream: `Slave::reconcileOperations`,
//! `Slave::operationStatusAcknowledgement`, `Slave::__recoverOperations`, src/status_update_manager/operation.cpp).

use proto::mesos::internal::{
    AcknowledgeOperationStatusMessage, ReconcileOperationsMessage, UpdateOperationStatusMessage,
    reconcile_operations_message as reconcile,
};
use proto::mesos::internal::slave::ResourceState;
use proto::mesos::{self, OperationState};
use record::warning;
use resources::Resources;
use stout::Duration;

use crate::agent::{Agent, Continuation};
use crate::ids::{Pid, Uuid};
use crate::state::AgentState;
use crate::status_updates::{RETRY_INTERVAL_MAX, RETRY_INTERVAL_MIN};
use crate::timers::{Timer, TimerId};

/// An operation whose status is not acknowledged yet.
#[derive(Debug)]
pub(crate) struct KeptOperation {
    pub(crate) operation: mesos::Operation,
    /// Stored; only then its status is sent.
    pub(crate) durable: bool,
    /// A re-registration was sent before it was stored.
    pub(crate) overtaken: bool,
    /// When the status is sent again.
    pub(crate) retry: Option<TimerId>,
}

impl KeptOperation {
    pub(in crate::agent) fn new(operation: mesos::Operation) -> Self {
        Self { operation, durable: false, overtaken: false, retry: None }
    }
}

impl Agent {
    pub(in crate::agent) fn operation_stored(&mut self, uuid: Uuid) {
        if let Some(kept) = self.operations.get_mut(&uuid) {
            kept.durable = true;
            if kept.overtaken {
                self.report_overtook_operation();
            }
        }
        self.report_operation(uuid, RETRY_INTERVAL_MIN);
    }

    /// Sends every status that is not acknowledged.
    pub(in crate::agent) fn report_operations(&mut self) {
        let operations: Vec<Uuid> = self.operations.keys().copied().collect();
        operations.into_iter().for_each(|uuid| self.report_operation(uuid, RETRY_INTERVAL_MIN));
    }

    /// Sends an operation's status, and again after `interval`.
    pub(in crate::agent) fn report_operation(&mut self, uuid: Uuid, interval: Duration) {
        let Some(kept) = self.operations.get_mut(&uuid) else { return };
        self.timers.cancel(kept.retry.take());
        if !kept.durable || self.state != AgentState::Running || self.storing_agent_info {
            return; // it follows when the master has taken the agent
        }
        let next = Duration::from_nanos(interval.as_nanos().saturating_mul(2)).min(RETRY_INTERVAL_MAX);
        kept.retry = Some(self.timers.set(self.now + interval, Timer::OperationStatus { operation: uuid, next }));
        let operation = kept.operation.clone();
        self.send_operation_status(operation.framework_id, Some(operation.uuid), operation.latest_status);
    }

    pub(in crate::agent) fn send_operation_status(
        &mut self,
        framework_id: Option<mesos::FrameworkId>,
        operation_uuid: Option<mesos::Uuid>,
        status: mesos::OperationStatus,
    ) {
        let slave_id = Some(self.slave_id().to_proto());
        self.send_to_master(UpdateOperationStatusMessage { framework_id, slave_id, status, latest_status: None, operation_uuid });
    }

    pub(in crate::agent) fn operation_status_acknowledgement(&mut self, from: &Pid, message: &AcknowledgeOperationStatusMessage) {
        // The leader may list the operation already, and would wait forever for a status that is not sent again.
        if !self.is_master(from) {
            warning!(self, [from], "Ignoring operation status acknowledgement from {from} because it is not from the master");
            return;
        }
        let sent = |kept: &KeptOperation| kept.durable && kept.operation.latest_status.uuid.as_ref() == Some(&message.status_uuid);
        let uuid = Uuid::from_bytes(&message.operation_uuid.value);
        if let Some(uuid) = uuid.filter(|uuid| self.providers.operations.contains_key(uuid)) {
            self.acknowledge_to_provider(uuid, message);
            return;
        }
        let Some(uuid) = uuid.filter(|uuid| self.operations.get(uuid).is_some_and(sent)) else {
            self.warn("Dropping operation update acknowledgement because the operation was not found");
            return;
        };
        if let Some(kept) = self.operations.remove(&uuid) {
            self.timers.cancel(kept.retry);
        }
        self.store_resource_state(Continuation::Written("resources"));
        self.update_drain_status();
    }

    /// A framework that asks is told what is known. The master asks for what the agent did not report: such an
    /// operation never came here.
    pub(in crate::agent) fn reconcile_operations(&mut self, from: &Pid, message: &ReconcileOperationsMessage) {
        if !self.is_master(from) {
            return;
        }
        for asked in &message.operations {
            let framework = message.framework_id.clone();
            let own = self.operations.values().map(|kept| &kept.operation);
            let mut all = own.chain(self.providers.operations.values());
            let known = all.find(|operation| is_asked_for(operation, asked, framework.as_ref()));
            match (known, &asked.operation_uuid) {
                (Some(operation), _) if framework.is_some() => {
                    let status = mesos::OperationStatus { uuid: None, ..operation.latest_status.clone() };
                    let uuid = operation.uuid.clone();
                    self.send_operation_status(framework, Some(uuid), status);
                }
                (_, _) if asked.resource_provider_id.is_some() => self.ask_provider(framework, asked),
                (None, Some(uuid)) => {
                    let status = mesos::OperationStatus {
                        state: OperationState::OperationDropped as i32,
                        slave_id: Some(self.slave_id().to_proto()),
                        ..mesos::OperationStatus::default()
                    };
                    self.send_operation_status(framework, Some(uuid.clone()), status);
                }
                (Some(_) | None, _) => {}
            }
        }
    }

    /// Takes operations over from the checkpoints. An agent of Apache Mesos writes an operation down before it
    /// applies it.
    pub(in crate::agent) fn recover_operations(&mut self, operations: Vec<mesos::Operation>) {
        let mut changed = false;
        for mut operation in operations {
            let Some(uuid) = Uuid::from_bytes(&operation.uuid.value) else { continue };
            if operation.latest_status.state() == OperationState::OperationPending {
                changed = true;
                if let Err(error) = self.apply(&operation.info) {
                    self.warn(format!("Forgetting operation {uuid}, which cannot be applied any more: {error}"));
                    continue;
                }
                operation = self.finished(operation);
            }
            self.operations.insert(uuid, KeptOperation { durable: true, ..KeptOperation::new(operation) });
        }
        if changed {
            self.store_resource_state(Continuation::Written("resources"));
        } else {
            self.share_resources();
        }
    }

    /// Repeats a write that neither the last process nor the recovery could finish. Its operations stay
    /// pending, and launches on its volumes wait, as they did before the restart.
    pub(in crate::agent) fn resume_resource_change(&mut self, stored: &ResourceState) {
        self.resource_changes.change_from(&Resources::from_proto(&stored.resources));
        self.store_resource_state(Continuation::Written("resources"));

        let mut unfinished = Vec::new();
        for (uuid, kept) in &mut self.operations {
            if stored.operations.iter().all(|known| known.uuid != kept.operation.uuid) {
                kept.durable = false;
                unfinished.push(*uuid);
            }
        }
        for uuid in unfinished {
            self.store_resource_state(Continuation::OperationStored(uuid));
        }
    }
}

fn is_asked_for(
    operation: &mesos::Operation,
    asked: &reconcile::Operation,
    framework: Option<&mesos::FrameworkId>,
) -> bool {
    match (&asked.operation_uuid, &asked.operation_id) {
        (Some(uuid), _) => operation.uuid == *uuid,
        (None, Some(id)) => operation.info.id.as_ref() == Some(id) && operation.framework_id.as_ref() == framework,
        (None, None) => false,
    }
}
