//! What an isolator plug-in has to know, kept across its restarts: the containers, and the updates and cleanups that
//! it has missed. A background task repeats those, and polls for exceeded limits.

mod handover;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use containerizer::ContainerId;
use containerizer::isolator::Update;
use plugins::v1::{self, isolator};
use plugins::{ErrorKind, Method, Plugin, recovery};
use prost::Message;
use proto::evolve::reinterpret;
use proto::mesos::slave::{ContainerConfig, ContainerLimitation};
use proto::mesos::{self, ContainerStatus};
use tokio::sync::{OwnedRwLockReadGuard, RwLock, watch};

/// Of Recover, Prepare, Isolate and Cleanup.
pub const DEADLINE: Duration = Duration::from_secs(30);
/// Of Watch, Update, Usage and Status.
pub(super) const SHORT_DEADLINE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why a call was not made, or failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Plugin(#[from] plugins::Error),
    #[error("Plug-in '{0}' is down or has not recovered its containers")]
    NotReady(String),
    #[error("Plug-in '{0}' has not cleaned up an earlier container with this ID")]
    CleanupPending(String),
}

impl Failure {
    pub(super) fn kind(&self) -> ErrorKind {
        match self {
            Self::Plugin(error) => error.kind(),
            Self::NotReady(_) | Self::CleanupPending(_) => ErrorKind::Down,
        }
    }
}

impl From<Failure> for containerizer::Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Plugin(error) => error.into(),
            other => Self::of_kind(containerizer::ErrorKind::Program, other.to_string()),
        }
    }
}

pub(super) fn wire_id(id: &ContainerId) -> mesos::v1::ContainerId {
    reinterpret(&id.to_proto())
}

/// One process of the plug-in. No other takes over while this exists.
pub(super) struct Process {
    plugin: Plugin,
    _in_use: OwnedRwLockReadGuard<()>,
}

impl Process {
    /// A method that the program lacks has an empty response.
    pub(super) async fn call<Q: Message + 'static, A: Message + Default + 'static>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        deadline: Duration,
    ) -> Result<A, Failure> {
        let response = self.plugin.call_optional(method, request, deadline).await?;
        Ok(response.unwrap_or_default())
    }
}

#[derive(Debug, Default)]
pub(super) struct Container {
    pub config: Option<ContainerConfig>,
    pub pid: Option<i32>,
    pub orphan: bool,
    pub exceeded: watch::Sender<Option<ContainerLimitation>>,
    /// The latest response to Status.
    pub status: Option<ContainerStatus>,
    pub status_outdated: bool,
    /// The latest update, until the plug-in has answered it.
    pub update: Option<v1::IsolatorUpdateRequest>,
    /// Held while an update is sent, so that an older one cannot overtake it.
    pub updating: Arc<tokio::sync::Mutex<()>>,
}

impl Container {
    pub(super) fn resize(&mut self, id: &ContainerId, update: &Update<'_>) {
        if let Some(config) = &mut self.config {
            (config.resources, config.limits) = (update.resources.to_vec(), update.limits.clone());
        }
        self.update = Some(v1::IsolatorUpdateRequest {
            container_id: wire_id(id),
            resources: update.resources.iter().map(reinterpret).collect(),
            limits: update
                .limits
                .iter()
                .map(|(name, limit)| (name.clone(), reinterpret(limit)))
                .collect(),
        });
    }
}

#[derive(Debug, Default)]
struct State {
    /// Until the agent has recovered, the list of containers is incomplete and the plug-in must not see it.
    started: bool,
    /// The generation of the latest process that has answered Recover.
    recovered: u64,
    containers: BTreeMap<ContainerId, Container>,
    missed_cleanups: BTreeSet<ContainerId>,
}

#[derive(Debug)]
pub(super) struct Session {
    pub plugin: Plugin,
    state: Mutex<State>,
    /// Held during Recover.
    recovering: tokio::sync::Mutex<()>,
    /// Shared by each [`Process`], and exclusive during a handover.
    in_use: Arc<RwLock<()>>,
}

impl Session {
    pub(super) fn new(plugin: Plugin) -> Arc<Self> {
        plugin.report_up_to(0);
        let session = Arc::new(Self {
            plugin,
            state: Mutex::default(),
            recovering: tokio::sync::Mutex::default(),
            in_use: Arc::default(),
        });
        session.plugin.on_upgrade(Arc::<Self>::downgrade(&session));
        session
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn not_ready(&self) -> Failure {
        Failure::NotReady(self.plugin.name().to_owned())
    }

    /// Takes the containers that the agent has recovered. Does not wait for the plug-in.
    pub(super) fn start(self: &Arc<Self>, containers: BTreeMap<ContainerId, Container>) {
        *self.state() = State {
            started: true,
            containers,
            ..State::default()
        };
        tokio::spawn(keep_informed(Arc::downgrade(self)));
    }

    /// `None` if the container is unknown.
    pub(super) fn with<T>(
        &self,
        id: &ContainerId,
        work: impl FnOnce(&mut Container) -> T,
    ) -> Option<T> {
        self.state().containers.get_mut(id).map(work)
    }

    pub(super) fn add(&self, id: &ContainerId, config: &ContainerConfig) -> Result<(), Failure> {
        let mut state = self.state();
        if state.missed_cleanups.contains(id) {
            return Err(Failure::CleanupPending(self.plugin.name().to_owned()));
        }
        state.containers.insert(
            id.clone(),
            Container {
                config: Some(config.clone()),
                ..Container::default()
            },
        );
        Ok(())
    }

    /// The current process, once it knows the containers. Waits for one that is starting.
    pub(super) async fn process(&self) -> Result<Process, Failure> {
        if !self.state().started {
            return Err(self.not_ready());
        }
        let in_use = self.in_use.clone().read_owned().await;
        let generation = self.plugin.ready(DEADLINE).await?;
        let plugin = self.plugin.pinned(generation);
        let turn =
            tokio::time::timeout(self.plugin.deadline(DEADLINE), self.recovering.lock()).await;
        let _turn = turn.map_err(|_| self.not_ready())?;
        if self.state().recovered < generation {
            recovery::recover(&plugin, self.recover_request(), DEADLINE).await?;
            self.recovered(generation);
        }
        Ok(Process {
            plugin,
            _in_use: in_use,
        })
    }

    /// As [`Self::process`], for calls that can be skipped or repeated: does not wait for a start, and only briefly for a handover.
    pub(super) async fn running_process(&self) -> Result<Process, Failure> {
        let in_use = tokio::time::timeout(
            self.plugin.deadline(SHORT_DEADLINE),
            self.in_use.clone().read_owned(),
        );
        let in_use = in_use.await.map_err(|_| self.not_ready())?;
        let generation = self
            .plugin
            .generation()
            .filter(|now| *now == self.state().recovered);
        Ok(Process {
            plugin: self
                .plugin
                .pinned(generation.ok_or_else(|| self.not_ready())?),
            _in_use: in_use,
        })
    }

    fn recovered(&self, generation: u64) {
        let mut state = self.state();
        state.recovered = generation;
        for container in state.containers.values_mut() {
            container.status_outdated = container.pid.is_some() && !container.orphan;
        }
        self.plugin.report_up_to(generation);
    }

    fn recover_request(&self) -> v1::IsolatorRecoverRequest {
        let describe =
            |(id, container): (&ContainerId, &Container)| v1::isolator_recover_request::Container {
                container_id: wire_id(id),
                config: container.config.clone(),
                pid: container.pid,
                orphan: container.orphan.then_some(true),
            };
        v1::IsolatorRecoverRequest {
            containers: self.state().containers.iter().map(describe).collect(),
            detail: None,
        }
    }

    pub(super) async fn fetch_status(
        &self,
        process: &Process,
        id: &ContainerId,
    ) -> Result<(), Failure> {
        let request = v1::IsolatorStatusRequest {
            container_id: wire_id(id),
        };
        let response = process
            .call(isolator::STATUS, &request, SHORT_DEADLINE)
            .await;
        self.with(id, |container| {
            container.status_outdated = must_repeat(&response);
            if let Ok(response) = &response {
                let status = response.status.as_ref().map(reinterpret);
                container.status = Some(status.unwrap_or_default());
            }
        });
        response.map(drop)
    }

    /// Sends the container's latest update, if the plug-in has not answered it.
    pub(super) async fn send_update(
        &self,
        process: &Process,
        id: &ContainerId,
    ) -> Result<(), Failure> {
        let Some(updating) = self.with(id, |container| Arc::clone(&container.updating)) else {
            return Ok(());
        };
        let _updating = updating.lock().await;
        let Some(request) = self
            .with(id, |container| container.update.clone())
            .flatten()
        else {
            return Ok(());
        };
        let response = process
            .call(isolator::UPDATE, &request, SHORT_DEADLINE)
            .await;
        if !must_repeat(&response) {
            self.with(id, |container| {
                container.update.take_if(|latest| *latest == request);
                container.status_outdated = true;
            });
        }
        response.map(drop)
    }

    /// Forgets a container, and tells the plug-in now or when it is back.
    pub(super) async fn clean_up(&self, id: &ContainerId) -> Result<(), Failure> {
        if self.state().containers.remove(id).is_none() {
            return Ok(());
        }
        let result = async { send_cleanup(&self.running_process().await?, id).await }.await;
        if must_repeat(&result) {
            self.state().missed_cleanups.insert(id.clone());
            return result.or_else(|error| {
                tracing::warn!("The cleanup of container {id} will be repeated: {error}");
                Ok(())
            });
        }
        result
    }

    async fn poll_limits(&self, process: &Process) -> Result<(), Failure> {
        if self.state().containers.is_empty() {
            return Ok(());
        }
        let request = v1::IsolatorWatchRequest {};
        let response = process
            .call(isolator::WATCH, &request, SHORT_DEADLINE)
            .await?;
        // Frameworks receive these resources in a status update.
        for exceeded in &response.exceeded {
            resources::validate(&exceeded.limitation.resources)
                .map_err(|why| self.plugin.invalid(why))?;
        }
        for exceeded in response.exceeded {
            let id: mesos::ContainerId = reinterpret(&exceeded.container_id);
            self.with(&ContainerId::from(&id), |container| {
                container.exceeded.send_replace(Some(exceeded.limitation))
            });
        }
        Ok(())
    }

    /// Sends what the plug-in has missed. Only a timeout ends the round early.
    async fn catch_up(&self, process: &Process) -> Result<(), Failure> {
        let mut last = Ok(());
        let mut note = |result: Result<(), Failure>| match result {
            Err(error) if error.kind() == ErrorKind::Timeout => Err(error),
            Err(error) => {
                last = Err(error);
                Ok(())
            }
            Ok(()) => Ok(()),
        };
        let cleanups = self.state().missed_cleanups.clone();
        for id in cleanups {
            let result = send_cleanup(process, &id).await;
            if !must_repeat(&result) {
                self.state().missed_cleanups.remove(&id);
            }
            note(result)?;
        }
        let behind = |(id, one): (&ContainerId, &Container)| {
            (one.update.is_some() || one.status_outdated).then(|| id.clone())
        };
        let behind: Vec<ContainerId> = self.state().containers.iter().filter_map(behind).collect();
        for id in behind {
            note(self.send_update(process, &id).await)?;
            note(self.fetch_status(process, &id).await)?;
        }
        last
    }
}

async fn send_cleanup(process: &Process, id: &ContainerId) -> Result<(), Failure> {
    process
        .call(
            isolator::CLEANUP,
            &v1::IsolatorCleanupRequest {
                container_id: wire_id(id),
            },
            DEADLINE,
        )
        .await
        .map(drop)
}

/// An error that the plug-in itself returns is final.
fn must_repeat<T>(result: &Result<T, Failure>) -> bool {
    result
        .as_ref()
        .is_err_and(|error| error.kind() != ErrorKind::Rejected)
}

async fn keep_informed(session: Weak<Session>) {
    let mut logged = None;
    while let Some(session) = session.upgrade() {
        let round = async {
            let process = session.process().await?;
            let polled = session.poll_limits(&process).await;
            session.catch_up(&process).await.and(polled)
        };
        let error = round.await.err().map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|_| error != logged) {
            tracing::warn!(
                "Isolator '{}' failed, and its containers keep running: {error}",
                session.plugin.name()
            );
        }
        logged = error;
        drop(session);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
