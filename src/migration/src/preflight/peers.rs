//! Who serves an address, and who leads.

use std::time::Duration;

use client::{Access, Failure, Server};
use daemon::forks::Daemon;
use proto::mesos::MasterInfo;
use zookeeper::MasterDetector;

/// How long others may take to answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// A master, as others see it.
pub struct Master {
    pub address: String,
    pub version: String,
}

impl std::fmt::Display for Master {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}, version {}", self.address, self.version)
    }
}

/// No credentials, and TLS as the daemon's environment says.
fn access() -> Access {
    Access {
        timeout: Some(PATIENCE),
        ..Access::default()
    }
}

/// The daemon at `host:port`.
pub fn server(daemon: Daemon, address: &str) -> Server {
    match daemon {
        Daemon::Master => Server::new(address, access()),
        Daemon::Agent => Server::new(&format!("slave(1)@{address}"), access()),
    }
}

/// `None` if the read fails or takes too long.
pub async fn ask<T>(read: impl Future<Output = Result<T, Failure>>) -> Option<T> {
    tokio::time::timeout(PATIENCE, read).await.ok()?.ok()
}

/// The version of the master or agent at `host:port`; `None` if nobody answers as one would.
pub async fn version(address: &str) -> Option<String> {
    Some(ask(Server::new(address, access()).version()).await?.version)
}

/// Whether anything accepts connections at `host:port`.
pub async fn listens(address: &str) -> bool {
    let connect = tokio::net::TcpStream::connect(address);
    matches!(tokio::time::timeout(PATIENCE, connect).await, Ok(Ok(_)))
}

/// Whether `--master` can be parsed, and its host name resolved. An agent does not start otherwise.
pub async fn check_place(place: &str) -> Result<(), zookeeper::DetectorError> {
    MasterDetector::create(place, PATIENCE).await.map(drop)
}

/// The leading master by what `--master` or `--zk` say; an error says why it is not known.
pub async fn leader(place: &str) -> Result<Master, String> {
    let mut detector = MasterDetector::create(place, PATIENCE)
        .await
        .map_err(|error| error.to_string())?;
    let found = tokio::time::timeout(PATIENCE, detector.detect(None)).await;
    let leader = found.map_err(|_| {
        format!(
            "no leading master was found at {place}: none is elected, or ZooKeeper does not answer"
        )
    })?;
    let leader = leader
        .map_err(|error| error.to_string())?
        .ok_or("no leading master is elected")?;
    let address = address_of(&leader);
    match version(&address).await {
        Some(version) => Ok(Master { address, version }),
        None => Err(format!("the leading master, {address}, does not answer")),
    }
}

/// All masters that are registered in ZooKeeper; none if `place` is no ZooKeeper that answers.
pub async fn candidates(place: &str) -> Vec<Master> {
    let found = client::candidates::records(place, &access())
        .await
        .unwrap_or_default();
    found
        .iter()
        .map(|info| Master {
            address: address_of(info),
            version: info.version().to_owned(),
        })
        .collect()
}

/// The host name and version of each agent of the leading master; `None` if it does not list them.
pub async fn agents(leader: &str) -> Option<Vec<(String, String)>> {
    let leader = server(Daemon::Master, leader);
    // Either API may require credentials while the other does not.
    let agents = match ask(leader.admitted_agents(None)).await {
        Some(agents) => agents,
        None => ask(leader.cluster_state()).await?.agents,
    };
    Some(
        agents
            .into_iter()
            .map(|agent| (agent.hostname, agent.version))
            .collect(),
    )
}

fn address_of(leader: &MasterInfo) -> String {
    let ip = leader
        .address
        .as_ref()
        .and_then(|address| address.ip.clone());
    let ip = ip.unwrap_or_else(|| std::net::Ipv4Addr::from(leader.ip.to_ne_bytes()).to_string());
    format!("{ip}:{}", leader.port)
}
