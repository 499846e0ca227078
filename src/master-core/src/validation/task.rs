//! Tasks of a LAUNCH (upstream: src/master/validation.cpp `task::*`).

use proto::mesos::{TaskInfo, executor_info};
use resources::Resources;

use super::{Available, Validation, check, command, container, executor, id, is_negative, resource};
use crate::ids::{ExecutorId, TaskId};
use crate::launches::Launches;
use crate::state::{Agent, AgentCapability, Framework};

/// Whether a task can be launched on `agent` from what is left of its offers.
pub(crate) fn validate(task: &TaskInfo, framework: &Framework, agent: &Agent, launches: &Launches, offered: Available<'_>) -> Validation {
    let resources = Resources::from_proto(&task.resources);
    validate_alone(task, &resources, framework, agent, launches)?;
    validate_executor(task, &resources, framework, agent, offered)?;
    let linux = task.container.as_ref().and_then(|container| container.linux_info.as_ref());
    if linux.and_then(|linux| linux.share_cgroups) == Some(false) {
        return Err("Only tasks in a task group may have 'share_cgroups' set to 'false'".into());
    }
    Ok(())
}

/// What holds for tasks in groups as well.
pub(crate) fn validate_task(task: &TaskInfo, framework: &Framework, agent: &Agent, launches: &Launches) -> Validation {
    validate_alone(task, &Resources::from_proto(&task.resources), framework, agent, launches)
}

fn validate_alone(task: &TaskInfo, resources: &Resources, framework: &Framework, agent: &Agent, launches: &Launches) -> Validation {
    id::validate(&task.task_id.value)?;
    let id = TaskId::from(&task.task_id);
    let is_held = launches.may_hold_id(&agent.id, (framework.id.clone(), id.clone()));
    if framework.tasks.contains_key(&id) || is_held {
        return Err(format!("Task has duplicate ID: {id}"));
    }
    if framework.unreachable_tasks.contains(&id) {
        return Err(format!("Task reuses the ID of an unreachable task: {id}"));
    }
    if task.slave_id.value != agent.id.as_str() {
        return Err(format!("Task uses invalid agent {} while agent {} is expected", task.slave_id.value, agent.id));
    }
    let grace_period = task.kill_policy.as_ref().and_then(|policy| policy.grace_period.as_ref());
    if is_negative(grace_period) {
        return Err("Task's 'kill_policy.grace_period' must be non-negative".into());
    }
    if is_negative(task.max_completion_time.as_ref()) {
        return Err("Task's `max_completion_time` must be non-negative".into());
    }
    if let Some(info) = &task.check {
        check::validate_check(info).map_err(|text| format!("Task uses invalid check: {text}"))?;
    }
    if let Some(info) = &task.health_check {
        check::validate_health_check(info).map_err(|text| format!("Task uses invalid health check: {text}"))?;
    }
    validate_resources(task, resources)?;
    if let Some(info) = &task.command {
        command::validate(info).map_err(|text| format!("Task's `CommandInfo` is invalid: {text}"))?;
    }
    if let Some(info) = &task.container {
        container::validate(info).map_err(|text| format!("Task's `ContainerInfo` is invalid: {text}"))?;
    }
    validate_limits(task, resources, agent)
}

fn validate_resources(task: &TaskInfo, resources: &Resources) -> Validation {
    if task.resources.is_empty() {
        return Err("Task uses no resources".into());
    }
    resource::validate_with_sum(&task.resources, resources).map_err(|text| format!("Task uses invalid resources: {text}"))?;
    resource::validate_unique_persistence_ids(resources)
        .map_err(|text| format!("Task uses duplicate persistence ID: {text}"))?;
    resource::validate_single_role(&task.resources).map_err(|text| format!("Invalid task resources: {text}"))?;
    resource::validate_revocability(resources)
        .map_err(|text| format!("Task mixes revocable and non-revocable resources: {text}"))
}

fn validate_limits(task: &TaskInfo, resources: &Resources, agent: &Agent) -> Validation {
    if task.limits.is_empty() {
        return Ok(());
    }
    if !agent.capabilities.has(AgentCapability::TaskResourceLimits) {
        return Err("Agent is not capable of handling task resource limits".into());
    }
    if task.limits.keys().any(|name| name != "cpus" && name != "mem") {
        return Err("Only cpus and mem may be included in a task's resource limits".into());
    }
    if let Some(limit) = task.limits.get("cpus") {
        let Some(request) = resources.cpus() else {
            return Err("When a CPU limit is specified, a CPU request must also be specified".into());
        };
        if limit.value < request.value() {
            return Err("The cpu limit must be greater than or equal to the cpu request".into());
        }
    }
    if let Some(limit) = task.limits.get("mem") {
        let Some(request) = resources.mem() else {
            return Err("When a memory limit is specified, a memory request must also be specified".into());
        };
        // Both are whole megabytes.
        if !limit.value.is_infinite() && limit.value.trunc() < request.value().trunc() {
            return Err("The memory limit must be greater than or equal to the memory request".into());
        }
    }
    Ok(())
}

fn validate_executor(task: &TaskInfo, resources: &Resources, framework: &Framework, agent: &Agent, offered: Available<'_>) -> Validation {
    if task.executor.is_some() == task.command.is_some() {
        return Err(
            "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present".into(),
        );
    }
    let mut total = resources.clone();
    if let Some(info) = &task.executor {
        executor::validate_for(info, framework, agent)?;
        if info.r#type.is_some() && info.r#type() != executor_info::Type::Custom {
            return Err("'ExecutorInfo.type' must be 'CUSTOM'".into());
        }
        if info.command.is_none() {
            return Err("'ExecutorInfo.command' must be set".into());
        }
        let resources = Resources::from_proto(&info.resources);
        if !resources.shared().is_empty() {
            return Err(format!("Executor resources {resources} should not contain any shared resources"));
        }
        let linux = info.container.as_ref().and_then(|container| container.linux_info.as_ref());
        if linux.and_then(|linux| linux.share_cgroups) == Some(true) {
            return Err("The 'share_cgroups' field cannot be set to 'true' on executor containers".into());
        }
        if !agent.has_executor(&framework.id, &ExecutorId::from(&info.executor_id)) {
            total += &resources;
        }
    }
    validate_task_and_executor(task, resources)?;
    if !offered.contains(&total) {
        return Err(format!(
            "Total resources {total} required by task and its executor is more than available {offered}"
        ));
    }
    Ok(())
}

fn validate_task_and_executor(task: &TaskInfo, resources: &Resources) -> Validation {
    // Nothing is added, and no amount can overflow: the sum is as valid as the task's own resources.
    let is_small = |resource: &resources::Resource| resource.as_scalar().is_none_or(|amount| amount.whole() < 1 << 40);
    if task.executor.is_none() && resources.iter().all(|resource| resource.is_plain() && is_small(resource)) {
        return Ok(());
    }
    let mut total = resources.clone();
    if let Some(info) = &task.executor {
        total += &Resources::from_proto(&info.resources);
    }
    resource::validate(&total.to_proto())
        .map_err(|text| format!("Task and its executor use invalid resources: {text}"))?;
    if let Some(info) = &task.executor {
        let executor = Resources::from_proto(&info.resources);
        if resource::overlap(&[resources.clone(), executor.clone()]) {
            return Err(format!(
                "There are overlapping resources in the task resources {resources} \
                 and executor resources {executor}"
            ));
        }
    }
    resource::validate_unique_persistence_ids(&total)
        .map_err(|text| format!("Task and its executor use duplicate persistence ID: {text}"))?;
    resource::validate_revocability(&total)
        .map_err(|text| format!("Task and its executor mix revocable and non-revocable resources: {text}"))
}
