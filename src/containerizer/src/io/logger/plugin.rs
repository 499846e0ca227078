//! The logger that is a program: see `container_logger.proto`. It only chooses destinations, before the launch.

use std::path::Path;
use std::time::Duration;

use launch::relay::{Destination, Plan, Program, Rotation};
use nix::unistd::{AccessFlags, access};
use plugins::Plugin;
use plugins::v1::{LogDestination, PrepareLogsRequest, container_logger};
use proto::evolve::reinterpret;
use proto::mesos::slave::ContainerConfig;

use super::LEAST;
use super::process::Stream;
use crate::ContainerId;

const DEADLINE: Duration = Duration::from_secs(5);

/// The plans for `stdout` and `stderr`. A stream without one goes directly to its file.
pub type Plans = [Option<Plan>; 2];

/// Makes one call, and checks the response.
pub async fn ask(
    plugin: &Plugin,
    id: &ContainerId,
    config: &ContainerConfig,
) -> Result<Plans, plugins::Error> {
    let config = super::without_secrets(config);
    let request = PrepareLogsRequest {
        container_id: reinterpret(&id.to_proto()),
        command: reinterpret(&config.command_info),
        executor: config.executor_info.as_ref().map(reinterpret),
        task: config.task_info.as_ref().map(reinterpret),
        sandbox: config.directory,
        user: config.user,
    };
    let answer = plugin
        .call(container_logger::PREPARE_LOGS, &request, DEADLINE)
        .await?;
    let checked = |stream: Stream, destination: Option<LogDestination>| {
        plan(stream, destination.unwrap_or_default())
            .map_err(|why| plugin.invalid(format!("{}: {why}", stream.name())))
    };
    Ok([
        checked(Stream::Stdout, answer.stdout)?,
        checked(Stream::Stderr, answer.stderr)?,
    ])
}

fn check(wanted: &LogDestination) -> Result<(), String> {
    let is_program = |path: &Path| {
        path.is_absolute() && path.is_file() && access(path, AccessFlags::X_OK).is_ok()
    };
    let mut texts = wanted
        .command
        .iter()
        .chain(wanted.environment.keys())
        .chain(wanted.environment.values());
    let mistake = match wanted.command.first() {
        Some(path) if !is_program(Path::new(path)) => {
            return Err(format!("{path:?} is not the absolute path of a program"));
        }
        Some(_) if texts.any(|text| text.contains('\0')) => {
            "the command or its environment contains a null byte"
        }
        None if !wanted.sandbox_file() => "there is neither a command nor a sandbox file",
        _ if wanted.max_file_bytes.is_some_and(|size| size < LEAST) => {
            "max_file_bytes is less than 4096"
        }
        _ if wanted.max_file_bytes.is_some() && !wanted.sandbox_file() => {
            "max_file_bytes needs sandbox_file"
        }
        _ if wanted.logrotate_options.is_some() && wanted.max_file_bytes.is_none() => {
            "logrotate_options needs max_file_bytes"
        }
        _ => return Ok(()),
    };
    Err(mistake.to_owned())
}

fn plan(stream: Stream, wanted: LogDestination) -> Result<Option<Plan>, String> {
    check(&wanted)?;
    let file = wanted.sandbox_file().then(|| stream.name().to_owned());
    let options = wanted.logrotate_options.unwrap_or_default();
    let rotation = wanted.max_file_bytes.map(|max_size| Rotation {
        max_size,
        options,
        program: "logrotate".to_owned(),
    });
    let program = Program {
        words: wanted.command,
        environment: wanted.environment,
    };
    let destination = (!program.words.is_empty()).then_some(Destination::Command(program));
    Ok((rotation.is_some() || destination.is_some()).then(|| Plan {
        file,
        rotation,
        destination,
        ..Plan::default()
    }))
}
