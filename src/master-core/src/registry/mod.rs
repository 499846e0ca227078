//! The registry and its changes (upstream: src/master/registry_operations.cpp). Each change is a pure function on
//! [`Contents`]; who stores them, and how, is the registrar's business.

use proto::mesos::internal::registry;
use proto::mesos::quota::QuotaConfig;
use proto::mesos::{DrainConfig, DrainInfo, SlaveInfo, TimeInfo, maintenance};

use crate::ids::{AgentId, MachineId};

mod admit_slave;
mod contents;
mod deactivate_agent;
mod drain_agent;
mod listed;
mod mark_agent_drained;
mod mark_slave_gone;
mod mark_slave_reachable;
mod mark_slave_unreachable;
mod prune;
mod reactivate_agent;
mod recover;
mod remove_slave;
mod schedule_version;
mod start_maintenance;
mod stop_maintenance;
mod update_maintenance_schedule;
mod update_quota;
mod update_slave;
mod update_weights;

pub use contents::{Contents, Piece};
pub use listed::Listed;
pub use schedule_version::ScheduleVersion;
pub(crate) use stop_maintenance::leave;

/// Why an operation did not apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    #[error("Agent already admitted")]
    AlreadyAdmitted,
    #[error("Agent not yet admitted")]
    NotAdmitted,
    #[error("Agent has already been marked as unreachable")]
    AlreadyUnreachable,
    #[error("Agent has already been marked as gone")]
    AlreadyGone,
    #[error("Agent is marked as gone")]
    Gone,
    #[error("Agent is not DRAINING")]
    NotDraining,
    #[error("The maintenance schedule has changed since it was read. Read it again, and repeat the update")]
    ScheduleChanged,
    /// The registrar could not store.
    #[error("{0}")]
    Storage(String),
}

/// One change of the registry.
#[derive(Clone, Debug, PartialEq)]
pub enum RegistryOperation {
    /// This master leads now.
    Recover(Box<proto::mesos::MasterInfo>),
    /// A new agent; its id is set.
    AdmitSlave(Box<SlaveInfo>),
    /// A known agent came back with other properties.
    UpdateSlave(Box<SlaveInfo>),
    /// An agent did not answer.
    MarkSlaveUnreachable { info: Box<SlaveInfo>, since: TimeInfo },
    /// An unreachable, or unknown, agent came back.
    MarkSlaveReachable(crate::state::AgentInfo),
    /// An operator declared an agent gone for good.
    MarkSlaveGone { id: AgentId, since: TimeInfo },
    /// Forget unreachable and gone agents.
    Prune { unreachable: Vec<AgentId>, gone: Vec<AgentId> },
    /// An agent said good-bye.
    RemoveSlave(Box<SlaveInfo>),
    /// Weights of roles.
    UpdateWeights(Vec<proto::mesos::WeightInfo>),
    /// Quota of roles.
    UpdateQuota(Vec<QuotaConfig>),
    /// What runs on an agent ends, and nothing new begins.
    DrainAgent { id: AgentId, config: DrainConfig },
    /// Nothing runs on a draining agent any more.
    MarkAgentDrained(AgentId),
    /// Nothing new begins on an agent.
    DeactivateAgent(AgentId),
    /// An agent may work again.
    ReactivateAgent(AgentId),
    /// When which machines will be down. With `if_version`, only if the stored schedule has that version.
    UpdateMaintenanceSchedule { schedule: maintenance::Schedule, if_version: Option<ScheduleVersion> },
    /// Machines are down.
    StartMaintenance(Vec<MachineId>),
    /// Machines are up.
    StopMaintenance(Vec<MachineId>),
}

impl RegistryOperation {
    /// Applies the change. Returns whether there was anything to change.
    pub fn apply(&self, registry: &mut Contents) -> Result<bool, OperationError> {
        match self {
            Self::Recover(info) => recover::apply(registry, info),
            Self::AdmitSlave(info) => admit_slave::apply(registry, info),
            Self::UpdateSlave(info) => update_slave::apply(registry, info),
            Self::MarkSlaveUnreachable { info, since } => mark_slave_unreachable::apply(registry, info, *since),
            Self::MarkSlaveReachable(info) => mark_slave_reachable::apply(registry, info),
            Self::MarkSlaveGone { id, since } => mark_slave_gone::apply(registry, id, *since),
            Self::Prune { unreachable, gone } => prune::apply(registry, unreachable, gone),
            Self::RemoveSlave(info) => remove_slave::apply(registry, info),
            Self::UpdateWeights(weights) => update_weights::apply(registry, weights),
            Self::UpdateQuota(configs) => update_quota::apply(registry, configs),
            Self::DrainAgent { id, config } => drain_agent::apply(registry, id, *config),
            Self::MarkAgentDrained(id) => mark_agent_drained::apply(registry, id),
            Self::DeactivateAgent(id) => deactivate_agent::apply(registry, id),
            Self::ReactivateAgent(id) => reactivate_agent::apply(registry, id),
            Self::UpdateMaintenanceSchedule { schedule, if_version } => {
                update_maintenance_schedule::apply(registry, schedule, if_version.as_ref())
            }
            Self::StartMaintenance(machines) => start_maintenance::apply(registry, machines),
            Self::StopMaintenance(machines) => stop_maintenance::apply(registry, machines),
        }
    }

    /// The operation's name, for logs.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Recover(_) => "Recover",
            Self::AdmitSlave(_) => "AdmitSlave",
            Self::UpdateSlave(_) => "UpdateSlave",
            Self::MarkSlaveUnreachable { .. } => "MarkSlaveUnreachable",
            Self::MarkSlaveReachable(_) => "MarkSlaveReachable",
            Self::MarkSlaveGone { .. } => "MarkSlaveGone",
            Self::Prune { .. } => "Prune",
            Self::RemoveSlave(_) => "RemoveSlave",
            Self::UpdateWeights(_) => "UpdateWeights",
            Self::UpdateQuota(_) => "UpdateQuota",
            Self::DrainAgent { .. } => "DrainAgent",
            Self::MarkAgentDrained(_) => "MarkAgentDrained",
            Self::DeactivateAgent(_) => "DeactivateAgent",
            Self::ReactivateAgent(_) => "ReactivateAgent",
            Self::UpdateMaintenanceSchedule { .. } => "UpdateMaintenanceSchedule",
            Self::StartMaintenance(_) => "StartMaintenance",
            Self::StopMaintenance(_) => "StopMaintenance",
        }
    }
}

/// The capability that a master needs to understand a registry with drained or deactivated agents.
const DRAINING: &str = "AGENT_DRAINING";

fn need(registry: &mut Contents, capability: &str) {
    let needed = &mut registry.rest.minimum_capabilities;
    if needed.iter().all(|needed| needed.capability != capability) {
        needed.push(registry::MinimumCapability { capability: capability.to_owned() });
    }
}

/// What operators decided about an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Decision {
    drain_info: Option<DrainInfo>,
    deactivated: Option<bool>,
}

/// Decides anew about an admitted or unreachable agent. Without such an agent nothing changes.
fn decide(
    registry: &mut Contents,
    id: &AgentId,
    anew: impl FnOnce(Decision) -> Result<Decision, OperationError>,
) -> Result<bool, OperationError> {
    if let Some(mut slave) = registry.admitted.get(id.as_str()) {
        let decision = anew(Decision { drain_info: slave.drain_info, deactivated: slave.deactivated })?;
        (slave.drain_info, slave.deactivated) = (decision.drain_info, decision.deactivated);
        registry.admitted.put(id.as_str(), &slave);
    } else if let Some(mut slave) = registry.unreachable.get(id.as_str()) {
        let decision = anew(Decision { drain_info: slave.drain_info, deactivated: slave.deactivated })?;
        (slave.drain_info, slave.deactivated) = (decision.drain_info, decision.deactivated);
        registry.unreachable.put(id.as_str(), &slave);
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn id_of(info: &SlaveInfo) -> &str {
    info.id.as_ref().map_or("", |id| &id.value)
}

/// An agent as the registry describes it: with reservations in the older form, which every master reads. Refined
/// ones have none and stay as they are.
fn stored(info: &SlaveInfo) -> SlaveInfo {
    let mut stored = info.clone();
    if resources::downgrade_resources(&mut stored.resources).is_err() {
        stored.resources.clone_from(&info.resources);
    }
    stored
}

#[cfg(test)]
mod tests;
