//! The sentences about a task that single runs and services share.

use mesos_sdk::v1::types::task_status::Reason;
use mesos_sdk::v1::types::{TaskState, TaskStatus};

use crate::mesos::output::escaped;
use service_core::Definition;
use service_core::definition::{Containerizer, uris};
use service_core::scheduler::{Phase, Task};
use stout::downloads::INLINE_PREFIX;
use stout::mesos_run::SECRETS_GUARD;

/// The whole message of an Apache agent without image support. Ours add the remedy themselves.
const NO_IMAGES: &str = "Unsupported container image type: DOCKER";
const DOCKER_REFUSED: &str = "Container exited with status 125";
pub const MORE_MEMORY: &str = "To give the task more memory, use --mem";

pub fn state(task: &Task) -> String {
    let state = match (task.phase, task.healthy) {
        (Phase::Launching, _) => "starting",
        (Phase::Running, None) => "running",
        (Phase::Running, Some(true)) => "healthy",
        (Phase::Running, Some(false)) => "unhealthy",
        (Phase::Stopping, _) => "stopping",
    };
    escaped(&format!("{} is {state} on {}", task.id, task.location()))
}

pub fn end(status: &TaskStatus, definition: &Definition) -> String {
    let outcome = match status.state() {
        TaskState::TaskFinished => "exited",
        TaskState::TaskFailed => "failed",
        TaskState::TaskKilled if status.reason() == Reason::AgentDraining => {
            "was killed by a drain"
        }
        TaskState::TaskKilled if status.healthy == Some(false) => {
            // The message has the exit status of the killed task, which is not that of the check.
            let id = &status.task_id.value;
            return escaped(&format!("{id} failed its health check, and was killed"));
        }
        TaskState::TaskKilled => "was killed",
        TaskState::TaskError => "was rejected",
        TaskState::TaskDropped => "did not start",
        TaskState::TaskUnreachable => "is unreachable",
        _ => "is lost",
    };
    let mut text = format!("{} {outcome}", status.task_id.value);
    if !status.message().is_empty() {
        text += &format!(": {}", summary(status.message()));
    }
    if text.ends_with(NO_IMAGES) {
        text += "; the agent needs --image_providers=docker, and filesystem/linux,docker/runtime in --isolation";
    }
    if text.contains("'404' when trying to get the manifest") {
        text += "; check the image's name and tag, and the agent's --docker_registry";
    }
    if text.contains("'401' when trying to") || text.contains("'403' when trying to") {
        text += "; check the image's name. For a private image, run 'docker login' on each agent, \
            and start the agent with --docker_config=file://$HOME/.docker/config.json";
    }
    if let Some(cause) = missing_support(status, definition) {
        text += &format!("; {cause}");
    } else if text.contains("Failed to fetch") {
        text += "; the agent must be able to read each --uri";
    }
    if text.ends_with("No executable is found") {
        text += "; the image has no default command, so give one after --, without --args";
    }
    if text.ends_with("health check timed out") && status.reason() == Reason::AgentRemoved {
        text += " (its agent no longer answers the master)";
    }
    if text.contains("Volumes in ContainerInfo is not supported") {
        text += "; for this --volume, the agent needs filesystem/linux in --isolation";
    }
    if text.contains("Default secret resolver cannot resolve references") {
        text += "; --env-secret needs an agent with a --secret_resolver";
    }
    if text.contains("Unknown CNI network") {
        text += "; check --network. For a network of Docker, add --containerizer docker";
    }
    if text.contains("No such user") {
        text += "; use --user to name one that exists on the agent";
        if definition.docker_user().is_some() {
            text += ". To keep the image's USER, add --image-user";
        }
    }
    if status.reason() == Reason::TaskUnauthorized {
        text += "; check --user, and the ACL run_tasks on masters and agents";
    }
    escaped(&text)
}

/// The likely cause, if the task has failed as it does on an agent that lacks one of its options.
pub fn missing_support(status: &TaskStatus, definition: &Definition) -> Option<&'static str> {
    let message = status.message();
    // Our fetcher names the URI that has failed, and Apache's agent names none.
    let is_of_files = !message.contains("Failed to fetch '") || message.contains("A relative path");
    if !definition.config_file.is_empty() && message.contains("Failed to fetch") && is_of_files {
        return Some("agents of Apache Mesos, and ours before 0.11, cannot provide --config-file");
    }

    // Apache's executor does not pass on what Docker has said.
    let is_refused = message.contains(SECRETS_GUARD) || message == DOCKER_REFUSED;
    let is_guarded =
        definition.containerizer == Containerizer::Docker && !definition.env_secret.is_empty();
    (is_guarded && is_refused).then_some(
        "on an agent of Apache Mesos, or ours before 0.11, Docker refuses a task with --env-secret",
    )
}

/// A status message as one line, without the kernel's counters.
fn summary(message: &str) -> String {
    let lines = message
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let lines: Vec<_> = lines
        .take_while(|line| *line != "MEMORY STATISTICS:")
        .collect();

    // An older agent quotes the URI that it cannot fetch, with a file's content.
    let text = lines.join(" ");
    match text.split_once(INLINE_PREFIX) {
        Some((before, rest)) => {
            let is_encoded =
                |letter: char| letter.is_ascii_alphanumeric() || "+/=*".contains(letter);
            format!(
                "{before}{INLINE_PREFIX}***{}",
                rest.trim_start_matches(is_encoded)
            )
        }
        None => text,
    }
}

pub fn stored_image(task: &Task, cause: &str) -> String {
    format!(
        "Warning: {} uses the agent's stored image, which may be old. \
         The launch that asked the registry failed: {}",
        task.id,
        summary(cause)
    )
}

pub fn missing_program(program: &str, definition: &Definition) -> String {
    let place = if definition.image.is_some() {
        "in the image"
    } else {
        "on the agent"
    };
    let remedy = if !definition.uri.is_empty() {
        &download_causes(program, definition).join(". ")
    } else if program.contains('/') {
        "Local files are not uploaded: use --uri URL, or for a script: -- sh -c \"$(cat FILE)\""
    } else if definition.image.is_some() {
        "To pass the words after -- to the image's entrypoint, add --args"
    } else {
        "Install it there, or use --image or --uri"
    };
    format!("'{program}' or its interpreter is not {place}. {remedy}")
}

/// Why a task with `--uri` may not find its program. Only causes that fit the options are named.
fn download_causes(program: &str, definition: &Definition) -> Vec<String> {
    let files = uris::plain_files(&definition.uri);
    let name = program.rsplit('/').next().unwrap_or(program);
    let is_downloaded = files.iter().any(|file| file == name);
    let has_archive = uris::has_archive(&definition.uri);
    let mut causes = Vec::new();

    if !is_downloaded && !files.is_empty() {
        causes.push(format!(
            "--uri saved '{}' without renaming or unpacking. \
             It unpacks only .zip, .gz, and .tar with gzip, bzip2, xz or no compression",
            files.join("', '")
        ));
    }
    if !is_downloaded && !has_archive {
        return causes;
    }

    // An image can set another working directory, and a bare name is looked up in $PATH.
    if definition.image.is_some() || !program.contains('/') || program.starts_with('/') {
        causes.push(
            "The files of --uri are in the sandbox: use -- sh -c '$MESOS_SANDBOX/FILE'".to_owned(),
        );
    }
    if !is_downloaded {
        causes.push("Check the path inside the archive".to_owned());
    }
    causes.push(
        "If it is a script, check its #! line, and that it has no Windows line ends".to_owned(),
    );
    causes
}

pub fn unpacked_program(program: &str) -> String {
    format!(
        "--uri does not make unpacked files executable. \
         Use: -- sh -c 'chmod +x {program} && exec {program}'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mesos::run::arguments::tests::definition;

    fn ended(state: TaskState, message: &str) -> String {
        let status = TaskStatus {
            state: state.into(),
            message: Some(message.to_owned()),
            healthy: Some(false),
            ..TaskStatus::default()
        };
        end(&status, &Definition::default())
    }

    #[test]
    fn the_advice_for_a_missing_download_fits_the_options() {
        for (options, program, advice, suggests_sandbox) in [
            (
                "--uri /app.tar.zst",
                "app/run",
                "'app.tar.zst' without",
                false,
            ),
            (
                "--uri http://a/job%2B1.sh",
                "./job+1.sh",
                "'job%2B1.sh'",
                false,
            ),
            ("--uri /job.sh", "./job.sh", "line ends", false),
            ("--uri /app.tar.gz", "app/run", "inside the archive", false),
            ("--uri /job.sh", "job.sh", "line ends", true),
            ("--uri /job.sh --image shop", "./job.sh", "line ends", true),
        ] {
            let text = missing_program(program, &definition(&format!("{options} -- {program}")));
            assert!(text.contains(advice), "{text}");
            assert_eq!(text.contains("$MESOS_SANDBOX"), suggests_sandbox, "{text}");
        }
    }

    #[test]
    fn a_memory_kill_is_one_line_without_counters() {
        let message = "Memory limit exceeded:\n64MB\n\nMEMORY STATISTICS: \ncache 0\nrss 1\n";
        assert_eq!(
            ended(TaskState::TaskFailed, message),
            " failed: Memory limit exceeded: 64MB"
        );
    }

    #[test]
    fn the_status_of_a_killed_task_is_not_shown_as_that_of_its_check() {
        let text = ended(TaskState::TaskKilled, "Command exited with status 0");
        assert_eq!(text, " failed its health check, and was killed");
    }
}
