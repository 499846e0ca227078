//! The data that steps have about one container. Its state is in `container-core`.

pub(crate) mod id;
pub(crate) mod notice;
pub(crate) mod statistics;
pub(crate) mod timeline;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use container_core::{Owner, Runtime};
use proto::mesos::Resource;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use crate::host::process::Handle;
use crate::host::users::User;
use crate::io::logger::Logging;
use crate::io::switchboard::Switchboard;
use crate::placement::Placements;
use crate::provisioner::Program;
use crate::steps::capability_notes::Blocked;
use crate::steps::release::{Refusal, Release, Setup};
use crate::{ContainerId, docker};

/// What to launch.
#[derive(Debug, Clone)]
pub struct LaunchRequest {
    /// The new container's ID.
    pub container: String,
    /// Command, resources, sandbox, user.
    pub config: Arc<ContainerConfig>,
    /// The user of `config`, if the caller has looked it up.
    pub user: Option<User>,
    /// Variables for the command, which its own override.
    pub environment: BTreeMap<String, String>,
    /// Where else to write the process ID, before the container's command may run.
    pub forked_pid_path: Option<PathBuf>,
    /// The persistent volumes in `config` that belong to tasks which the container may outlive.
    pub task_volumes: Vec<Resource>,
}

/// What a launch has created, or recovery has found.
#[derive(Debug, Clone)]
pub(crate) struct Container {
    pub id: ContainerId,
    /// Unknown for some orphans.
    pub sandbox: Option<PathBuf>,
    /// Set if Docker runs it.
    pub docker: Option<Arc<docker::Facts>>,
    /// Its first process, if this agent started it or took it over.
    pub process: Option<Arc<Handle>>,
    /// Set if this agent started its first process.
    pub setup: Option<Setup>,
    /// The process ID that an earlier agent checkpointed. Another process may have it now.
    pub checkpointed_pid: Option<i32>,
    /// Set for an orphan from before a change of `--work_dir`.
    pub former_work_dir: Option<PathBuf>,
    pub switchboard: Option<Switchboard>,
    pub logging: Arc<Logging>,
    pub volumes: Arc<Placements>,
    /// Set if this agent started it with an image whose programs it cannot all execute.
    pub blocked_programs: Option<Arc<Blocked>>,
}

impl Container {
    pub fn new(id: &str, sandbox: Option<PathBuf>, docker: Option<docker::Facts>) -> Container {
        Container {
            id: ContainerId::parse(id),
            sandbox,
            docker: docker.map(Arc::new),
            process: None,
            setup: None,
            checkpointed_pid: None,
            former_work_dir: None,
            switchboard: None,
            logging: Arc::default(),
            volumes: Arc::default(),
            blocked_programs: None,
        }
    }

    pub fn runtime(&self) -> Runtime {
        if self.docker.is_some() {
            Runtime::Docker
        } else {
            Runtime::Mesos
        }
    }

    pub fn pid(&self) -> Option<i32> {
        self.process.as_ref().map(|process| process.pid())
    }
}

/// What the steps of a launch pass to each other. The running step owns it.
pub(crate) struct Launch {
    pub container: Container,
    pub owner: Owner,
    pub request: LaunchRequest,
    /// The configuration with the values of its secrets, if the agent has a resolver.
    pub resolved: Option<Arc<ContainerConfig>>,
    /// The programs with file capabilities in its image, if they may affect it.
    pub programs: Arc<[Program]>,
    /// What the isolators prepared.
    pub isolated: ContainerLaunchInfo,
    /// A Docker image that gets the driver of its GPUs.
    pub image: Option<docker::gpus::Examined>,
    /// The paths at which Docker makes anonymous volumes for the image.
    pub image_volumes: docker::image_volumes::Declared,
    /// Set between the fork and the release. Dropping it ends the first process.
    pub release: Option<Release>,
    /// Set by the release.
    pub refusal: Refusal,
}

impl Launch {
    pub fn new(container: Container, owner: Owner, request: LaunchRequest) -> Launch {
        Launch {
            container,
            owner,
            request,
            resolved: None,
            programs: Arc::default(),
            isolated: ContainerLaunchInfo::default(),
            image: None,
            image_volumes: Default::default(),
            release: None,
            refusal: Refusal::default(),
        }
    }

    /// The configuration for those who may read secrets.
    pub fn with_secrets(&self) -> &Arc<ContainerConfig> {
        self.resolved.as_ref().unwrap_or(&self.request.config)
    }
}
