//! Debug sessions in Docker containers: `docker exec` behind an I/O switchboard. Apache Mesos has none.
//!
//! A session has the ID of a nested container, but no sandbox, isolator or checkpoint, so it is not in the table of
//! containers. It ends with its command, its client's connection, its container or the agent.

mod client;
mod processes;
mod user;

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use container_core::State;
use proto::mesos::environment::variable;
use proto::mesos::slave::{ContainerConfig, ContainerTermination};
use proto::mesos::{CommandInfo, ContainerInfo, container_info};
use tokio::net::UnixStream;
use tokio::sync::{Notify, watch};

pub(crate) use self::processes::end_leftovers;
pub use self::user::SessionUser;
use crate::container::Container;
use crate::docker::Settings;
use crate::driver::Driver;
use crate::host::process::Handle;
use crate::io::switchboard::Switchboard;
use crate::{ContainerId, Containerizer, Launched};

/// How many ended sessions can still be waited for.
const REMEMBERED: usize = 1024;

/// Why there is no session.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// The agent's flags do not allow any.
    #[error(
        "Sessions in Docker containers are disabled: start the agent with --agent_subsystems=container_exec"
    )]
    Disabled,
    /// It has not started yet, or is ending.
    #[error("The Docker container is not running")]
    NotRunning,
    /// The call asks for something that `docker exec` cannot do.
    #[error("A session in a Docker container does not support {0}")]
    Unsupported(&'static str),
    /// Docker failed or did not answer.
    #[error("Failed to find out the user of the Docker container: {0}")]
    Docker(String),
    /// The client or the switchboard did not start.
    #[error("Failed to start the session: {0}")]
    Start(String),
}

#[derive(Debug, Default)]
pub(crate) struct Session {
    switchboard: OnceLock<Switchboard>,
    doomed: Notify,
    ended: watch::Sender<Option<ContainerTermination>>,
}

impl Session {
    pub(crate) fn doom(&self) {
        self.doomed.notify_one();
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.borrow().is_some()
    }

    pub(crate) async fn ended(&self) -> ContainerTermination {
        let mut ended = self.ended.subscribe();
        let termination = ended.wait_for(Option::is_some).await;
        termination
            .ok()
            .and_then(|termination| termination.clone())
            .unwrap_or_default()
    }

    pub(crate) async fn connect(&self) -> Result<UnixStream, SessionError> {
        let switchboard = self.switchboard.get().ok_or(SessionError::NotRunning)?;
        switchboard.connect().await.map_err(SessionError::Start)
    }
}

#[derive(Debug, Default)]
struct Table {
    by_id: HashMap<String, Arc<Session>>,
    /// Oldest first.
    ended: VecDeque<String>,
}

/// The running sessions and the latest ended ones.
#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<Table>);

impl Sessions {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<Session>> {
        self.table().by_id.get(id).cloned()
    }

    /// `None` if a session with this ID is running.
    fn add(&self, id: &str) -> Option<Arc<Session>> {
        let mut table = self.table();
        if table
            .by_id
            .get(id)
            .is_some_and(|session| !session.has_ended())
        {
            return None;
        }
        table.ended.retain(|other| other != id);
        let session = Arc::<Session>::default();
        table.by_id.insert(id.to_owned(), Arc::clone(&session));
        Some(session)
    }

    fn finish(&self, id: &str, session: &Session, termination: ContainerTermination) {
        let mut table = self.table();
        session.ended.send_replace(Some(termination));
        table.ended.push_back(id.to_owned());
        if table.ended.len() > REMEMBERED
            && let Some(oldest) = table.ended.pop_front()
        {
            table.by_id.remove(&oldest);
        }
    }
}

/// A Docker container in which a session can start.
struct Parent {
    id: String,
    /// Docker's name of it.
    name: String,
    settings: Settings,
}

impl Containerizer {
    /// Whether the container directly around `id` is a Docker container.
    pub fn is_in_docker(&self, id: &ContainerId) -> bool {
        self.parent_of(id)
            .is_some_and(|parent| parent.docker.is_some())
    }

    fn parent_of(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.driver.container(&id.parent.as_ref()?.to_string())
    }

    fn docker_parent(&self, id: &ContainerId) -> Result<Parent, SessionError> {
        let settings = self
            .config()
            .docker
            .clone()
            .filter(|settings| settings.sessions);
        let settings = settings.ok_or(SessionError::Disabled)?;
        let container = self.parent_of(id).filter(|parent| {
            self.driver.read(|table| {
                table
                    .core
                    .get(&parent.id.to_string())
                    .is_some_and(|one| one.state() == State::Running)
            })
        });
        let container = container.ok_or(SessionError::NotRunning)?;
        let name = container
            .docker
            .as_ref()
            .ok_or(SessionError::NotRunning)?
            .name
            .clone();
        Ok(Parent {
            id: container.id.to_string(),
            name,
            settings,
        })
    }

    /// Whom the session `id` would run as: the user that its call names, or else the container's.
    pub async fn docker_session_user(
        &self,
        id: &ContainerId,
        named: Option<&str>,
    ) -> Result<SessionUser, SessionError> {
        let parent = self.docker_parent(id)?;
        user::find(&parent.settings, &parent.name, named).await
    }

    /// Starts a session. The caller has authorized `user`.
    pub async fn launch_docker_session(
        &self,
        id: &ContainerId,
        config: ContainerConfig,
        user: SessionUser,
    ) -> Result<Launched, SessionError> {
        let parent = self.docker_parent(id)?;
        if let Some(what) = unsupported(&config.command_info, config.container_info.as_ref()) {
            return Err(SessionError::Unsupported(what));
        }
        libprocess::descriptors::check_room().map_err(SessionError::Start)?;
        let id = id.to_string();
        let Some(session) = self.sessions.add(&id) else {
            return Ok(Launched::Already);
        };
        let launch = Launch {
            driver: Arc::clone(&self.driver),
            sessions: Arc::clone(&self.sessions),
            id,
            parent,
            config,
            user,
        };
        // On a task of its own, so that the session is watched even if the caller goes away.
        let started = tokio::spawn(launch.start(session)).await;
        started
            .map_err(|error| SessionError::Start(error.to_string()))?
            .map(|()| Launched::Started)
    }
}

fn unsupported(command: &CommandInfo, container: Option<&ContainerInfo>) -> Option<&'static str> {
    let is_only_a_terminal = |info: &ContainerInfo| {
        let plain = ContainerInfo {
            r#type: container_info::Type::Mesos as i32,
            tty_info: info.tty_info,
            ..ContainerInfo::default()
        };
        *info == plain
    };
    let mut variables = command.environment.iter().flat_map(|own| &own.variables);
    if command.value().is_empty() {
        Some("a command without 'value'")
    } else if !command.uris.is_empty() {
        Some("'uris'")
    } else if variables.any(|one| one.r#type() == variable::Type::Secret) {
        Some("secrets")
    } else if !container.is_none_or(is_only_a_terminal) {
        Some("a 'container' with more than the type MESOS and 'tty_info'")
    } else {
        None
    }
}

struct Launch {
    driver: Arc<Driver>,
    sessions: Arc<Sessions>,
    id: String,
    parent: Parent,
    config: ContainerConfig,
    user: SessionUser,
}

impl Launch {
    async fn start(self, session: Arc<Session>) -> Result<(), SessionError> {
        let launch = Arc::new(self);
        let (blocking, its_session) = (Arc::clone(&launch), Arc::clone(&session));
        let started =
            tokio::task::spawn_blocking(move || client::start(&blocking, &its_session)).await;
        let (client, result) =
            match started.unwrap_or_else(|error| Err(SessionError::Start(error.to_string()))) {
                Ok(client) => (Some(client), Ok(())),
                Err(error) => (None, Err(error)),
            };
        tokio::spawn(async move {
            let status = match client {
                Some(client) => launch.watch(&session, client).await,
                None => None,
            };
            if let Some(switchboard) = session.switchboard.get() {
                switchboard.end().await;
            }
            let termination = ContainerTermination {
                status,
                ..ContainerTermination::default()
            };
            launch.sessions.finish(&launch.id, &session, termination);
        });
        result
    }

    /// Returns the wait status of Docker's client, once the session's processes are gone.
    async fn watch(&self, session: &Session, client: Handle) -> Option<i32> {
        let switchboard = session.switchboard.get()?;
        let parent_ended = async { self.driver.wait(&self.parent.id)?.await.ok() };
        let interrupted = tokio::select! {
            biased;
            () = client.ended() => false,
            () = session.doomed.notified() => true,
            _ = parent_ended => true,
            _ = switchboard.failed() => true,
        };
        if interrupted {
            processes::kill_client(client.pid()).await;
            client.ended().await;
        }
        let status = client.reap();
        let was_killed = status.is_some_and(|status| libc::WIFSIGNALED(status));
        processes::end(&self.sessions, &self.id, was_killed).await;
        tracing::info!("The session {} has ended", self.id);
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_free_again_when_its_session_has_ended_and_only_ended_sessions_are_forgotten() {
        let sessions = Sessions::default();
        let end = |id: &str| {
            sessions.finish(
                id,
                &sessions.add(id).unwrap(),
                ContainerTermination::default(),
            )
        };
        end("reused");
        end("oldest");
        assert!(sessions.add("reused").is_some());
        assert!(sessions.add("reused").is_none());
        (0..REMEMBERED).for_each(|number| end(&number.to_string()));
        assert_eq!(
            ["reused", "oldest", "0"].map(|id| sessions.get(id).is_some()),
            [true, false, true]
        );
    }
}
