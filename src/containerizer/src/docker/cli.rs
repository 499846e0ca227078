//! Docker's program, with what it prints.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use stout::Duration;

use super::Settings;
use crate::host::process::{self, Handle};
use crate::host::program::{self, Call};

/// How long docker may take for what it does at once.
const PATIENCE: Duration = Duration::from_secs(5);

/// A command without input, in a process group of its own: signals for the agent's terminal are not for it.
pub fn command(words: &[String]) -> Command {
    let mut command = program::command(words.first().map(String::as_str).unwrap_or_default());
    command.args(words.get(1..).unwrap_or_default()).stdin(Stdio::null()).process_group(0);
    command
}

/// A running `docker run`. It is killed if nobody waits for its end.
#[derive(Debug)]
pub struct Running {
    handle: Handle,
    ended: bool,
}

impl Running {
    /// Starts it. The error is upstream's text.
    pub fn start(command: &mut Command, words: &[String]) -> Result<Running, String> {
        let failed = |error| format!("Failed to create subprocess '{}': {}", words.join(" "), stout::strerror(&error));
        let child = command.spawn().map_err(failed)?;
        let pid = i32::try_from(child.id()).unwrap_or_default();
        let handle = Handle::open(pid).inspect_err(|_| process::end_child(pid)).map_err(failed)?;
        Ok(Running { handle, ended: false })
    }

    /// Its process ID.
    pub fn pid(&self) -> i32 {
        self.handle.pid()
    }

    /// Comes back with the wait status.
    pub async fn wait(&mut self) -> i32 {
        self.handle.ended().await;
        self.ended = true;
        // Nobody else waits for this child.
        self.handle.reap().unwrap_or_default()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if !self.ended {
            let pid = self.handle.pid();
            // A process may take a moment to end even so.
            let _ = std::thread::Builder::new().name("docker".to_owned()).spawn(move || process::end_child(pid));
        }
    }
}

/// How a command went.
#[derive(Debug)]
pub struct Output {
    /// What it printed.
    pub text: String,
    /// Upstream's text for what went wrong.
    pub result: Result<(), String>,
    /// Whether it failed because Docker has no such container or image.
    pub not_found: bool,
}

/// Runs a command to its end.
pub async fn run(settings: &Settings, words: &[String]) -> Result<Output, String> {
    run_in(settings, command(words).into(), words).await
}

/// As [`run`], for a command that was changed.
pub async fn run_in(settings: &Settings, call: Call, words: &[String]) -> Result<Output, String> {
    // After `docker -H SOCKET`.
    let (command, subcommand) = (words.join(" "), words.get(3).map_or("", String::as_str));
    let output = settings.calls.run(subcommand, call).await.map_err(|error| match error {
        program::Error::Start(_) => format!("Failed to create subprocess '{command}': {error}"),
        program::Error::TimedOut(after) => {
            format!("'{command}' timed out after {}", Duration::from_nanos(i64::try_from(after.as_nanos()).unwrap_or(i64::MAX)))
        }
        program::Error::Wait(_) | program::Error::TooMuchOutput(_) => format!("Failed to run '{command}': {error}"),
    })?;
    let result = match output.status.success() {
        true => Ok(()),
        false => Err(format!("Failed to run '{command}': {}; stderr='{}'", output.ending(), output.stderr)),
    };
    let not_found = result.is_err() && docker::is_not_found(&output.stderr);
    Ok(Output { text: output.text(), result, not_found })
}

/// As [`run`], but not for longer than this.
pub async fn within(settings: &Settings, patience: Duration, words: &[String]) -> Result<Output, String> {
    run_in(settings, Call::from(command(words)).timeout(patience.to_std()), words).await
}

/// As [`run`], for what docker does at once or never.
pub async fn ask(settings: &Settings, words: &[String]) -> Result<Output, String> {
    within(settings, PATIENCE, words).await
}
