//! The docker containerizer: containers that docker runs.
//!
//! For a task without an executor of its own the agent starts `mesos-docker-executor`, which runs the container and
//! tells how it is. An executor of the framework runs in a container itself, which the agent starts (`executor`). Both
//! have the life cycle of all containers, with the steps in `launch` and `end`. Docker's program does all work (`cli`);
//! whatever it does not do in time is done without it or given up, so that a daemon that hangs holds nobody else.
//!
//! Docker knows containers by names with Mesos's ids, by which `recovery` finds them after a restart of the agent.
//!
//! Upstream: `src/slave/containerizer/docker.cpp`.

mod availability;
pub(crate) mod cli;
pub(crate) mod cni;
pub(crate) mod end;
mod ended;
pub(crate) mod executor;
pub(crate) mod gpus;
pub(crate) mod home;
mod image;
mod image_directory;
mod image_links;
pub(crate) mod image_volumes;
mod known_links;
pub(crate) mod launch;
pub(crate) mod output;
pub(crate) mod resources;
mod scope;
mod stop;
pub mod survey;
mod unprivileged;
mod unstarted;
pub(crate) mod unused_volumes;
pub(crate) mod user;
pub(crate) mod volumes;
mod wrapper;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

pub use availability::Unavailable;
pub use docker::Docker;
pub use ended::EndedContainers;
pub use known_links::KnownLinks;
use proto::mesos::Parameter;
use proto::mesos::internal::ContainerDnsInfo;
use stout::Duration;
use tokio::sync::broadcast;

/// From the agent's flags that begin with `--docker`, and their kin.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The program, and where its daemon listens.
    pub docker: Docker,
    /// `--docker_socket`, which the containers of executors mount. An agent in a container may
    /// itself use [another path](linux::mounts::path_on_host).
    pub mounted_socket: String,
    /// Credentials for registries: the text of a `config.json` or `.dockercfg`.
    pub config: Option<String>,
    /// How long a container that has ended stays known to docker.
    pub remove_delay: Duration,
    /// How long a container may take to end when it is destroyed.
    pub stop_timeout: Duration,
    /// Whether containers that nobody knows are ended at a restart.
    pub kill_orphans: bool,
    /// `--docker_unprivileged`
    pub unprivileged: bool,
    /// Whether debug sessions may run in containers: `--agent_subsystems=container_exec`.
    pub sessions: bool,
    /// Where the sandbox is in containers.
    pub sandbox_directory: String,
    /// The image with `mesos-docker-executor` for an agent that is in a container itself: the executors of tasks are in one each, too,
    /// and outlive the agent.
    pub mesos_image: Option<String>,
    /// `--systemd_runtime_directory`
    pub systemd_directory: PathBuf,
    /// Who resolves names for containers.
    pub default_dns: Option<ContainerDnsInfo>,
    /// The bound on concurrent `docker` commands.
    pub calls: crate::host::program::Limiter,
    /// The containers that wait for `remove_delay`.
    pub ended: EndedContainers,
    /// What the probes of images have resolved.
    pub links: KnownLinks,
    /// Who wants to know how long it took to get an image.
    pub pulls: broadcast::Sender<std::time::Duration>,
}

impl Settings {
    /// Checks the flags, without running the client.
    pub(crate) fn check(&self) -> Result<(), String> {
        if !self.docker.socket.starts_with('/') {
            return Err(format!("Failed to create docker: Invalid Docker socket path: {}", self.docker.socket));
        }
        Ok(())
    }

    /// Whether docker is there and new enough. Blocks. The error is upstream's text.
    pub fn validate(&self) -> Result<(), String> {
        let words = self.docker.version();
        let failed = |why: String| {
            let command = words.join(" ");
            format!("Failed to create docker: Failed to get docker version: Failed to execute '{command}': {why}")
        };
        let output = crate::host::program::Call::from(cli::command(&words)).run().map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(output.ending()));
        }
        tracing::info!("Using {}", output.text().trim());
        if !self.unprivileged {
            tracing::warn!("Whoever may launch Docker containers can be root on this machine, whatever --acls say: see --docker_unprivileged");
        }
        Ok(())
    }
}

/// A Docker container, and how to reach its daemon.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub id: crate::ContainerId,
    pub facts: Arc<Facts>,
    pub settings: Arc<Settings>,
}

/// What is special about a container of docker.
#[derive(Debug)]
pub(crate) struct Facts {
    /// What docker calls it.
    pub name: String,
    /// Whether `mesos-docker-executor` runs it for a task.
    pub command_task: bool,
    /// The name of the container with an orphan's executor, if that has one of its own.
    pub orphaned_executor: Option<String>,
    /// What a container from before a restart has asked for.
    pub recovered_info: proto::mesos::ContainerInfo,
    /// Parameters of `docker run` that the agent adds to those of the framework.
    pub added_parameters: OnceLock<Vec<Parameter>>,
    /// Those for volumes.
    volume_parameters: OnceLock<Vec<Parameter>>,
    /// Variables that hooks give the task, as a JSON object.
    pub task_environment: OnceLock<String>,
    /// The file that the executor waits for, if the task gets a CNI network.
    cni_addresses: OnceLock<PathBuf>,
    /// The directory of the file that tells systemd of the container's limits.
    drop_in: OnceLock<PathBuf>,
    /// Read once, because the mount table grows with the number of containers.
    hierarchies: OnceLock<linux::cgroups::Hierarchies>,
    /// The first process in the container, once somebody asked for it.
    pid: Mutex<Option<i32>>,
}

impl Facts {
    /// Of a container that may not be there yet.
    pub fn new(name: String, command_task: bool) -> Facts {
        Facts { name, command_task, orphaned_executor: None, recovered_info: Default::default(), added_parameters: OnceLock::new(), volume_parameters: OnceLock::new(), task_environment: OnceLock::new(), cni_addresses: OnceLock::new(), drop_in: OnceLock::new(), hierarchies: OnceLock::new(), pid: Mutex::new(None) }
    }

    /// All parameters that the agent adds.
    fn parameters(&self) -> Vec<Parameter> {
        self.added_parameters.get().into_iter().chain(self.volume_parameters.get()).flatten().cloned().collect()
    }

    pub fn pid(&self) -> Option<i32> {
        *self.pid.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn has_pid(&self, pid: i32) {
        *self.pid.lock().unwrap_or_else(PoisonError::into_inner) = Some(pid);
    }
}
