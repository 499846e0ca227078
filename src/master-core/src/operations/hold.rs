//! What CREATE_DISK and DESTROY_DISK keep from others while they are under way. Unlike with reservations and volumes it
//! is known only at their end what they make of a disk (upstream: `Master::updateOperation`,
//! `Slave::markOperationAsOrphan`).
//!
//! ```text
//! accepted, or reported by the agent ──▶ used by its framework ──framework removed──▶ taken off the agent's total
//!                                └──framework not there──────────────────────────────▲
//! ```

use std::sync::Arc;

use proto::mesos::{OperationState, OperationStatus};
use record::warning;
use resources::{ResourceConversion, consumed_resources};

use crate::Resources;
use crate::ids::{AgentId, FrameworkId, OperationUuid};
use crate::master::Master;
use crate::state::{Agent, Hold, Operation, add_to, subtract_from};

impl Master {
    /// The framework uses something of the agent that was offered to it.
    pub(crate) fn add_used_resources(&mut self, framework: &FrameworkId, agent: &AgentId, used: &Resources) {
        if let Some(entry) = self.agent_mut(agent) {
            add_to(&mut entry.used_resources, framework, used);
        }
        if let Some(entry) = self.framework_mut(framework) {
            entry.total_used_resources += used;
        }
        self.track_allocation(framework, used);
    }

    fn no_longer_used(&mut self, framework: &FrameworkId, agent: &AgentId, used: &Resources) {
        if let Some(entry) = self.agent_mut(agent) {
            subtract_from(&mut entry.used_resources, framework, used);
        }
        if let Some(entry) = self.framework_mut(framework) {
            entry.total_used_resources -= used;
        }
        self.untrack_allocation(framework, used);
    }

    fn set_hold(&mut self, operation: &Operation, hold: Hold) {
        let entry = self.agent_mut(&operation.agent_id).and_then(|agent| agent.operations.get_mut(&operation.uuid));
        if let Some(entry) = entry {
            Arc::make_mut(entry).hold = hold;
        }
    }

    /// The operation is over. `made` is what it made of what it held; `None` if that is still the same, or if the
    /// agent's total has it already.
    pub(super) fn release(&mut self, operation: &Operation, made: Option<Resources>) {
        let Some(consumed) = consumed_resources(&operation.info) else { return };
        let agent = &operation.agent_id;
        self.set_hold(operation, Hold::Nothing);
        match (operation.hold, &operation.framework_id) {
            (Hold::Used, Some(framework)) => {
                let made = made.and_then(|made| self.convert_used(framework, agent, &consumed, made));
                self.no_longer_used(framework, agent, &consumed);
                self.recover_resources(framework, agent, &made.unwrap_or(consumed), None);
            }
            (Hold::Taken, _) => self.change_total(agent, |total| total + &made.unwrap_or(consumed).unallocated()),
            (Hold::Nothing, _) | (Hold::Used, None) => {}
        }
    }

    /// Puts what was made in the place of what the framework used; what the agent does not have cannot be replaced.
    fn convert_used(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        consumed: &Resources,
        made: Resources,
    ) -> Option<Resources> {
        let role = consumed.iter().find_map(|resource| resource.allocation_role().cloned())?;
        let made = made.unallocated().allocated(&role);
        let unallocated = ResourceConversion::new(consumed.unallocated(), made.unallocated());
        let total = self.agent(agent)?.total_resources.apply_conversions(&[unallocated]).ok()?;
        let conversion = ResourceConversion::new(consumed.clone(), made.clone());
        if let Err(text) = self.allocator.update_allocation(framework, agent, consumed, &[conversion]) {
            warning!(self, [framework, agent], "Allocation of framework {framework} on agent {agent}: {text}");
            return None;
        }
        self.agent_mut(agent)?.total_resources = total;
        Some(made)
    }

    fn change_total(&mut self, agent: &AgentId, change: impl FnOnce(&Resources) -> Resources) {
        let Some(entry) = self.agent_mut(agent) else { return };
        entry.total_resources = change(&entry.total_resources);
        let total = entry.total_resources.clone();
        self.allocator.update_agent_total(agent, total);
    }

    /// The framework is gone from the allocator: what its operation holds is nobody's until the operation ends.
    pub(super) fn hold_without_framework(&mut self, operation: &Operation) {
        let Some((consumed, framework)) = consumed_resources(&operation.info).zip(operation.framework_id.as_ref()) else { return };
        if operation.hold != Hold::Used {
            return;
        }
        self.no_longer_used(framework, &operation.agent_id, &consumed);
        self.set_hold(operation, Hold::Taken);
        self.change_total(&operation.agent_id, |total| total - &consumed.unallocated());
    }

    /// The agent leaves the books, and its operations with it.
    pub(crate) fn release_all(&mut self, agent: &Agent) {
        for operation in agent.operations.values().filter(|operation| operation.hold == Hold::Used) {
            self.release(operation, None);
        }
        agent.operations.values().for_each(|operation| self.state.operation_ids.remove(operation));
    }

    /// An operation of a former master, told by its agent. What it holds is used if its framework is there.
    pub(super) fn take_over(&mut self, mut operation: Operation) {
        let framework = operation.framework_id.clone().filter(|id| self.framework(id).is_some());
        let held = consumed_resources(&operation.info).filter(|_| operation.hold == Hold::Taken);
        if let Some((framework, held)) = framework.zip(held) {
            operation.hold = Hold::Used;
            self.add_used_resources(&framework, &operation.agent_id, &held);
            self.allocator.note_used(&framework, &operation.agent_id, &held);
        }
        self.add_operation(operation);
    }

    /// An agent says how the operation stands, in a report whose totals have that already.
    pub(super) fn note_reported(&mut self, agent: &AgentId, uuid: &OperationUuid, latest: &OperationStatus) {
        let Some(operation) = self.agent(agent).and_then(|agent| agent.operations.get(uuid)).cloned() else { return };
        if crate::state::is_final(operation.latest.state()) || !crate::state::is_final(latest.state()) {
            return;
        }
        self.release(&operation, None);
        self.count_operation(&operation, latest.state());
        let entry = self.agent_mut(agent).and_then(|agent| agent.operations.get_mut(uuid));
        if let Some(entry) = entry.map(Arc::make_mut) {
            entry.latest = latest.clone();
            entry.statuses.push(latest.clone());
        }
    }
}

/// What the agent says that became of a disk.
pub(super) fn made_of(status: &OperationStatus) -> Option<Resources> {
    let mut made = status.converted_resources.clone();
    let done = status.state() == OperationState::OperationFinished && resources::validate(&made).is_ok();
    resources::upgrade_resources(&mut made);
    done.then(|| Resources::from_proto(&made))
}

/// What operations of frameworks that are not there hold of what the agent reports.
pub fn taken(agent: &Agent) -> Resources {
    let operations = agent.operations.values().filter(|operation| operation.hold == Hold::Taken);
    operations.filter_map(|operation| consumed_resources(&operation.info)).map(|consumed| consumed.unallocated()).sum()
}
