//! A Docker container gets each of its secrets, or its launch fails. Apache Mesos starts it with
//! empty variables, and many servers take an empty password for none.

use std::collections::BTreeMap;

use proto::json::{self, Value};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{CommandInfo, ContainerInfo, TaskInfo, volume};

use super::{check_variables, resolve};
use crate::Config;
use crate::docker::Target;

/// Adds the secret variables of a container to the environment of its executor. Hooks come first.
pub(crate) async fn deliver(
    agent: &Config,
    target: &Target,
    config: &ContainerConfig,
    environment: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    config
        .container_info
        .iter()
        .try_for_each(check_docker_volumes)?;
    let of_hooks = task_variables_of_hooks(target);
    if let Some(task) = &config.task_info {
        check_commands_of_checks(task, &of_hooks)?;
    }
    let command = match resolve(agent, &target.id, config, true).await? {
        Some(resolved) => resolved.command_info,
        // A custom executor is itself the container.
        None if config.task_info.is_none() => unsupplied(&config.command_info, environment),
        None => unsupplied(&config.command_info, &of_hooks),
    };

    let variables = docker_variables(&command)?;
    if config.task_info.is_none() {
        environment.extend(variables);
    } else if !variables.is_empty() {
        environment.insert(
            launch::secrets::TASK_SECRETS.to_owned(),
            launch::secrets::encode(variables),
        );
    }
    Ok(())
}

/// Refuses a secret volume, which `docker run` would leave out.
pub fn check_docker_volumes(container: &ContainerInfo) -> Result<(), String> {
    let is_secret = |source: &volume::Source| source.r#type() == volume::source::Type::Secret;
    let mut volumes = container.volumes.iter();
    match volumes.find(|one| one.source.as_ref().is_some_and(is_secret)) {
        Some(one) => Err(format!(
            "The Docker containerizer cannot provide the secret volume '{}'. \
             Use a secret variable, or the Mesos containerizer",
            one.container_path.escape_debug()
        )),
        None => Ok(()),
    }
}

fn check_commands_of_checks(
    task: &TaskInfo,
    of_hooks: &BTreeMap<String, String>,
) -> Result<(), String> {
    let health = task.health_check.iter().flat_map(|check| &check.command);
    let general = task.check.iter().flat_map(|check| &check.command);
    let mut commands = health.chain(general.map(|check| &check.command));
    let of_task = task.command.as_ref();
    commands.try_for_each(|check| check_docker_check(&unsupplied(check, of_hooks), of_task))
}

/// Refuses a secret that only the command of a check has. `docker exec` gives a check the
/// variables of its task, and no others.
pub fn check_docker_check(check: &CommandInfo, task: Option<&CommandInfo>) -> Result<(), String> {
    let of_task = task.iter().flat_map(|command| &command.environment);
    let names = Vec::from_iter(of_task.flat_map(|all| &all.variables).map(|one| &one.name));
    let mut own = check.environment.iter().flat_map(|all| &all.variables);
    match own.find(|one| one.secret.is_some() && !names.contains(&&one.name)) {
        Some(one) => Err(format!(
            "A check in Docker cannot have the secret variable '{}' of its own. \
             Give the variable to the task, whose checks inherit it",
            one.name.escape_debug()
        )),
        None => Ok(()),
    }
}

pub(crate) fn task_variables_of_hooks(target: &Target) -> BTreeMap<String, String> {
    let text = target.facts.task_environment.get();
    let Some(Ok(Value::Object(members))) = text.map(|text| json::parse_value(text.as_bytes()))
    else {
        return BTreeMap::new();
    };
    let variable = |(name, value)| match value {
        Value::String(value) => Some((name, value)),
        _ => None,
    };
    members.into_iter().filter_map(variable).collect()
}

/// The command without the variables that have a value in `supplied`. On Apache Mesos, a hook is
/// the only way to a secret in Docker, so sites without a resolver rely on that value.
fn unsupplied(command: &CommandInfo, supplied: &BTreeMap<String, String>) -> CommandInfo {
    let mut command = command.clone();
    if let Some(environment) = &mut command.environment {
        let is_missing = |name: &String| supplied.get(name).is_none_or(String::is_empty);
        environment.variables.retain(|one| is_missing(&one.name));
    }
    command
}

/// The values of all secret variables, if each can reach the container unchanged and unseen.
pub fn docker_variables(command: &CommandInfo) -> Result<BTreeMap<String, String>, String> {
    for one in command.environment.iter().flat_map(|all| &all.variables) {
        if let Some(Err(error)) = one.secret.as_ref().map(launch::secrets::value) {
            let name = one.name.escape_debug();
            return Err(format!(
                "Failed to set the secret variable '{name}': {error}"
            ));
        }
    }
    check_variables(command)?;

    let variables = launch::secrets::variables(command);
    if let Some((name, _)) = variables
        .iter()
        .find(|(name, value)| !docker::can_hide(name, value))
    {
        return Err(format!(
            "The secret variable '{name}' would be visible in the arguments of 'docker run': it \
             is a proxy setting without credentials, or has a line break and a name that the \
             Docker client reads. Give it another name"
        ));
    }
    Ok(variables)
}
