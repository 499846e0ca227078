//! One check again and again: wait, probe, report.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use launch::{info, warning};
use proto::mesos::{CheckStatusInfo, ContainerId};

use super::blockage::Blockage;
use super::http::{self, Request};
use super::output::Output;
use super::probe::{Ending, Probe};
use super::spec::{Spec, Target};
use super::Place;
use crate::docker_ping;
use crate::hung_sandbox::Mark;
use crate::net::{Interest, Ready};

/// A command whose sandbox hangs gets its timeout again, but at least this long.
const SHORTEST_EXTENSION: Duration = Duration::from_secs(1);

/// A result, or why there is none.
pub type Outcome = Result<CheckStatusInfo, String>;

/// What a step of a check has found.
#[derive(Debug, PartialEq)]
pub enum Finding {
    /// A probe has ended.
    Ended(Outcome),
    /// A command has exceeded its timeout while the sandbox hangs, and runs on.
    Overdue,
}

/// Something other than the task keeps a check from having a result.
pub struct Obstacle {
    pub since: Instant,
    /// The latest cause.
    pub why: String,
}

enum State {
    Waiting(Instant),
    Probing { probe: Probe, deadline: Option<Instant> },
    Paused,
}

/// A check of one task.
pub struct Checker {
    spec: Spec,
    task_id: String,
    place: Place,
    state: State,
    /// A container of an earlier probe, which the next one removes.
    leftover: Option<ContainerId>,
    /// The socket of the Docker daemon that runs the probes. A `--docker` wrapper may use none.
    docker_socket: Option<String>,
    obstacle: Option<Obstacle>,
    /// When the initial delay ends.
    first_probe: Instant,
    /// Set while an HTTP check needs no `curl`.
    request: Option<Request>,
    /// Only a change is logged.
    last_result: Option<CheckStatusInfo>,
    /// Set once a command has started as a child of the executor.
    output: Option<Output>,
    pub(super) blockage: Blockage,
}

impl Checker {
    /// Waits for the delay of `spec` first.
    pub fn new(now: Instant, spec: Spec, task_id: &str, place: &Place) -> Checker {
        let first_probe = now + spec.delay.to_std();
        let state = State::Waiting(first_probe);
        let docker_socket = match (place, &spec.target) {
            (Place::Docker { docker, .. }, Target::Command(_)) if docker_ping::connect_to(&docker.socket).is_ok() => Some(docker.socket.clone()),
            _ => None,
        };
        let request = match &spec.target {
            Target::Http { url, .. } if !http::curl_is_configured(place.uid()) => Request::of(url),
            _ => None,
        };
        Checker {
            spec,
            task_id: task_id.to_owned(),
            place: place.clone(),
            state,
            leftover: None,
            docker_socket,
            obstacle: None,
            first_probe,
            request,
            last_result: None,
            output: None,
            blockage: Blockage::default(),
        }
    }

    /// What is checked.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// `HTTP check`
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Of which task.
    pub fn task_id(&self) -> &str {
        &self.task_id
    }

    /// Set until the next result, or until [`Checker::resume`].
    pub fn obstacle(&self) -> Option<&Obstacle> {
        self.obstacle.as_ref()
    }

    /// The check cannot run now.
    pub fn note_obstacle(&mut self, now: Instant, why: String) {
        let since = self.obstacle.as_ref().map_or(now, |earlier| earlier.since);
        self.obstacle = Some(Obstacle { since, why });
    }

    /// What to wait for.
    pub fn interests(&self) -> impl Iterator<Item = Interest> {
        let probe = match &self.state {
            State::Waiting(_) | State::Paused => None,
            State::Probing { probe, .. } => probe.interest(),
        };
        probe.into_iter().chain(self.output.as_ref().map(Output::interest))
    }

    /// When [`Checker::progress`] is due.
    pub fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Waiting(at) => Some(*at),
            State::Probing { probe: Probe::Exec(exec), deadline } => exec.deadline().into_iter().chain(*deadline).min(),
            State::Probing { deadline, .. } => *deadline,
            State::Paused => None,
        }
    }

    /// Ends a probe that is under way, and begins none until [`Checker::resume`].
    pub fn pause(&mut self) {
        self.leave(State::Paused);
    }

    /// Probes again, at once. A restart of the agent or the Docker daemon does not shorten the initial delay.
    pub fn resume(&mut self, now: Instant) {
        if matches!(self.state, State::Paused) {
            self.state = State::Waiting(now.max(self.first_probe));
            self.obstacle = None;
        }
    }

    /// Ends a pause, and waits for the initial delay again.
    pub fn restart(&mut self, now: Instant) {
        self.first_probe = now + self.spec.delay.to_std();
        self.resume(now);
    }

    /// Whether it runs a command.
    pub fn is_command(&self) -> bool {
        matches!(self.spec.target, Target::Command(_))
    }

    /// A TCP check connects to what `route` gives for its port, if that is anything.
    pub fn redirect_tcp(&mut self, route: impl Fn(u16) -> Option<SocketAddr>) {
        if let Target::Tcp { address } = &mut self.spec.target {
            *address = route(address.port()).unwrap_or(*address);
        }
    }

    /// Begins or ends a probe.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Option<Finding> {
        if let Some(output) = self.output.as_ref().filter(|one| ready.readable(one.interest().fd)) {
            output.copy();
        }

        match &mut self.state {
            State::Waiting(at) if *at <= now => match self.start() {
                Ok(probe) => {
                    let deadline = self.spec.timeout.map(|timeout| now + timeout.to_std());
                    self.state = State::Probing { probe, deadline };
                    None
                }
                Err(ending) => self.done(now, ending),
            },
            State::Waiting(_) | State::Paused => None,
            State::Probing { probe, deadline } => {
                let was_starting = probe.is_starting();
                if let Some(ending) = probe.progress(now, ready) {
                    return self.done(now, ending);
                }
                // The time that the agent or Docker took to start the command does not count against the task.
                if was_starting && !probe.is_starting() {
                    *deadline = self.spec.timeout.map(|timeout| now + timeout.to_std());
                }
                if deadline.is_none_or(|deadline| deadline > now) {
                    return None;
                }
                *deadline = None;
                let timeout = self.spec.timeout.unwrap_or(stout::Duration::MAX);

                // A command that writes to a sandbox that hangs cannot be killed, so it goes on.
                if matches!(self.spec.target, Target::Command(_)) && !probe.is_starting() {
                    let request = || {
                        warning!("{} for task '{}' has not finished in {timeout}", self.spec.name, self.task_id);
                        Mark::request()
                    };
                    if self.blockage.excuses(request) {
                        self.blockage.begin_attempt();
                        *deadline = Some(now + timeout.to_std().max(SHORTEST_EXTENSION));
                        return Some(Finding::Overdue);
                    }
                }

                let why = format!("{} timed out after {timeout}", probe.what());
                if let Some(ending) = probe.expire(now, why) {
                    return self.done(now, ending);
                }
                // The agent can take any time, for example if its work directory hangs.
                if matches!(probe, Probe::Session(_)) {
                    self.note_obstacle(now, "the agent has not started or ended the command".to_owned());
                }
                None
            }
        }
    }

    /// A child ended, perhaps the probe's.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Option<Finding> {
        let State::Probing { probe, .. } = &mut self.state else { return None };
        let ending = probe.reaped(now, pid, status)?;
        self.done(now, ending)
    }

    fn start(&mut self) -> Result<Probe, Ending> {
        self.blockage.begin_attempt();
        match &self.request {
            Some(request) => Probe::request(request, &self.place),
            None => {
                let (leftover, socket) = (self.leftover.clone(), self.docker_socket.as_deref());
                Probe::start(&self.spec.target, &self.place, leftover, socket, &mut self.output)
            }
        }
    }

    fn leave(&mut self, next: State) {
        if let State::Probing { probe, .. } = std::mem::replace(&mut self.state, next) {
            self.leftover = probe.leftover();
        }
    }

    fn done(&mut self, now: Instant, ending: Ending) -> Option<Finding> {
        self.leave(State::Waiting(now + self.spec.interval.to_std()));
        // A command's last words come before its result, which can end the checks.
        self.output.iter().for_each(Output::copy);
        match ending {
            Ending::Result(outcome) => {
                self.obstacle = None;
                let before = std::mem::replace(&mut self.last_result, outcome.clone().ok());
                if let Ok(status) = &outcome
                    && before != self.last_result
                {
                    info!("{} for task '{}' returned: {}", self.spec.name, self.task_id, shown(status));
                }
                Some(Finding::Ended(outcome))
            }
            // The probe is repeated with its full timeout. Later ones use `curl` too, so that the task gets no request twice.
            Ending::NeedsCurl => {
                info!("{} for task '{}' got a redirect or an unusual response, and uses curl from now on", self.spec.name, self.task_id);
                self.request = None;
                self.state = State::Waiting(now);
                None
            }
            Ending::Unavailable(why) => {
                info!("{} for task '{}' is not available: {why}", self.spec.name, self.task_id);
                self.note_obstacle(now, why);
                None
            }
        }
    }
}

fn shown(status: &CheckStatusInfo) -> String {
    let code = status.command.as_ref().map(|command| command.exit_code().to_string());
    let http = status.http.as_ref().map(|http| http.status_code().to_string());
    let tcp = status.tcp.as_ref().map(|tcp| i32::from(tcp.succeeded()).to_string());
    code.or(http).or(tcp).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: HealthCheckTest.CheckCommandTimeout
    #[test]
    fn a_check_that_takes_too_long_ends_with_a_result() {
        let check = r#"{"type":"COMMAND","command":{"command":{"value":"exec sleep 1000"}},"delay_seconds":0,"timeout_seconds":5}"#;
        let spec = Spec::of_check(&proto::json::from_str(check.as_bytes()).unwrap()).unwrap();
        let place = Place::Here { environment: [("PATH".to_owned(), "/usr/bin:/bin".to_owned())].into() };
        let began = Instant::now();
        let mut checker = Checker::new(began, spec, "t", &place);
        let mut after = |seconds| checker.progress(began + Duration::from_secs(seconds), &Ready::default());
        assert_eq!(after(0), None);
        assert_eq!(after(4), None);
        assert_eq!(after(5), Some(Finding::Ended(Err("Command timed out after 5secs".to_owned()))));
    }
}
