//! Registrations of agents (upstream: src/master/validation.cpp `master::message::*`, and the checks of
//! `_registerSlave` in src/master/master.cpp).

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::mesos::internal as m;
use proto::mesos::{SlaveInfo, TaskState};

use super::{Validation, executor, framework, id};
use crate::state::Task;

fn validate_info(info: &SlaveInfo) -> Validation {
    if let Some(id) = &info.id {
        id::validate(&id.value)?;
    }
    resources::validate(&info.resources)
}

/// Whether a first registration is consistent.
pub(crate) fn validate_register(message: &m::RegisterSlaveMessage) -> Validation {
    validate_info(&message.slave)?;
    if !message.checkpointed_resources.is_empty() && !message.slave.checkpoint() {
        return Err("Checkpointed resources provided when checkpointing is not enabled".into());
    }
    message.checkpointed_resources.iter().try_for_each(resources::validate_resource)
}

/// Whether what an agent brings back refers only to what it brings along.
pub(crate) fn validate_reregister(message: &m::ReregisterSlaveMessage, tasks: &[Arc<Task>]) -> Validation {
    validate_info(&message.slave)?;
    message.checkpointed_resources.iter().try_for_each(resources::validate_resource)?;
    let mut frameworks = BTreeSet::new();
    for info in &message.frameworks {
        framework::validate(info)?;
        let id = info.id.as_ref().map_or("", |id| &id.value);
        if !frameworks.insert(id) {
            return Err(format!("Framework has a duplicate FrameworkID: '{id}'"));
        }
    }
    let executors = validate_executors(message, &frameworks)?;
    let agent = message.slave.id.as_ref().map_or("", |id| id.value.as_str());
    for task in tasks {
        id::validate(task.id.as_str()).map_err(|text| format!("Task has an invalid TaskID: {text}"))?;
        if task.agent_id.as_str() != agent {
            return Err(format!("Task has an invalid SlaveID '{}'", task.agent_id));
        }
        let framework = task.framework_id.as_str();
        if !frameworks.contains(framework) {
            return Err(format!("Task has an invalid FrameworkID '{framework}'"));
        }
        if let Some(executor) = task.executor_id()
            && task.state == TaskState::TaskRunning
            && !executors.contains(&(framework, executor))
        {
            return Err(format!("Task has an invalid ExecutorID '{executor}'"));
        }
    }
    Ok(())
}

fn validate_executors<'a>(
    message: &'a m::ReregisterSlaveMessage,
    frameworks: &BTreeSet<&str>,
) -> Result<BTreeSet<(&'a str, &'a str)>, String> {
    let mut executors = BTreeSet::new();
    for info in &message.executor_infos {
        executor::validate(info)?;
        resources::validate(&info.resources)?;
        let framework = info.framework_id.as_ref().map_or("", |id| &id.value);
        if !frameworks.contains(framework) {
            return Err(format!("Executor has an invalid FrameworkID '{framework}'"));
        }
        let id = &info.executor_id.value;
        if !executors.insert((framework, id.as_str())) {
            return Err(format!("Framework '{framework}' has a duplicate ExecutorID '{id}'"));
        }
    }
    Ok(executors)
}

/// Whether the version is one, and not below 1.0.0.
pub(crate) fn validate_version(version: &str) -> Validation {
    let parsed = stout::Version::parse(version).map_err(|error| format!("version '{version}': {error}"))?;
    if parsed < stout::Version::new(1, 0, 0) {
        return Err(format!("version {version} is below 1.0.0"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::validate_version;

    // upstream: MasterTest.IgnoreOldAgentRegistration
    #[test]
    fn agents_before_1_0_0_are_too_old() {
        for version in ["1.0.0", "1.11.0", "1.12.0-rc1", "2.0", "1.11.0+build.5"] {
            assert_eq!(validate_version(version), Ok(()), "{version}");
        }
        for version in ["0.28.2", "", "1.0.0-rc1", "x", "1.2.3.4", "1..2"] {
            assert!(validate_version(version).is_err(), "{version}");
        }
    }
}
