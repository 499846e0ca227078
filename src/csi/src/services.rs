//! Where a plugin answers. The agent runs it in containers, each of which answers for one service or both, and starts them
//! again when they end; or somebody else runs it.
//!
//! Upstream: src/csi/service_manager.cpp, src/slave/container_daemon.cpp.

use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use containerizer::{ContainerId, Containerizer, checkpoint, make_sandbox};
use proto::mesos::csi_plugin_container_info::Service as Served;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{self, CsiPluginContainerInfo, CsiPluginEndpoint, CsiPluginInfo, container_info, environment, volume};
use resources::upgrade_resources;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::{Counts, Plugin, Status, blocking, paths};

/// How long a plugin may take to listen.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often that is looked at: at first, and at least.
const GLANCE: Duration = Duration::from_millis(10);
const SLOWEST_GLANCE: Duration = Duration::from_millis(500);
/// Wait before a container that could not be started, or does not answer, is tried again.
const RETRY: Duration = Duration::from_secs(5);

/// What part of a plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Makes volumes.
    Controller,
    /// Brings them to a machine.
    Node,
}

impl Service {
    fn served(self) -> Served {
        match self {
            Self::Controller => Served::ControllerService,
            Self::Node => Served::NodeService,
        }
    }
}

/// Why a service cannot be had.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ServiceError {
    /// The configuration names no container for it.
    #[error("{service} not found for CSI plugin type '{kind}' and name '{name}'")]
    Absent { service: &'static str, kind: String, name: String },
    /// Its container does not start, or nobody in it listens.
    #[error("{0}")]
    Container(String),
    /// Who listens does not speak the interface.
    #[error("Failed to probe endpoint: {0}")]
    Probe(#[from] Status),
}

/// The agent that runs the containers.
#[derive(Debug, Clone)]
pub struct Site {
    pub containerizer: Containerizer,
    /// `--work_dir`, absolute.
    pub work_dir: PathBuf,
    /// Told to node services.
    pub agent_id: String,
    /// `--switch_user`
    pub switch_user: bool,
}

type Answering = Option<Result<Plugin, ServiceError>>;

#[derive(Debug)]
struct Running {
    services: Vec<Served>,
    answering: watch::Receiver<Answering>,
    keeper: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// The services of one plugin. Its containers outlive this.
#[derive(Debug, Clone)]
pub struct Services {
    kind: String,
    name: String,
    running: Arc<[Running]>,
}

fn container_id(info: &CsiPluginInfo, prefix: &str, container: &CsiPluginContainerInfo) -> ContainerId {
    let services: Vec<&str> = container.services().map(|service| service.as_str_name()).collect();
    let plugin = info.r#type.replace('.', "-");
    ContainerId::top_level(format!("{prefix}{plugin}-{}--{}", info.name(), services.join("-")))
}

impl Services {
    /// Starts the containers of a plugin, or takes over those that run as they should; the others whose ids begin with
    /// `prefix` are ended.
    pub async fn start(site: &Site, info: &CsiPluginInfo, prefix: &str, counts: &Arc<Counts>) -> Result<Self, ServiceError> {
        let directory = paths::plugin(&paths::root(&site.work_dir), info);
        let wanted: Vec<_> = info.containers.iter().map(|container| (container_id(info, prefix, container), container)).collect();
        for (id, path, known) in blocking::with(&directory, |plugin| recorded_containers(&plugin)).await {
            let runs = site.containerizer.status(&id.to_string()).is_some_and(|status| status.executor_pid.is_some());
            if !runs || !wanted.iter().any(|(wanted, info)| *wanted == id && known.as_ref() == Some(*info)) {
                tracing::info!("Cleaning up plugin container '{id}', which {}", if runs { "runs otherwise" } else { "has ended" });
                end(&site.containerizer, &id).await.map_err(ServiceError::Container)?;
                blocking::run(move || clean_up(&path)).await.map_err(|error| ServiceError::Container(stout::strerror(&error)))?;
            }
        }
        let running = wanted.into_iter().map(|(id, container)| {
            let (tell, answering) = watch::channel(None);
            let keeper = Keeper { site: site.clone(), plugin: directory.clone(), id, info: container.clone(), counts: counts.clone() };
            Running { services: container.services().collect(), answering, keeper: tokio::spawn(keeper.keep(tell)) }
        });
        let running = running.chain(info.endpoints.iter().filter(|_| info.containers.is_empty()).map(|endpoint| elsewhere(endpoint, counts.clone())));
        Ok(Self { kind: info.r#type.clone(), name: info.name().to_owned(), running: running.collect() })
    }

    /// Whether the plugin is to answer for a service.
    pub fn has(&self, service: Service) -> bool {
        self.running.iter().any(|running| running.services.contains(&service.served()))
    }

    /// The plugin as it answers for a service, as soon as it does.
    pub async fn plugin(&self, service: Service) -> Result<Plugin, ServiceError> {
        let absent = || ServiceError::Absent {
            service: service.served().as_str_name(),
            kind: self.kind.clone(),
            name: self.name.clone(),
        };
        let running = self.running.iter().find(|running| running.services.contains(&service.served()));
        let mut answering = running.ok_or_else(absent)?.answering.clone();
        let answer = answering.wait_for(Option::is_some).await.map(|answer| answer.clone());
        answer.ok().flatten().unwrap_or_else(|| Err(ServiceError::Container("its container is no longer supervised".to_owned())))
    }
}

/// The ID, directory and configuration of each container that a plugin had. Blocks.
fn recorded_containers(plugin: &Path) -> Vec<(ContainerId, PathBuf, Option<CsiPluginContainerInfo>)> {
    let read = |entry: std::fs::DirEntry| {
        let path = entry.path().join("container.info");
        let mut known = checkpoint::read_sound::<CsiPluginContainerInfo>(&path).unwrap_or_else(|error| {
            checkpoint::report_damage(&path, &error, "the plugin's container is restarted");
            None
        });
        // Apache Mesos writes resources as agents before 1.4 knew them.
        known.iter_mut().for_each(|info| upgrade_resources(&mut info.resources));
        (ContainerId::parse(&entry.file_name().to_string_lossy()), entry.path(), known)
    };
    std::fs::read_dir(paths::containers(plugin)).into_iter().flatten().flatten().map(read).collect()
}

/// A service that somebody else runs.
fn elsewhere(endpoint: &CsiPluginEndpoint, counts: Arc<Counts>) -> Running {
    let (tell, answers) = watch::channel(None);
    let socket = PathBuf::from(endpoint.endpoint.strip_prefix("unix://").unwrap_or(&endpoint.endpoint));
    let keeper = tokio::spawn(async move { drop(tell.send_replace(Some(answering(&socket, &counts).await))) });
    Running { services: vec![endpoint.csi_service()], answering: answers, keeper }
}

/// Ends a container and waits until it is gone.
pub async fn end(containerizer: &Containerizer, id: &ContainerId) -> Result<(), String> {
    const SIGKILL: i32 = 9;
    if containerizer.kill(id, SIGKILL).await? {
        containerizer.wait(id).await?;
    }
    Ok(())
}

/// The directory that the link `endpoint` names. After a reboot anybody may have put something else there.
fn endpoint(container: &Path) -> Option<PathBuf> {
    let directory = container.join(container.join("endpoint").read_link().ok()?);
    let found = directory.symlink_metadata().ok()?;
    (found.is_dir() && found.uid() == nix::unistd::geteuid().as_raw()).then_some(directory)
}

/// Forgets a container that has ended.
fn clean_up(container: &Path) -> std::io::Result<()> {
    if let Some(endpoint) = endpoint(container) {
        std::fs::remove_dir_all(endpoint)?;
    }
    std::fs::remove_dir_all(container)
}

/// Keeps one container running.
#[derive(Clone)]
struct Keeper {
    site: Site,
    plugin: PathBuf,
    id: ContainerId,
    info: CsiPluginContainerInfo,
    counts: Arc<Counts>,
}

impl Keeper {
    async fn keep(self, tell: watch::Sender<Answering>) {
        loop {
            match self.run(&tell).await {
                Ok(()) => drop(tell.send_replace(None)),
                Err(error) => {
                    tracing::error!("Container daemon for '{}' failed: {error}", self.id);
                    tell.send_replace(Some(Err(error)));
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Creates the container's files, and returns its socket and configuration. Blocks.
    fn prepare(&self) -> Result<(PathBuf, ContainerConfig), ServiceError> {
        let failed = |what: &str, error: std::io::Error| ServiceError::Container(format!("Failed to {what}: {}", stout::strerror(&error)));
        let directory = paths::containers(&self.plugin).join(self.id.to_string());
        let path = directory.join("container.info");
        // One that is there says the same, and a running plugin is taken over on a full disk, too.
        if !path.exists() {
            checkpoint::write_message(&path, &self.info).map_err(|error| failed(&format!("checkpoint '{}'", path.display()), error))?;
        }
        let socket = socket(&directory).map_err(|error| failed("make the endpoint directory", error))?;
        let mounts = paths::mounts(&self.plugin);
        std::fs::create_dir_all(&mounts).map_err(|error| failed("make the directory for mounts", error))?;
        let config = self.config(&socket, &mounts)?;
        Ok((socket, config))
    }

    /// Until the container has ended.
    async fn run(&self, tell: &watch::Sender<Answering>) -> Result<(), ServiceError> {
        let (socket, config) = blocking::with(self, |keeper| keeper.prepare()).await?;
        tracing::info!("Launching container '{}'", self.id);
        self.site.containerizer.launch_for_call(&self.id, config).await.map_err(ServiceError::Container)?;
        let ended = self.site.containerizer.wait(&self.id);
        tokio::pin!(ended);
        let answering = answering(&socket, &self.counts);
        tokio::select! {
            answering = answering => {
                tell.send_replace(Some(Ok(answering?)));
                ended.await.map_err(ServiceError::Container)?;
            }
            ended = &mut ended => drop(ended.map_err(ServiceError::Container)?),
        }
        tracing::info!("The CSI plugin container '{}' has ended", self.id);
        self.counts.container_ended();
        // It may never have listened.
        drop(blocking::with(&socket, std::fs::remove_file).await);
        // One that ends at once must not keep the agent busy.
        tokio::time::sleep(Duration::from_millis(100)).await;
        Ok(())
    }

    fn config(&self, socket: &Path, mounts: &Path) -> Result<ContainerConfig, ServiceError> {
        let mut command = self.info.command.clone().unwrap_or_default();
        let mut set = |name: &str, value: String| {
            let variable = environment::Variable { name: name.to_owned(), value: Some(value), ..environment::Variable::default() };
            command.environment.get_or_insert_default().variables.push(variable);
        };
        set("CSI_ENDPOINT", format!("unix://{}", socket.display()));
        if self.info.services().any(|service| service == Served::NodeService) {
            set("MESOS_AGENT_ID", self.site.agent_id.clone());
        }
        let plain = || mesos::ContainerInfo { r#type: container_info::Type::Mesos as i32, ..mesos::ContainerInfo::default() };
        let mut container = self.info.container.clone().unwrap_or_else(plain);
        let endpoint = socket.parent().unwrap_or(socket).to_string_lossy().into_owned();
        container.volumes.push(mesos::Volume {
            mode: mesos::volume::Mode::Rw as i32,
            container_path: endpoint.clone(),
            host_path: Some(endpoint),
            ..mesos::Volume::default()
        });
        let mounts = mounts.to_string_lossy().into_owned();
        let both_ways = mesos::MountPropagation { mode: Some(mesos::mount_propagation::Mode::Bidirectional as i32) };
        let host_path = volume::source::HostPath { path: mounts.clone(), mount_propagation: Some(both_ways) };
        container.volumes.push(mesos::Volume {
            mode: mesos::volume::Mode::Rw as i32,
            container_path: mounts,
            source: Some(volume::Source {
                r#type: Some(volume::source::Type::HostPath as i32),
                host_path: Some(host_path),
                ..volume::Source::default()
            }),
            ..mesos::Volume::default()
        });
        let sandbox = self.site.work_dir.join("containers").join(self.id.to_string());
        let user = command.user.clone().filter(|_| self.site.switch_user);
        make_sandbox(&sandbox, user.as_deref()).map_err(|error| ServiceError::Container(format!("Failed to create sandbox: {error}")))?;
        Ok(ContainerConfig {
            user,
            command_info: command,
            container_info: Some(container),
            resources: self.info.resources.clone(),
            directory: sandbox.to_string_lossy().into_owned(),
            ..ContainerConfig::default()
        })
    }
}

/// Where the container's plugin is to listen: paths of sockets are short, so it is in a directory of its own that the link
/// `endpoint` leads to.
fn socket(container: &Path) -> std::io::Result<PathBuf> {
    let link = container.join("endpoint");
    let directory = match endpoint(container) {
        Some(directory) => directory,
        None => {
            if link.symlink_metadata().is_ok() {
                std::fs::remove_file(&link)?;
            }
            let made = nix::unistd::mkdtemp(&std::env::temp_dir().join("mesos-csi-XXXXXX"))?;
            symlink(&made, &link)?;
            made
        }
    };
    Ok(directory.join("endpoint.sock"))
}

/// The plugin, once it answers there. A socket appears a little earlier than somebody listens.
async fn answering(socket: &Path, counts: &Arc<Counts>) -> Result<Plugin, ServiceError> {
    let (mut glance, mut why) = (GLANCE, String::new());
    let answers = async {
        loop {
            match Plugin::probe(socket.to_owned(), counts.clone()).await {
                Err(status) if status.is_temporary() => why = status.message,
                probed => return probed.map_err(ServiceError::from),
            }
            tokio::time::sleep(glance).await;
            glance = (glance + GLANCE).min(SLOWEST_GLANCE);
        }
    };
    let answered = tokio::time::timeout(PATIENCE, answers).await;
    let late = |_| ServiceError::Container(format!("Timed out waiting for endpoint 'unix://{}': {why}", socket.display()));
    answered.map_err(late)?
}
