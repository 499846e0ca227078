//! `docker/runtime`: what a docker image says about its command, environment and working directory.
//!
//! | the task's command          | the image has an entrypoint          | the image has a command only | neither |
//! |-----------------------------|--------------------------------------|------------------------------|---------|
//! | `shell` with `value`        | the task's                           | the task's                   | the task's |
//! | no `shell`, with `value`    | the task's                           | the task's                   | the task's |
//! | no `shell`, no `value`      | entrypoint, then the task's arguments, or the image's command if there are none | the image's program, then the task's arguments, or the image's | an error |
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/docker/runtime.cpp`.

use proto::docker::spec::v1::image_manifest::Config as ImageConfig;
use proto::mesos::environment::Variable;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::{CommandInfo, Environment};

use crate::error::Error;
use crate::ContainerId;
use crate::isolator::Isolator;

/// `docker/runtime`.
#[derive(Debug)]
pub struct DockerRuntime;

impl Isolator for DockerRuntime {
    fn name(&self) -> &'static str {
        "docker/runtime"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let Some(manifest) = config.docker.as_ref().and_then(|docker| docker.manifest.as_ref()) else {
            return Ok(ContainerLaunchInfo::default());
        };
        let image = manifest.config.clone().unwrap_or_default();
        if !image.user().is_empty() {
            tracing::warn!(container = %id, "Container user '{}' is not supported yet for container {id}", image.user());
        }
        let environment = Some(environment(&image)).filter(|environment| !environment.variables.is_empty());
        let directory = image.working_dir.clone().filter(|directory| !directory.is_empty());
        let own = config.task_info.as_ref().and_then(|task| task.command.as_ref()).unwrap_or(&config.command_info);
        let command = command(own, &image).map_err(|error| Error::wrap("Failed to determine the launch command", error))?;
        if config.task_info.is_none() {
            let working_directory = directory;
            return Ok(ContainerLaunchInfo { environment, working_directory, command, ..ContainerLaunchInfo::default() });
        }
        // The executor of a command task is on the host's file system. It is told.
        let directory = directory.map(|directory| format!("--working_directory={directory}"));
        let command = command.map(|mut command| {
            // Everybody can read arguments; executors take no secret from here.
            command.environment.iter_mut().for_each(|environment| environment.variables.retain(|one| one.secret.is_none()));
            command.uris.clear();
            format!("--task_command={}", proto::json::to_string(&command))
        });
        let arguments: Vec<String> = directory.into_iter().chain(command).collect();
        Ok(ContainerLaunchInfo {
            task_environment: environment,
            command: (!arguments.is_empty()).then(|| CommandInfo { arguments, ..CommandInfo::default() }),
            ..ContainerLaunchInfo::default()
        })
    }
}

fn environment(image: &ImageConfig) -> Environment {
    let variables = image.env.iter().filter_map(|text| text.split_once('=')).map(|(name, value)| Variable {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Variable::default()
    });
    Environment { variables: variables.collect() }
}

/// The command to run, if it is not the task's own.
fn command(own: &CommandInfo, image: &ImageConfig) -> Result<Option<CommandInfo>, Error> {
    if own.value.is_some() {
        return Ok(None);
    }
    if own.shell() {
        return Err(Error::refused("Shell specified but no command value provided"));
    }
    let (program, fixed, default) = match (image.entrypoint.as_slice(), image.cmd.as_slice()) {
        ([program, ..], default) => (program, image.entrypoint.as_slice(), default),
        ([], [program, default @ ..]) => (program, std::slice::from_ref(program), default),
        ([], []) => return Err(Error::refused("No executable is found")),
    };
    let more = if own.arguments.is_empty() { default } else { own.arguments.as_slice() };
    Ok(Some(CommandInfo { value: Some(program.clone()), arguments: [fixed, more].concat(), ..own.clone() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn the_command_follows_the_table() {
        let run = |arguments: &str, entrypoint: &str, cmd: &str| {
            let own = CommandInfo { shell: Some(false), arguments: words(arguments), ..CommandInfo::default() };
            let image = ImageConfig { entrypoint: words(entrypoint), cmd: words(cmd), ..ImageConfig::default() };
            command(&own, &image).map(|command| {
                let command = command.unwrap();
                assert_eq!(command.value(), command.arguments[0]);
                command.arguments.join(" ")
            })
        };
        assert_eq!(run("", "sh -c", "env").unwrap(), "sh -c env");
        assert_eq!(run("ls", "sh -c", "env").unwrap(), "sh -c ls");
        assert_eq!(run("", "", "sh -c env").unwrap(), "sh -c env");
        assert_eq!(run("-x", "", "sh -c env").unwrap(), "sh -x");
        assert_eq!(run("", "", "").unwrap_err().to_string(), "No executable is found");
    }

    #[test]
    fn the_tasks_own_program_wins_and_a_shell_needs_a_command() {
        let image = ImageConfig { entrypoint: words("a"), ..ImageConfig::default() };
        for shell in [true, false] {
            let own = CommandInfo { shell: Some(shell), value: Some("b".to_owned()), ..CommandInfo::default() };
            assert_eq!(command(&own, &image), Ok(None));
        }
        assert_eq!(command(&CommandInfo::default(), &image).unwrap_err().to_string(), "Shell specified but no command value provided");
    }
}
