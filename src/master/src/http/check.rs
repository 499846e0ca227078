//! A call of the operator API becomes a type here, or is refused with the text of 1.11.0.

use master_core::OperatorCall as Change;
use proto::mesos::master::{Call, call};
use proto::mesos::offer::{Operation, operation};
use proto::mesos::{DrainConfig, SlaveId};
use validation::call::kind;
use validation::part;

use super::changes::{creation, destruction, reservation, unreservation};
use crate::views::operator::Read;

/// A call that has passed [`check`].
pub enum MasterCall {
    Unknown,
    GetHealth,
    GetFlags,
    GetVersion,
    GetLoggingLevel,
    GetWeights,
    GetMaster,
    GetMaintenanceStatus,
    GetMaintenanceSchedule,
    GetQuota,
    Subscribe,
    GetMetrics(call::GetMetrics),
    SetLoggingLevel(call::SetLoggingLevel),
    ListFiles(call::ListFiles),
    ReadFile(call::ReadFile),
    /// Answered from a snapshot.
    Read(Read),
    /// Decided by the core.
    Change(Change),
}

impl From<Change> for MasterCall {
    fn from(change: Change) -> Self {
        Self::Change(change)
    }
}

/// The error follows `Failed to validate master::Call: `.
#[allow(deprecated)] // `set_quota`, `remove_quota`
pub fn check(call: Call) -> Result<MasterCall, String> {
    use call::Type;
    Ok(match kind(call.r#type)? {
        Type::Unknown => MasterCall::Unknown,
        Type::GetHealth => MasterCall::GetHealth,
        Type::GetFlags => MasterCall::GetFlags,
        Type::GetVersion => MasterCall::GetVersion,
        Type::GetLoggingLevel => MasterCall::GetLoggingLevel,
        Type::GetWeights => MasterCall::GetWeights,
        Type::GetMaster => MasterCall::GetMaster,
        Type::GetMaintenanceStatus => MasterCall::GetMaintenanceStatus,
        Type::GetMaintenanceSchedule => MasterCall::GetMaintenanceSchedule,
        Type::GetQuota => MasterCall::GetQuota,
        Type::Subscribe => MasterCall::Subscribe,
        Type::GetMetrics => MasterCall::GetMetrics(part!(call.get_metrics)?),
        Type::SetLoggingLevel => MasterCall::SetLoggingLevel(part!(call.set_logging_level)?),
        Type::ListFiles => MasterCall::ListFiles(part!(call.list_files)?),
        Type::ReadFile => MasterCall::ReadFile(part!(call.read_file)?),
        Type::GetState => MasterCall::Read(Read::State),
        Type::GetAgents => MasterCall::Read(Read::Agents),
        Type::GetFrameworks => MasterCall::Read(Read::Frameworks),
        Type::GetExecutors => MasterCall::Read(Read::Executors),
        Type::GetOperations => MasterCall::Read(Read::Operations),
        Type::GetTasks => MasterCall::Read(Read::Tasks),
        Type::GetRoles => MasterCall::Read(Read::Roles),
        Type::UpdateWeights => {
            Change::UpdateWeights(part!(call.update_weights)?.weight_infos).into()
        }
        Type::UpdateQuota => {
            let update = part!(call.update_quota)?;
            let (force, configs) = (update.force(), update.quota_configs);
            Change::UpdateQuota { force, configs }.into()
        }
        Type::SetQuota => Change::SetQuota(part!(call.set_quota)?.quota_request).into(),
        Type::RemoveQuota => Change::RemoveQuota(part!(call.remove_quota)?.role).into(),
        Type::UpdateMaintenanceSchedule => {
            let schedule = part!(call.update_maintenance_schedule)?.schedule;
            Change::UpdateSchedule {
                schedule,
                if_version: None,
            }
            .into()
        }
        Type::StartMaintenance => {
            Change::StartMaintenance(part!(call.start_maintenance)?.machines).into()
        }
        Type::StopMaintenance => {
            Change::StopMaintenance(part!(call.stop_maintenance)?.machines).into()
        }
        Type::DrainAgent => drain(&part!(call.drain_agent)?),
        Type::DeactivateAgent => {
            Change::Deactivate((&part!(call.deactivate_agent)?.slave_id).into()).into()
        }
        Type::ReactivateAgent => {
            Change::Reactivate((&part!(call.reactivate_agent)?.slave_id).into()).into()
        }
        Type::MarkAgentGone => {
            Change::MarkGone((&part!(call.mark_agent_gone)?.slave_id).into()).into()
        }
        Type::Teardown => Change::Teardown((&part!(call.teardown)?.framework_id).into()).into(),
        Type::ReserveResources => {
            let part = part!(call.reserve_resources)?;
            resources::validate(&part.resources)?;
            convert(&part.slave_id, reservation(part.resources, part.source))
        }
        Type::UnreserveResources => {
            let part = part!(call.unreserve_resources)?;
            resources::validate(&part.resources)?;
            convert(&part.slave_id, unreservation(part.resources))
        }
        Type::CreateVolumes => {
            let part = part!(call.create_volumes)?;
            convert(&part.slave_id, creation(part.volumes))
        }
        Type::DestroyVolumes => {
            let part = part!(call.destroy_volumes)?;
            convert(&part.slave_id, destruction(part.volumes))
        }
        Type::GrowVolume => grow(part!(call.grow_volume)?)?,
        Type::ShrinkVolume => shrink(part!(call.shrink_volume)?)?,
    })
}

fn drain(call: &call::DrainAgent) -> MasterCall {
    let id = (&call.slave_id).into();
    let config = DrainConfig {
        max_grace_period: call.max_grace_period,
        mark_gone: Some(call.mark_gone()),
    };
    Change::Drain { id, config }.into()
}

fn convert(agent: &SlaveId, operation: Operation) -> MasterCall {
    let (id, operation) = (agent.into(), Box::new(operation));
    Change::Convert { id, operation }.into()
}

const NO_AGENT: &str =
    "Expecting 'agent_id' to be present; only agent default resources are supported right now";

fn grow(call: call::GrowVolume) -> Result<MasterCall, String> {
    let (volume, addition) = (call.volume, call.addition);
    let operation = Operation {
        r#type: Some(operation::Type::GrowVolume as i32),
        grow_volume: Some(operation::GrowVolume { volume, addition }),
        ..Operation::default()
    };
    Ok(convert(&call.slave_id.ok_or(NO_AGENT)?, operation))
}

fn shrink(call: call::ShrinkVolume) -> Result<MasterCall, String> {
    let (volume, subtract) = (call.volume, call.subtract);
    let operation = Operation {
        r#type: Some(operation::Type::ShrinkVolume as i32),
        shrink_volume: Some(operation::ShrinkVolume { volume, subtract }),
        ..Operation::default()
    };
    Ok(convert(&call.slave_id.ok_or(NO_AGENT)?, operation))
}
