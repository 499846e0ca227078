//! The program `mesos-executor`: the loop around [`super::core`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::PipeWriter;
use std::os::fd::AsRawFd;
use std::time::Instant;

use launch::container::refusal;
use launch::{error, file_capabilities, info, log, orphans, process_tree};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use proto::mesos::{CommandInfo, TaskInfo};

use super::core::{CommandExecutor, Config, Effect, Input};
use super::flags::{ExecutorFlags, TaskFlags};
use super::plan::{self, TaskSettings};
use super::{home, spawn};
use crate::checks::{Checks, Place, Report};
use crate::helper::{self, ImageTask};
use crate::hung_sandbox;
use crate::net::{self, Interest};
use crate::program::{self, ChildSignals};
use crate::{Environment, Failed, Notice, Transport, v0, v1};

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    program::main(arguments, ExecutorFlags::defaults(), |flags, environment| run(&flags.task, environment))
}

fn run(flags: &TaskFlags, mut variables: BTreeMap<String, String>) -> Result<i32, Failed> {
    let environment = Environment::parse(&variables)?;
    let http = variables.get("MESOS_HTTP_COMMAND_EXECUTOR").is_some_and(|value| value == "1");
    // The task must not have it.
    variables.remove("MESOS_EXECUTOR_AUTHENTICATION_TOKEN");
    variables.remove(guards::VARIABLE);
    variables.remove(launch::container::UNTRUSTED_DIRECTORIES);
    let blocked_programs = variables.remove(file_capabilities::VARIABLE).unwrap_or_default();
    let config = Config { shutdown_grace_period: environment.shutdown_grace_period, http };
    let executor = CommandExecutor::new(config, program::session(&environment)?);
    let settings = TaskSettings::parse(flags)?;
    program::use_agent_tls(flags.agent_tls_settings.as_ref())?;
    let children = ChildSignals::new()?;
    // If this fails, the task ends with its command.
    let _ = nix::sys::prctl::set_child_subreaper(true);
    let now = Instant::now();
    let transport: Box<dyn Transport> = if http {
        Box::new(v1::Connection::start(environment, now)?)
    } else {
        Box::new(v0::Driver::start(environment, now)?)
    };
    let mut shell =
        Shell { flags, settings, variables, transport, executor, checks: Checks::default(), task: None, daemons: Vec::new(), control: None, is_setting_up: false, in_image: None, blocked_programs, command: None, exit: None };
    Ok(shell.run(&children))
}

impl From<Report> for Input {
    fn from(report: Report) -> Input {
        match report {
            Report::Check(status) => Input::Check(status),
            Report::Health { healthy, kill } => Input::Health { healthy, kill },
        }
    }
}

struct Shell<'a> {
    flags: &'a TaskFlags,
    settings: TaskSettings,
    variables: BTreeMap<String, String>,
    transport: Box<dyn Transport>,
    executor: CommandExecutor,
    checks: Checks,
    /// The task's process.
    task: Option<i32>,
    /// Children that had left the command's process tree when it got SIGTERM. They get it once the command has exited.
    daemons: Vec<i32>,
    /// Where its helper tells of a refusal.
    control: Option<PipeWriter>,
    /// Whether command checks wait for the helper to set up the task's mounts and root.
    is_setting_up: bool,
    /// Until its checks start.
    in_image: Option<Box<ImageTask>>,
    /// The programs of the task's image that it cannot execute.
    blocked_programs: String,
    /// What the task runs.
    command: Option<CommandInfo>,
    exit: Option<i32>,
}

impl Shell<'_> {
    fn run(&mut self, children: &ChildSignals) -> i32 {
        let mut interests = Vec::new();
        loop {
            self.hear(Instant::now());
            if let Some(status) = self.exit {
                return status;
            }
            interests.clear();
            interests.push(children.interest());
            self.transport.interests(&mut interests);
            self.checks.interests(&mut interests);
            let setup = self.control.as_ref().filter(|_| self.is_setting_up).map(AsRawFd::as_raw_fd);
            interests.extend(setup.map(|fd| Interest { fd, write: false }));
            let deadlines = [self.executor.next_timeout(), self.transport.deadline(), self.checks.deadline()];
            let deadline = deadlines.into_iter().flatten().min();
            let ready = net::wait(&interests, deadline.map(|at| at.saturating_duration_since(Instant::now())));
            let now = Instant::now();
            self.transport.progress(now, &ready);
            self.hear(now);
            if ready.readable(children.interest().fd) {
                for (pid, status) in children.reap() {
                    self.reaped(now, pid, status);
                }
                self.check_orphans(now);
            }
            if setup.is_some_and(|fd| ready.readable(fd)) {
                self.is_setting_up = false;
                self.checks.restart_commands(now);
            }
            let reports = self.checks.progress(now, &ready);
            for effect in self.executor.checks_paused(program::now(now), self.checks.pause_message()) {
                self.act(now, effect);
            }
            for report in reports {
                self.decide(now, report.into());
            }
            if self.executor.next_timeout().is_some_and(|at| at <= now) {
                self.decide(now, Input::Timeout);
                if self.executor.has_killed_orphans() && !orphans_may_be_blocked() {
                    self.report_end(now);
                }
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

    fn reaped(&mut self, now: Instant, pid: i32, status: i32) {
        self.daemons.retain(|daemon| *daemon != pid);
        if self.task == Some(pid) {
            self.task = None;
            let refusal = self.control.take().and_then(|control| refusal::read(&control));
            let refusal = refusal.or_else(|| file_capabilities::explain(&self.blocked_programs, self.command.as_ref()?, status));
            self.checks.stop();
            self.executor.command_exited(program::now(now), status, refusal.or_else(crate::logger::failure));
        } else {
            let reports = self.checks.reaped(now, pid, status);
            reports.into_iter().for_each(|report| self.decide(now, report.into()));
        }
    }

    fn check_orphans(&mut self, now: Instant) {
        if !self.executor.waits_for_orphans() {
            return;
        }
        orphans::signal(&std::mem::take(&mut self.daemons), Signal::SIGTERM);
        if orphans::are_gone() {
            self.report_end(now);
        }
    }

    fn report_end(&mut self, now: Instant) {
        for effect in self.executor.last_process_exited(program::now(now)) {
            self.act(now, effect);
        }
    }

    /// Lets the executor decide, and does what it decided and what follows from that.
    fn decide(&mut self, instant: Instant, input: Input) {
        let mut now = program::now(instant);
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            for effect in self.executor.handle(now, input) {
                inputs.extend(self.act(now.instant, effect));
            }
            // What follows comes later: signals for many processes take their time.
            now = program::now(Instant::now());
        }
    }

    fn act(&mut self, now: Instant, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Send(call) => self.transport.send(now, &call),
            Effect::Log(severity, text) => log::write(severity, file!(), line!(), format_args!("{text}")),
            Effect::Launch(task) => return Some(Input::Launched(self.launch(&task))),
            Effect::StartChecks(task) => {
                let place = self.in_image.take().map_or_else(|| Place::Here { environment: self.variables.clone() }, Place::Image);
                self.checks.start(now, &task, &place);

                // Until the helper answers or closes its end, a command would see the host's files.
                self.is_setting_up = self.control.is_some();
                if self.is_setting_up {
                    self.checks.pause_commands(now, refusal::NOT_SET_UP);
                }
            }
            Effect::StopChecks => self.checks.stop(),
            Effect::Terminate(pid) => {
                self.daemons = orphans::list();
                let signalled = signal(pid, Signal::SIGTERM);
                self.daemons.retain(|child| !signalled.contains(child));
                return Some(Input::Terminating);
            }
            // The command's process ID may have been reused.
            Effect::Kill(_) if self.task.is_none() => orphans::signal(&orphans::list(), Signal::SIGKILL),
            Effect::Kill(pid) => drop(signal(pid, Signal::SIGKILL)),
            Effect::Exit(status) => self.exit = Some(self.exit.unwrap_or(status)),
        }
        None
    }

    fn launch(&mut self, task: &TaskInfo) -> Result<i32, String> {
        let mut plan = plan::plan(task, self.flags, &self.settings, &self.variables).map_err(|error| error.0)?;
        for name in &plan.overwritten {
            info!("Overwriting environment variable '{name}'");
        }
        let mut user = self.flags.rootfs.as_ref().map(|_| helper::owner("."));
        if let (Some(name), true) = (&self.flags.user, self.flags.rootfs.is_some()) {
            let found = spawn::give_sandbox_to(name)?;
            user = Some((found.uid, found.gid));
            plan.launch_info.supplementary_groups.extend(found.groups);
        }
        if stout::mesos_run::has_launched(task)
            && let Some(home) = home::set_default(&mut plan.launch_info)
        {
            // Command checks of a task without an image get the executor's variables.
            self.variables.insert("HOME".to_owned(), home);
        }
        let (pid, control) = spawn::spawn(self.flags, &plan.launch_info, user)?;
        (self.task, self.control) = (Some(pid), control);
        self.command.clone_from(&plan.launch_info.command);
        if let Some(user) = user {
            self.in_image = Some(Box::new(ImageTask { program: spawn::program(self.flags), info: plan.launch_info, pid, user }));
        }
        Ok(pid)
    }
}

/// Whether processes of the task may outlive SIGKILL because the sandbox hangs. Those of checks are
/// in this session.
fn orphans_may_be_blocked() -> bool {
    let is_of_task = |pid| getsid(Some(Pid::from_raw(pid))) != getsid(None);
    hung_sandbox::log_is_behind() && orphans::list().into_iter().any(is_of_task)
}

/// Returns the processes that got the signal.
fn signal(pid: i32, signal: Signal) -> BTreeSet<i32> {
    match process_tree::signal(pid, signal) {
        Ok(trees) => {
            let (signalled, trees) = (orphans::pids(&trees), process_tree::draw(&trees));
            match signal {
                Signal::SIGKILL => info!("Killed the following process trees:\n{trees}"),
                signal => info!("Sent {signal} to the following process trees:\n{trees}"),
            }
            signalled
        }
        Err(error) => {
            error!("Failed to kill the process tree rooted at pid {pid}: {error}");
            let _ = kill(Pid::from_raw(pid), signal);
            BTreeSet::from([pid])
        }
    }
}
