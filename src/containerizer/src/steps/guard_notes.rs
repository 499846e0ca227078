//! Tells a task, in its `stderr`, what the guards change for it and how to switch them off.
//! It also learns of an image's ignored `USER`.

use std::io::Write;
use std::path::Path;

use guards::Guard;
use proto::mesos::slave::{ContainerClass, ContainerConfig};
use proto::mesos::{ContainerInfo, TaskInfo, container_info};

use crate::Config;
use crate::files::{private, sandbox};
use crate::steps::confinement;

/// Prefixes of the variables that an executor, or a program that it runs, would read.
const EXECUTOR_SETTINGS: [&str; 9] = [
    "CURL_",
    "DOCKER_",
    "GLOG_",
    "HOME",
    "LD_",
    "LIBPROCESS_",
    "MESOS_",
    "PATH",
    "SSL_",
];

/// Appends one line for each change. Blocks.
pub fn write(agent: &Config, config: &ContainerConfig) {
    if config.container_class() == ContainerClass::Debug {
        return;
    }
    for note in notes(agent, config) {
        // The task starts even if its disk is full.
        if let Ok(mut output) = sandbox::open(Path::new(&config.directory), config.user.as_deref())
        {
            let _ = writeln!(output.stderr, "Mesos: {note}");
        }
    }
}

/// What differs from Apache Mesos for a container with this configuration. Blocks, and writes
/// nothing.
pub fn notes(agent: &Config, config: &ContainerConfig) -> Vec<String> {
    let docker = config.container_info.as_ref().map(ContainerInfo::r#type)
        == Some(container_info::Type::Docker);
    let mut notes = Vec::new();
    let mut add =
        |guard: Guard, effect: &str| notes.extend(guard.is_on().then(|| guard.note(effect)));
    for guard in confinement::against_setuid(config)
        .into_iter()
        .filter(|_| !docker)
    {
        add(
            guard,
            "Setuid and setgid programs, such as sudo, and file capabilities give this container no privileges",
        );
    }
    if let Some(task) = config
        .task_info
        .as_ref()
        .filter(|_| docker || config.rootfs.is_some())
    {
        let withheld = executor_settings(task);
        if !withheld.is_empty() {
            add(
                Guard::ExecutorEnvironment,
                &format!("The task gets the variables {withheld:?}, but its executor does not"),
            );
        }
        if has_confined_check(config, task, docker) {
            add(
                Guard::CheckUser,
                "Checks run with the task's user and privileges, not with those of root",
            );
        }
    }
    if agent.logger.is_given_a_file(config) {
        add(
            Guard::LoggerFiles,
            "A file:// in the container logger's variables is used as text; the file is not read",
        );
    }
    if confinement::host_paths(config).any(|path| private::has_closed_directory(agent, path))
        && !runs_as_root(config)
    {
        add(
            Guard::PrivateDirectories,
            "A volume contains directories of the agent that only root can read",
        );
    }
    if docker
        && agent
            .docker
            .as_ref()
            .is_some_and(|docker| docker.unprivileged)
        && !runs_as_root(config)
    {
        notes.push("The container runs as the task's user with no-new-privileges (--docker_unprivileged on the agent)".to_owned());
    }
    notes.extend(image_user_note(config));
    notes
}

/// People who come from `docker run` expect the image's `USER` to apply.
fn image_user_note(config: &ContainerConfig) -> Option<String> {
    let task = config.task_info.as_ref()?;
    let image = config.docker.as_ref()?.manifest.as_ref()?.config.as_ref()?;
    let user = image.user().split(':').next()?;
    if !stout::mesos_run::has_launched(task) || ["", "0", "root"].contains(&user) {
        return None;
    }

    runs_as_root(config).then(|| {
        format!(
            "The task runs as root, although its image has USER {user:?}. \
             To change that, give 'mesos run' a --user that exists on the agent"
        )
    })
}

/// The owner of the sandbox is the container's user, also when a Docker image names it.
fn runs_as_root(config: &ContainerConfig) -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata(&config.directory).is_ok_and(|sandbox| sandbox.uid() == 0)
        && !confinement::is_unprivileged(config)
}

fn executor_settings(task: &TaskInfo) -> Vec<&str> {
    let variables = task
        .command
        .iter()
        .flat_map(|command| &command.environment)
        .flat_map(|own| &own.variables);
    // Marathon gives MESOS_TASK_ID to every task.
    let is_setting = |name: &&str| {
        *name != "MESOS_TASK_ID"
            && EXECUTOR_SETTINGS
                .iter()
                .any(|prefix| name.starts_with(prefix))
    };
    variables
        .map(|one| one.name.as_str())
        .filter(is_setting)
        .collect()
}

fn has_confined_check(config: &ContainerConfig, task: &TaskInfo, docker: bool) -> bool {
    let commands = [
        task.health_check
            .as_ref()
            .map(|check| check.command.is_some()),
        task.check.as_ref().map(|check| check.command.is_some()),
    ];
    let linux = task
        .container
        .as_ref()
        .and_then(|info| info.linux_info.as_ref());
    let capabilities = linux.is_some_and(|info| {
        info.effective_capabilities.is_some() || info.bounding_capabilities.is_some()
    });
    // Command checks of Docker tasks use `docker exec`, as in Apache Mesos.
    commands
        .into_iter()
        .flatten()
        .any(|command| !(docker && command))
        && (capabilities || !runs_as_root(config))
}
