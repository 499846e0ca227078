//! Who serves an address, and who leads.

use std::time::Duration;

use client::{Access, Connector, Failure, Server};
use daemon::forks::Daemon;
use proto::mesos::MasterInfo;
use serde::Deserialize;
use zookeeper::MasterDetector;

use super::tls;
use crate::migrate::build::{self, Build};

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

/// No credentials, so any connection will do. [`tls`] checks the daemon's real settings.
fn access() -> Access {
    let connector = tls::settings().and_then(|config| {
        let mut lenient = tls::without_verification(&config).at_lowest_security_level();
        lenient.support_downgrade = true;
        Connector::new(&lenient).ok()
    });

    Access {
        timeout: Some(PATIENCE),
        tls: connector.map(Connector::without_warning),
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

/// What to call the daemon at `host:port`. Its version does not tell ours from Apache Mesos 1.11.0.
pub async fn build_name(daemon: Daemon, address: &str, version: &str) -> String {
    match build::identify(&server(daemon, address), None).await {
        Build::Ours { .. } => "Mesos in Rust".to_owned(),
        _ => format!("version {version}"),
    }
}

/// The line of the report that names the leader.
pub async fn describe_leader(leader: &Master) -> String {
    let build = build_name(Daemon::Master, &leader.address, &leader.version).await;
    format!("the leading master is {}, {build}", leader.address)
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

/// The leader's address by what `--master` or `--zk` say; an error says why it is not known.
async fn leader_address(place: &str) -> Result<String, String> {
    let mut detector = MasterDetector::create(place, PATIENCE)
        .await
        .map_err(|error| error.to_string())?;
    let found = tokio::time::timeout(PATIENCE, detector.detect(None)).await;
    let leader = found.map_err(|_| {
        let place = stout::secrets::address(place);
        format!(
            "no leading master was found at {place}: none is elected, or ZooKeeper does not answer"
        )
    })?;
    let leader = leader
        .map_err(|error| error.to_string())?
        .ok_or("no leading master is elected")?;
    Ok(address_of(&leader))
}

/// The leading master, if it answers.
pub async fn leader(place: &str) -> Result<Master, String> {
    let address = leader_address(place).await?;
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

/// The kind and address of each master at `place`, whether or not it answers.
pub async fn masters(place: &str) -> Vec<(&'static str, String)> {
    let (leader, candidates) = tokio::join!(leader_address(place), candidates(place));
    let others = candidates.into_iter().map(|master| master.address);

    let addresses = leader.into_iter().chain(others);
    addresses.map(|address| ("master", address)).collect()
}

/// The kind and PID of each agent and scheduler driver to which the leader connects. `None` if it
/// does not list them.
pub async fn members(leader: &str) -> Option<Vec<(&'static str, String)>> {
    #[derive(Deserialize)]
    struct Summary {
        slaves: Vec<Member>,
        frameworks: Vec<Member>,
    }

    #[derive(Deserialize)]
    struct Member {
        pid: Option<String>,
        active: bool,
    }

    let leader = server(Daemon::Master, leader);
    let summary: Summary = ask(leader.get("/master/state-summary")).await?;

    let mut members = Vec::new();
    for (kind, listed) in [("agent", summary.slaves), ("scheduler", summary.frameworks)] {
        // Another program may have the address of a disconnected one by now.
        let active = listed.into_iter().filter(|member| member.active);
        members.extend(active.filter_map(|member| Some((kind, member.pid?))));
    }
    Some(members)
}

fn address_of(leader: &MasterInfo) -> String {
    let ip = leader
        .address
        .as_ref()
        .and_then(|address| address.ip.clone());
    let ip = ip.unwrap_or_else(|| std::net::Ipv4Addr::from(leader.ip.to_ne_bytes()).to_string());
    format!("{ip}:{}", leader.port)
}
