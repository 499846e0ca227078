//! What a task's process is made of: the `ContainerLaunchInfo` that `mesos-containerizer` gets.
//!
//! Upstream: `launch` and `launchTaskSubprocess` in `src/launcher/executor.cpp`.

use std::collections::BTreeMap;

use proto::mesos::environment::{Variable, variable};
use proto::mesos::slave::ContainerLaunchInfo;
use proto::mesos::{CapabilityInfo, CommandInfo, Environment, TaskInfo};

use super::flags::TaskFlags;
use crate::Failed;

/// The flags of the executor after parsing what is JSON in them.
#[derive(Debug, Clone, Default)]
pub struct TaskSettings {
    command: Option<CommandInfo>,
    environment: Option<Environment>,
    effective_capabilities: Option<CapabilityInfo>,
    bounding_capabilities: Option<CapabilityInfo>,
    launch_info: Option<ContainerLaunchInfo>,
}

fn parse<M: prost::Message + prost::Name + Default>(name: &str, text: &Option<String>) -> Result<Option<M>, Failed> {
    let Some(text) = text else { return Ok(None) };
    proto::json::from_str(text.as_bytes()).map(Some).map_err(|error| Failed(format!("Failed to parse {name}: {error}")))
}

impl TaskSettings {
    /// Parses; the error says which flag.
    pub fn parse(flags: &TaskFlags) -> Result<TaskSettings, Failed> {
        Ok(TaskSettings {
            command: parse("task command", &flags.task_command)?,
            environment: parse("task environment", &flags.task_environment)?,
            effective_capabilities: parse("effective capabilities", &flags.effective_capabilities)?,
            bounding_capabilities: parse("bounding capabilities", &flags.bounding_capabilities)?,
            launch_info: parse("task launch info", &flags.task_launch_info)?,
        })
    }
}

/// What to launch, and the names of variables that were overwritten.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// For `--launch_info`.
    pub launch_info: ContainerLaunchInfo,
    /// For log lines.
    pub overwritten: Vec<String>,
}

/// Plans the process of `task`. `inherited` is the executor's environment: the agent's variables. They lose
/// against those of `--task_environment`, which lose against the task's own.
#[allow(deprecated, reason = "agents still send `pre_exec_commands`")]
pub fn plan(
    task: &TaskInfo,
    flags: &TaskFlags,
    settings: &TaskSettings,
    inherited: &BTreeMap<String, String>,
) -> Result<Plan, Failed> {
    let missing = || Failed(format!("Expecting task '{}' to have a command", task.task_id.value));
    let command = settings.command.as_ref().or(task.command.as_ref()).ok_or_else(missing)?;
    if command.value.is_none() {
        let what = if command.shell() { "Shell command" } else { "Executable" };
        return Err(Failed(format!("{what} of task '{}' is not specified", task.task_id.value)));
    }
    let mut overwritten = Vec::new();
    let mut variables = inherited.clone();
    // An executor that is root for the sake of an image has not inherited them.
    let mut secrets = task.command.as_ref().map(launch::secrets::variables).unwrap_or_default();
    secrets.extend(launch::secrets::take(&mut variables));
    let secrets = flags.rootfs.as_ref().map(|_| environment(secrets));
    let added = [settings.environment.as_ref(), secrets.as_ref(), command.environment.as_ref()];
    for variable in added.into_iter().flatten().flat_map(|environment| &environment.variables) {
        if variable.r#type() == variable::Type::Secret {
            continue;
        }
        let value = variable.value().to_owned();
        let before = variables.insert(variable.name.clone(), value);
        if before.is_some_and(|before| before != variable.value()) {
            overwritten.push(variable.name.clone());
        }
    }
    let role = task.resources.first().and_then(|resource| resource.allocation_info.as_ref());
    let role = role.map(|allocation| allocation.role().to_owned()).unwrap_or_default();
    variables.insert("MESOS_ALLOCATION_ROLE".to_owned(), role);

    let given = settings.launch_info.clone().unwrap_or_default();
    let directory = flags.working_directory.clone().or_else(|| flags.sandbox_directory.clone());
    let launch_info = ContainerLaunchInfo {
        // The helper gets all this in one variable of at most 128 KiB, so no value is in it twice.
        command: Some(CommandInfo { environment: None, uris: Vec::new(), ..command.clone() }),
        environment: Some(environment(variables)),
        rootfs: flags.rootfs.clone(),
        working_directory: directory.filter(|_| flags.rootfs.is_some()),
        user: flags.user.clone(),
        effective_capabilities: settings.effective_capabilities.clone(),
        bounding_capabilities: settings.bounding_capabilities.clone(),
        mounts: given.mounts,
        file_operations: given.file_operations,
        pre_exec_commands: given.pre_exec_commands,
        clone_namespaces: given.clone_namespaces,
        supplementary_groups: flags.task_supplementary_groups.clone().unwrap_or_default(),
        ..ContainerLaunchInfo::default()
    };
    Ok(Plan { launch_info, overwritten })
}

fn environment(variables: BTreeMap<String, String>) -> Environment {
    let variable = |(name, value)| Variable {
        name,
        value: Some(value),
        r#type: Some(variable::Type::Value as i32),
        ..Variable::default()
    };
    Environment { variables: variables.into_iter().map(variable).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(text: &str) -> TaskInfo {
        proto::json::from_str(text.as_bytes()).unwrap()
    }

    fn variables(plan: &Plan) -> Vec<String> {
        let environment = plan.launch_info.environment.as_ref().unwrap();
        environment.variables.iter().map(|v| format!("{}={}", v.name, v.value())).collect()
    }

    #[test]
    fn the_tasks_own_variables_win_and_the_role_is_told() {
        let task = task(
            r#"{"name":"n","task_id":{"value":"t"},"slave_id":{"value":"s"},
                "resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"allocation_info":{"role":"r"}}],
                "command":{"value":"true","environment":{"variables":[{"name":"A","value":"task"},{"name":"C","value":"3"}]}}}"#,
        );
        let mut flags = TaskFlags::defaults();
        flags.task_environment =
            Some(r#"{"variables":[{"name":"A","value":"isolator"},{"name":"B","value":"2"}]}"#.to_owned());
        let settings = TaskSettings::parse(&flags).unwrap();
        let inherited = [("A".to_owned(), "agent".to_owned()), ("B".to_owned(), "2".to_owned())].into();
        let plan = plan(&task, &flags, &settings, &inherited).unwrap();
        assert_eq!(variables(&plan), ["A=task", "B=2", "C=3", "MESOS_ALLOCATION_ROLE=r"]);
        assert_eq!(plan.overwritten, ["A", "A"]);
        assert_eq!(plan.launch_info.working_directory, None);
    }

    #[test]
    fn a_task_without_command_is_refused() {
        let task = task(r#"{"name":"n","task_id":{"value":"t"},"slave_id":{"value":"s"}}"#);
        let error = plan(&task, &TaskFlags::defaults(), &TaskSettings::default(), &BTreeMap::new()).unwrap_err();
        assert_eq!(error.to_string(), "Expecting task 't' to have a command");
    }

    #[test]
    fn a_flag_that_is_not_json_is_named() {
        let mut flags = TaskFlags::defaults();
        flags.task_launch_info = Some("{".to_owned());
        let error = TaskSettings::parse(&flags).unwrap_err();
        assert!(error.0.starts_with("Failed to parse task launch info: "), "{error}");
    }
}
