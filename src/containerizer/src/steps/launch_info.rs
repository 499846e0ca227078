//! The order for the helper process: which command, as whom, where, with which environment.
//!
//! Upstream: `MesosContainerizerProcess::_launch`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proto::mesos::environment::Variable;
use proto::mesos::environment::variable::Type;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::{CommandInfo, Environment, executor_info};

pub(crate) fn variable(name: &str, value: &str) -> Variable {
    Variable { name: name.to_owned(), r#type: None, value: Some(value.to_owned()), secret: None }
}

/// The container that a session is in.
#[derive(Debug, Default)]
pub struct Around {
    /// What it was launched with.
    pub config: ContainerConfig,
    /// How.
    pub info: ContainerLaunchInfo,
}

/// Environment in order of precedence, the last wins: what the agent gives, `MESOS_SANDBOX`, what isolators give,
/// what the command says itself. The container of a session has environment and working directory of the one that it
/// is in (`around`) instead. `sandbox` is where the sandbox is in containers with a root file system of their own.
///
/// The executor of a command task (`task_info`) stays on the host's file system; its task is the one that changes into
/// another.
pub fn make(
    config: &ContainerConfig,
    environment: &BTreeMap<String, String>,
    isolators: ContainerLaunchInfo,
    around: Option<Around>,
    sandbox: &Path,
) -> ContainerLaunchInfo {
    let session = config.container_class() == ContainerClass::Debug;
    let around = around.filter(|_| session).unwrap_or_default();
    let sandbox = sandbox.to_string_lossy().into_owned();
    let rootfs = config.rootfs.as_ref();
    let mut variables = around.info.environment.as_ref().map(|environment| environment.variables.clone()).unwrap_or_default();
    // What the executor of a task was not given: see `confinement`.
    variables.extend(around.info.task_environment.iter().flat_map(|withheld| withheld.variables.clone()));
    variables.extend(environment.iter().map(|(name, value)| variable(name, value)));
    if !session {
        variables.push(variable("MESOS_SANDBOX", rootfs.map_or(&config.directory, |_| &sandbox)));
    }
    variables.extend(isolators.environment.into_iter().flat_map(|environment| environment.variables));
    let own = config.command_info.environment.iter().flat_map(|environment| &environment.variables);
    variables.extend(own.filter(|variable| variable.r#type() != Type::Secret).cloned());

    let task = config.task_info.is_some();
    let mut command = match isolators.command {
        Some(command) if !task => command,
        added => {
            let mut command = config.command_info.clone();
            command.arguments.extend(added.into_iter().flat_map(|added| added.arguments));
            command
        }
    };
    if task {
        command.arguments.extend(about_the_task(isolators.task_environment, &isolators.task_supplementary_groups));
        command.arguments.extend(rootfs.map(|rootfs| format!("--rootfs={rootfs}")));
        // The image may be that of `--default_container_info`, which the executor's command does not know.
        if rootfs.is_some() && !command.arguments.iter().any(|argument| argument.starts_with("--user=")) {
            command.arguments.extend(config.user.as_ref().map(|user| format!("--user={user}")));
        }
    }
    let working_directory = match rootfs {
        _ if session => session_directory(&around, &sandbox),
        Some(_) if !task => isolators.working_directory.or(Some(sandbox)),
        _ => Some(config.directory.clone()),
    };
    ContainerLaunchInfo {
        command: Some(CommandInfo { uris: Vec::new(), environment: None, user: None, ..command }),
        environment: Some(Environment { variables }),
        working_directory,
        // The executor changes the root for its task, and then the user.
        user: if task && rootfs.is_some() { Some("root".to_owned()) } else { config.user.clone() },
        rootfs: rootfs.filter(|_| !task).cloned(),
        no_new_privileges: isolators.no_new_privileges.or(around.info.no_new_privileges),
        task_environment: None,
        task_supplementary_groups: Vec::new(),
        ..isolators
    }
}

/// The helper's flags, as variables, for processes that outlive the command. The command executor waits for those of its task itself.
pub fn orphan_flags(config: &ContainerConfig, nested: bool) -> [(String, String); 3] {
    let wait = config.task_info.is_none() && config.container_class() != ContainerClass::Debug;
    let in_group = nested && config.executor_info.as_ref().is_some_and(|info| info.r#type() == executor_info::Type::Default);
    [("WAIT_FOR_ORPHANS", wait.to_string()), ("SIGTERM_ESCALATES", in_group.to_string()), ("AGENT_PID", std::process::id().to_string())]
        .map(|(name, value)| (format!("{}{name}", launch::container::ENVIRONMENT_PREFIX), value))
}

/// Flags for the executor of a command task.
fn about_the_task(environment: Option<Environment>, groups: &[u32]) -> Vec<String> {
    let mut flags = Vec::new();
    if let Some(environment) = environment.filter(|environment| !environment.variables.is_empty()) {
        flags.push(format!("--task_environment={}", proto::json::to_string(&environment)));
    }
    let groups: BTreeSet<u32> = groups.iter().copied().collect();
    if !groups.is_empty() {
        let groups: Vec<String> = groups.iter().map(u32::to_string).collect();
        flags.push(format!("--task_supplementary_groups={}", groups.join(",")));
    }
    flags
}

/// Where a command task with a root file system is, only its executor was told.
fn session_directory(around: &Around, sandbox: &str) -> Option<String> {
    if around.config.task_info.is_none() || around.config.rootfs.is_none() {
        return around.info.working_directory.clone();
    }
    let arguments = around.info.command.iter().flat_map(|command| &command.arguments);
    let mut told = arguments.filter_map(|argument| argument.strip_prefix("--working_directory="));
    Some(told.next().unwrap_or(sandbox).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(variables: Vec<Variable>) -> ContainerLaunchInfo {
        ContainerLaunchInfo { environment: Some(Environment { variables }), ..ContainerLaunchInfo::default() }
    }

    #[test]
    fn what_the_command_says_comes_last_and_moves_out_of_the_command() {
        let own = Environment { variables: vec![variable("A", "2")] };
        let command_info = CommandInfo {
            value: Some("true".to_owned()),
            user: Some("root".to_owned()),
            environment: Some(own),
            ..CommandInfo::default()
        };
        let config =
            ContainerConfig { command_info, directory: "/s".to_owned(), user: Some("u".to_owned()), ..Default::default() };
        let info = make(&config, &BTreeMap::from([("A".to_owned(), "1".to_owned())]), secrets(vec![variable("B", "s")]), None, Path::new("/m"));
        let names: Vec<(&str, &str)> =
            info.environment.as_ref().unwrap().variables.iter().map(|v| (v.name.as_str(), v.value())).collect();
        assert_eq!(names, [("A", "1"), ("MESOS_SANDBOX", "/s"), ("B", "s"), ("A", "2")]);
        let command = info.command.as_ref().unwrap();
        assert_eq!((command.user.as_ref(), command.environment.as_ref()), (None, None));
        assert_eq!((info.user(), info.working_directory()), ("u", "/s"));
    }
    #[test]
    fn a_session_sees_what_the_container_around_it_sees() {
        let class = Some(ContainerClass::Debug as i32);
        let config = ContainerConfig { directory: "/own".to_owned(), container_class: class, ..Default::default() };
        let outer = ContainerConfig { directory: "/s".to_owned(), ..Default::default() };
        let info = make(&outer, &BTreeMap::new(), Default::default(), None, Path::new("/m"));
        let around = Around { config: outer, info };
        let info = make(&config, &BTreeMap::new(), ContainerLaunchInfo::default(), Some(around), Path::new("/m"));
        let variables = &info.environment.as_ref().unwrap().variables;
        assert_eq!((info.working_directory(), variables.len(), variables[0].value()), ("/s", 1, "/s"));
    }

    #[test]
    fn a_task_in_an_image_is_left_to_its_executor_and_other_commands_are_not() {
        let rootfs = Some("/r".to_owned());
        let config = ContainerConfig { directory: "/s".to_owned(), rootfs, user: Some("u".to_owned()), ..Default::default() };
        let info = make(&config, &BTreeMap::new(), ContainerLaunchInfo::default(), None, Path::new("/m"));
        assert_eq!((info.rootfs(), info.working_directory(), info.user()), ("/r", "/m", "u"));

        let told = CommandInfo { arguments: vec!["--working_directory=/w".to_owned()], ..Default::default() };
        let isolators = ContainerLaunchInfo { command: Some(told), task_environment: Some(Environment { variables: vec![variable("A", "1")] }), ..Default::default() };
        let config = ContainerConfig { task_info: Some(Default::default()), ..config };
        let info = make(&config, &BTreeMap::new(), isolators, None, Path::new("/m"));
        assert_eq!((info.rootfs.as_ref(), info.working_directory(), info.user()), (None, "/s", "root"));
        let arguments = info.command.as_ref().unwrap().arguments.clone();
        assert_eq!(arguments[0], "--working_directory=/w");
        assert!(arguments[1].starts_with("--task_environment={") && arguments[2] == "--rootfs=/r", "{arguments:?}");
        assert_eq!(session_directory(&Around { config, info }, "/m").unwrap(), "/w");
    }
}
