//! Task groups (upstream: src/master/validation.cpp `task::group::*`).

use proto::mesos::{ContainerInfo, ExecutorInfo, TaskGroupInfo, TaskInfo, container_info, executor_info, health_check};
use resources::{Resources, Scalar};

use super::{Validation, command, executor, resource, task, text};
use crate::ids::ExecutorId;
use crate::launches::Launches;
use crate::state::{Agent, Framework, Task};

/// The least CPU that an executor of a group must have.
const MIN_CPUS: f64 = 0.01;
/// The least memory that an executor of a group must have, in megabytes.
const MIN_MEM: f64 = 32.0;

/// Whether a group can be launched on `agent` from what is left of its offers.
pub(crate) fn validate(
    group: &TaskGroupInfo,
    info: &ExecutorInfo,
    framework: &Framework,
    agent: &Agent,
    launches: &Launches,
    offered: &Resources,
) -> Validation {
    for task in &group.tasks {
        validate_task(task, framework, agent, launches)
            .map_err(|text| format!("Task '{}' is invalid: {text}", task.task_id.value))?;
    }
    validate_executor(group, info, framework, agent, offered)?;
    validate_share_cgroups(group, info, framework, agent)
}

fn validate_task(task: &TaskInfo, framework: &Framework, agent: &Agent, launches: &Launches) -> Validation {
    task::validate_task(task, framework, agent, launches)?;
    if task.executor.is_none() {
        return Err("'TaskInfo.executor' must be set".into());
    }
    if let Some(container) = &task.container {
        let kind = task.health_check.as_ref().map(|check| check.r#type());
        let networked = matches!(kind, Some(health_check::Type::Http | health_check::Type::Tcp));
        if !container.network_infos.is_empty() && networked {
            return Err("HTTP and TCP health checks are not supported for nested containers \
                        not joining parent's network"
                .into());
        }
        if container.r#type() == container_info::Type::Docker {
            return Err("Docker ContainerInfo is not supported on the task".into());
        }
    }
    let linux = task.container.as_ref().and_then(|container| container.linux_info.as_ref());
    let own_cgroups = linux.is_some_and(|linux| !linux.share_cgroups());
    if !task.limits.is_empty() && !own_cgroups {
        return Err("Resource limits may only be set for tasks within a task group when \
                    the 'share_cgroups' field is set to 'false'."
            .into());
    }
    Ok(())
}

fn validate_executor(
    group: &TaskGroupInfo,
    info: &ExecutorInfo,
    framework: &Framework,
    agent: &Agent,
    offered: &Resources,
) -> Validation {
    executor::validate_for(info, framework, agent)?;
    if info.r#type.is_none() {
        return Err("'ExecutorInfo.type' must be set".into());
    }
    if info.r#type() == executor_info::Type::Unknown {
        return Err("Unknown executor type".into());
    }
    if info.container.as_ref().is_some_and(|container| container.r#type() == container_info::Type::Docker) {
        return Err("Docker ContainerInfo is not supported on the executor".into());
    }
    let id = &info.executor_id.value;
    for task in &group.tasks {
        if task.executor.as_ref().is_some_and(|own| !executor::equal(own, info)) {
            let task = &task.task_id.value;
            return Err(format!("The `ExecutorInfo` of task '{task}' is different from executor '{id}'"));
        }
    }
    let resources = Resources::from_proto(&info.resources);
    validate_minimum(id, &resources)?;
    validate_group_and_executor(group, &resources)?;
    let mut total = Resources::new();
    for task in &group.tasks {
        total += &Resources::from_proto(&task.resources);
    }
    if !agent.has_executor(&framework.id, &ExecutorId::from(&info.executor_id)) {
        total += &resources;
    }
    if !offered.contains(&total) {
        return Err(format!(
            "Total resources {total} required by task group and its executor are more than available {offered}"
        ));
    }
    if let Some(own) = &info.command {
        command::validate(own).map_err(|text| format!("Executor '{id}'contains an invalid command: {text}"))?;
    }
    Ok(())
}

fn validate_minimum(id: &str, resources: &Resources) -> Validation {
    let shown = |amount: Option<Scalar>| amount.map_or("None".to_owned(), |amount| text::double(amount.value()));
    let cpus = resources.cpus();
    if cpus.is_none_or(|cpus| cpus.value() < MIN_CPUS) {
        let shown = shown(cpus);
        return Err(format!("Executor '{id}' uses less CPUs ({shown}) than the minimum required ({MIN_CPUS})"));
    }
    let mem = resources.mem();
    if mem.is_none_or(|mem| mem.value() < MIN_MEM) {
        let shown = mem.map_or("None".to_owned(), |mem| text::megabytes(mem.value()));
        let least = text::megabytes(MIN_MEM);
        return Err(format!("Executor '{id}' uses less memory ({shown}) than the minimum required ({least})"));
    }
    if resources.disk().is_none() {
        return Err(format!("Executor '{id}' uses no disk"));
    }
    Ok(())
}

fn validate_group_and_executor(group: &TaskGroupInfo, executor: &Resources) -> Validation {
    let mut parts: Vec<Resources> =
        group.tasks.iter().map(|task| Resources::from_proto(&task.resources)).collect();
    let total: Resources = parts.iter().sum::<Resources>() + executor;
    resource::validate_unique_persistence_ids(&total)
        .map_err(|text| format!("Task group and executor use duplicate persistence ID: {text}"))?;
    resource::validate_revocability(&total)
        .map_err(|text| format!("Task group and executor mix revocable and non-revocable resources: {text}"))?;
    let tasks = text::list(&parts);
    parts.push(executor.clone());
    if resource::overlap(&parts) {
        return Err(format!(
            "There are overlapping resources in the task group's task resources {tasks} \
             and/or executor resources {executor}"
        ));
    }
    Ok(())
}

/// All tasks under one executor share its cgroups, or none does.
fn validate_share_cgroups(
    group: &TaskGroupInfo,
    info: &ExecutorInfo,
    framework: &Framework,
    agent: &Agent,
) -> Validation {
    let of = |container: Option<&ContainerInfo>| {
        container.and_then(|container| container.linux_info.as_ref()).and_then(|linux| linux.share_cgroups)
    };
    if of(info.container.as_ref()) == Some(true) {
        return Err("The 'share_cgroups' field cannot be set to 'true' on executor containers".into());
    }
    let id = ExecutorId::from(&info.executor_id);
    let of_group = group.tasks.iter().map(|task| of(task.container.as_ref()).unwrap_or(true));
    let running = |task: &&std::sync::Arc<Task>| task.agent_id == agent.id && task.executor_id() == Some(id.as_str());
    let of_task = |task: &std::sync::Arc<Task>| {
        of(task.container().as_ref()).unwrap_or(true)
    };
    let mut all: Vec<bool> = of_group.collect();
    if framework.has_executor(&agent.id, &id) {
        let on_agent = agent.tasks.get(&framework.id).into_iter().flatten().filter_map(|task| framework.tasks.get(task));
        all.extend(on_agent.filter(running).map(of_task));
        all.extend(framework.unreachable_tasks.iter().map(|(_, task)| task).filter(running).map(of_task));
    }
    if all.windows(2).any(|pair| pair.first() != pair.last()) {
        return Err("If set, the value of 'share_cgroups' must be the same for all tasks in each task group \
                    and under a single executor"
            .into());
    }
    Ok(())
}
