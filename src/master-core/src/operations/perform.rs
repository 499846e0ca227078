//! An operation that was found valid enters the books and goes to its agent (upstream: `Master::_apply`).

use std::sync::Arc;

use proto::mesos::offer::Operation as Info;
use proto::mesos::{OperationState, OperationStatus, internal as m};
use resources::{consumed_resources, each_resource, resource_conversions, resource_provider};

use crate::Resources;
use crate::ids::{AgentId, FrameworkId, OperationUuid};
use crate::master::Master;
use crate::state::{Agent, AgentCapability, Hold, Operation};

impl Master {
    /// What the agent has after the operation; the error is upstream's text.
    pub(crate) fn total_after(&self, agent: &AgentId, info: &Info) -> Result<Resources, String> {
        if let (Some(provider), Some(agent)) = (resource_provider(info), self.agent(agent))
            && !agent.resource_providers.contains_key(provider.value.as_str())
        {
            return Err(format!("Resource provider {} is unknown", provider.value));
        }
        let mut unallocated = info.clone();
        each_resource(&mut unallocated, |resource| resource.allocation_info = None);
        let total = self.agent(agent).map(|agent| agent.total_resources.clone()).unwrap_or_default();
        total.apply_conversions(&resource_conversions(&unallocated)?)
    }

    /// The agent has `total` now, and is told of the operation. The allocator is the caller's business.
    pub(crate) fn apply_operation(&mut self, framework: Option<&FrameworkId>, agent: &AgentId, info: Info, total: Resources) {
        let Some(entry) = self.agent_mut(agent) else { return };
        entry.total_resources = total;
        if let Some(id) = framework {
            *self.state.counters.framework(id).operations.entry(info.r#type() as i32).or_insert(0) += 1;
        }
        let Some(entry) = self.agent(agent).cloned() else { return };
        self.record_operation(framework, &entry, &info);
        if !entry.capabilities.has(AgentCapability::ResourceProvider) {
            self.send_checkpointed_resources(agent);
        } else if let Some(version) = version(&entry, &info) {
            self.send_operation(framework, agent, info, version);
        }
    }

    fn send_operation(
        &mut self,
        framework: Option<&FrameworkId>,
        agent: &AgentId,
        info: Info,
        version: m::ResourceVersionUuid,
    ) {
        let uuid = self.new_operation_uuid();
        let held = consumed_resources(&info).zip(framework);
        let operation = Operation {
            uuid,
            framework_id: framework.cloned(),
            agent_id: agent.clone(),
            latest: OperationStatus {
                operation_id: info.id.clone(),
                state: OperationState::OperationPending as i32,
                slave_id: Some(agent.to_proto()),
                resource_provider_id: resource_provider(&info).cloned(),
                ..OperationStatus::default()
            },
            info: Arc::new(info.clone()),
            statuses: Vec::new(),
            hold: if held.is_some() { Hold::Used } else { Hold::Nothing },
        };
        let Some(pid) = self.agent(agent).map(|entry| entry.pid.clone()) else { return };
        self.add_operation(operation);
        if let Some((held, framework)) = held {
            self.add_used_resources(framework, agent, &held);
        }
        self.send(&pid, m::ApplyOperationMessage {
            framework_id: framework.map(FrameworkId::to_proto),
            operation_info: info,
            operation_uuid: uuid.to_proto(),
            resource_version_uuid: version,
        });
    }

    /// Unique in the cluster: the master's id is random for each of its lives.
    fn new_operation_uuid(&mut self) -> OperationUuid {
        self.next_operation += 1;
        OperationUuid::new(&self.config.info.id, self.next_operation)
    }
}

/// The version of the resources that the operation converts, by which the agent finds out whether both mean the same.
fn version(agent: &Agent, info: &Info) -> Option<m::ResourceVersionUuid> {
    let provider = resource_provider(info);
    let uuid = match provider {
        Some(provider) => agent.resource_providers.get(provider.value.as_str())?.resource_version_uuid.clone(),
        None => agent.resource_version.clone()?,
    };
    Some(m::ResourceVersionUuid { resource_provider_id: provider.cloned(), uuid })
}
