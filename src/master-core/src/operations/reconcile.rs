//! What the master, the frameworks and the agents know of operations is compared (upstream: `Master::updateSlave`,
//! `Master::reconcileOperations`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::mesos::scheduler::call;
use proto::mesos::{OperationState, OperationStatus, ResourceProviderId, internal as m};
use record::warning;
use resources::{consumed_resources, resource_provider};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, OperationUuid};
use crate::master::Master;
use crate::state::{AgentCapability, Hold, Operation, is_final};

impl Master {
    /// RECONCILE_OPERATIONS: the latest statuses of the named operations, or of all.
    pub(crate) fn reconcile_operations(&mut self, id: &FrameworkId, call: call::ReconcileOperations) {
        self.state.counters.messages_reconcile_operations += 1;
        if call.operations.is_empty() {
            let agents = self.state.agents.values();
            let known: Vec<Arc<Operation>> = agents
                .flat_map(|agent| agent.operations.values())
                .filter(|operation| operation.framework_id.as_ref() == Some(id))
                .cloned()
                .collect();
            known.iter().for_each(|operation| self.repeat_operation_status(id, operation));
        }
        let mut forwarded: BTreeMap<AgentId, Vec<m::reconcile_operations_message::Operation>> = BTreeMap::new();
        for operation in call.operations {
            if let Some(known) = self.state.operation(id, &operation.operation_id.value, None).cloned() {
                self.repeat_operation_status(id, &known);
                continue;
            }
            let agent = operation.slave_id.as_ref().map(AgentId::from);
            if let Some(agent) = agent.as_ref().filter(|agent| self.must_ask(agent, operation.resource_provider_id.as_ref())) {
                forwarded.entry(agent.clone()).or_default().push(m::reconcile_operations_message::Operation {
                    operation_id: Some(operation.operation_id),
                    resource_provider_id: operation.resource_provider_id,
                    ..Default::default()
                });
                continue;
            }
            let (state, message) = self.operation_verdict(agent.as_ref());
            let status = OperationStatus {
                operation_id: Some(operation.operation_id),
                state: state as i32,
                message: Some(format!("Reconciliation: {message}")),
                slave_id: operation.slave_id,
                resource_provider_id: operation.resource_provider_id,
                ..OperationStatus::default()
            };
            self.notify(id, FrameworkMessage::OperationStatus(Box::new(status)));
        }
        for (agent, operations) in forwarded {
            let Some(pid) = self.agent(&agent).map(|agent| agent.pid.clone()) else { continue };
            self.send(&pid, m::ReconcileOperationsMessage { operations, framework_id: Some(id.to_proto()) });
        }
    }

    /// Whether only the agent can tell: a resource provider that it has not reported may come back to it.
    fn must_ask(&self, agent: &AgentId, provider: Option<&ResourceProviderId>) -> bool {
        let (Some(agent), Some(provider)) = (self.agent(agent), provider) else { return false };
        agent.capabilities.has(AgentCapability::AgentOperationFeedback) && !agent.resource_providers.contains_key(provider.value.as_str())
    }

    /// Without its uuid: nobody acknowledges an answer.
    fn repeat_operation_status(&mut self, id: &FrameworkId, operation: &Operation) {
        let status = operation.statuses.last().unwrap_or(&operation.latest);
        let status = OperationStatus { uuid: None, ..status.clone() };
        self.notify(id, FrameworkMessage::OperationStatus(Box::new(status)));
    }

    /// UpdateSlaveMessage lists the operations of an agent and of its resource providers: unknown ones are taken over,
    /// and the agent is asked about those that it left out. Those of an [absent](super::absent) provider wait for it.
    pub(crate) fn reconcile_agent_operations(&mut self, id: &AgentId, message: &m::UpdateSlaveMessage) {
        let own = message.operations.iter().flat_map(|list| &list.operations);
        let providers = message.resource_providers.as_ref().map(|list| &list.providers);
        let of_providers = providers.into_iter().flatten().flat_map(|provider| &provider.operations.operations);
        let mut named = BTreeSet::new();
        for operation in own.chain(of_providers) {
            let Some(uuid) = OperationUuid::from_proto(&operation.uuid) else { continue };
            named.insert(uuid);
            if self.agent(id).is_some_and(|agent| agent.operations.contains_key(&uuid)) {
                if resource_provider(&operation.info).is_some() {
                    self.note_reported(id, &uuid, &operation.latest_status);
                }
            } else if let Some(status) = operation.latest_status.uuid.clone().filter(|_| self.pending.acknowledged_operations.contains(&uuid)) {
                // The report crossed the acknowledgement, or the acknowledgement was lost.
                self.acknowledge_operation(&taken_over(id, uuid, operation), status);
            } else {
                self.take_over(taken_over(id, uuid, operation));
            }
        }
        let reported: Option<BTreeSet<&str>> = providers.map(|list| {
            list.iter().filter_map(|provider| Some(provider.info.as_ref()?.id.as_ref()?.value.as_str())).collect()
        });
        if let Some(providers) = &reported {
            self.restore_operations(id, providers);
        }
        let Some(agent) = self.agent(id).cloned() else { return };
        let mut missing = Vec::new();
        for operation in agent.operations.values().filter(|operation| !named.contains(&operation.uuid)) {
            let provider = resource_provider(&operation.info);
            match (provider, &reported) {
                (Some(_), None) => continue,
                (Some(provider), Some(reported)) if !reported.contains(provider.value.as_str()) => {
                    self.set_aside(operation);
                    continue;
                }
                (Some(_), Some(_)) | (None, _) => {}
            }
            missing.push(m::reconcile_operations_message::Operation {
                operation_uuid: Some(operation.uuid.to_proto()),
                resource_provider_id: provider.cloned(),
                ..Default::default()
            });
        }
        if !missing.is_empty() {
            warning!(self, [id], "Agent {id} did not report {} operations: asking for them", missing.len());
            self.send(&agent.pid, m::ReconcileOperationsMessage { operations: missing, ..Default::default() });
        }
    }

    fn operation_verdict(&self, agent: Option<&AgentId>) -> (OperationState, &'static str) {
        let Some(agent) = agent else {
            return (
                OperationState::OperationUnknown,
                "Operation is unknown and no 'agent_id' was provided",
            );
        };
        if self.state.recovered_agents.contains_key(agent) {
            (OperationState::OperationRecovering, "Agent is recovered but has not re-registered")
        } else if self.state.agents.contains_key(agent) {
            (OperationState::OperationUnknown, "Operation is unknown")
        } else if self.state.unreachable_agents.contains_key(agent) {
            (OperationState::OperationUnreachable, "Agent is unreachable")
        } else if self.state.gone_agents.contains_key(agent) {
            (OperationState::OperationGoneByOperator, "Agent marked gone by operator")
        } else {
            (OperationState::OperationUnknown, "Both operation and agent are unknown")
        }
    }
}

/// An operation that this master hears of from its agent.
fn taken_over(agent: &AgentId, uuid: OperationUuid, operation: &proto::mesos::Operation) -> Operation {
    let mut info = operation.info.clone();
    resources::each_resource(&mut info, |resource| resources::upgrade_resources(std::slice::from_mut(resource)));
    let is_held = consumed_resources(&info).is_some() && !is_final(operation.latest_status.state());
    Operation {
        uuid,
        framework_id: operation.framework_id.as_ref().map(FrameworkId::from),
        agent_id: agent.clone(),
        info: Arc::new(info),
        latest: operation.latest_status.clone(),
        statuses: operation.statuses.clone(),
        hold: if is_held { Hold::Taken } else { Hold::Nothing },
    }
}
