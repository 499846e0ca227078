//! A command check through `docker exec`. Docker is pinged before the command, while it runs, and after a failure or timeout.
//!
//! The client's exit code does not tell its own failure from the command's, so a failure counts only if no ping shows an
//! outage. Docker cannot end a command, so a variable marks its processes and the executor kills them.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::{Duration, Instant};

use docker::Docker;
use launch::program::Running;
use launch::warning;
use linux::process::{self, Stat};
use proto::mesos::CommandInfo;

use super::checker::Outcome;
use super::output::Output;
use super::probe::{Ending, command_outcome, start_command};
use crate::docker_ping::{Outage, Ping};
use crate::net::{Head, Interest, Ready};
use crate::processes;
use crate::uuid::{UuidSource, show};

const FIRST_PING_TIMEOUT: Duration = Duration::from_secs(10);
/// Later pings get this, plus twice the time that the first one took. A daemon that is always slow thus excuses nothing.
const PING_MARGIN: Duration = Duration::from_secs(1);
/// While the command runs. If it exits during an outage of containerd, `docker exec` can hang even after the outage.
const PING_INTERVAL: Duration = Duration::from_secs(2);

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
    Starting { since: Instant },
    Running(Running),
    Confirming { outcome: Outcome, timed_out: bool },
}

/// What is known about Docker during one check.
enum Daemon {
    Pinging(Box<Ping>),
    Available { next_ping: Instant },
    Unavailable(Outage),
}

// The public type `Checks` promises these traits. The error in an `Outage` lacks them, but is only ever displayed.
impl UnwindSafe for Daemon {}
impl RefUnwindSafe for Daemon {}

impl Daemon {
    fn ping(socket: &str, deadline: Instant) -> Daemon {
        Ping::start(socket, deadline)
            .map(Box::new)
            .map_or_else(Daemon::Unavailable, Daemon::Pinging)
    }
}

/// A check in progress. Dropping it kills a command that may still run.
pub struct Exec {
    socket: String,
    client: CommandInfo,
    environment: BTreeMap<String, String>,
    output: Output,
    /// `NAME=value` in the command's environment, until it is known to have exited.
    marker: Option<String>,
    /// The uptime before the command started.
    began: Duration,
    step: Step,
    daemon: Daemon,
    ping_timeout: Duration,
}

impl Exec {
    /// `environment` is the client's.
    pub fn start(
        socket: &str,
        client: CommandInfo,
        environment: &BTreeMap<String, String>,
        output: &Output,
    ) -> Result<Exec, Ending> {
        let now = Instant::now();
        let exec = Exec {
            socket: socket.to_owned(),
            client,
            environment: environment.clone(),
            output: output.clone(),
            marker: None,
            began: process::uptime().unwrap_or_default(),
            step: Step::Starting { since: now },
            daemon: Daemon::ping(socket, now + FIRST_PING_TIMEOUT),
            ping_timeout: PING_MARGIN,
        };
        exec.excuse().map_or(Ok(exec), Err)
    }

    /// Whether the command waits for the daemon.
    pub fn is_starting(&self) -> bool {
        matches!(self.step, Step::Starting { .. })
    }

    /// What to wait for.
    pub fn interest(&self) -> Option<Interest> {
        match &self.daemon {
            Daemon::Pinging(ping) => Some(ping.interest()),
            Daemon::Available { .. } | Daemon::Unavailable(_) => None,
        }
    }

    /// When [`Exec::progress`] is due.
    pub fn deadline(&self) -> Option<Instant> {
        match &self.daemon {
            Daemon::Pinging(ping) => Some(ping.deadline()),
            Daemon::Available { next_ping } => Some(*next_ping),
            Daemon::Unavailable(_) => None,
        }
    }

    /// Starts a ping, or reads its response.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Option<Ending> {
        match &mut self.daemon {
            Daemon::Pinging(ping) => match ping.progress(now, ready).transpose()? {
                Ok(head) => return self.ping_succeeded(now, &head),
                Err(outage) => self.daemon = Daemon::Unavailable(outage),
            },
            Daemon::Available { next_ping } if *next_ping <= now => {
                // One slow response among many must not excuse a command that hangs.
                self.daemon = Daemon::ping(&self.socket, now + self.ping_timeout + PING_INTERVAL);
            }
            Daemon::Available { .. } | Daemon::Unavailable(_) => {}
        }
        self.excuse()
    }

    fn ping_succeeded(&mut self, now: Instant, head: &Head) -> Option<Ending> {
        self.daemon = Daemon::Available {
            next_ping: now + PING_INTERVAL,
        };
        match &self.step {
            Step::Starting { since } => {
                self.ping_timeout += 2 * now.saturating_duration_since(*since);
                // Docker 1.13 added both this header and `exec --env`.
                self.run(head.header("Api-Version").is_some()).err()
            }
            Step::Running(_) => None,
            Step::Confirming { outcome, timed_out } => {
                self.marker.take_if(|_| !*timed_out);
                Some(Ending::Result(outcome.clone()))
            }
        }
    }

    /// Ends the check without a result after an outage.
    fn excuse(&self) -> Option<Ending> {
        match (&self.daemon, &self.step) {
            // The daemon may only be slow, and the command may still succeed.
            (Daemon::Unavailable(Outage::TimedOut), Step::Running(_)) => None,
            (Daemon::Unavailable(outage), _) => Some(Ending::Unavailable(outage.to_string())),
            (Daemon::Pinging(_) | Daemon::Available { .. }, _) => None,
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
        let client = start_command(&self.client, &self.environment, &self.output)?;
        self.step = Step::Running(client);
        Ok(())
    }

    /// The check's timeout has passed.
    pub fn expire(&mut self, now: Instant, why: String) -> Option<Ending> {
        match self.step {
            Step::Running(_) => self.confirm(now, Err(why), true),
            Step::Starting { .. } | Step::Confirming { .. } => None,
        }
    }

    /// A child of the executor has ended, perhaps the client.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Option<Ending> {
        let Step::Running(client) = &mut self.step else {
            return None;
        };
        let outcome = client.has_exited(pid).then(|| command_outcome(status))?;
        if status != 0 {
            return self.confirm(now, outcome, false);
        }
        self.marker = None;
        Some(Ending::Result(outcome))
    }

    fn confirm(&mut self, now: Instant, outcome: Outcome, timed_out: bool) -> Option<Ending> {
        self.step = Step::Confirming { outcome, timed_out };
        if !matches!(self.daemon, Daemon::Unavailable(_)) {
            self.daemon = Daemon::ping(&self.socket, now + self.ping_timeout);
        }
        self.excuse()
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
