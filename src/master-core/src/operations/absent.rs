//! Pending operations whose resource provider is absent from its agent's report, for example after a restart of the agent.
//!
//! They hold nothing, are not listed and do not delay a drain, because the provider may never return. If it returns without
//! one of them, the master asks about it, and the framework gets OPERATION_DROPPED.

use std::collections::BTreeSet;
use std::sync::Arc;

use resources::resource_provider;

use crate::ids::{AgentId, OperationUuid};
use crate::master::Master;
use crate::state::{Hold, Operation, is_final};

impl Master {
    /// Removes an operation of an absent provider, and remembers it if a framework waits for its result.
    pub(super) fn set_aside(&mut self, operation: &Operation) {
        self.release(operation, None);
        self.remove_operation(&operation.agent_id, &operation.uuid);
        if operation.wants_feedback()
            && !is_final(operation.latest.state())
            && let Some(agent) = self.agent_mut(&operation.agent_id)
        {
            agent.absent_operations.push(Arc::new(Operation {
                hold: Hold::Nothing,
                ..operation.clone()
            }));
        }
    }

    /// Lists the operations of these providers again, unless the report or a later operation has their ID.
    pub(super) fn restore_operations(&mut self, id: &AgentId, providers: &BTreeSet<&str>) {
        let is_back = |operation: &Operation| {
            resource_provider(&operation.info)
                .is_some_and(|id| providers.contains(id.value.as_str()))
        };
        for operation in self.take_absent(id, is_back) {
            let name = operation
                .framework_id
                .as_ref()
                .zip(operation.info.id.as_ref());
            let namesake = name
                .and_then(|(framework, name)| self.state.operation(framework, &name.value, None));
            let is_reported = self
                .agent(id)
                .is_some_and(|agent| agent.operations.contains_key(&operation.uuid));
            if namesake.is_none() && !is_reported {
                self.add_operation(Arc::unwrap_or_clone(operation));
            }
        }
    }

    /// The agent has sent the operation's final status.
    pub(super) fn forget_absent(&mut self, agent: &AgentId, uuid: OperationUuid) {
        self.take_absent(agent, |operation| operation.uuid == uuid);
    }

    fn take_absent(
        &mut self,
        id: &AgentId,
        selected: impl Fn(&Operation) -> bool,
    ) -> Vec<Arc<Operation>> {
        let all = self
            .agent(id)
            .into_iter()
            .flat_map(|agent| &agent.absent_operations);
        let (taken, rest): (Vec<_>, _) = all.cloned().partition(|operation| selected(operation));
        if !taken.is_empty()
            && let Some(agent) = self.agent_mut(id)
        {
            agent.absent_operations = rest;
        }
        taken
    }
}
