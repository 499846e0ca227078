//! What every checkpoint that an agent wrote has. It finds the damage that matters in files without a checksum: a master
//! would refuse the whole agent over it.

use agent_core::effect::RunPath;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::{ExecutorInfo, FrameworkInfo, Resource, SlaveInfo, Task};

fn id(found: Option<&String>, expected: &str) -> Result<(), String> {
    match found {
        Some(found) if found != expected => {
            Err(format!("it has the ID {found:?} instead of {expected:?}"))
        }
        _ => Ok(()),
    }
}

pub(super) fn resources(list: &[Resource]) -> Result<(), String> {
    ::resources::validate(list)
}

pub(super) fn agent(info: &SlaveInfo, agent: &str) -> Result<(), String> {
    id(info.id.as_ref().map(|id| &id.value), agent)?;
    let mut names = info
        .resources
        .iter()
        .map(|resource| &resource.name)
        .chain([&info.hostname]);
    if names.any(|name| name.contains(char::REPLACEMENT_CHARACTER)) {
        return Err("a name in it is not valid UTF-8".to_owned());
    }
    resources(&info.resources)
}

pub(super) fn framework(info: &FrameworkInfo, framework: &str) -> Result<(), String> {
    id(info.id.as_ref().map(|id| &id.value), framework)?;
    ::resources::roles::validate_all(info.roles.iter().map(String::as_str))
}

pub(super) fn executor(info: &ExecutorInfo, framework: &str, executor: &str) -> Result<(), String> {
    id(Some(&info.executor_id.value), executor)?;
    id(info.framework_id.as_ref().map(|id| &id.value), framework)?;
    resources(&info.resources)
}

pub(super) fn task(info: &Task, run: &RunPath, task: &str) -> Result<(), String> {
    id(Some(&info.task_id.value), task)?;
    id(Some(&info.framework_id.value), run.framework.as_str())?;
    id(Some(&info.slave_id.value), run.slave.as_str())?;
    id(
        info.executor_id.as_ref().map(|id| &id.value),
        run.executor.as_str(),
    )?;
    resources(&info.resources)
}

pub(super) fn update(update: &StatusUpdate, run: &RunPath, task: &str) -> Result<(), String> {
    id(Some(&update.status.task_id.value), task)?;
    id(Some(&update.framework_id.value), run.framework.as_str())?;
    for agent in [&update.slave_id, &update.status.slave_id] {
        id(agent.as_ref().map(|id| &id.value), run.slave.as_str())?;
    }
    if update.status.uuid.is_some() && update.status.uuid != update.uuid {
        return Err("an update has two UUIDs".to_owned());
    }
    Ok(())
}
