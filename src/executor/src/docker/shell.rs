//! The program `mesos-docker-executor`: the loop around [`super::core`].

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use docker::{Docker, End, Invocation, Run};
use launch::program::{Call, Running, reopenable_input};
use launch::{cgroup, log, machine, wait_status, warning};
use linux::cgroups::Cgroup;
use linux::process::Watch;
use proto::json::Value;
use proto::mesos::TaskInfo;
use stout::Duration;

use super::check_network::{self, Unreachable};
use super::client::{self, command};
use super::cni;
use super::complaint::Complaints;
use super::core::{DockerExecutor, Effect, Input, OutageEffect};
use super::exit_status::Exited;
use super::flags::{ContainerFlags, DockerExecutorFlags};
use super::identity::Identity;
use super::inspection::Inspection;
use super::reconnection::{Change, Reconnection};
use super::unseen;
use crate::checks::{Checks, Place, Report};
use crate::docker_ping::{Outage, Ping};
use crate::net::{self, Interest, Ready};
use crate::program::{self, ChildSignals};
use crate::{Environment, Failed, Notice, Transport, processes, v0};

/// How often the container's process is checked if the kernel has no pidfd.
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// How long the daemon may take to respond before a kill goes on without it.
pub(super) const PING_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// The exit codes of a `docker run` that has lost the daemon. A container can have them too.
const CLIENT_FAILURES: [i32; 2] = [1, 125];

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    program::main(arguments, DockerExecutorFlags::defaults(), |flags, variables| run(&flags.container, variables))
}

/// What the flags say, complete.
struct Settings {
    docker: Docker,
    /// The container's name.
    name: String,
    sandbox: String,
    /// Whose the sandbox is.
    user: (u32, u32),
    mapped: String,
    /// The variables in `environment` whose values no status update may show.
    secret_names: Vec<String>,
    environment: BTreeMap<String, String>,
}

impl Settings {
    fn of(flags: &ContainerFlags) -> Result<Settings, Failed> {
        let needed = |value: &Option<String>, name: &str| {
            value.clone().ok_or_else(|| Failed(format!("Missing required option --{name}")))
        };
        let mut environment = BTreeMap::new();
        for (name, value) in flags.task_environment.iter().flat_map(|variables| &variables.0) {
            let Value::String(value) = value else {
                return Err(Failed(format!("Value of key '{name}' in --task_environment is not a string")));
            };
            environment.insert(name.clone(), value.clone());
        }
        let (path, socket) = (needed(&flags.docker, "docker")?, needed(&flags.docker_socket, "docker_socket")?);
        // In a container, the mounted socket dies when an upgrade of Docker replaces it.
        let on_host = linux::mounts::path_on_host(socket.as_ref()).and_then(|path| path.into_os_string().into_string().ok());
        Ok(Settings {
            docker: Docker { path, socket: on_host.unwrap_or(socket) },
            name: needed(&flags.container, "container")?,
            sandbox: needed(&flags.sandbox_directory, "sandbox_directory")?,
            user: crate::helper::owner(flags.sandbox_directory.as_deref().unwrap_or_default()),
            mapped: needed(&flags.mapped_directory, "mapped_directory")?,
            secret_names: Vec::new(),
            environment,
        })
    }

    fn without_secrets(&self, inspected: String) -> String {
        if self.secret_names.is_empty() {
            return inspected;
        }
        docker::without_secrets(&inspected, |name| self.secret_names.iter().any(|secret| secret == name))
    }
}

fn run(flags: &ContainerFlags, mut variables: BTreeMap<String, String>) -> Result<i32, Failed> {
    let mut settings = Settings::of(flags)?;
    let secrets = launch::secrets::take(&mut variables);
    settings.secret_names = secrets.keys().cloned().collect();
    settings.environment.extend(secrets);
    // Agents of Apache Mesos start it there. A sandbox that is gone is the container's problem.
    let _ = std::env::set_current_dir(&settings.sandbox);
    let environment = Environment::parse(&variables)?;
    // The container must not have it.
    variables.remove("MESOS_EXECUTOR_AUTHENTICATION_TOKEN");
    let shutdown_grace_period = environment.shutdown_grace_period.max(flags.stop_timeout.unwrap_or(Duration::ZERO));
    let executor = DockerExecutor::new(shutdown_grace_period, program::session(&environment)?);
    program::use_agent_tls(flags.agent_tls_settings.as_ref())?;
    let children = ChildSignals::new()?;
    let transport = v0::Driver::start(environment, Instant::now())?;
    let mut shell = Shell {
        flags,
        identity: Identity::new(&settings.name),
        settings,
        variables,
        transport,
        executor,
        checks: Checks::default(),
        run: None,
        run_ended: None,
        unconfirmed_end: None,
        never_inspected: false,
        lacks_health_check: false,
        reconnection: None,
        stop_signal: libc::SIGTERM,
        inspection: None,
        unattached: None,
        container: None,
        is_confirmed: false,
        is_unseen: false,
        is_on_host_network: false,
        endpoints: Vec::new(),
        unreachable: None,
        exited: None,
        memory: None,
        stop: None,
        deferred_stop: None,
        ping: None,
        ping_answered: false,
        complaints: None,
        out_of_memory: false,
        explanation: None,
        exit: None,
    };
    Ok(shell.run(&children))
}

struct Shell<'a> {
    flags: &'a ContainerFlags,
    identity: Identity,
    settings: Settings,
    variables: BTreeMap<String, String>,
    transport: v0::Driver,
    executor: DockerExecutor,
    checks: Checks,
    /// `docker run`
    run: Option<Running>,
    /// When `docker run` ended. With the parameter `detach` it succeeds while the container runs.
    run_ended: Option<SystemTime>,
    /// The wait status of a `docker run` that may have lost the daemon, until `docker inspect` shows whether the container runs.
    unconfirmed_end: Option<i32>,
    /// Whether `docker inspect` was given up.
    never_inspected: bool,
    /// The task is a replica or job of `mesos run` whose user has yet to hear of a HEALTHCHECK.
    lacks_health_check: bool,
    reconnection: Option<Reconnection>,
    /// What `docker stop` would send first.
    stop_signal: i32,
    inspection: Option<Inspection>,
    /// The result of the inspection, while the container waits for its CNI network.
    unattached: Option<(docker::Container, String)>,
    /// The container's first process, which is no child of this one.
    container: Option<Watch>,
    /// Whether that process is known to be the container's. The daemon may be in another PID namespace.
    is_confirmed: bool,
    /// Docker has named a process that was never seen here, so only Docker can report its exit.
    is_unseen: bool,
    is_on_host_network: bool,
    /// The container's addresses, each with its gateway.
    endpoints: Vec<(Ipv4Addr, Ipv4Addr)>,
    /// What the task's statuses say if its HTTP and TCP checks cannot enter its network.
    unreachable: Option<String>,
    exited: Option<Exited>,
    /// Where the container's memory is counted.
    memory: Option<Cgroup>,
    /// `docker stop`, and its complaints.
    stop: Option<Running>,
    /// The grace period of a `docker stop` that waits for `ping`.
    deferred_stop: Option<Duration>,
    /// Shows whether Docker can deliver the stop signal.
    ping: Option<Ping>,
    ping_answered: bool,
    /// What `docker run` may say.
    complaints: Option<Complaints>,
    /// Whether the kernel killed something in the container for lack of memory: docker sometimes does not notice.
    out_of_memory: bool,
    /// `docker inspect` of a container that failed.
    explanation: Option<Running>,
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
            interests.extend(self.calls().flat_map(|call| call.pipes()).map(|(fd, write)| Interest { fd: fd.as_raw_fd(), write }));
            interests.extend(self.ping.as_ref().map(Ping::interest));
            let pidfd = self.container.as_ref().and_then(Watch::descriptor);
            interests.extend(pidfd.map(|fd| Interest { fd, write: false }));
            let polled = self.container.as_ref().filter(|_| pidfd.is_none());
            let poll = polled.map(|_| Instant::now() + POLL_INTERVAL);
            let inspection = self.inspection.as_ref().map(Inspection::deadline);
            let others = [self.executor.next_timeout(), self.transport.deadline(), self.checks.deadline()];
            let reconnection = self.reconnection.as_ref().and_then(Reconnection::deadline);
            let ping = self.ping.as_ref().map(Ping::deadline);
            let report = self.exited.as_ref().map(|exited| exited.deadline);
            let attachment = self.unattached.as_ref().map(|_| Instant::now() + cni::POLL_INTERVAL);
            let deadline = others.into_iter().chain([inspection, reconnection, poll, ping, report, attachment]).flatten().min();
            let ready = net::wait(&interests, deadline.map(|at| at.saturating_duration_since(Instant::now())));
            let now = Instant::now();
            let exited = pidfd.is_some_and(|fd| ready.readable(fd)) || polled.is_some_and(Watch::has_exited);
            // Docker removes the cgroup soon.
            if exited {
                self.out_of_memory = self.memory.as_ref().is_some_and(cgroup::ran_out_of_memory);
            }
            self.calls().for_each(Running::transfer);
            self.check_ping(now, &ready);
            self.transport.progress(now, &ready);
            self.hear(now);
            if ready.readable(children.interest().fd) {
                for (pid, status) in children.reap() {
                    self.reaped(now, pid, status);
                }
            }
            self.check_attachment(now);
            if exited {
                self.process_exited(now);
            }
            let gives_up = self.executor.gives_up_on_exit_status(now);
            if let Some(status) = self.exited.take_if(|exited| gives_up || exited.deadline <= now).and_then(|exited| exited.status()) {
                self.decide(now, Input::Ended(status));
            }
            let reports = self.checks.progress(now, &ready);
            self.report_checks(now, reports);
            if let Some(inspection) = &mut self.inspection {
                inspection.progress(now);
            }
            if let Some(change) = self.reconnection.as_mut().and_then(|one| one.progress(now)) {
                self.connection_changed(now, change);
            }
            if self.executor.next_timeout().is_some_and(|at| at <= now) {
                self.decide(now, Input::Timeout);
            }
        }
    }

    /// The calls of the Docker client that have pipes.
    fn calls(&mut self) -> impl Iterator<Item = &mut Running> {
        let inspection = self.inspection.as_mut().and_then(Inspection::call);
        let reconnection = self.reconnection.as_mut().and_then(Reconnection::call);
        [inspection, reconnection, self.stop.as_mut(), self.explanation.as_mut()].into_iter().flatten()
    }

    fn hear(&mut self, now: Instant) {
        while let Some(notice) = self.transport.next_notice() {
            match notice {
                Notice::Event(event) => self.decide(now, Input::Event(event)),
                // The driver registers again and repeats what was not acknowledged.
                Notice::Connected => {}
                Notice::Disconnected => self.executor.disconnected(),
            }
        }
    }

    fn reaped(&mut self, now: Instant, pid: i32, status: i32) {
        if self.run.as_mut().is_some_and(|run| run.has_exited(pid)) {
            self.run = None;
            if self.container_runs() {
                return self.reconnect(now, SystemTime::now());
            }
            self.run_ended = Some(SystemTime::now());
            let may_have_lost_daemon = CLIENT_FAILURES.map(wait_status::from_exit_code).contains(&status);
            if let Some(inspection) = &mut self.inspection {
                inspection.is_over(now);
                if may_have_lost_daemon {
                    self.unconfirmed_end = Some(status);
                    return;
                }
            }
            if self.is_unseen && may_have_lost_daemon {
                return self.confirm_end(now, status);
            }
            self.decide(now, Input::Ended(status));
        } else if let Some(found) = self.inspection.as_mut().and_then(|one| one.reaped(now, pid, status, &mut self.identity)) {
            self.inspection = None;
            let started = found.is_some();
            let pid = found.as_ref().and_then(|(container, _)| container.pid);
            self.memory = pid.and_then(|pid| cgroup::of_process(pid, "memory").ok()?);
            self.container = pid.and_then(Watch::open);
            self.is_confirmed = pid.is_some_and(|pid| self.identity.contains(pid));
            self.is_unseen = pid.is_some_and(|pid| !self.identity.confirms(pid));
            self.is_on_host_network = found.as_ref().is_some_and(|(_, output)| docker::is_on_host_network(output));
            self.endpoints = found.as_ref().map(|(_, output)| docker::endpoints(output)).unwrap_or_default();
            let signal = found.as_ref().and_then(|(_, output)| docker::stop_signal(output));
            self.stop_signal = signal.as_deref().and_then(signal_number).unwrap_or(libc::SIGTERM);
            if let Some(ended) = self.run_ended.filter(|_| self.container_runs()) {
                self.reconnect(now, ended);
            } else if let Some(status) = self.unconfirmed_end.filter(|_| self.is_unseen) {
                self.confirm_end(now, status);
            }
            if let Some(status) = self.unconfirmed_end.take().filter(|_| self.reconnection.is_none()) {
                // A daemon that restarts during the start can lose track of the process, and will never stop it.
                if !started {
                    processes::kill(|pid| self.identity.contains(pid));
                }
                self.decide(now, Input::Ended(status));
            }
            if let Some((_, output)) = &found
                && std::mem::take(&mut self.lacks_health_check)
                && docker::has_own_health_check(output)
            {
                warning!(
                    "The image's HEALTHCHECK is not used: the task counts as healthy while it runs. \
                     To check it, give 'mesos run' a --health-cmd"
                );
            }
            let found = found.map(|(container, output)| (container, self.settings.without_secrets(output)));
            if self.flags.cni_addresses.is_some() && self.container_runs() {
                self.unattached = found;
                return;
            }
            self.decide(now, Input::Inspected(found));
            if started && self.container.is_none() && !self.is_unseen {
                self.decide(now, Input::ProcessEnded);
            }
        } else if let Some(mut stop) = self.stop.take_if(|stop| stop.has_exited(pid)) {
            let errors = stop.output(status).map(|output| output.stderr).unwrap_or_default();
            if !wait_status::succeeded(status) {
                self.decide(now, Input::NotStopped(errors.trim().to_owned()));
            }
        } else if let Some(mut inspect) = self.explanation.take_if(|inspect| inspect.has_exited(pid)) {
            let mut end = End::parse(&client::answer(&mut inspect, status)).unwrap_or_default();
            end.out_of_memory |= self.out_of_memory || end.id.as_deref().is_some_and(super::kernel_log::tells_of_no_memory);
            if !end.started && end.error.is_none() {
                end.error = self.complaints.as_ref().and_then(Complaints::reason);
            }
            self.decide(now, Input::Explained(Some(end)));
        } else if let Some(change) = self.reconnection.as_mut().and_then(|one| one.reaped(now, pid, status)) {
            self.connection_changed(now, change);
        } else {
            let reports = self.checks.reaped(now, pid, status);
            self.report_checks(now, reports);
        }
    }

    /// The end of a pause comes first, so that the status with the new result does not mention it.
    fn report_checks(&mut self, now: Instant, reports: Vec<Report>) {
        let message = self.unreachable.clone().or_else(|| self.checks.pause_message());
        let effects = self.executor.checks_paused(program::now(now), message);
        self.execute(now, effects);

        reports.into_iter().for_each(|report| self.decide(now, report.into()));
    }

    /// A task that is killed before it is attached never becomes TASK_RUNNING.
    fn check_attachment(&mut self, now: Instant) {
        let (Some(file), Some((container, _))) = (&self.flags.cni_addresses, &mut self.unattached) else { return };
        let has_run = cni::take_addresses(file, container) || !self.container_runs();
        if has_run || self.executor.awaits_inspection() {
            let found = self.unattached.take().filter(|_| has_run);
            self.decide(now, Input::Inspected(found));
        }
    }

    fn process_exited(&mut self, now: Instant) {
        if let Some(process) = self.container.take().filter(|_| self.is_confirmed) {
            // Until Docker reports the exit, failed checks could turn a finished task into a killed one.
            self.checks.stop();
            self.exited = Some(Exited::new(now, process));
        }

        // Otherwise, an unrelated process had the same ID in this PID namespace.
        if !self.is_unseen {
            self.decide(now, Input::ProcessEnded);
        }
    }

    fn container_runs(&self) -> bool {
        self.container.as_ref().is_some_and(|container| !container.has_exited())
    }

    /// `docker run` ends before its container when it loses the daemon.
    fn reconnect(&mut self, now: Instant, ended: SystemTime) {
        self.reconnection = Some(Reconnection::new(now, ended, &self.settings.docker, &self.settings.name));
        self.connection_changed(now, Change::Detached);
    }

    /// Only the daemon knows whether a container that cannot be seen here has ended with `docker run`.
    fn confirm_end(&mut self, now: Instant, status: i32) {
        let ended = self.run_ended.unwrap_or_else(SystemTime::now);
        self.reconnection = Some(Reconnection::new(now, ended, &self.settings.docker, &self.settings.name).unless_confirmed(status));
    }

    fn connection_changed(&mut self, now: Instant, change: Change) {
        let effects = match change {
            Change::Attached => self.executor.attach(),
            // A daemon can lose track of a container whose process is seen to run.
            Change::Removed if !self.is_unseen => return,
            // If the daemon is in another PID namespace, the watched process is not the container's.
            Change::Stopped | Change::Removed if self.container.is_some() || self.is_unseen => {
                self.container = None;
                self.is_unseen = false;
                return self.decide(now, Input::ProcessEnded);
            }
            Change::Stopped | Change::Removed => return,
            Change::Ended(status) if !self.container_runs() => {
                self.reconnection = None;
                return self.decide(now, Input::Ended(status));
            }
            // A daemon that shuts down may report an exit code for a container that still runs.
            Change::Ended(_) | Change::Detached => self.executor.detach(program::now(now)),
        };
        self.execute(now, effects);
    }

    fn check_ping(&mut self, now: Instant, ready: &Ready) {
        let Some(response) = self.ping.as_mut().and_then(|ping| ping.progress(now, ready).transpose()) else { return };
        self.ping = None;
        self.ping_answered = response.is_ok();
        // Also if the direct signal fails. Docker is asked again after the grace period.
        if let Err(Outage::Containerd) = response {
            self.deferred_stop = None;
        }
        // If the connection closes instead, `docker stop` fails too, and is repeated.
        if let Err(Outage::TimedOut | Outage::Containerd) = response {
            let effects = self.executor.daemon_hangs(program::now(now));
            self.execute(now, effects);
        }
        if let Some(patience) = self.deferred_stop.take()
            && let Err(why) = self.start_stop(patience)
        {
            self.decide(now, Input::NotStopped(why));
        }
    }

    /// An executor that is not root may lack the permission.
    fn signal(&mut self, signal: i32) -> Option<Input> {
        // Docker may not have named the process yet, or may be in another PID namespace.
        let known = self.container.as_ref().is_some_and(|container| self.identity.confirms(container.pid()));
        if !known {
            self.container = Some(processes::find(|pid| self.identity.contains(pid)).into_iter().next()?);
        }
        let container = self.container.as_ref()?;
        let Err(error) = container.signal(signal) else {
            self.deferred_stop = None;
            return None;
        };
        Some(Input::NotStopped(format!("Failed to signal process {}: {}", container.pid(), stout::strerror(&error))))
    }

    /// Lets the executor decide, and does what it decided and what follows from that.
    fn decide(&mut self, instant: Instant, input: Input) {
        let effects = self.executor.handle(program::now(instant), input);
        self.execute(instant, effects);
    }

    fn execute(&mut self, now: Instant, effects: Vec<Effect>) {
        let mut inputs: Vec<Input> = effects.into_iter().filter_map(|effect| self.act(now, effect)).collect();
        for effect in self.executor.take_outage_effects() {
            match effect {
                OutageEffect::PauseCommandChecks => self.checks.pause_commands(now, "the executor has lost its connection to the Docker daemon"),
                OutageEffect::ResumeChecks => self.checks.resume(now),
                OutageEffect::SendStopSignal => inputs.extend(self.signal(self.stop_signal)),
                OutageEffect::SendKillSignal => inputs.extend(self.signal(libc::SIGKILL)),
            }
        }
        inputs.into_iter().for_each(|input| self.decide(now, input));
    }

    fn act(&mut self, now: Instant, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Send(call) if self.is_unseen => {
                self.transport.send(now, &crate::logger::with_failure(unseen::explain(*call)));
            }
            Effect::Send(call) => self.transport.send(now, &crate::logger::with_failure(*call)),
            Effect::Log(severity, text) => log::write(severity, file!(), line!(), format_args!("{text}")),
            Effect::Run(task) => {
                self.complaints = Complaints::new();
                self.lacks_health_check =
                    stout::mesos_run::has_launched(&task) && task.health_check.is_none();
                match self.start(&task) {
                    Ok(run) => {
                        self.run = Some(run);
                        self.inspection = Some(Inspection::new(now, &self.settings.docker, &self.settings.name));
                    }
                    Err(message) => return Some(Input::NotRun(message)),
                }
            }
            // Only the answer can end the task.
            Effect::StopInspecting if self.unconfirmed_end.is_some() => {}
            Effect::StopInspecting => (self.inspection, self.never_inspected) = (None, true),
            Effect::StartChecks(task, pid) => self.start_checks(now, *task, pid),
            Effect::StopChecks => self.checks.stop(),
            Effect::Explain => match client::query(&self.settings.docker.inspect(&self.settings.name)) {
                Ok(explanation) => self.explanation = Some(explanation),
                Err(why) => {
                    warning!("{why}");
                    return Some(Input::Explained(None));
                }
            },
            Effect::Stop(patience) => return self.stop(now, patience).err().map(Input::NotStopped),
            Effect::Exit(status) => {
                // After a failure the agent stops the container, whose end Docker has not confirmed and which it might restart.
                let unconfirmed = self.never_inspected || self.reconnection.is_some() || self.run.is_some();
                self.exit.get_or_insert(if unconfirmed { 1 } else { status });
            }
        }
        None
    }

    fn start(&self, task: &TaskInfo) -> Result<Running, String> {
        let refused = |why| format!("Failed to create docker run options: {why}");
        let (Some(container), Some(command_info)) = (&task.container, &task.command) else {
            return Err(refused("the task has no container or no command".to_owned()));
        };
        cni::check_agent(self.flags, container)?;
        let added = self.flags.container_parameters.as_deref().map_or(&[][..], |added| &added.parameter);
        let invocation = self.settings.docker.run(&Run {
            container,
            command: command_info,
            added_parameters: &docker::with_agent_labels(added, &self.variables),
            name: &self.settings.name,
            sandbox: &self.settings.sandbox,
            mapped: &self.settings.mapped,
            resources: &task.resources,
            limits: &task.limits,
            hard_cpus: self.flags.cgroups_enable_cfs,
            environment: &self.settings.environment,
            dns: self.flags.default_container_dns.as_deref(),
            user: self.flags.container_user.as_deref(),
            hide_variables: self.flags.hide_variables,
            machine_memory: machine::memory().unwrap_or(u64::MAX),
        });
        let Invocation { words, input, environment, warnings } = invocation.map_err(refused)?;
        for text in warnings {
            warning!("{text}");
        }
        let input = reopenable_input(&input).map_err(|error| refused(stout::strerror(&error)))?;
        let mut command = command(&words);
        command.env_clear().envs(&self.variables).envs(environment);
        let run = Running::start(Call::from(command).stdin(input).inherit_output());
        run.map_err(|error| format!("Failed to run docker container: Failed to create subprocess: {error}"))
    }

    /// `pid` is `None` if the container has already ended.
    fn start_checks(&mut self, now: Instant, mut task: TaskInfo, pid: Option<i32>) {
        let has_checks = task.check.is_some() || task.health_check.is_some();
        let Some(pid) = pid.filter(|_| has_checks) else { return };

        // In another PID namespace, that ID can belong to any process.
        let network = if self.is_unseen { Err(Unreachable::Unseen) } else { check_network::open(pid) };
        let mut address = None;
        let network = match network {
            Ok(network) => Some(Arc::new(network)),
            Err(_) if self.is_on_host_network => None,
            Err(why) => {
                address = check_network::direct_address(&self.settings.docker.socket, &self.endpoints);
                let result = check_network::remove_checks_that_need_it(&mut task, address);
                // A container that has just ended has no network either.
                let result = result.filter(|_| self.is_unseen || self.container_runs());
                self.unreachable = result.map(|result| format!("The task's {result}, because {why}"));
                None
            }
        };

        let place = Place::Docker {
            docker: self.settings.docker.clone(),
            container: self.settings.name.clone(),
            environment: self.variables.clone(),
            network,
            user: self.settings.user,
        };
        self.checks.start(now, &task, &place);
        self.checks.redirect_tcp(|port| Some((address?, check_network::container_port(&task, port.into())?).into()));
    }

    fn stop(&mut self, now: Instant, patience: Duration) -> Result<(), String> {
        // After one response the task has had its stop signal, and its grace period must not start again.
        if self.ping.is_none() && !self.ping_answered {
            self.ping = Ping::start(&self.settings.docker.socket, now + PING_TIMEOUT).ok();
        }
        // Without containerd, `docker stop` would skip the stop signal and kill the process.
        self.deferred_stop = (self.ping.is_some() && patience > Duration::ZERO).then_some(patience);
        if self.deferred_stop.is_some() { Ok(()) } else { self.start_stop(patience) }
    }

    fn start_stop(&mut self, patience: Duration) -> Result<(), String> {
        // One that hangs ends here.
        self.stop = None;
        let command = command(&self.settings.docker.stop(&self.settings.name, patience));
        self.stop = Some(client::start(Call::from(command).stdout(Stdio::null()))?);
        Ok(())
    }
}

/// Docker accepts `3`, `QUIT` and `SIGQUIT`.
fn signal_number(text: &str) -> Option<i32> {
    let name = format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"));
    text.parse().ok().or_else(|| name.parse::<nix::sys::signal::Signal>().ok().map(|signal| signal as i32))
}

impl From<Report> for Input {
    fn from(report: Report) -> Input {
        match report {
            Report::Check(status) => Input::Check(status),
            Report::Health { healthy, kill } => Input::Health { healthy, kill },
        }
    }
}
