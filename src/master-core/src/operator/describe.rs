//! What the log and the audit file say that an operator asked for.

use proto::json;
use proto::mesos::MachineId;
use proto::mesos::offer::operation::Type;
use record::words::list;
use record::{About, Field, Fields};

use super::OperatorCall;
use crate::records::operands;

fn machines<'a>(ids: impl Iterator<Item = &'a MachineId> + Clone) -> String {
    format!(
        "machines [ {} ]",
        list(ids.map(|id| format!("{} ({})", id.hostname(), id.ip())))
    )
}

/// The call has its name in the v1 API, by whichever endpoint it came. It may not be valid.
impl About for OperatorCall {
    fn describe(&self, fields: &mut Fields) {
        let mut named = |field: Field, id: &str| {
            fields.set(field, id);
            format!("{} {id}", field.key())
        };
        let (call, object) = match self {
            Self::UpdateWeights(weights) => {
                let weights = weights
                    .iter()
                    .map(|info| format!("role '{}' with weight {}", info.role(), info.weight));
                ("UPDATE_WEIGHTS", list(weights).to_string())
            }
            Self::UpdateQuota { configs, force } => {
                let configs = configs
                    .iter()
                    .map(|config| format!("role '{}' {}", config.role, json::to_string(config)));
                let force = if *force { " with force" } else { "" };
                ("UPDATE_QUOTA", format!("{}{force}", list(configs)))
            }
            Self::SetQuota(request) => (
                "SET_QUOTA",
                format!("role '{}' {}", request.role(), json::to_string(request)),
            ),
            Self::RemoveQuota(role) => ("REMOVE_QUOTA", format!("role '{role}'")),
            Self::UpdateSchedule { schedule, .. } => {
                let ids = schedule
                    .windows
                    .iter()
                    .flat_map(|window| &window.machine_ids);
                ("UPDATE_MAINTENANCE_SCHEDULE", machines(ids))
            }
            Self::StartMaintenance(ids) => ("START_MAINTENANCE", machines(ids.iter())),
            Self::StopMaintenance(ids) => ("STOP_MAINTENANCE", machines(ids.iter())),
            Self::Drain { id, config } => {
                let gone = if config.mark_gone() {
                    " with mark_gone"
                } else {
                    ""
                };
                ("DRAIN_AGENT", named(Field::Agent, id.as_str()) + gone)
            }
            Self::Deactivate(id) => ("DEACTIVATE_AGENT", named(Field::Agent, id.as_str())),
            Self::Reactivate(id) => ("REACTIVATE_AGENT", named(Field::Agent, id.as_str())),
            Self::MarkGone(id) => ("MARK_AGENT_GONE", named(Field::Agent, id.as_str())),
            Self::Teardown(id) => ("TEARDOWN", named(Field::Framework, id.as_str())),
            Self::KillTask(call) => {
                let task = named(Field::Task, call.task.as_str());
                let framework = named(Field::Framework, call.framework.as_str());
                let force = if call.force.is_some() {
                    " with force"
                } else {
                    ""
                };
                ("KILL_TASK", format!("{task} of {framework}{force}"))
            }
            Self::Convert { id, operation } => {
                let call = match operation.r#type() {
                    Type::Reserve => "RESERVE_RESOURCES",
                    Type::Unreserve => "UNRESERVE_RESOURCES",
                    Type::Create => "CREATE_VOLUMES",
                    Type::Destroy => "DESTROY_VOLUMES",
                    other => other.as_str_name(),
                };
                (
                    call,
                    format!(
                        "{} on {}",
                        operands(operation),
                        named(Field::Agent, id.as_str())
                    ),
                )
            }
        };
        fields.set(Field::Call, call);
        fields.set(Field::Object, object);
    }
}
