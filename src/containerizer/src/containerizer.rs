//! The containers of one agent, by id.
//!
//! Upstream: `MesosContainerizer` in `src/slave/containerizer/mesos/containerizer.hpp`.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerTermination};
use proto::mesos::{ContainerInfo, ContainerStatus, Image, Resource, ResourceStatistics, container_info, value};
use tokio::sync::{mpsc, watch};

use crate::ContainerId;
use crate::fetcher::Fetcher;
use crate::isolator::{Isolators, OwnedUpdate, Processes};
use crate::launcher::Launcher;
use crate::provisioner::Provisioner;
use crate::queues::{Job, Queues};
use crate::switchboard::Switchboard;
use crate::{Config, checkpoint, docker, isolation, isolators, life, paths, statistics};

/// What to launch.
#[derive(Debug, Clone)]
pub struct LaunchRequest {
    /// The new container's id.
    pub container: String,
    /// Command, resources, sandbox, user.
    pub config: Box<ContainerConfig>,
    /// Variables for the command, below its own.
    pub environment: BTreeMap<String, String>,
    /// Where else to write the process id, before the container's command may run.
    pub forked_pid_path: Option<PathBuf>,
}

/// What the agent is told, in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Notice {
    /// A launch has entered or left the containerizer's queues.
    Queued {
        /// Which.
        container: String,
        /// Whether it is queued now.
        queued: bool,
    },
    /// A launch ended. After an error there is no container.
    Launched {
        /// Which.
        container: String,
        /// Why not.
        result: Result<(), String>,
    },
    /// The end of a container, of its own accord or after [`Containerizer::destroy`].
    Exited {
        /// Which.
        container: String,
        /// `None` if the container was not known.
        termination: Option<Box<ContainerTermination>>,
    },
    /// A nested container has ended. Only with [`Config::collect_nested_sandboxes`].
    SandboxLeft {
        /// Its sandbox.
        directory: PathBuf,
    },
    /// That sandbox was removed, or a new container has it.
    SandboxTaken {
        /// Which.
        directory: PathBuf,
    },
}

/// One thing that takes its time, for `/containerizer/debug`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pending {
    /// What is done.
    pub operation: &'static str,
    /// To which container.
    pub container: String,
}

/// What happened so far.
#[derive(Debug, Default)]
pub struct Counters {
    /// `containerizer/mesos/container_destroy_errors`
    pub destroy_errors: AtomicU64,
}

/// How far a container is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Provisioning,
    Preparing,
    Isolating,
    Fetching,
    Pulling,
    Running,
    Destroying,
}

/// What others may ask about a container.
#[derive(Debug)]
pub(crate) struct Facts {
    pub state: State,
    pub pid: Option<i32>,
    pub directory: PathBuf,
    pub resources: Option<Vec<Resource>>,
    pub limits: BTreeMap<String, value::Scalar>,
}

/// Who is told about a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The agent, by [`Notice`]s: it runs an executor.
    Agent,
    /// Whoever asks.
    Caller,
}

#[derive(Debug)]
pub(crate) struct Container {
    /// As text: `parent.child`.
    pub id: String,
    name: ContainerId,
    owner: Owner,
    /// If docker runs it.
    pub docker: Option<docker::Facts>,
    pub logger_failure: crate::logger::Failure,
    pub logger_answer: crate::logger::Answer,
    /// Why its launch failed, known before its cleanup.
    pub launch_error: std::sync::OnceLock<String>,
    /// For signalling its first process.
    pub process: std::sync::OnceLock<std::sync::Weak<linux::process::Watch>>,
    facts: Mutex<Facts>,
    pub updates: crate::update_order::UpdateOrder,
    switchboard: Mutex<Option<Switchboard>>,
    /// True once somebody wants the container to end.
    doomed: watch::Sender<bool>,
    launched: watch::Sender<Option<Result<(), String>>>,
    ended: watch::Sender<Option<ContainerTermination>>,
}

impl Container {
    pub(crate) fn new(id: String, facts: Facts, owner: Owner, docker: Option<docker::Facts>) -> Arc<Container> {
        Arc::new(Container {
            docker,
            name: ContainerId::parse(&id),
            id,
            owner,
            logger_failure: Arc::default(),
            logger_answer: Mutex::default(),
            launch_error: std::sync::OnceLock::new(),
            process: std::sync::OnceLock::new(),
            facts: Mutex::new(facts),
            updates: Default::default(),
            switchboard: Mutex::new(None),
            doomed: watch::Sender::new(false),
            launched: watch::Sender::new(None),
            ended: watch::Sender::new(None),
        })
    }

    /// The id for launcher and isolators.
    pub(crate) fn name(&self) -> &ContainerId {
        &self.name
    }

    pub(crate) fn owner(&self) -> Owner {
        self.owner
    }

    pub(crate) fn switchboard(&self) -> Option<Switchboard> {
        self.switchboard.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn has_switchboard(&self, switchboard: Switchboard) {
        *self.switchboard.lock().unwrap_or_else(PoisonError::into_inner) = Some(switchboard);
    }

    /// Comes back when the container's command may run, or never will.
    pub(crate) async fn launched(&self) -> Result<(), String> {
        let mut launched = self.launched.subscribe();
        let result = launched.wait_for(Option::is_some).await.map(|result| result.clone());
        result.ok().flatten().unwrap_or_else(|| Err("The agent is shutting down".to_owned()))
    }

    /// Names a failed logger in the message.
    pub(crate) fn with_logger_failure(&self, mut termination: ContainerTermination) -> ContainerTermination {
        if let Some(failure) = self.logger_failure.get() {
            termination.message = Some(termination.message.map_or_else(|| failure.clone(), |message| format!("{message}: {failure}")));
        }
        termination
    }

    /// For whoever waits for the end of a container whose launch failed.
    pub(crate) fn never_was(&self, termination: ContainerTermination) {
        self.ended.send_replace(Some(termination));
    }

    /// Comes back when nothing is left of the container.
    pub(crate) async fn ended(&self) -> ContainerTermination {
        let mut ended = self.ended.subscribe();
        ended.wait_for(Option::is_some).await.map(|termination| termination.clone()).ok().flatten().unwrap_or_default()
    }

    pub(crate) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_doomed(&self) -> bool {
        *self.doomed.borrow()
    }

    pub(crate) async fn doomed(&self) {
        // The sender lives as long as the container.
        let _ = self.doomed.subscribe().wait_for(|doomed| *doomed).await;
    }

    pub(crate) fn doom(&self) {
        self.doomed.send_replace(true);
    }
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub config: Config,
    pub launcher: Launcher,
    pub isolators: Isolators,
    pub provisioner: Arc<Provisioner>,
    pub counters: Counters,
    pub fetcher: Fetcher,
    pub queues: Arc<Queues>,
    pub timelines: crate::timeline::History,
    pub sessions: docker::session::Sessions,
    containers: Mutex<HashMap<String, Arc<Container>>>,
    notices: mpsc::UnboundedSender<Notice>,
}

impl Shared {
    pub(crate) fn containers(&self) -> MutexGuard<'_, HashMap<String, Arc<Container>>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn remove(&self, id: &str) {
        self.containers().remove(id);
    }

    /// Tells the agent of the end of an executor's container. It may have gone already.
    pub(crate) fn exited(&self, container: &str, termination: Option<ContainerTermination>) {
        let termination = termination.map(Box::new);
        let _ = self.notices.send(Notice::Exited { container: container.to_owned(), termination });
    }

    /// Tells whom it concerns that a container has ended.
    pub(crate) fn has_ended(&self, container: &Container, termination: ContainerTermination) {
        let termination = container.with_logger_failure(termination);
        container.ended.send_replace(Some(termination.clone()));
        if container.owner == Owner::Agent {
            self.exited(&container.id, Some(termination));
        }
    }

    /// Tells the agent of a sandbox that it may remove some day, or must not any more.
    pub(crate) fn sandbox(&self, left: bool, directory: PathBuf) {
        if self.config.collect_nested_sandboxes {
            let notice = if left { Notice::SandboxLeft { directory } } else { Notice::SandboxTaken { directory } };
            let _ = self.notices.send(notice);
        }
    }

    /// Sends [`Notice::Queued`] until the launch has ended.
    async fn report_queueing(self: Arc<Self>, container: Arc<Container>, job: Job) {
        let report = |queued| drop(self.notices.send(Notice::Queued { container: container.id.clone(), queued }));
        let _ = job.observe(container.launched(), report).await;
    }

    /// Tells whom it concerns how a launch went. Returns false, and does nothing, if that has been reported already.
    pub(crate) fn was_launched(&self, container: &Container, result: Result<(), String>) -> bool {
        let is_first = container.launched.send_if_modified(|known| known.is_none() && known.replace(result.clone()).is_none());
        if is_first && container.owner == Owner::Agent {
            let _ = self.notices.send(Notice::Launched { container: container.id.clone(), result });
        }
        is_first
    }

    /// Ends all containers in this one, which must not be running any more, so that none is added. Comes back when
    /// nothing is left of them.
    pub(crate) async fn end_children(&self, container: &Container) {
        let children: Vec<Arc<Container>> = {
            let containers = self.containers();
            let inside = |one: &&Arc<Container>| one.name.parent.as_deref() == Some(&container.name);
            containers.values().filter(inside).cloned().collect()
        };
        children.iter().for_each(|child| child.doom());
        for child in children {
            child.ended().await;
        }
    }
}

/// Handle on all containers; clones are the same.
#[derive(Clone, Debug)]
pub struct Containerizer {
    pub(crate) shared: Arc<Shared>,
}

impl Containerizer {
    /// A containerizer that knows no containers, with the stream of notices. Fails if the machine lacks what launcher
    /// or isolators need.
    pub fn new(mut config: Config) -> Result<(Containerizer, mpsc::UnboundedReceiver<Notice>), String> {
        let (sender, receiver) = mpsc::unbounded_channel();
        if let Some(docker) = &config.docker {
            docker.validate().map_err(|error| format!("Could not create DockerContainerizer: {error}"))?;
        }
        let failed = |error| format!("Could not create MesosContainerizer: {error}");
        crate::private::close_directories(&config);
        isolators::gpu_nvidia::set_up(&config)?;
        config.fetcher_cache_dir = crate::store_dir::choose("fetcher_cache_dir", &config.fetcher_cache_dir, &config.work_dir, "fetch");
        let fetcher = Fetcher::new(&config);
        let provisioner = Provisioner::new(&config.work_dir, &config.images);
        let provisioner = Arc::new(provisioner.map_err(|error| failed(format!("Failed to create provisioner: {error}")))?);
        let shared = Shared {
            fetcher,
            queues: Queues::new(config.queue_limits),
            timelines: Default::default(),
            sessions: Default::default(),
            launcher: Launcher::new(&config).map_err(|error| failed(format!("Failed to create launcher: {error}")))?,
            isolators: isolation::create(&config, &provisioner).map_err(failed)?,
            provisioner,
            config,
            counters: Counters::default(),
            containers: Mutex::new(HashMap::new()),
            notices: sender,
        };
        Ok((Containerizer { shared: Arc::new(shared) }, receiver))
    }

    /// Starts a container; the notice `Launched` comes when its command may run, before its end.
    pub fn launch(&self, request: LaunchRequest) {
        let id = request.container.clone();
        if let Err(error) = self.choose(&request) {
            // For frameworks it is an executor that ended, as in upstream.
            tracing::error!("Container '{id}' failed to start: {error}");
            return self.shared.exited(&id, None);
        }
        if let Err(error) = self.begin(request, Owner::Agent) {
            let _ = self.shared.notices.send(Notice::Launched { container: id, result: Err(error) });
        }
    }

    pub(crate) fn begin(&self, request: LaunchRequest, owner: Owner) -> Result<Arc<Container>, String> {
        let docker = self.choose(&request)?;
        libprocess::descriptors::check_room()?;
        let facts = Facts {
            state: State::Provisioning,
            pid: None,
            directory: PathBuf::from(&request.config.directory),
            resources: Some(request.config.resources.clone()),
            limits: request.config.limits.clone(),
        };
        let container = Container::new(request.container.clone(), facts, owner, docker);
        {
            let mut containers = self.shared.containers();
            if let Some(parent) = &container.name.parent {
                let found = containers.get(&parent.to_string());
                let found = found.ok_or_else(|| format!("Parent container {parent} does not exist"))?;
                if found.docker.is_some() {
                    return Err("Nested containers are not supported".to_owned());
                }
                if found.facts().state == State::Destroying {
                    return Err(format!("Parent container {parent} is in 'DESTROYING' state"));
                }
            }
            if containers.contains_key(&request.container) {
                return Err(format!("Container '{}' has already been launched", request.container));
            }
            containers.insert(request.container.clone(), Arc::clone(&container));
        }
        let (shared, launched) = (Arc::clone(&self.shared), Arc::clone(&container));
        let job = Job::new(&shared.queues);
        let (watched, cancelled) = (Arc::clone(&container), job.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = watched.doomed() => cancelled.cancel(),
                _ = watched.launched() => {}
            }
        });
        if request.config.container_class() != ContainerClass::Debug {
            shared.timelines.add(&container.id, job.timeline.clone());
        }
        if owner == Owner::Agent {
            tokio::spawn(Arc::clone(&shared).report_queueing(Arc::clone(&container), job.clone()));
        }
        if container.docker.is_some() {
            tokio::spawn(job.run(docker::life::launch(shared, launched, request)));
        } else {
            // Callers of the API may reuse an ID once its container has ended, so they wait for the cleanup.
            if owner == Owner::Agent {
                tokio::spawn(crate::stuck::watch(Arc::clone(&shared), Arc::clone(&container)));
            }
            tokio::spawn(job.run(life::launch(shared, launched, request)));
        }
        Ok(container)
    }

    /// Who runs a new container: docker, or the agent itself.
    fn choose(&self, request: &LaunchRequest) -> Result<Option<docker::Facts>, String> {
        let config = &self.shared.config;
        match request.config.container_info.as_ref().map(ContainerInfo::r#type) {
            Some(container_info::Type::Docker) if config.docker.is_some() => {
                let name = ::docker::container_name(&request.container);
                Ok(Some(docker::Facts::new(name, request.config.task_info.is_some())))
            }
            None | Some(container_info::Type::Mesos) if config.has_mesos() => Ok(None),
            _ => Err(format!(
                "None of the enabled containerizers ({}) could create a container for the provided \
                 TaskInfo/ExecutorInfo message",
                config.containerizers
            )),
        }
    }

    /// Ends a container. The notice `Exited` follows, at once if the container is unknown.
    pub fn destroy(&self, id: &str) {
        let container = self.shared.containers().get(id).cloned();
        match container {
            Some(container) => container.doom(),
            None => self.shared.exited(id, None),
        }
    }

    /// Changes what a container may use. One that is unknown or about to end is no error. Blocks.
    pub fn update(
        &self,
        id: &str,
        resources: Vec<Resource>,
        limits: BTreeMap<String, value::Scalar>,
    ) -> Result<(), crate::Error> {
        let Some(container) = self.shared.containers().get(id).cloned() else { return Ok(()) };
        let (directory, before, pid) = {
            let facts = container.facts();
            (facts.directory.clone(), facts.resources.clone().unwrap_or_default(), facts.pid)
        };
        let update = OwnedUpdate { directory, before, resources: resources.clone(), limits: limits.clone() };
        let updated = match &container.docker {
            // The docker executor has told docker.
            Some(docker) if docker.command_task => Ok(()),
            Some(docker) => docker.pid().or(pid).map_or(Ok(()), |pid| {
                docker::resources::update(&self.shared.config, docker, pid, &resources, &limits)
            }),
            None => tokio::runtime::Handle::current().block_on(Job::new(&self.shared.queues).run(self.shared.isolators.update(container.name(), update))),
        };
        let updated = updated.and_then(|()| docker::gpus::shrink(&self.shared, &container, &resources));
        if container.facts().state == State::Destroying {
            return Ok(());
        }
        updated?;
        let mut facts = container.facts();
        facts.resources = Some(resources);
        facts.limits = limits;
        Ok(())
    }

    /// What containers use: `None` for those that are unknown or not started. Looks at processes once at most. Blocks.
    pub fn usage<'a>(&self, ids: impl IntoIterator<Item = &'a str>) -> Vec<Option<ResourceStatistics>> {
        let processes = Processes::default();
        if let Some(settings) = &self.shared.config.docker {
            let containers: Vec<Arc<Container>> = self.shared.containers().values().cloned().collect();
            docker::resources::find_processes(settings, containers.iter());
        }
        let ids: Vec<&str> = ids.into_iter().collect();
        crate::parallel::map(&ids, self.shared.isolators.usage_concurrency(), |id| self.usage_of(&processes, id))
    }

    fn usage_of(&self, processes: &Processes, id: &str) -> Option<ResourceStatistics> {
        let container = self.shared.containers().get(id).cloned()?;
        let mut statistics = if container.docker.is_some() {
            docker::resources::usage(&container, &self.shared.config.cgroups)?
        } else {
            let (pid, resources, limits) = {
                let facts = container.facts();
                (facts.pid?, facts.resources.clone(), facts.limits.clone())
            };
            let mut statistics = self.shared.isolators.usage(container.name(), pid, processes);
            let cfs = self.shared.config.cgroups.enable_cfs;
            statistics::set_limits(&mut statistics, resources.as_deref(), &limits, cfs);
            statistics
        };
        statistics.timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        Some(statistics)
    }

    /// A container's status; `None` if it is unknown.
    pub fn status(&self, id: &str) -> Option<ContainerStatus> {
        let container = self.shared.containers().get(id).cloned()?;
        if container.docker.is_some() {
            return Some(ContainerStatus { container_id: Some(container.name().to_proto()), ..ContainerStatus::default() });
        }
        let pid = container.facts().pid;
        Some(ContainerStatus {
            container_id: Some(container.name().to_proto()),
            executor_pid: pid.and_then(|pid| u32::try_from(pid).ok()),
            ..self.shared.isolators.status(container.name())
        })
    }

    /// Whether [`Self::status`] lacks what an isolator plug-in has yet to report.
    pub fn status_is_pending(&self, id: &str) -> bool {
        self.shared.isolators.status_is_pending(&ContainerId::parse(id))
    }

    /// The limit that a container has just exceeded, if any. The container ends because of it, or has ended.
    pub fn exceeded(&self, id: &str) -> Option<proto::mesos::slave::ContainerLimitation> {
        self.shared.isolators.exceeded(&ContainerId::parse(id))
    }

    /// Whether containers are isolated with this one of `--isolation`.
    pub fn isolates(&self, name: &str) -> bool {
        self.shared.config.isolation.has(name)
    }

    /// The ids of all containers.
    pub fn ids(&self) -> Vec<String> {
        self.shared.containers().keys().cloned().collect()
    }

    /// What takes its time at the moment.
    pub fn pending(&self) -> Vec<Pending> {
        let containers: Vec<Arc<Container>> = self.shared.containers().values().cloned().collect();
        let mut pending: Vec<Pending> = containers
            .iter()
            .filter_map(|container| {
                let operation = match container.facts().state {
                    State::Preparing => "isolator::prepare",
                    State::Isolating => "isolator::isolate",
                    State::Fetching => "fetcher::fetch",
                    State::Pulling => "docker::pull",
                    State::Destroying => "launcher::destroy",
                    State::Provisioning | State::Running => return None,
                };
                Some(Pending { operation, container: container.id.clone() })
            })
            .collect();
        pending.sort_by(|a, b| a.container.cmp(&b.container));
        pending
    }

    /// Removes container images but `kept` and those of containers.
    pub async fn prune_images(&self, mut kept: Vec<Image>) -> Result<(), String> {
        let runtime = |id: &String| paths::container(&self.shared.config.runtime_dir, id).join(paths::CONFIG);
        let configs: Vec<PathBuf> = self.shared.containers().keys().map(runtime).collect();
        for path in configs {
            let config: Option<ContainerConfig> = checkpoint::read_message(&path).map_err(|error| error.to_string())?;
            let info = config.and_then(|config| config.container_info);
            kept.extend(info.iter().flat_map(|info| &info.volumes).filter_map(|volume| volume.image.clone()));
            kept.extend(info.and_then(|info| info.mesos).and_then(|mesos| mesos.image));
        }
        self.shared.provisioner.prune(&kept).await
    }

    /// The isolators' gauges, by name.
    pub fn isolator_metrics(&self) -> Vec<(&'static str, u64)> {
        self.shared.isolators.metrics()
    }

    /// Root file systems that could not be removed.
    pub fn provisioner_errors(&self) -> u64 {
        self.shared.provisioner.remove_errors.load(Ordering::Relaxed)
    }

    /// Bytes in the fetcher's cache.
    pub fn cache_size(&self) -> u64 {
        self.shared.fetcher.cache_size()
    }

    /// `containerizer/fetcher/task_fetches_succeeded` and `..._failed`.
    pub fn fetches(&self) -> (u64, u64) {
        self.shared.fetcher.fetches()
    }

    /// What happened so far.
    pub fn counters(&self) -> &Counters {
        &self.shared.counters
    }
}
