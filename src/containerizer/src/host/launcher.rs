//! How the processes of containers are started, found again and ended.
//!
//! * `posix`: a container is the session that its first process leads, and the process tree below it.
//! * `linux`: a container is a cgroup that can be frozen ([`linux`]), from which no process gets away.
//!
//! Every method blocks.
//!
//! Upstream: `src/slave/containerizer/mesos/launcher.cpp`.

mod linux;

use std::time::Duration;

use proto::mesos::slave::ContainerLaunchInfo;

use crate::error::Error;
use crate::ContainerId;
use crate::config::{Config, LauncherKind};
use crate::files::umask;
use crate::host::process;
use crate::host::spawn::{Command, Enter, spawn, spawn_in};

pub use linux::{LinuxLauncher, available, available_at};

/// How long killed processes may take to disappear before the destroy counts as failed.
const KILL_PATIENCE: Duration = Duration::from_secs(60);

/// The launcher of an agent.
#[derive(Debug)]
pub enum Launcher {
    /// Works everywhere, and gives no namespaces, except one for read-only volumes.
    Posix,
    /// Needs root and cgroups.
    Linux(LinuxLauncher),
}

fn start(command: &Command<'_>, namespaces: i32, enter: Option<Enter>) -> Result<i32, String> {
    let _given = umask::Scope::given();
    let started = match enter {
        None if namespaces == 0 => spawn(command),
        _ => spawn_in(command, namespaces, enter),
    };
    started.map_err(|error| format!("Failed to execute '{}': {}", command.path.display(), launch::program::start_error(&error)))
}

impl Launcher {
    /// The one that `config` wants. Fails if the machine lacks what it needs.
    pub fn new(config: &Config) -> Result<Launcher, String> {
        Ok(match config.launcher {
            LauncherKind::Posix => Launcher::Posix,
            LauncherKind::Linux => Launcher::Linux(LinuxLauncher::new(config.cgroups.clone(), config.systemd)?),
        })
    }

    /// Starts a container's first process, which must lead its session, and gives its id. The caller waits for it.
    /// It must not start others before `fork` came back. `parent` is the first process of the container around it.
    pub fn fork(
        &self,
        id: &ContainerId,
        command: &Command<'_>,
        info: &ContainerLaunchInfo,
        parent: Option<i32>,
    ) -> Result<i32, String> {
        match self {
            Launcher::Posix => {
                if !info.enter_namespaces.is_empty() {
                    return Err("Subprocess launcher does not support entering namespaces".to_owned());
                }
                if crate::placement::read_only::has_only_these_mounts(info) {
                    return start(command, libc::CLONE_NEWNS, None);
                }
                if !info.clone_namespaces.is_empty() {
                    return Err("Subprocess launcher does not support cloning namespaces".to_owned());
                }
                start(command, 0, None)
            }
            Launcher::Linux(launcher) => launcher.fork(id, command, info, parent),
        }
    }

    /// The processes of a container, without those of nested containers. `pid` is its first one.
    pub(crate) fn processes(&self, id: &ContainerId, pid: i32) -> Result<Vec<i32>, Error> {
        if let Launcher::Linux(launcher) = self
            && let Some(pids) = launcher.processes(id)?
        {
            return Ok(pids);
        }
        Ok(process::members(pid)?)
    }

    /// Kills every process of a container; `pid` is its first one, if that is known. Comes back when nothing is alive.
    /// `timeout` replaces the launcher's own.
    pub fn destroy(&self, id: &ContainerId, pid: Option<i32>, timeout: Option<Duration>) -> Result<(), Error> {
        if let Launcher::Linux(launcher) = self
            && launcher.destroy(id, timeout)?
        {
            return Ok(());
        }
        // A container without a cgroup may be from a time when the agent had the other launcher.
        pid.map_or(Ok(()), |pid| process::kill_all(pid, timeout.unwrap_or(KILL_PATIENCE)))
    }

    /// After a restart of the agent: containers that left traces and are not `known`. They are to be destroyed.
    pub fn recover(&self, known: &[ContainerId]) -> Result<Vec<ContainerId>, String> {
        match self {
            Launcher::Posix => Ok(Vec::new()),
            Launcher::Linux(launcher) => launcher.recover(known),
        }
    }
}
