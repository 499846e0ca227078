//! Begins a session, and is the task behind a [`Client`](super::Client) that follows it.
//!
//! The package counts a session as over when no connection was whole for 7/5 of the session's timeout. That is for the servers to say:
//! the task shows them the session again, at addresses that are looked up anew, until they have confirmed it or know it no more. It is
//! for the user to give up.
//!
//! While there is no connection, names are looked up repeatedly. A new address replaces the package's client at once.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;
use zookeeper_client::{Client, Error as Failure, SessionInfo, SessionState};

use super::servers::{Address, Server, look_up};
use super::worker::Worker;
use super::{Error, Event, Link};

/// The pause before the servers are asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// The pause between look-ups while there is no connection.
const LOOK_UP_PAUSE: Duration = Duration::from_millis(500);

/// A client of the package, and the addresses that it knows.
pub struct Connected {
    pub client: Client,
    addresses: Vec<Address>,
    runtime: Handle,
    /// Only where addresses can change.
    worker: Option<Worker>,
}

/// What a session is begun with.
pub struct Origin {
    pub servers: Vec<Server>,
    pub credentials: Option<String>,
    pub timeout: Duration,
}

impl Origin {
    /// The servers' current addresses; at least one.
    pub async fn addresses(&self) -> Result<Vec<Address>, Error> {
        let (addresses, failures) = look_up(&self.servers).await;
        if addresses.is_empty() {
            let causes = failures.join("; ");
            let reason = format!("no address of a server is known: {causes}");
            return Err(Error::Unreachable(reason));
        }
        for failure in failures {
            tracing::warn!("Cannot look up a ZooKeeper server: {failure}");
        }
        Ok(addresses)
    }

    /// The servers' addresses, as soon as one of them is not among `known`.
    async fn moved(&self, known: &[Address]) -> Vec<Address> {
        loop {
            let (addresses, _) = look_up(&self.servers).await;
            if let Some(new) = addresses
                .iter()
                .find(|new| known.iter().all(|old| old.socket != new.socket))
            {
                tracing::info!("A ZooKeeper server has a new address: {new}");
                return addresses;
            }
            sleep(LOOK_UP_PAUSE).await;
        }
    }

    /// Begins a session, or takes up a known one.
    pub async fn connect(
        &self,
        addresses: Vec<Address>,
        known: Option<SessionInfo>,
    ) -> Result<Connected, Error> {
        let worker = if self.servers.iter().any(Server::is_named) {
            let failed = |error| Error::Unreachable(format!("cannot start a client: {error}"));
            Some(Worker::start().await.map_err(failed)?)
        } else {
            None
        };
        let runtime = worker
            .as_ref()
            .map_or_else(Handle::current, |worker| worker.handle.clone());
        let mut connector = Client::connector()
            // Servers before 3.5 know only the oldest of the requests that make a node; every server knows that one.
            .with_server_version(3, 4, 0)
            // A connection may be silent for two fifths of that: when a host falls silent, a second try is in time even if it meets the same.
            .with_session_timeout(self.timeout);
        if let Some(credentials) = &self.credentials {
            connector = connector.with_auth("digest", credentials.as_bytes());
        }
        if let Some(session) = known {
            connector = connector.with_session(session);
        }
        let sockets: Vec<String> = addresses.iter().map(|a| a.socket.to_string()).collect();
        let mut task = JoinSet::new();
        task.spawn_on(
            async move { connector.connect(&sockets.join(",")).await },
            &runtime,
        );
        let connected = task
            .join_next()
            .await
            .and_then(Result::ok)
            .unwrap_or(Err(Failure::ConnectionLoss));
        let client = connected.map_err(|failure| match failure {
            Failure::SessionExpired => Error::SessionExpired,
            Failure::AuthFailed if self.credentials.is_none() => Error::AuthRequired,
            Failure::AuthFailed => Error::AuthFailed,
            _ => {
                let names: Vec<String> = addresses.iter().map(Address::to_string).collect();
                Error::Unreachable(format!("no server answers: {}", names.join(", ")))
            }
        })?;
        Ok(Connected {
            client,
            addresses,
            runtime,
            worker,
        })
    }

    /// Tells the events of a session until it is over or nobody has a handle any more: then it is closed with the last client.
    pub async fn follow(
        self,
        mut current: Connected,
        link: watch::Sender<Link>,
        events: mpsc::UnboundedSender<Event>,
    ) {
        let mut connected = true;
        let mut tell = |event| {
            if connected != (event == Event::Reconnected) {
                connected = !connected;
                let _ = events.send(event);
            }
        };
        let error = loop {
            let Connected {
                client,
                addresses,
                runtime,
                worker,
            } = current;
            let mut moved = None;
            let (session, mut states) = (client.session().clone(), client.state_watcher());
            link.send_replace(Link::Up(client, runtime));
            let mut state = states.peek_state();
            while !state.is_terminated() {
                tell(match state {
                    SessionState::Disconnected => Event::Disconnected,
                    _ => Event::Reconnected,
                });
                state = tokio::select! {
                    state = states.changed() => state,
                    new = self.moved(&addresses), if state == SessionState::Disconnected => {
                        moved = Some(new);
                        break;
                    }
                    () = link.closed() => {
                        // The worker has to run until the client has closed the session.
                        drop((link, events));
                        while !states.changed().await.is_terminated() {}
                        return;
                    }
                };
            }
            if state == SessionState::AuthFailed {
                break Error::AuthFailed;
            }
            tell(Event::Disconnected);
            link.send_replace(Link::Down);
            drop(worker);
            let taken_up = tokio::select! {
                taken_up = self.take_up(session, moved) => taken_up,
                () = link.closed() => return,
            };
            match taken_up {
                Ok(again) => current = again,
                Err(error) => break error,
            }
        };
        let expired = error == Error::SessionExpired;
        link.send_replace(Link::Over(error));
        let _ = events.send(if expired {
            Event::Expired
        } else {
            Event::Refused
        });
    }

    /// Goes on until a server has decided.
    async fn take_up(
        &self,
        session: SessionInfo,
        mut moved: Option<Vec<Address>>,
    ) -> Result<Connected, Error> {
        // A name server that rotates its answers interrupts an attempt only once for each address.
        let mut tried = Vec::new();
        loop {
            let addresses = match moved.take() {
                Some(addresses) => Ok(addresses),
                None => self.addresses().await,
            };
            for address in addresses.iter().flatten() {
                if !tried.contains(address) {
                    tried.push(address.clone());
                }
            }
            tokio::select! {
                connected = async { self.connect(addresses?, Some(session.clone())).await } => match connected {
                    Err(Error::Unreachable(reason)) => tracing::warn!("ZooKeeper: {reason}"),
                    decided => return decided,
                },
                new = self.moved(&tried) => moved = Some(new),
            }
            sleep(PAUSE).await;
        }
    }
}
