//! Calls of the Docker client. The executor's loop reads their pipes and reaps them.

use std::process::{Command, Stdio};

use launch::program::{self, Call, Running};

/// The command for these words.
pub fn command(words: &[String]) -> Command {
    let mut command = program::command(words.first().map(String::as_str).unwrap_or_default());
    command.args(words.get(1..).unwrap_or_default());
    command
}

/// Starts a call.
pub fn start(call: Call) -> Result<Running, String> {
    Running::start(call).map_err(|error| format!("Failed to execute docker: {error}"))
}

/// Starts a call whose standard output is collected.
pub fn query(words: &[String]) -> Result<Running, String> {
    start(Call::from(command(words)).stderr(Stdio::null()))
}

/// The standard output of a call that has exited with `status`; empty if it was too long.
pub fn answer(call: &mut Running, status: i32) -> String {
    call.output(status)
        .map(|output| output.text())
        .unwrap_or_default()
}
