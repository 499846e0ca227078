//! The program `mesos-default-executor`: the loop around [`super::core`].

use std::collections::{BTreeMap, VecDeque};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};

use guards::sandbox_writer;
use launch::{error, log};
use proto::mesos::{ContainerId, TaskId};

use super::core::{DefaultExecutor, Effect, Input, Ticket};
use super::flags::DefaultExecutorFlags;
use crate::agent_api::{AgentApi, Exchange};
use crate::checks::{Checks, Place, Report};
use crate::net::{self, Ready};
use crate::program::{self, ChildSignals};
use crate::{Environment, Failed, Notice, Transport, v1};

/// How long TASK_RUNNING waits for the task's link. Clients follow the link as soon as they see
/// that status.
const LINK_PATIENCE: Duration = Duration::from_secs(2);

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    program::main(arguments, DefaultExecutorFlags::defaults(), |_, variables| run(&variables))
}

fn run(variables: &BTreeMap<String, String>) -> Result<i32, Failed> {
    let environment = Environment::parse(variables)?;
    let missing = || Failed("Expecting 'MESOS_SANDBOX' to be set in the environment".to_owned());
    let sandbox = variables.get("MESOS_SANDBOX").ok_or_else(missing)?.clone();
    let executor = DefaultExecutor::new(container_ip(&environment), program::session(&environment)?);
    let children = ChildSignals::new()?;
    let agent = AgentApi::new(environment.clone());
    let grace = environment.shutdown_grace_period.to_std();
    let transport = v1::Connection::start(environment, Instant::now())?;
    let mut shell = Shell {
        sandbox,
        agent,
        transport,
        executor,
        exchanges: BTreeMap::new(),
        checks: BTreeMap::new(),
        over: false,
    };
    shell.run(&children);
    if shell.transport.is_disowned() {
        super::disowned::end(&shell.executor.containers().collect::<Vec<_>>(), grace);
    }
    Ok(0)
}

/// The address that others reach this container at: what the agent says, or else the one that the agent is reached from.
fn container_ip(environment: &Environment) -> String {
    let told = environment.advertise.0.or(environment.listen.0).filter(|ip| !ip.is_unspecified());
    let seen = || {
        let socket = std::net::UdpSocket::bind("0.0.0.0:0").ok()?;
        socket.connect(environment.agent.address).ok()?;
        Some(socket.local_addr().ok()?.ip().to_string())
    };
    told.map(|ip| ip.to_string()).or_else(seen).unwrap_or_else(|| "127.0.0.1".to_owned())
}

struct Shell {
    sandbox: String,
    agent: AgentApi,
    transport: v1::Connection,
    executor: DefaultExecutor,
    exchanges: BTreeMap<Ticket, Exchange>,
    checks: BTreeMap<String, Checks>,
    over: bool,
}

impl Shell {
    fn run(&mut self, children: &ChildSignals) {
        let mut interests = Vec::new();
        loop {
            self.hear(Instant::now());
            if self.over || self.transport.is_disowned() {
                return;
            }
            interests.clear();
            interests.push(children.interest());
            self.transport.interests(&mut interests);
            interests.extend(self.exchanges.values().map(Exchange::interest));
            self.checks.values().for_each(|checks| checks.interests(&mut interests));
            let checks = self.checks.values().filter_map(Checks::deadline);
            let deadline = checks.chain(self.executor.next_timeout()).chain(self.transport.deadline()).min();
            let ready = net::wait(&interests, deadline.map(|at| at.saturating_duration_since(Instant::now())));
            let now = Instant::now();
            self.transport.progress(now, &ready);
            self.hear(now);
            self.take_answers(now, &ready);
            if ready.readable(children.interest().fd) {
                for (pid, status) in children.reap() {
                    self.check(now, |checks| checks.reaped(now, pid, status));
                }
            }
            self.check(now, |checks| checks.progress(now, &ready));
            if self.executor.next_timeout().is_some_and(|at| at <= now) {
                self.decide(now, Input::Timeout);
            }
        }
    }

    fn hear(&mut self, now: Instant) {
        while let Some(notice) = self.transport.next_notice() {
            let input = match notice {
                Notice::Connected => Input::Connected,
                Notice::Disconnected => Input::Disconnected,
                Notice::Event(event) => Input::Event(event),
            };
            self.decide(now, input);
        }
    }

    fn take_answers(&mut self, now: Instant, ready: &Ready) {
        let progress = |(ticket, exchange): (&Ticket, &mut Exchange)| Some((*ticket, exchange.progress(ready)?));
        let answers: Vec<_> = self.exchanges.iter_mut().filter_map(progress).collect();
        for (ticket, answer) in answers {
            // What an earlier answer led to may have made this one pointless.
            if self.exchanges.remove(&ticket).is_some() {
                self.decide(now, Input::Answered(ticket, answer));
            }
        }
    }

    fn check(&mut self, now: Instant, step: impl Fn(&mut Checks) -> Vec<Report>) {
        let (mut inputs, mut effects) = (Vec::new(), Vec::new());
        for (task, checks) in &mut self.checks {
            let task = TaskId { value: task.clone() };
            inputs.extend(step(checks).into_iter().map(|report| match report {
                Report::Check(status) => Input::Check(task.clone(), status),
                Report::Health { healthy, kill } => Input::Health { task: task.clone(), healthy, kill },
            }));
            effects.extend(self.executor.checks_paused(program::now(now), &task, checks.pause_message()));
        }

        // The end of a pause comes first, so that the status with the new result does not mention it.
        for effect in effects {
            self.act(now, effect);
        }
        inputs.into_iter().for_each(|input| self.decide(now, input));
    }

    /// Lets the executor decide, and does what it decided and what follows from that.
    fn decide(&mut self, instant: Instant, input: Input) {
        let now = program::now(instant);
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            for effect in self.executor.handle(now, input) {
                inputs.extend(self.act(instant, effect));
            }
        }
    }

    fn act(&mut self, now: Instant, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Send(call) => self.transport.send(now, &call),
            Effect::Log(severity, text) => {
                log::write(severity, file!(), line!(), format_args!("{text}"));
            }
            Effect::Ask(ticket, call) => match self.agent.ask(&call) {
                Ok(exchange) => drop(self.exchanges.insert(ticket, exchange)),
                Err(why) => return Some(Input::Answered(ticket, Err(why))),
            },
            Effect::Forget(ticket) => drop(self.exchanges.remove(&ticket)),
            Effect::LinkSandbox { task, container } => self.link_sandbox(&task, &container),
            Effect::StartChecks { task, container } => {
                let place = Place::Nested { agent: self.agent.clone(), container };
                self.checks.entry(task.task_id.value.clone()).or_default().start(now, &task, &place);
            }
            Effect::StopChecks(task) => drop(self.checks.remove(&task.value)),
            Effect::PauseChecks => self.checks.values_mut().for_each(Checks::pause),
            Effect::ResumeChecks => self.checks.values_mut().for_each(|checks| checks.resume(now)),
            Effect::Exit => self.over = true,
        }
        None
    }

    /// The agent does not tell which task a nested container belongs to; this link does.
    fn link_sandbox(&self, task: &TaskId, container: &ContainerId) {
        let target = Path::new(&self.sandbox).join("containers").join(&container.value);
        let link = Path::new("tasks").join(&task.value);
        sandbox_writer::run(0, LINK_PATIENCE, move || replace_link(&link, &target));
    }
}

fn replace_link(link: &Path, target: &Path) {
    // An earlier task may have had this ID.
    let _ = guards::Held::trusted(".").and_then(|sandbox| sandbox.remove(link));
    if let Err(error) = std::fs::create_dir_all("tasks").and_then(|()| symlink(target, link)) {
        error!(
            "Failed to link '{}' to '{}': {}",
            link.display(),
            target.display(),
            stout::strerror(&error)
        );
    }
}
