//! Containers by calls of the agent's API: within other containers, or by themselves. Nobody is told about them; who
//! wants to know asks.
//!
//! Upstream: the parts of `MesosContainerizerProcess` for nested and standalone containers: `launch`, `wait`, `kill`,
//! `remove`, `attach`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use proto::mesos::slave::{ContainerConfig, ContainerTermination};
use proto::mesos::{ContainerInfo, container_info};
use tokio::net::UnixStream;

use crate::containerizer::{Containerizer, LaunchRequest, Owner, State};
use crate::docker::SessionError;
use crate::recovery::launched_with;
use crate::{ContainerId, checkpoint, paths, sandbox};

/// What came of a launch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Launched {
    /// The container's command may run.
    Started,
    /// There is such a container already.
    Already,
    /// It should be of another kind than this containerizer has.
    Unsupported,
}

impl Containerizer {
    /// Starts a container that belongs to no executor, or is in another one. A nested one gets its sandbox here.
    pub async fn launch_for_call(&self, id: &ContainerId, config: ContainerConfig) -> Result<Launched, String> {
        let name = id.to_string();
        if self.shared.containers().contains_key(&name) {
            return Ok(Launched::Already);
        }
        let kind = config.container_info.as_ref().map(ContainerInfo::r#type);
        if kind.is_some_and(|kind| kind != container_info::Type::Mesos) {
            return Ok(Launched::Unsupported);
        }
        let config = if id.parent.is_some() {
            let (this, id) = (self.clone(), id.clone());
            let completed = tokio::task::spawn_blocking(move || this.fit_in(&id, config)).await;
            completed.unwrap_or_else(|error| Err(format!("internal failure: {error}")))?
        } else {
            config
        };
        let request = LaunchRequest {
            container: name,
            config: Box::new(config),
            environment: BTreeMap::new(),
            forked_pid_path: None,
        };
        self.begin(request, Owner::Caller)?.launched().await?;
        Ok(Launched::Started)
    }

    /// Adds what a nested container has from those around it, and makes its sandbox.
    fn fit_in(&self, id: &ContainerId, mut config: ContainerConfig) -> Result<ContainerConfig, String> {
        let parent = id.parent.as_deref().map(ContainerId::to_string).unwrap_or_default();
        if !self.shared.containers().contains_key(&parent) {
            return Err(format!("Parent container {parent} does not exist"));
        }
        let launched_with = |id: &ContainerId| launched_with(&self.shared.config.runtime_dir, id);
        if config.user.is_none() {
            config.user = id.parent.as_deref().and_then(launched_with).and_then(|parent| parent.user);
        }
        config.executor_info = launched_with(id.root()).and_then(|root| root.executor_info);
        let directory = self.sandbox_of(id).ok_or_else(|| format!("Parent container {parent} does not exist"))?;
        self.shared.sandbox(false, directory.clone());
        sandbox::make(&directory, config.user.as_deref())
            .map_err(|error| format!("Failed to create nested sandbox '{}': {error}", directory.display()))?;
        config.directory = directory.to_string_lossy().into_owned();
        Ok(config)
    }

    /// Where a container's sandbox is, or was; `None` if nobody knows the container around it.
    fn sandbox_of(&self, id: &ContainerId) -> Option<PathBuf> {
        let root = self.shared.containers().get(&id.root().to_string()).cloned()?;
        let directory = root.facts().directory.clone();
        Some(paths::nested_sandbox(&directory, &id.to_string()))
    }

    /// Comes back when a container has ended. `None` if it is unknown.
    pub async fn wait(&self, id: &ContainerId) -> Result<Option<ContainerTermination>, String> {
        let name = id.to_string();
        let container = self.shared.containers().get(&name).cloned();
        if let Some(container) = container {
            return Ok(Some(container.ended().await));
        }
        if let Some(session) = self.shared.sessions.get(&name) {
            return Ok(Some(session.ended().await));
        }
        if id.parent.is_none() {
            return Ok(None);
        }
        let path = paths::container(&self.shared.config.runtime_dir, &name).join(paths::TERMINATION);
        checkpoint::read_message(&path).map_err(|error| format!("Failed to get container termination state: {error}"))
    }

    /// Sends a signal to a container's first process; one that has none yet is ended. `false` if it is unknown.
    pub fn kill(&self, id: &ContainerId, signal: i32) -> Result<bool, String> {
        if let Some(session) = self.shared.sessions.get(&id.to_string()) {
            if signal != libc::SIGKILL {
                return Err(SessionError::Unsupported("signals other than SIGKILL").to_string());
            }
            session.doom();
            return Ok(!session.has_ended());
        }
        let Some(container) = self.shared.containers().get(&id.to_string()).cloned() else { return Ok(false) };
        if container.docker.is_some() {
            return Err("Unsupported".to_owned());
        }
        let facts = container.facts();
        match (facts.pid, facts.state) {
            // Everything in it is being killed.
            (_, State::Destroying) => {}
            (None, _) => container.doom(),
            // The posix launcher finds the container's daemons only while the helper that adopted them is alive.
            (_, State::Running) if signal == libc::SIGKILL => container.doom(),
            (Some(_), _) => {
                let process = container.process.get().and_then(std::sync::Weak::upgrade);
                let sent = process.map_or(Ok(()), |process| process.signal(signal));
                sent.map_err(|error| format!("Unable to send signal to container: {}", stout::strerror(&error)))?;
            }
        }
        Ok(true)
    }

    /// Ends a container, if it is there.
    pub fn end(&self, id: &ContainerId) {
        if let Some(container) = self.shared.containers().get(&id.to_string()) {
            container.doom();
        }
        if let Some(session) = self.shared.sessions.get(&id.to_string()) {
            session.doom();
        }
    }

    /// Removes what is left of a container that has ended: its sandbox, and how it ended. Blocks.
    pub fn remove(&self, id: &ContainerId) -> Result<(), String> {
        let name = id.to_string();
        let session = self.shared.sessions.get(&name);
        if self.shared.containers().contains_key(&name) || session.as_ref().is_some_and(|session| !session.has_ended()) {
            return Err("Nested container has not terminated yet".to_owned());
        }
        if session.is_some() {
            return Ok(());
        }
        if id.parent.is_none() {
            return remove("sandbox", &paths::standalone_sandbox(&self.shared.config.work_dir, &name));
        }
        let sandbox = self.sandbox_of(id).ok_or("Unknown root container")?;
        remove("runtime", &paths::container(&self.shared.config.runtime_dir, &name))?;
        remove("sandbox", &sandbox)?;
        self.shared.sandbox(false, sandbox);
        Ok(())
    }

    /// Connects to a container's I/O switchboard.
    pub async fn attach(&self, id: &ContainerId) -> Result<UnixStream, String> {
        let name = id.to_string();
        if let Some(session) = self.shared.sessions.get(&name) {
            return session.connect().await.map_err(|error| error.to_string());
        }
        let container = self.shared.containers().get(&name).cloned();
        let container = container.ok_or_else(|| format!("Unknown container {name}"))?;
        if container.docker.is_some() {
            return Err("Unsupported".to_owned());
        }
        let switchboard = container.switchboard().ok_or("I/O switchboard server was disabled for this container")?;
        switchboard.connect(&paths::container(&self.shared.config.runtime_dir, &name)).await
    }
}

fn remove(what: &str, path: &Path) -> Result<(), String> {
    sandbox::remove(path).map_err(|error| format!("Failed to remove the {what} directory: {}", stout::strerror(&error)))
}
