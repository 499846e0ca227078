//! Containers by calls of the agent's API: within other containers, or by themselves. Nobody is told about them; who
//! wants to know asks.
//!
//! Upstream: the parts of `MesosContainerizerProcess` for nested and standalone containers: `launch`, `wait`, `kill`,
//! `remove`, `attach`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use container_core::{Event, Owner, Refusal, Reply};
use proto::mesos::slave::{ContainerConfig, ContainerTermination};
use proto::mesos::{ContainerInfo, container_info};
use tokio::net::UnixStream;

use crate::files::{paths, runtime_dir, sandbox};
use crate::{ContainerId, Containerizer, LaunchRequest, Notice, SessionError};

const SHUTTING_DOWN: &str = "The agent is shutting down";
/// How long a nested container's exit status outlives its sandbox. On a full disk the sandbox is collected at once, possibly
/// before the executor has asked for the status.
const TERMINATION_GRACE: Duration = Duration::from_secs(30);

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
        if !self.driver.await_cleanup(&name).await {
            return Err(Refusal::NotCleanedUp(name).to_string());
        }
        if self.driver.read(|table| table.core.get(&name).is_some_and(|container| !container.is_abandoned())) {
            return Ok(Launched::Already);
        }
        let kind = config.container_info.as_ref().map(ContainerInfo::r#type);
        if kind.is_some_and(|kind| kind != container_info::Type::Mesos) {
            return Ok(Launched::Unsupported);
        }
        let request = LaunchRequest {
            container: name,
            config: Arc::new(config),
            user: None,
            environment: BTreeMap::new(),
            forked_pid_path: None,
            task_volumes: Vec::new(),
        };
        // A nested container is refused because of its parent.
        if id.parent.is_none() {
            self.choose(&request)?;
        }
        libprocess::descriptors::check_room()?;
        self.retired.forget(id);
        match self.driver.launch(request, Owner::Caller, None) {
            Ok(launched) => launched.await.map_err(|_| SHUTTING_DOWN)?.map(|()| Launched::Started),
            Err(Refusal::Exists(_)) => Ok(Launched::Already),
            Err(refusal) => Err(refusal.to_string()),
        }
    }

    /// Comes back when a container has ended. `None` if it is unknown.
    pub async fn wait(&self, id: &ContainerId) -> Result<Option<ContainerTermination>, String> {
        let name = id.to_string();
        if let Some(ended) = self.driver.wait(&name) {
            return Ok(Some(ended.await.map_err(|_| SHUTTING_DOWN)?));
        }
        if let Some(session) = self.sessions.get(&name) {
            return Ok(Some(session.ended().await));
        }
        if id.parent.is_none() {
            return Ok(None);
        }
        let runtime = self.config().runtime_dir.clone();
        let container = id.clone();
        let stored = self.on_thread(move || runtime_dir::outcome(&runtime, &container)).await?;
        let stored = stored.map_err(|error| format!("Failed to get container termination state: {}", stout::strerror(&error)))?;
        // After the files, because they are removed only once the termination is in memory.
        let retired = self.retired.get(id).filter(|_| self.driver.container(&id.root().value).is_some());
        Ok(retired.or(stored))
    }

    /// Sends a signal to a container's first process; one that is being launched is ended. `false` if it is unknown.
    /// Once this returns, a restart of the agent does not undo the kill.
    pub async fn kill(&self, id: &ContainerId, signal: i32) -> Result<bool, String> {
        self.signal(id, signal, None).await
    }

    /// As [`Self::kill`] with SIGTERM, for a task in a group whose executor will send no SIGKILL. If the command exits, the task's
    /// other processes have `grace_period` left.
    pub async fn terminate(&self, id: &ContainerId, grace_period: Duration) -> Result<bool, String> {
        self.signal(id, libc::SIGTERM, Some(grace_period)).await
    }

    async fn signal(&self, id: &ContainerId, signal: i32, grace_period: Option<Duration>) -> Result<bool, String> {
        if let Some(session) = self.sessions.get(&id.to_string()) {
            if signal != libc::SIGKILL {
                return Err(SessionError::Unsupported("signals other than SIGKILL").to_string());
            }
            session.doom();
            return Ok(!session.has_ended());
        }
        match self.driver.kill(id.to_string(), signal, grace_period).await.map_err(|_| SHUTTING_DOWN)? {
            Reply::Done => Ok(true),
            Reply::UnknownContainer => Ok(false),
            Reply::Failed(error) => Err(error),
        }
    }

    /// Ends a container, if it is there.
    pub fn end(&self, id: &ContainerId) {
        self.driver.handle(Event::Destroy { id: id.to_string(), by: Owner::Caller });
        if let Some(session) = self.sessions.get(&id.to_string()) {
            session.doom();
        }
    }

    /// Removes what is left of a container that has ended: its sandbox, and how it ended.
    pub async fn remove(&self, id: &ContainerId) -> Result<(), String> {
        self.driver.await_cleanup(&id.to_string()).await;
        let (this, id) = (self.clone(), id.clone());
        self.on_thread(move || this.remove_files(&id)).await?
    }

    fn remove_files(&self, id: &ContainerId) -> Result<(), String> {
        let name = id.to_string();
        let session = self.sessions.get(&name);
        let hold = self.driver.hold(&name).filter(|_| session.as_ref().is_none_or(|session| session.has_ended()));
        let _hold = hold.ok_or("Nested container has not terminated yet")?;
        self.retired.forget(id);
        if session.is_some() {
            return Ok(());
        }
        if id.parent.is_none() {
            return sandbox::remove(&paths::standalone_sandbox(&self.config().work_dir, &name)).map_err(not_removed("sandbox"));
        }
        let sandbox = self.driver.read(|table| table.sandbox_of(id)).ok_or("Unknown root container")?;
        sandbox::remove_private(&paths::container(&self.config().runtime_dir, &name)).map_err(not_removed("runtime"))?;
        sandbox::remove(&sandbox).map_err(not_removed("sandbox"))?;
        self.driver.notify(Notice::SandboxTaken { directory: sandbox });
        Ok(())
    }

    /// Reports that the agent has recovered, so that executors can ask for exit statuses again.
    pub fn agent_recovered(&self) {
        self.serves_calls.send_replace(true);
    }

    /// Reports a directory that the garbage collector has removed. If it was a nested container's sandbox, that container's
    /// runtime directory follows.
    pub fn sandbox_collected(&self, directory: PathBuf) {
        let Some(id) = sandbox::nested_owner(&directory) else { return };
        let this = self.clone();
        tokio::spawn(async move {
            let _ = this.serves_calls.subscribe().wait_for(|serves| *serves).await;
            tokio::time::sleep(TERMINATION_GRACE).await;
            this.clone().on_thread(move || this.remove_runtime_directory(&id, &directory)).await
        });
    }

    /// Does nothing if the ID has been used again.
    fn remove_runtime_directory(&self, id: &str, sandbox: &Path) {
        let Some(_hold) = self.driver.hold(id) else { return };
        let runtime = paths::container(&self.config().runtime_dir, id);
        let ended = runtime.join(paths::TERMINATION).metadata().and_then(|file| file.modified());
        if ended.is_ok_and(|time| time.elapsed().is_ok_and(|age| age >= TERMINATION_GRACE))
            && sandbox::hold(sandbox).is_err()
            && let Err(error) = sandbox::remove_private(&runtime).map_err(not_removed("runtime"))
        {
            tracing::warn!("Cannot collect container {id}: {error}");
        }
    }

    /// Connects to a container's I/O switchboard.
    pub async fn attach(&self, id: &ContainerId) -> Result<UnixStream, String> {
        let name = id.to_string();
        if let Some(session) = self.sessions.get(&name) {
            return session.connect().await.map_err(|error| error.to_string());
        }
        let container = self.driver.container(&name);
        let container = container.ok_or_else(|| format!("Unknown container {name}"))?;
        if container.docker.is_some() {
            return Err("Unsupported".to_owned());
        }
        let switchboard = container.switchboard.as_ref().ok_or("I/O switchboard server was disabled for this container")?;
        switchboard.connect().await
    }
}

fn not_removed(what: &'static str) -> impl Fn(std::io::Error) -> String {
    move |error| format!("Failed to remove the {what} directory: {}", stout::strerror(&error))
}
