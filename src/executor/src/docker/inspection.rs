//! `docker inspect` again and again, until the container has started or never will.
//!
//! Upstream: `Docker::inspect` with a retry interval.

use std::time::Instant;

use docker::{Container, Docker, End};
use launch::program::{Output, Running};
use launch::{error, warning};
use stout::Duration;

use super::client;
use super::identity::Identity;

const INTERVAL: Duration = Duration::from_millis(500);
const OUTAGE_INTERVAL: Duration = Duration::from_secs(2);
/// A daemon that hangs may answer the next one.
const PATIENCE: Duration = Duration::from_secs(5);

/// What docker says, and its words; `None` if the container never ran.
pub type Found = Option<(Container, String)>;

enum State {
    Waiting(Instant),
    Asking { process: Running, until: Instant, last: bool },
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

    /// `docker run` has ended: the next answer of the daemon is final.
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

    /// The call in progress.
    pub fn call(&mut self) -> Option<&mut Running> {
        match &mut self.state {
            State::Waiting(_) => None,
            State::Asking { process, .. } => Some(process),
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
        let process = client::start(client::command(&self.command).into())?;
        Ok(State::Asking { process, until: now + PATIENCE.to_std(), last: self.over })
    }

    /// A child has been waited for: perhaps it has the answer. `identity` learns the ID even if the container has not started.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32, identity: &mut Identity) -> Option<Found> {
        let State::Asking { process, last, .. } = &mut self.state else { return None };
        if !process.has_exited(pid) {
            return None;
        }
        let output = process.output(status).ok();
        identity.id = identity.id.take().or_else(|| End::parse(&output.as_ref()?.text())?.id);
        // A daemon that is down or answers nonsense says nothing about the container.
        let answered = match output.as_ref().filter(|output| output.status.success()).map(Output::text) {
            Some(text) => match Container::parse(&text) {
                Ok(container) if container.started => return Some(Some((container, text))),
                parsed => parsed.inspect_err(|why| error!("Unable to create container: {why}")).is_ok(),
            },
            None => output.is_some_and(|output| docker::is_not_found(&output.stderr)),
        };
        if *last && answered {
            return Some(None);
        }
        let pause = if *last { OUTAGE_INTERVAL } else { INTERVAL };
        self.state = State::Waiting(now + pause.to_std());
        if self.over && answered {
            self.is_over(now);
        }
        None
    }
}
