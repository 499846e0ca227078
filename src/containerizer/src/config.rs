//! What a containerizer is told at its start.

pub(crate) mod config_error;
pub(crate) mod id_range;
pub(crate) mod module_parameters;
pub(crate) mod modules;

use std::path::PathBuf;
use std::sync::Arc;

use proto::mesos::CapabilityInfo;
use proto::mesos::internal::ContainerDnsInfo;
use resources::Ranges;
use stout::{Bytes, Duration};

use crate::host::cgroups::Settings;
use crate::isolators::volume_csi::PluginVolumes;
use crate::io::logger::{Logger, LoggerHelper};
use crate::{docker, provisioner};

/// How containers' processes are started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LauncherKind {
    /// Works everywhere.
    Posix,
    /// Needs root and cgroups.
    Linux,
}

/// What `linux/capabilities` and `linux/seccomp` give to containers that do not say otherwise.
#[derive(Debug, Clone, Default)]
pub struct Privileges {
    /// The capabilities that a container begins with.
    pub effective: Option<CapabilityInfo>,
    /// The most that it can ask for.
    pub bounding: Option<CapabilityInfo>,
    /// Where profiles for system calls are.
    pub seccomp_directory: Option<PathBuf>,
    /// The name of the usual one.
    pub seccomp_profile: Option<String>,
}

/// For `network/cni`.
#[derive(Debug, Clone, Default)]
pub struct NetworkSettings {
    /// Where plugins are: directories with colons between.
    pub plugins_dir: Option<String>,
    /// Where the networks' configurations are.
    pub config_dir: Option<String>,
    /// Whether what is known about networks outlives a restart of the machine.
    pub persist: bool,
    /// `--docker_cni`
    pub docker: Option<bool>,
    /// Whether traffic is counted.
    pub metrics: bool,
    /// Resolvers for networks that have none.
    pub dns: ContainerDnsInfo,
    /// The agent's resource `ports`: those that may be mapped.
    pub host_ports: Ranges,
}

/// For `network/ports`.
#[derive(Debug, Clone)]
pub struct PortSettings {
    /// How often to look.
    pub watch_interval: std::time::Duration,
    /// Whether containers are ended.
    pub enforce: bool,
    /// The ports that matter; `None` for all.
    pub isolated: Option<Ranges>,
}

/// From the agent's flags of the same names.
#[derive(Debug, Clone)]
pub struct Config {
    /// `mesos`, `docker` or both, with commas between.
    pub containerizers: String,
    /// The agent's `IP:PORT`, as executors get it. Set once the agent listens.
    pub agent_address: String,
    /// If docker is among them.
    pub docker: Option<docker::Settings>,
    /// Which launcher.
    pub launcher: LauncherKind,
    /// Whether systemd manages this machine and should leave containers alone.
    pub systemd: bool,
    /// For the Linux launcher and the isolators with cgroups.
    pub cgroups: Settings,
    /// Whether containers cannot share the agent's processes with `namespaces/pid`.
    pub always_pid_namespace: bool,
    /// Whether containers cannot share the agent's memory and semaphores with `namespaces/ipc`.
    pub always_ipc_namespace: bool,
    /// How large `/dev/shm` is with `namespaces/ipc` when a container does not say it.
    pub shared_memory: Option<Bytes>,
    /// Below which directories volumes of the host are made that do not exist.
    pub creatable_volumes: Vec<PathBuf>,
    /// Where it is written down which volumes of Docker's drivers are in use.
    pub docker_volumes: PathBuf,
    /// Whether these are given to the container's user.
    pub chown_docker_volumes: bool,
    /// Where the plugins of `volume/csi` are configured.
    pub csi_config_dir: Option<String>,
    /// Those plugins, once the agent starts.
    pub plugin_volumes: Option<Arc<dyn PluginVolumes>>,
    /// What containers may do that ordinary users may not.
    pub privileges: Privileges,
    /// With `gpu/nvidia`, for both containerizers.
    pub gpus: Option<Arc<crate::host::gpu::Gpus>>,
    /// For `network/cni`.
    pub networks: NetworkSettings,
    /// For `network/ports`.
    pub ports: PortSettings,
    /// How often `disk/du` measures a directory.
    pub disk_watch_interval: Duration,
    /// Whether `disk/du` ends containers that use more than they asked for.
    pub enforce_disk_quota: crate::DiskEnforcement,
    /// Set if `disk/xfs` is among the isolators.
    pub xfs: Option<crate::XfsSettings>,
    /// Set with `--volume_gid_range`.
    pub volume_groups: Option<crate::VolumeGroupSettings>,
    /// The isolators to use.
    pub isolation: crate::Isolation,
    /// Hooks, and isolators that are modules.
    pub modules: crate::Modules,
    /// Whether the agent hears of the sandboxes that nested containers leave behind, to remove them some day.
    pub collect_nested_sandboxes: bool,
    /// How often clients that are attached to a container's output hear that somebody is there.
    pub heartbeat_interval: Duration,
    /// Where the output of containers goes.
    pub logger: Logger,
    /// The helper of the built-in loggers and of logger plug-ins.
    pub logger_helper: LoggerHelper,
    /// Resolves secret references.
    pub secret_resolver: Option<crate::SecretResolver>,
    /// Where `mesos-containerizer`, `mesos-io-switchboard` and `mesos-fetcher` are.
    pub launcher_dir: PathBuf,
    /// Where the facts about running containers are kept.
    pub runtime_dir: PathBuf,
    /// Where the sandbox is in containers with a root file system of their own.
    pub sandbox_directory: PathBuf,
    /// Where such root file systems come from.
    pub images: provisioner::Settings,
    /// Whether `docker/runtime` does nothing.
    pub ignore_docker_runtime: bool,
    /// Where persistent volumes are.
    pub work_dir: PathBuf,
    /// Base of relative URIs.
    pub frameworks_home: String,
    /// Downloads that are kept.
    pub fetcher_cache_dir: PathBuf,
    /// How much of them is kept.
    pub fetcher_cache_size: Bytes,
    /// Ends a download that makes no progress.
    pub fetcher_stall_timeout: Duration,
    /// How many downloads and unpacks run at a time.
    pub queue_limits: crate::QueueLimits,
    /// For hdfs.
    pub hadoop_home: Option<String>,
}

impl Config {
    /// Whether the agent runs containers itself.
    pub fn has_mesos(&self) -> bool {
        self.containerizers.split(',').any(|name| name == "mesos")
    }
}
