//! Starts the first process of a Mesos container, a helper that waits, and later releases it.

use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use launch::container::refusal::NOT_SET_UP;
use proto::json::{Json, Sorted};
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};

use crate::concurrency::blocking;
use crate::container::id::log_step;
use crate::container::{Container, Launch, LaunchRequest};
use crate::files::{checkpoint, paths, runtime_dir};
use crate::host::launcher::Launcher;
use crate::host::process::{self, Handle};
use crate::host::spawn::Command;
use crate::host::users;
use crate::io::switchboard::{self, ContainerIo, Switchboard};
use crate::provisioner::Program;
use crate::secrets::launch_record::ResolvedVariables;
use crate::steps::launch_info::Around;
use crate::steps::release::{self, Release};
use crate::steps::{capability_notes, confinement, launch_info};
use crate::{Config, LauncherKind};

/// After an error too, the container has what was started for it.
pub async fn run(
    agent: &Arc<Config>,
    launcher: &Arc<Launcher>,
    launch: &mut Launch,
    parent: Option<Arc<Container>>,
) -> Result<(), String> {
    // A check that entered its task's mount namespace earlier would see the host's files.
    let namespaces = &launch.isolated.enter_namespaces;
    if let Some(parent) = parent
        .as_ref()
        .filter(|_| namespaces.contains(&libc::CLONE_NEWNS))
        && !is_set_up(agent, parent).await?
    {
        return Err(format!("Failed to enter the container: {NOT_SET_UP}"));
    }
    let mut fork = Fork {
        agent: Arc::clone(agent),
        launcher: Arc::clone(launcher),
        runtime: runtime_dir::of(&agent.runtime_dir, &launch.container.id),
        container: launch.container.clone(),
        request: launch.request.clone(),
        parent: parent.and_then(|parent| parent.pid()),
        programs: Arc::clone(&launch.programs),
    };
    let (resolved, isolated) = (
        Arc::clone(launch.with_secrets()),
        std::mem::take(&mut launch.isolated),
    );
    let start = move || (fork.start(&resolved, isolated), fork.container);
    let (release, container) = blocking::run(agent.logger.dependency(), start).await?;
    launch.container = container;
    launch.release = Some(release?);
    Ok(())
}

async fn is_set_up(agent: &Config, container: &Container) -> Result<bool, String> {
    if let Some(setup) = container.setup.clone() {
        return Ok(setup.wait().await);
    }
    let helper = container.pid();
    let look = move || !helper.is_some_and(release::is_setting_up);
    Ok(blocking::run(agent.logger.dependency(), look).await?)
}

/// Lets the helper run the command. Does not block.
pub fn release(launch: &mut Launch) -> Result<(), String> {
    let sent = launch
        .release
        .take()
        .ok_or("The container has no process")?
        .send();
    launch.refusal = sent.map_err(|error| {
        format!(
            "Failed to synchronize child process: {}",
            stout::strerror(&error)
        )
    })?;
    Ok(())
}

fn failed(error: std::io::Error) -> String {
    format!("Failed to fork: {}", stout::strerror(&error))
}

struct Fork {
    agent: Arc<Config>,
    launcher: Arc<Launcher>,
    /// The container's runtime directory.
    runtime: PathBuf,
    container: Container,
    request: LaunchRequest,
    parent: Option<i32>,
    programs: Arc<[Program]>,
}

impl Fork {
    fn start(
        &mut self,
        resolved: &ContainerConfig,
        isolated: ContainerLaunchInfo,
    ) -> Result<Release, String> {
        let config = Arc::clone(&self.request.config);
        let mut around = self.container.id.parent.as_ref().and_then(|parent| {
            let directory = runtime_dir::of(&self.agent.runtime_dir, parent);
            let info = checkpoint::read_message(&directory.join(paths::LAUNCH_INFO)).ok()??;
            Some(Around {
                config: checkpoint::read_message(&directory.join(paths::CONFIG)).ok()??,
                info,
            })
        });
        let mut secrets = ResolvedVariables::of(&config);
        if let Some(around) = around
            .as_mut()
            .filter(|_| config.container_class() == ContainerClass::Debug)
        {
            secrets.inherit(&mut around.info, || self.parent)?;
        }
        let in_task = around
            .as_ref()
            .is_some_and(|around| around.config.task_info.is_some());
        let (environment, sandbox) = (&self.request.environment, &self.agent.sandbox_directory);
        let mut info = confinement::apply(
            &config,
            &self.agent.launcher_dir,
            isolated,
            |config, isolated| launch_info::make(config, environment, isolated, around, sandbox),
        )?;
        super::executor_tls::add_to_launch(&mut info, &config, &self.container.logging);
        secrets.give_to_executor(&mut info, resolved);
        let blocked = capability_notes::write(&config, &self.programs, &mut info);
        self.container.blocked_programs = blocked.map(Arc::new);
        let io = self.open_io()?;
        if let Some(terminal) = &io.terminal {
            info.tty_slave_path = Some(terminal.clone());
            if let (Some(command), true) = (&mut info.command, config.task_info.is_some()) {
                command
                    .arguments
                    .push(format!("--tty_slave_path={terminal}"));
            }
        }
        checkpoint::write_message(
            &self.runtime.join(paths::LAUNCH_INFO),
            &*secrets.for_checkpoint(&info),
        )
        .map_err(|error| {
            format!(
                "Could not checkpoint container's launch information: {}",
                stout::strerror(&error)
            )
        })?;
        runtime_dir::reserve_status(&self.runtime);
        let (pid, release) = self.spawn(&info, &io, in_task)?;
        self.adopt(pid)?;
        self.container.setup = Some(release.setup());
        Ok(release)
    }

    fn open_io(&mut self) -> Result<ContainerIo, String> {
        let (agent, config) = (&self.agent, &self.request.config);
        crate::steps::guard_notes::write(agent, config);
        let (id, logging) = (&self.container.id, &self.container.logging);
        let output = agent.logger.open(agent, config, id, logging)?;
        if switchboard::is_needed(config) {
            let (switchboard, io) = Switchboard::start(agent, &self.runtime, config, &output)?;
            self.container.switchboard = Some(switchboard);
            return Ok(io);
        }
        let null = std::fs::File::open("/dev/null").map_err(failed)?;
        Ok(ContainerIo {
            stdin: null.into(),
            stdout: output.stdout.into(),
            stderr: output.stderr.into(),
            terminal: None,
        })
    }

    fn spawn(
        &self,
        info: &ContainerLaunchInfo,
        io: &ContainerIo,
        in_task: bool,
    ) -> Result<(i32, Release), String> {
        let (id, config) = (&self.container.id, &self.request.config);
        let (reader, writer) = Release::new(id, info).map_err(failed)?;
        let program = self.agent.launcher_dir.join("mesos-containerizer");
        let mut environment =
            helper_environment(&self.runtime, info, reader.as_raw_fd(), writer.as_raw_fd());
        let enters_mounts = info.enter_namespaces.contains(&libc::CLONE_NEWNS);
        if enters_mounts {
            let target = self
                .parent
                .ok_or("Failed to fork: Unknown parent container pid")?;
            // A task with an image has another mount namespace than its executor.
            let target = in_task
                .then(|| process::task_elsewhere(target))
                .flatten()
                .unwrap_or(target);
            environment.insert(
                "MESOS_CONTAINERIZER_NAMESPACE_MNT_TARGET".to_owned(),
                target.to_string(),
            );
        }
        environment.extend(confinement::variables(config));
        environment.extend(users::variable(info.user.as_deref()));
        environment.extend(launch_info::orphan_flags(config, id.parent.is_some()));
        let in_image = config.rootfs.is_some() || enters_mounts;
        let helper = in_image
            .then(|| crate::host::helper::Program::at(&program))
            .transpose()
            .map_err(failed)?;
        let sealed = helper
            .as_ref()
            .map(|helper| helper.sealed())
            .transpose()
            .map_err(failed)?;
        let command = Command {
            path: sealed.as_ref().unwrap_or(&program),
            arguments: &[program.to_string_lossy().into_owned(), "launch".to_owned()],
            environment: &environment,
            standard: [
                io.stdin.as_raw_fd(),
                io.stdout.as_raw_fd(),
                io.stderr.as_raw_fd(),
            ],
            inherit: &[reader.as_raw_fd(), writer.as_raw_fd()],
            session: true,
        };
        let pid = self
            .launcher
            .fork(id, &command, info, self.parent)
            .map_err(|error| format!("Failed to fork: {error}"))?;
        Ok((pid, writer))
    }

    /// Makes the new process the container's, for this agent and the next.
    fn adopt(&mut self, pid: i32) -> Result<(), String> {
        let id = &self.container.id;
        if self.agent.launcher == LauncherKind::Posix {
            crate::host::systemd::detach(&self.agent, pid);
        }
        log_step!(
            id,
            target: "launcher.cpp",
            container = %id,
            "Forked child with pid '{pid}' for container '{id}'"
        );
        let handle = Handle::open(pid).map_err(|error| {
            process::end_child(pid);
            let _ = self.launcher.destroy(id, None, None);
            failed(error)
        })?;
        self.container.process = Some(Arc::new(handle));
        record_pid(pid, self.request.forked_pid_path.as_deref(), &self.runtime)
    }
}

/// First into the agent's checkpoints, then into the runtime directory: a process id that is only in the latter
/// belongs to an orphan.
fn record_pid(pid: i32, forked_pid_path: Option<&Path>, runtime: &Path) -> Result<(), String> {
    let text = pid.to_string();
    if let Some(path) = forked_pid_path {
        checkpoint::write(path, text.as_bytes()).map_err(|error| {
            format!(
                "Could not checkpoint container's pid: {}",
                stout::strerror(&error)
            )
        })?;
    }
    let path = runtime.join(paths::PID);
    checkpoint::write(&path, text.as_bytes()).map_err(|error| {
        format!(
            "Failed to checkpoint the container pid to '{}': {}",
            path.display(),
            stout::strerror(&error)
        )
    })
}

fn helper_environment(
    runtime: &Path,
    info: &ContainerLaunchInfo,
    read: i32,
    write: i32,
) -> BTreeMap<String, String> {
    let mut text = String::new();
    Sorted(info).write(&mut text);
    let mut environment = launch::environment::current();
    // The agent's settings can have passwords, and a root task can read its helper's variables.
    environment.retain(|name, _| {
        !name.starts_with("MESOS_") || name.starts_with(launch::container::ENVIRONMENT_PREFIX)
    });
    environment.extend([
        ("MESOS_CONTAINERIZER_LAUNCH_INFO".to_owned(), text),
        (release::PIPE_VARIABLE.to_owned(), read.to_string()),
        (
            "MESOS_CONTAINERIZER_PIPE_WRITE".to_owned(),
            write.to_string(),
        ),
        (
            "MESOS_CONTAINERIZER_REPORT_NOTHING_LEFT".to_owned(),
            "true".to_owned(),
        ),
        (
            "MESOS_CONTAINERIZER_RUNTIME_DIRECTORY".to_owned(),
            runtime.to_string_lossy().into_owned(),
        ),
    ]);
    environment
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_in_the_checkpoints_of_the_agent_before_it_is_in_the_runtime_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_owned();
        let (forked, no_directory) = (directory.join("forked.pid"), directory.join("file"));
        std::fs::write(&no_directory, "").unwrap();
        record_pid(7, Some(&forked), &no_directory).unwrap_err();
        assert_eq!(std::fs::read_to_string(forked).unwrap(), "7");
    }
}
