//! `docker inspect` again and again, until the container has started or never will.
//!
//! Upstream: `Docker::inspect` with a retry interval.

use std::process::{Command, Stdio};
use std::time::Instant;

use docker::{Container, Docker};
use launch::capture::Capture;
use launch::{error, wait_status, warning};
use stout::Duration;

use crate::child::Process;

const INTERVAL: Duration = Duration::from_millis(500);
/// A daemon that hangs may answer the next one.
const PATIENCE: Duration = Duration::from_secs(5);

/// What docker says, and its words; `None` if the container never ran.
pub type Found = Option<(Container, String)>;

enum State {
    Waiting(Instant),
    Asking { process: Process, output: Capture, until: Instant, last: bool },
}

/// The question about one container.
pub struct Inspection {
    command: Vec<String>,
    state: State,
    /// Whether nothing can change any more.
    over: bool,
}

impl Inspection {
    /// Asks from now on.
    pub fn new(now: Instant, docker: &Docker, container: &str) -> Inspection {
        Inspection { command: docker.inspect(container), state: State::Waiting(now), over: false }
    }

    /// The container runs no more: the next answer counts, whatever it is.
    pub fn is_over(&mut self, now: Instant) {
        self.over = true;
        if matches!(self.state, State::Waiting(_)) {
            self.state = State::Waiting(now);
        }
    }

    /// When [`Inspection::progress`] is due.
    pub fn deadline(&self) -> Instant {
        match &self.state {
            State::Waiting(at) => *at,
            State::Asking { until, .. } => *until,
        }
    }

    /// Asks when it is time to.
    pub fn progress(&mut self, now: Instant) {
        if self.deadline() > now {
            return;
        }
        if let State::Asking { .. } = self.state {
            warning!("Docker inspect timed out after {PATIENCE}");
        }
        self.state = match self.ask(now) {
            Ok(state) => state,
            Err(why) => {
                error!("{why}");
                State::Waiting(now + INTERVAL.to_std())
            }
        };
    }

    fn ask(&self, now: Instant) -> Result<State, String> {
        let failed = |error: std::io::Error| format!("Failed to make a file: {}", stout::strerror(&error));
        let output = Capture::new().map_err(failed)?;
        let mut command = command(&self.command);
        command.stdout(output.stdio().map_err(failed)?).stderr(Stdio::null());
        let process = Process::spawn(&mut command, "Failed to execute docker")?;
        Ok(State::Asking { process, output, until: now + PATIENCE.to_std(), last: self.over })
    }

    /// A child has been waited for: perhaps it has the answer.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Option<Found> {
        let State::Asking { process, output, last, .. } = &mut self.state else { return None };
        if !process.is_over(pid) {
            return None;
        }
        if wait_status::succeeded(status) {
            let output = output.text();
            match Container::parse(&output) {
                Ok(container) if container.started => return Some(Some((container, output))),
                Ok(_) => {}
                Err(why) => {
                    error!("Unable to create container: {why}");
                    return Some(None);
                }
            }
        }
        if *last {
            return Some(None);
        }
        self.state = State::Waiting(now + INTERVAL.to_std());
        if self.over {
            self.is_over(now);
        }
        None
    }
}

/// A command of docker, without input.
pub fn command(words: &[String]) -> Command {
    let mut command = launch::program::command(words.first().map(String::as_str).unwrap_or_default());
    command.args(words.get(1..).unwrap_or_default()).stdin(Stdio::null());
    command
}
