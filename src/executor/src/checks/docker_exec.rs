//! A command check through `docker exec`: ping the daemon, run the command, and ping again if it failed or timed out.
//!
//! The client's exit code does not tell its own failure from the command's, so a failure counts only if the daemon
//! responds both times. Docker cannot end a command, so a variable marks its processes and the executor kills them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use docker::Docker;
use launch::program::Running;
use launch::warning;
use linux::process::{self, Stat};
use proto::mesos::CommandInfo;

use super::checker::Outcome;
use super::probe::{Ending, command_outcome, start_command};
use crate::docker_ping::Ping;
use crate::net::{Interest, Ready};
use crate::processes;
use crate::uuid::{UuidSource, show};

/// A daemon that takes longer may itself have caused the failure.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The client's command line for a check.
pub fn client(docker: &Docker, container: &str, command: &CommandInfo) -> CommandInfo {
    let arguments = docker.exec(container, command);
    let value = arguments.first().cloned();
    // They would be the variables of docker's program, which runs as root.
    let environment = command
        .environment
        .clone()
        .filter(|_| !guards::Guard::ExecutorEnvironment.is_on());
    CommandInfo {
        shell: Some(false),
        value,
        arguments,
        environment,
        ..command.clone()
    }
}

enum Step {
    Starting(Ping),
    Running(Running),
    Confirming {
        ping: Ping,
        until: Instant,
        outcome: Outcome,
        timed_out: bool,
    },
}

/// A check in progress. Dropping it kills a command that may still run.
pub struct Exec {
    socket: String,
    client: CommandInfo,
    environment: BTreeMap<String, String>,
    /// `NAME=value` in the command's environment, until it is known to have exited.
    marker: Option<String>,
    /// The uptime before the command started.
    began: Duration,
    step: Step,
}

fn unavailable(why: impl std::fmt::Display) -> Ending {
    Ending::Unavailable(format!("the Docker daemon does not respond: {why}"))
}

impl Exec {
    /// `environment` is the client's.
    pub fn start(
        socket: &str,
        client: CommandInfo,
        environment: &BTreeMap<String, String>,
    ) -> Result<Exec, Ending> {
        let step = Step::Starting(Ping::start(socket).map_err(unavailable)?);
        Ok(Exec {
            socket: socket.to_owned(),
            client,
            environment: environment.clone(),
            marker: None,
            began: process::uptime().unwrap_or_default(),
            step,
        })
    }

    /// Whether the command waits for the daemon.
    pub fn is_starting(&self) -> bool {
        matches!(self.step, Step::Starting(_))
    }

    /// What to wait for.
    pub fn interest(&self) -> Option<Interest> {
        match &self.step {
            Step::Starting(ping) | Step::Confirming { ping, .. } => Some(ping.interest()),
            Step::Running(_) => None,
        }
    }

    /// When [`Exec::progress`] is due.
    pub fn deadline(&self) -> Option<Instant> {
        match self.step {
            Step::Confirming { until, .. } => Some(until),
            Step::Starting(_) | Step::Running(_) => None,
        }
    }

    /// Reads the daemon's response.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Option<Ending> {
        match &mut self.step {
            Step::Starting(ping) => match ping.progress(ready)? {
                // Docker 1.13 added both this header and `exec --env`.
                Ok(head) => self.run(head.header("Api-Version").is_some()).err(),
                Err(why) => Some(unavailable(why)),
            },
            Step::Running(_) => None,
            Step::Confirming {
                ping,
                until,
                outcome,
                timed_out,
            } => match ping.progress(ready) {
                Some(Ok(_)) => {
                    self.marker.take_if(|_| !*timed_out);
                    Some(Ending::Result(outcome.clone()))
                }
                Some(Err(why)) => Some(unavailable(why)),
                None => (*until <= now).then(|| unavailable("timed out")),
            },
        }
    }

    fn run(&mut self, mark: bool) -> Result<(), Ending> {
        let words = &mut self.client.arguments;
        if mark
            && let Some(index) = words.iter().position(|word| word == "exec")
            && let Ok(mut uuids) = UuidSource::random()
        {
            let marker = self
                .marker
                .insert(format!("MESOS_CHECK_ID={}", show(&uuids.next_uuid())));
            words.insert(index + 1, format!("--env={marker}"));
        }
        self.step = Step::Running(start_command(&self.client, &self.environment)?);
        Ok(())
    }

    /// The check's timeout has passed.
    pub fn expire(&mut self, now: Instant, why: String) -> Option<Ending> {
        match self.step {
            Step::Starting(_) => Some(unavailable("timed out")),
            Step::Running(_) => self.confirm(now, Err(why), true).err(),
            Step::Confirming { .. } => None,
        }
    }

    /// A child of the executor has ended, perhaps the client.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Option<Ending> {
        let Step::Running(client) = &mut self.step else {
            return None;
        };
        let outcome = client.has_exited(pid).then(|| command_outcome(status))?;
        if status != 0 {
            return self.confirm(now, outcome, false).err();
        }
        self.marker = None;
        Some(Ending::Result(outcome))
    }

    fn confirm(&mut self, now: Instant, outcome: Outcome, timed_out: bool) -> Result<(), Ending> {
        let ping = Ping::start(&self.socket).map_err(unavailable)?;
        self.step = Step::Confirming {
            ping,
            until: now + CONFIRMATION_TIMEOUT,
            outcome,
            timed_out,
        };
        Ok(())
    }
}

impl Drop for Exec {
    fn drop(&mut self) {
        let Some(marker) = self.marker.take() else {
            return;
        };
        // Reading an environment can block, so only recent processes are read, and not on the executor's thread.
        let since = self.began.as_secs() * process::ticks_per_second();
        let is_recent =
            move |pid| matches!(Stat::read(pid), Ok(Some(stat)) if stat.start_ticks >= since);
        let kill =
            move || processes::kill(|pid| is_recent(pid) && processes::has_variable(pid, &marker));
        if let Err(error) = std::thread::Builder::new().spawn(kill) {
            warning!("Failed to kill the processes of a check: {error}");
        }
    }
}
