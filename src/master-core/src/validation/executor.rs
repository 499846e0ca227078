//! Executors that tasks bring (upstream: src/master/validation.cpp `executor::*`).

use proto::mesos::{ExecutorInfo, container_info, executor_info};
use resources::Resources;

use super::{Validation, command, container, id, is_negative, resource};
use crate::ids::ExecutorId;
use crate::state::{Agent, Framework};

/// What can be said about an executor without knowing its framework.
pub(crate) fn validate(executor: &ExecutorInfo) -> Validation {
    validate_type(executor)?;
    id::validate(&executor.executor_id.value)?;
    if is_negative(executor.shutdown_grace_period.as_ref()) {
        return Err("ExecutorInfo's 'shutdown_grace_period' must be non-negative".into());
    }
    if let Some(info) = &executor.command {
        command::validate(info).map_err(|text| format!("Executor's `CommandInfo` is invalid: {text}"))?;
    }
    if let Some(info) = &executor.container {
        container::validate(info).map_err(|text| format!("Executor's `ContainerInfo` is invalid: {text}"))?;
    }
    Ok(())
}

/// The rest, for a framework that launches it on an agent.
pub(crate) fn validate_for(executor: &ExecutorInfo, framework: &Framework, agent: &Agent) -> Validation {
    validate(executor)?;
    match &executor.framework_id {
        None => return Err("'ExecutorInfo.framework_id' must be set".into()),
        Some(id) if id.value != framework.id.as_str() => {
            return Err(format!(
                "ExecutorInfo has an invalid FrameworkID (Actual: {} vs Expected: {})",
                id.value, framework.id
            ));
        }
        Some(_) => {}
    }
    validate_resources(executor)?;
    validate_compatible(executor, framework, agent)
}

fn validate_type(executor: &ExecutorInfo) -> Validation {
    match executor.r#type() {
        executor_info::Type::Default => {
            if executor.command.is_some() {
                return Err("'ExecutorInfo.command' must not be set for 'DEFAULT' executor".into());
            }
            let Some(info) = &executor.container else { return Ok(()) };
            if info.r#type() != container_info::Type::Mesos {
                return Err("'ExecutorInfo.container.type' must be 'MESOS' for 'DEFAULT' executor".into());
            }
            if info.mesos.as_ref().is_some_and(|mesos| mesos.image.is_some()) {
                return Err("'ExecutorInfo.container.mesos.image' must not be set for 'DEFAULT' executor".into());
            }
            Ok(())
        }
        executor_info::Type::Custom if executor.command.is_none() => {
            Err("'ExecutorInfo.command' must be set for 'CUSTOM' executor".into())
        }
        executor_info::Type::Custom => Ok(()),
        // The default of the field: an executor of before there were types must bring a command, which
        // is checked where it is launched.
        executor_info::Type::Unknown => Ok(()),
    }
}

fn validate_resources(executor: &ExecutorInfo) -> Validation {
    resource::validate(&executor.resources).map_err(|text| format!("Executor uses invalid resources: {text}"))?;
    let resources = Resources::from_proto(&executor.resources);
    resource::validate_unique_persistence_ids(&resources)
        .map_err(|text| format!("Executor uses duplicate persistence ID: {text}"))?;
    resource::validate_single_role(&executor.resources).map_err(|text| format!("Invalid executor resources: {text}"))?;
    resource::validate_revocability(&resources)
        .map_err(|text| format!("Executor mixes revocable and non-revocable resources: {text}"))
}

/// An executor that runs already must be described in the same way again.
fn validate_compatible(executor: &ExecutorInfo, framework: &Framework, agent: &Agent) -> Validation {
    let id = ExecutorId::from(&executor.executor_id);
    let present = agent.executors.get(&framework.id).and_then(|executors| executors.get(&id));
    let Some(present) = present.filter(|present| !equal(present, executor)) else { return Ok(()) };
    const LINE: &str = "------------------------------------------------------------\n";
    Err(format!(
        "ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID.\n\
         {LINE}Existing ExecutorInfo:\n{}\n{LINE}ExecutorInfo:\n{}\n{LINE}",
        shown(present),
        shown(executor)
    ))
}

/// Frameworks log the message of a status, and show it to their users.
fn shown(executor: &ExecutorInfo) -> String {
    let mut executor = executor.clone();
    for uri in executor.command.iter_mut().flat_map(|command| &mut command.uris) {
        uri.value = stout::secrets::uri(&uri.value);
    }
    proto::debug_string(&executor)
}

/// Equality that does not mind how resources are split and ordered.
pub(crate) fn equal(left: &ExecutorInfo, right: &ExecutorInfo) -> bool {
    if left == right {
        return true;
    }
    let bare = |info: &ExecutorInfo| ExecutorInfo { resources: Vec::new(), ..info.clone() };
    bare(left) == bare(right) && Resources::from_proto(&left.resources) == Resources::from_proto(&right.resources)
}
