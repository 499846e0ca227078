//! The requests of one session in ZooKeeper: its node among the members, and the records.

use std::time::Duration;

use service_core::group::lease::{Position, position};
use service_core::runner::host::{self, Node, Setback};
use tokio::time::timeout;
use zookeeper::client::{Error, Mode};
use zookeeper::session::{self, Refusal, Session};
use zookeeper::{SESSION_TIMEOUT, Url};

use super::place;
use crate::mesos::run::host::Clock;

const ANY_VERSION: i32 = -1;

pub struct Candidacy {
    clock: Clock,
    /// At the URL of the election.
    group: Session,
    members: Session,
    /// The parent of the records.
    services: Session,
    /// That of this process's node among the members.
    name: String,
}

impl Candidacy {
    pub async fn join(url: &Url, clock: Clock) -> Result<Self, Setback> {
        let connected = session::connect(url, SESSION_TIMEOUT).await;
        let (client, _) = connected.map_err(setback)?;
        let session = |url| Session {
            client: client.clone(),
            url,
        };
        let [members, services] = place::FOLDERS.map(|name| session(url.below(name)));
        within(client.timeout(), services.create_path()).await?;
        let name = within(client.timeout(), create_node(&members)).await?;
        Ok(Self {
            clock,
            group: session(url.clone()),
            members,
            services,
            name,
        })
    }

    fn path(&self) -> String {
        format!("{}/{}", self.members.url.node(), self.name)
    }
}

impl host::Clock for Candidacy {
    fn now(&self) -> Duration {
        self.clock.now()
    }

    async fn sleep(&self, time: Duration) {
        self.clock.sleep(time).await;
    }
}

impl host::Candidacy for Candidacy {
    fn session_timeout(&self) -> Duration {
        self.group.client.timeout()
    }

    async fn position(&self) -> Result<Position, Setback> {
        let (client, parent) = (&self.members.client, self.members.url.node());
        let listing = async {
            client.sync(parent).await?;
            client.children(parent).await
        };

        match listing.await {
            Ok(members) => Ok(position(&members, &self.name)),
            Err(Error::NoNode | Error::SessionExpired) => Ok(Position::Missing),
            Err(error) => Err(setback(refusal(parent, &error))),
        }
    }

    async fn write_own_node(&self, content: &[u8]) -> bool {
        let (client, path) = (&self.members.client, self.path());
        client.set(&path, content, ANY_VERSION).await.is_ok()
    }

    async fn delete_own_node(&self) {
        let _ = self.members.client.delete(&self.path(), None).await;
    }

    async fn other_members(&self) -> Result<Vec<Node>, Setback> {
        let others = read_children(&self.members, Some(&self.name));
        others.await.map_err(setback)
    }

    async fn close_nodes(&self) {
        place::close_nodes(&self.group, &self.path()).await;
    }

    async fn read_records(&self) -> Result<Vec<Node>, Setback> {
        read_children(&self.services, None).await.map_err(setback)
    }

    async fn write_record(&self, service: &str, content: &[u8]) -> Result<(), Setback> {
        write(&self.services, service, content)
            .await
            .map_err(setback)
    }

    async fn delete_record(&self, service: &str) -> Result<(), Setback> {
        let path = self.services.url.below(service).path;
        match self.services.client.delete(&path, None).await {
            Ok(()) | Err(Error::NoNode) => Ok(()),
            Err(error) => Err(setback(refusal(&path, &error))),
        }
    }
}

/// Returns its name.
async fn create_node(members: &Session) -> Result<String, Refusal> {
    members.create_path().await?;

    // The numbers start again if the parent is deleted, so they alone identify no member.
    let parent = members.url.node();
    let prefix = format!("{parent}/{}-", uuid::Uuid::new_v4().simple());
    let mode = Mode::EphemeralSequential;
    let created = members.client.create(&prefix, b"", members.acls(), mode);
    let path = created.await.map_err(|error| refusal(parent, &error))?;
    Ok(path[parent.len() + 1..].to_owned())
}

async fn read_children(parent: &Session, except: Option<&str>) -> Result<Vec<Node>, Refusal> {
    let mut nodes = Vec::new();
    for name in parent.children().await? {
        if except != Some(&name)
            && let Some((content, _)) = parent.get(&name).await?
        {
            nodes.push((name, content));
        }
    }
    Ok(nodes)
}

async fn write(services: &Session, name: &str, data: &[u8]) -> Result<(), Refusal> {
    let path = services.url.below(name).path;
    loop {
        match services.client.set(&path, data, ANY_VERSION).await {
            Err(Error::NoNode) => services.create_path().await?,
            result => return result.map_err(|error| refusal(&path, &error)),
        }
        if services.create(name, data).await? {
            return Ok(());
        }
    }
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Setback> {
    let late = |_| Setback::Passing("no response".to_owned());
    timeout(limit, request)
        .await
        .map_err(late)?
        .map_err(setback)
}

fn setback(refusal: Refusal) -> Setback {
    match refusal {
        Refusal::Passing(cause) => Setback::Passing(cause),
        Refusal::Final(cause) => Setback::Final(cause),
    }
}

/// A node that is missing may have been deleted just now, and the next attempt creates it.
fn refusal(path: &str, error: &Error) -> Refusal {
    if error.passes() || *error == Error::NoNode {
        Refusal::Passing(error.to_string())
    } else if *error == Error::NoAuth {
        Refusal::Final(format!(
            "ZooKeeper refuses '{path}': {error}. The node belongs to another login. \
             If you cannot use that one, give all processes of the group a new path"
        ))
    } else {
        Refusal::Final(format!("ZooKeeper refuses '{path}': {error}"))
    }
}
