//! Starting what is watched: the docker executor of a task, or a container with an executor of the framework.
//!
//! Upstream: `launchExecutorProcess`, `launchExecutorContainer` in `src/slave/containerizer/docker.cpp`.

use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use docker::{Container as Inspected, Invocation, Run};
use guards::Guard;
use launch::wait_status;
use proto::mesos::container_info::{self, DockerInfo};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{CommandInfo, ContainerInfo, Parameter, Volume, volume};
use stout::Duration;

use super::output::{Copier, Destination};
use super::{Facts, Settings, Target, cli, gpus, resources, unprivileged};
use crate::concurrency::blocking::{self, Dependency};
use crate::container::LaunchRequest;
use crate::io::logger::Logging;
use crate::host::process::Handle;
use crate::host::spawn::Command;
use crate::concurrency::queues;
use crate::files::checkpoint;
use crate::host::{apparmor, detect, process};
use crate::{Config, Logger};

pub(crate) const PROGRAM: &str = "mesos-docker-executor";
/// What the name of the container with the executor of a task ends in.
pub(crate) const EXECUTOR: &str = ".executor";
/// For executors whose environment has none.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Between two looks at a container that is about to start.
const INSPECT_INTERVAL: Duration = Duration::from_millis(100);

/// What is needed to start an executor.
pub struct Start {
    pub agent: Arc<Config>,
    pub target: Target,
    pub request: LaunchRequest,
    pub logging: Arc<Logging>,
}

/// The sandbox as docker can be told: colons would end its path, so that one with them gets a link.
fn mountable(agent: &Config, id: &str, directory: &str) -> Result<PathBuf, String> {
    if !directory.contains(':') {
        return Ok(PathBuf::from(directory));
    }
    let link = link(agent, id, directory).ok_or("Unable to determine SlaveID from sandbox directory")?;
    let made = link.parent().map_or(Ok(()), std::fs::create_dir_all);
    made.and_then(|()| std::os::unix::fs::symlink(directory, &link)).map_err(|error| {
        format!("Failed to symlink directory '{directory}' to '{}': {}", link.display(), stout::strerror(&error))
    })?;
    Ok(link)
}

/// `<work_dir>/slaves/<agent>/docker/links/<container>`
pub(super) fn link(agent: &Config, id: &str, directory: &str) -> Option<PathBuf> {
    let agents = agent.work_dir.join("slaves");
    let agent = Path::new(directory).strip_prefix(&agents).ok()?.components().next()?;
    Some(agents.join(agent).join("docker/links").join(id))
}

/// The logger may block for so long that the launch is cancelled meanwhile.
fn open_logs(Start { agent, target, request, logging }: &Start) -> Result<crate::files::sandbox::Output, String> {
    crate::steps::guard_notes::write(agent, &request.config);
    let output = agent.logger.open(agent, &request.config, &target.id, logging)?;
    if queues::is_cancelled() {
        return Err("Container destroyed while starting its logger".to_owned());
    }
    Ok(output)
}

/// Starts `mesos-docker-executor`. Blocks.
pub fn start_program(start: &Start) -> Result<Handle, String> {
    let Start { agent, target: Target { id, facts, settings }, request, .. } = start;
    let config = &request.config;
    let directory = mountable(agent, &id.value, &config.directory)?;
    let mut arguments = vec![PROGRAM.to_owned()];
    arguments.extend(program_arguments(agent, settings, request, facts, &directory)?);
    arguments.extend(tls_flag(start, Some(&agent.launcher_dir.join(PROGRAM))));
    let output = open_logs(start)?;
    let failed = |error: std::io::Error| format!("Failed to fork executor: {}", launch::program::start_error(&error));
    let null = std::fs::File::open("/dev/null").map_err(failed)?;
    let pid = crate::host::systemd::spawn_detached(agent, &Command {
        path: &agent.launcher_dir.join(PROGRAM),
        arguments: &arguments,
        environment: &environment(request),
        standard: [null.as_raw_fd(), output.stdout.as_raw_fd(), output.stderr.as_raw_fd()],
        inherit: &[],
        session: true,
    })
    .map_err(failed)?;
    let handle = Handle::open(pid).map_err(failed);
    // Nobody else knows of it.
    handle.and_then(|handle| watched(request, pid).map(|()| handle)).inspect_err(|_| process::end_child(pid))
}

/// The flag with the agent's TLS settings. If `program` cannot get them, the status will say so.
fn tls_flag(Start { request, logging, .. }: &Start, program: Option<&Path>) -> Option<String> {
    let command = request.config.executor_info.as_ref()?.command.as_ref()?;
    let executor = crate::steps::executor_tls::Executor {
        program,
        variables: &request.environment,
        withheld: command.environment.as_ref(),
        has_own_address: false,
    };
    executor.tls_flag(logging)
}

fn program_arguments(agent: &Config, settings: &Settings, request: &LaunchRequest, facts: &Facts, directory: &Path) -> Result<Vec<String>, String> {
    let socket = if settings.mesos_image.is_some() { &settings.mounted_socket } else { &settings.docker.socket };
    let mut arguments = vec![
        format!("--container={}", facts.name),
        format!("--docker={}", settings.docker.path),
        format!("--docker_socket={socket}"),
        format!("--sandbox_directory={}", directory.display()),
        format!("--mapped_directory={}", settings.sandbox_directory),
        format!("--launcher_dir={}", agent.launcher_dir.display()),
        format!("--cgroups_enable_cfs={}", agent.cgroups.enable_cfs),
        format!("--stop_timeout={}", settings.stop_timeout),
    ];
    arguments.extend(facts.task_environment.get().map(|json| format!("--task_environment={json}")));
    let dns = settings.default_dns.as_ref().map(proto::json::to_string);
    arguments.extend(dns.map(|dns| format!("--default_container_dns={dns}")));
    arguments.extend(unprivileged::user(settings, &request.config)?.map(|user| format!("--container_user={user}")));
    // The executor of Apache Mesos would leave the secrets empty. It refuses this flag, so the task fails.
    let has_secrets = request.environment.contains_key(launch::secrets::TASK_SECRETS);
    let hides = Guard::DockerEnvironment.is_on();
    arguments.extend((has_secrets || !hides).then(|| format!("--hide_variables={hides}")));
    let parameters = facts.parameters();
    arguments.extend((!parameters.is_empty()).then(|| gpus::executor_argument(&parameters)));
    arguments.extend(facts.cni_addresses.get().map(|file| format!("--cni_addresses={}", file.display())));
    Ok(arguments)
}

/// The agent's variables, and those of the executor.
fn environment(request: &LaunchRequest) -> BTreeMap<String, String> {
    let mut environment = request.environment.clone();
    let command = request.config.executor_info.as_ref().and_then(|info| info.command.as_ref());
    let own = command.and_then(|command| command.environment.as_ref()).into_iter().flat_map(|own| &own.variables);
    // They are the task's, and this executor is root.
    if !guards::Guard::ExecutorEnvironment.is_on() {
        environment.extend(own.map(|variable| (variable.name.clone(), variable.value().to_owned())));
    }
    environment.insert(guards::VARIABLE.to_owned(), guards::disabled());
    environment.entry("PATH".to_owned()).or_insert_with(|| PATH.to_owned());
    environment
}

/// Writes down whom to look for after a restart.
fn watched(request: &LaunchRequest, pid: i32) -> Result<(), String> {
    let Some(path) = &request.forked_pid_path else { return Ok(()) };
    checkpoint::write(path, pid.to_string().as_bytes())
        .map_err(|error| format!("Failed to checkpoint executor's pid: {}", stout::strerror(&error)))
}

/// Starts `docker run`. Blocks.
fn start_client(start: &Start) -> Result<(cli::Running, Destination), String> {
    let Start { agent, target: Target { id, facts, settings }, request, .. } = start;
    let Invocation { words, input, environment, warnings } = command_line(agent, settings, &id.value, facts, request)?;
    for text in warnings {
        tracing::warn!("Container {}: {text}", id);
    }
    if facts.command_task {
        // There is no flag for `--docker_mesos_image`, only the explanation.
        tls_flag(start, None);
    }
    let output = open_logs(start)?;
    let destination = match agent.logger {
        Logger::Sandbox => Destination::Sandbox(PathBuf::from(&request.config.directory)),
        _ => Destination::Logger(output.try_clone().map_err(|error| format!("Failed to create subprocess: {}", stout::strerror(&error)))?),
    };
    let mut command = cli::command(&words);
    let input = launch::program::reopenable_input(&input).map_err(|error| format!("Failed to create subprocess: {}", stout::strerror(&error)))?;
    command.envs(environment).stdin(input).stdout(output.stdout).stderr(output.stderr);
    // The client passes signals on to the container.
    crate::host::systemd::detach_before_exec(agent, &mut command);
    let run = cli::Running::start(&mut command, &words)?;
    crate::host::systemd::detach(agent, run.pid());
    Ok((run, destination))
}

/// `docker run` copies what the container prints. If it ends first, it has lost the daemon, and the agent takes over.
async fn keep_copying(agent: Arc<Config>, name: String, mut run: cli::Running, destination: Destination, executor: Weak<Handle>) {
    run.wait().await;
    let runs = move || executor.upgrade().is_some_and(|process| !process.watch().has_exited());
    if runs() {
        Copier { agent, name, destination: Arc::new(destination), copied_until: SystemTime::now() }.run(runs).await;
    }
}

/// Starts a container for an executor, of the framework or `mesos-docker-executor`, and gives the first process in it.
pub async fn start_container(start: &Arc<Start>) -> Result<Arc<Handle>, String> {
    // An executor that the agent refuses may exit before its launch is complete.
    run_container(start).await.map_err(|error| start.logging.with_note(error))
}

async fn run_container(start: &Arc<Start>) -> Result<Arc<Handle>, String> {
    let Target { facts, settings, .. } = &start.target;
    let (name, for_client) = (executor_name(settings, facts), Arc::clone(start));
    let (mut run, destination) = blocking::run(start.agent.logger.dependency(), move || start_client(&for_client)).await??;
    let found = {
        let failed = async {
            let status = run.wait().await;
            // A short life is one, too.
            if wait_status::succeeded(status) { std::future::pending().await } else { status }
        };
        tokio::select! {
            status = failed => return Err(format!("Container {}", wait_status::describe(status))),
            found = started(settings, &name) => found?,
            () = queues::cancelled() => {
                return Err("Container is being destroyed during launching excutor container".to_owned());
            }
        }
    };
    let handle = found.pid.and_then(|pid| Handle::open(pid).ok()).map(Arc::new);
    let executor = handle.as_ref().map(Arc::downgrade).unwrap_or_default();
    tokio::spawn(keep_copying(Arc::clone(&start.agent), name, run, destination, executor));
    let pid = found.pid.ok_or("Unable to get executor pid after launch")?;
    // With `--docker_mesos_image`, the task has another container, which its executor starts.
    if !facts.command_task {
        facts.has_pid(pid);
    }
    let handle = handle.ok_or("Unable to get executor pid after launch")?;
    let start = Arc::clone(start);
    let record = move || {
        let config = &start.request.config;
        if !start.target.facts.command_task {
            resources::update(
                &start.agent,
                &start.target.facts,
                pid,
                &config.resources,
                &config.limits,
            )?;
        }
        watched(&start.request, pid)
    };
    blocking::run(Dependency::Local, record).await??;
    Ok(handle)
}

fn command_line(
    agent: &Config,
    settings: &Settings,
    id: &str,
    facts: &Facts,
    request: &LaunchRequest,
) -> Result<Invocation, String> {
    let config: &ContainerConfig = &request.config;
    let directory = mountable(agent, id, &config.directory)?;
    let program = settings.mesos_image.as_ref().filter(|_| facts.command_task);
    let arguments = program_arguments(agent, settings, request, facts, &directory)?;
    let program = program.map(|image| {
        let path = agent.launcher_dir.join(PROGRAM).display().to_string();
        let command = CommandInfo { shell: Some(false), value: Some(path), arguments, ..CommandInfo::default() };
        (around_program(image, &settings.mounted_socket, &directory, facts), command)
    });
    let (container, command) = match &program {
        Some((container, command)) => (container, command),
        None => (config.container_info.as_ref().ok_or("No container info found")?, &config.command_info),
    };
    let mut environment = request.environment.clone();
    let disabled = Some(guards::disabled()).filter(|names| program.is_some() && !names.is_empty());
    environment.extend(disabled.map(|names| (guards::VARIABLE.to_owned(), names)));
    let added = if program.is_none() { facts.parameters() } else { Vec::new() };
    settings.docker.run(&Run {
        container,
        command,
        added_parameters: &docker::with_agent_labels(&added, &request.environment),
        name: &executor_name(settings, facts),
        sandbox: &directory.to_string_lossy(),
        mapped: &settings.sandbox_directory,
        resources: &config.resources,
        limits: &config.limits,
        hard_cpus: agent.cgroups.enable_cfs,
        environment: &environment,
        dns: settings.default_dns.as_ref().filter(|_| program.is_none()),
        user: unprivileged::user(settings, config)?.as_deref().filter(|_| program.is_none()),
        hide_variables: Guard::DockerEnvironment.is_on(),
        machine_memory: detect::memory().unwrap_or(u64::MAX),
    })
}

/// What docker calls the container with the executor, which for a task is not the one of the task.
pub(super) fn executor_name(settings: &Settings, facts: &Facts) -> String {
    let apart = facts.command_task && settings.mesos_image.is_some();
    if apart { format!("{}{EXECUTOR}", facts.name) } else { facts.name.clone() }
}

/// `mesos-docker-executor` asks the docker of this machine, writes to the sandbox, and enters the task's namespaces to check it.
fn around_program(image: &str, socket: &str, sandbox: &Path, facts: &Facts) -> ContainerInfo {
    let volume = |path: &str, mode: volume::Mode| Volume {
        host_path: Some(path.to_owned()),
        container_path: path.to_owned(),
        mode: mode as i32,
        ..Volume::default()
    };
    let parameter = |(key, value): (&str, &str)| Parameter { key: key.to_owned(), value: value.to_owned() };
    // Docker's AppArmor profile forbids entering the network of a privileged task, and reaching a new socket through the host's /proc.
    // But an agent with that profile can signal only processes that have it too. Apache's agent would take the executor for dead.
    let unconfined = (!apparmor::confines_agent()).then_some(("security-opt", "apparmor=unconfined"));
    let rights = [("pid", "host"), ("cap-add", "SYS_ADMIN"), ("cap-add", "SYS_PTRACE")];
    let parameters = rights.into_iter().chain(unconfined).map(parameter).collect();
    let cni = facts.cni_addresses.get().and_then(|file| Some(volume(file.parent()?.to_str()?, volume::Mode::Ro)));
    ContainerInfo {
        r#type: container_info::Type::Docker as i32,
        volumes: [volume(socket, volume::Mode::Ro), volume(&sandbox.to_string_lossy(), volume::Mode::Rw)].into_iter().chain(cni).collect(),
        docker: Some(DockerInfo { image: image.to_owned(), parameters, ..DockerInfo::default() }),
        ..ContainerInfo::default()
    }
}

/// Comes back when docker has started the container.
pub(super) async fn started(settings: &Settings, name: &str) -> Result<Inspected, String> {
    loop {
        // It may not know it yet, and a daemon that hangs may answer the next one.
        if let Ok(cli::Output { text, result: Ok(()), .. }) = cli::ask(settings, &settings.docker.inspect(name)).await {
            let found = Inspected::parse(&text).map_err(|error| format!("Unable to create container: {error}"))?;
            if found.started {
                return Ok(found);
            }
        }
        tokio::time::sleep(INSPECT_INTERVAL.to_std()).await;
    }
}
