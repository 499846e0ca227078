//! A client of ZooKeeper: a session, the requests in it and what becomes of it. The package `zookeeper-client` speaks with the servers.
//!
//! * [`Client`] is the handle; the session is closed with the last one.
//! * [`session`] begins a session, tells its events and takes it up again where the package has given up.
//! * [`servers`] reads the list of servers and looks their names up; [`error`] says in ZooKeeper's words what went wrong.
//!
//! What was under way when a connection broke fails; what comes while there is none waits for the next.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use zookeeper_client::Acls;

pub mod error;
pub mod servers;
mod session;
#[cfg(test)]
mod tests;
mod worker;

pub use error::Error;
pub use servers::Server;
pub use worker::Watch;
pub use zookeeper_client::{Acl, CreateMode as Mode, Permission, SessionId, Stat};

use session::Origin;

/// What becomes of a session after it began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The connection broke; the session may live on.
    Disconnected,
    /// A server has confirmed the session again.
    Reconnected,
    /// The session is over.
    Expired,
    /// The credentials are refused now.
    Refused,
}

/// The events of a session in order; `Expired` and `Refused` come last.
pub type Events = mpsc::UnboundedReceiver<Event>;

/// Who carries requests to the servers.
#[derive(Debug)]
enum Link {
    Up(zookeeper_client::Client, Handle),
    /// Somebody is looked for.
    Down,
    Over(Error),
}

/// A session. Clones share it.
#[derive(Debug, Clone)]
pub struct Client {
    link: watch::Receiver<Link>,
    session: SessionId,
    timeout: Duration,
}

impl Client {
    /// Begins a session that is to live for `timeout` without a word from here. Names may take as long as they take; then a server must
    /// answer within `timeout`.
    pub async fn connect(
        servers: &[Server],
        credentials: Option<&str>,
        timeout: Duration,
    ) -> Result<(Client, Events), Error> {
        let origin = Origin {
            servers: servers.to_vec(),
            credentials: credentials.map(str::to_owned),
            timeout,
        };
        let connected = origin.connect(origin.addresses().await?, None).await?;
        let client = &connected.client;
        let (session, timeout) = (client.session_id(), client.session_timeout());
        let (events, listener) = mpsc::unbounded_channel();
        let (up, link) = watch::channel(Link::Down);
        tokio::spawn(origin.follow(connected, up, events));
        let client = Client {
            link,
            session,
            timeout,
        };
        Ok((client, listener))
    }

    /// The session's number.
    pub fn session(&self) -> SessionId {
        self.session
    }

    /// How long the session lives without a word from here, as the server decided.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Whether the session has ended.
    pub fn is_over(&self) -> bool {
        matches!(*self.link.borrow(), Link::Over(_))
    }

    async fn up(&self) -> Result<zookeeper_client::Client, Error> {
        Ok(self.up_with_runtime().await?.0)
    }

    async fn up_with_runtime(&self) -> Result<(zookeeper_client::Client, Handle), Error> {
        let mut link = self.link.clone();
        match link
            .wait_for(|link| !matches!(link, Link::Down))
            .await
            .as_deref()
        {
            Ok(Link::Up(client, runtime)) => Ok((client.clone(), runtime.clone())),
            Ok(Link::Over(error)) => Err(error.clone()),
            Ok(Link::Down) | Err(_) => Err(Error::ConnectionLoss),
        }
    }

    /// Makes a node; returns its path.
    pub async fn create(
        &self,
        path: &str,
        data: &[u8],
        acls: &[Acl],
        mode: Mode,
    ) -> Result<String, Error> {
        let options = mode.with_acls(Acls::from(acls));
        let (_, number) = self.up().await?.create(path, data, &options).await?;
        Ok(match mode {
            Mode::PersistentSequential | Mode::EphemeralSequential => format!("{path}{number}"),
            Mode::Persistent | Mode::Ephemeral | Mode::Container => path.to_owned(),
        })
    }

    /// Removes a node, if it has this version.
    pub async fn delete(&self, path: &str, version: Option<i32>) -> Result<(), Error> {
        Ok(self.up().await?.delete(path, version).await?)
    }

    /// Whether there is such a node.
    pub async fn exists(&self, path: &str) -> Result<bool, Error> {
        Ok(self.up().await?.check_stat(path).await?.is_some())
    }

    /// What a node keeps.
    pub async fn get(&self, path: &str) -> Result<(Vec<u8>, Stat), Error> {
        Ok(self.up().await?.get_data(path).await?)
    }

    /// Changes a node, if it has this version.
    pub async fn set(&self, path: &str, data: &[u8], version: i32) -> Result<(), Error> {
        self.up().await?.set_data(path, data, Some(version)).await?;
        Ok(())
    }

    /// The ACL of a node.
    pub async fn acls(&self, path: &str) -> Result<Vec<Acl>, Error> {
        Ok(self.up().await?.get_acl(path).await?.0)
    }

    /// Replaces the ACL of a node.
    pub async fn set_acls(&self, path: &str, acls: &[Acl]) -> Result<(), Error> {
        self.up().await?.set_acl(path, acls, None).await?;
        Ok(())
    }

    /// The names of the nodes below a node.
    pub async fn children(&self, path: &str) -> Result<Vec<String>, Error> {
        Ok(self.up().await?.list_children(path).await?)
    }

    /// The names of the nodes below a node, and word of the next change. The watch outlives connections, but not the session.
    pub async fn watch_children(&self, path: &str) -> Result<(Vec<String>, Watch), Error> {
        let (client, runtime) = self.up_with_runtime().await?;
        let (names, watcher) = client.list_and_watch_children(path).await?;
        Ok((names, Watch::new(watcher, &runtime)))
    }

    /// From now on this server knows what any other one has confirmed so far.
    pub async fn sync(&self, path: &str) -> Result<(), Error> {
        Ok(self.up().await?.sync(path).await?)
    }
}
