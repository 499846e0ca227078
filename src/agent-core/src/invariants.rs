//! What must hold after every event.

use crate::agent::{Agent, Continuation};
use crate::state::executor::MAX_COMPLETED_TASKS;
use crate::state::{AgentState, Connection, Executor, ExecutorState, Framework, FrameworkState};
use crate::task::is_terminal;

/// Says what is wrong.
pub fn check(agent: &Agent) -> Result<(), String> {
    if agent.info.id.as_ref().map(|id| id.value.as_str()) != agent.id.as_ref().map(|id| id.as_str()) {
        return Err("the info carries another id than the agent".to_owned());
    }
    match agent.state {
        AgentState::Running if agent.id.is_none() => return Err("running without an id".to_owned()),
        AgentState::Running if agent.master.is_none() => return Err("running without a master".to_owned()),
        AgentState::Running if agent.updates.paused() => return Err("running, but updates are paused".to_owned()),
        AgentState::Disconnected if !agent.updates.paused() => {
            return Err("disconnected, but updates are not paused".to_owned());
        }
        AgentState::Recovering | AgentState::Disconnected | AgentState::Running | AgentState::Terminating => {}
    }
    agent.updates.check()?;
    if agent.state == AgentState::Running
        && !agent.storing_agent_info
        && let Some((uuid, _)) = agent.operations.iter().find(|(_, kept)| kept.durable && kept.retry.is_none())
    {
        return Err(format!("the master does not hear of operation {uuid}"));
    }
    if agent.completed_frameworks.len() > crate::MAX_COMPLETED_FRAMEWORKS {
        return Err("too many completed frameworks".to_owned());
    }
    for (id, framework) in &agent.frameworks {
        if *id != framework.id {
            return Err(format!("framework {} is kept as {id}", framework.id));
        }
        check_framework(agent, framework)?;
    }
    for (key, queries) in &agent.status_queries {
        if queries.is_empty() {
            return Err(format!("no status is asked for {key:?}"));
        }
    }
    if !agent.homes.covers(agent.frameworks.values().flat_map(|f| f.executors.values()).map(|executor| &**executor)) {
        return Err("executors are not found by their containers and tasks".to_owned());
    }
    if let Some(container) = agent.turns.iter().flat_map(|turns| turns.taken()).find(|c| agent.homes.of_container(c).is_none()) {
        return Err(format!("container {container} is gone and still has its turn"));
    }
    check_continuations(agent)
}

fn check_framework(agent: &Agent, framework: &Framework) -> Result<(), String> {
    if framework.completed_executors.len() > agent.config.max_completed_executors_per_framework {
        return Err(format!("too many completed executors of {}", framework.id));
    }
    if framework.pending.iter().any(|pending| pending.tasks.is_empty()) {
        return Err(format!("an empty launch is pending for {}", framework.id));
    }
    for (id, executor) in &framework.executors {
        if *id != executor.id || executor.framework != framework.id {
            return Err(format!("executor {executor} is kept as {id} of {}", framework.id));
        }
        check_executor(framework, executor).map_err(|error| format!("executor {executor}: {error}"))?;
    }
    Ok(())
}

fn check_executor(framework: &Framework, executor: &Executor) -> Result<(), String> {
    if executor.completed_tasks.len() > MAX_COMPLETED_TASKS {
        return Err("too many completed tasks".to_owned());
    }
    if let Some((id, _)) = executor.launched_tasks.iter().find(|(_, task)| is_terminal(task.state)) {
        return Err(format!("launched task {id} is terminal"));
    }
    let ended = executor.state == ExecutorState::Terminated && framework.state == FrameworkState::Running;
    let unfinished = executor.terminated_tasks.iter().find(|(_, task)| !is_terminal(task.state));
    if let (Some((id, _)), FrameworkState::Running) = (unfinished, framework.state) {
        return Err(format!("terminated task {id} is not terminal"));
    }
    for task in &executor.queued_tasks {
        let id = crate::ids::TaskId::from(&task.task_id);
        if executor.launched_tasks.contains_key(&id) || executor.terminated_tasks.contains_key(&id) {
            return Err(format!("task {id} is queued and launched"));
        }
        if ended {
            return Err(format!("task {id} is queued on a terminated executor"));
        }
    }
    for group in &executor.queued_groups {
        let queued = |t: &&proto::mesos::TaskInfo| executor.queued(&(&t.task_id).into()).is_some();
        if group.tasks.iter().filter(queued).count() == 0 {
            return Err("a queued group has no queued task".to_owned());
        }
    }
    let is_live = matches!(executor.state, ExecutorState::Registering | ExecutorState::Running);
    if !is_live && !executor.launch.has_container() {
        return Err("ending, but its container is still to be launched".to_owned());
    }
    match (executor.state, &executor.connection) {
        (ExecutorState::Running, Connection::Unknown) => Err("running, but not connected".to_owned()),
        _ => Ok(()),
    }
}

fn check_continuations(agent: &Agent) -> Result<(), String> {
    for continuation in agent.continuations.values() {
        match continuation {
            Continuation::ContainerStatus { framework, task } => {
                if !agent.status_queries.contains_key(&(framework.clone(), task.clone())) {
                    return Err(format!("nobody waits for the status asked for task {task}"));
                }
            }
            Continuation::Written(_)
            | Continuation::FrameworkStored(_)
            | Continuation::OperationStored(_)
            | Continuation::AgentInfoStored
            | Continuation::ProviderAdmitted { .. }
            | Continuation::ProviderRemoved { .. }
            | Continuation::TasksStored { .. }
            | Continuation::ExecutorStored(_)
            | Continuation::Deliver(_)
            | Continuation::ContainerUpdate { .. }
            | Continuation::TerminalUpdate { .. }
            | Continuation::UpdateStored { .. }
            | Continuation::AcknowledgementStored { .. } => {}
        }
    }
    Ok(())
}
