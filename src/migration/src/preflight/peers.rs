//! Who serves an address, and who leads.

use std::time::Duration;

use libprocess::http::{HeaderMap, Method, client::Connection};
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

/// The version of the master or agent at `host:port`; `None` if nobody answers as one would.
pub async fn version(address: &str) -> Option<String> {
    let ask = async {
        let connection = Connection::connect(address).await.ok()?;
        let mut answer = connection
            .request(Method::GET, "/version", HeaderMap::new(), "")
            .await
            .ok()?;
        let body = answer.read_all(1 << 20).await.ok()?;
        let shown = proto::json::from_str::<proto::mesos::VersionInfo>(&body).ok()?;
        Some(shown.version)
    };
    tokio::time::timeout(PATIENCE, ask).await.ok().flatten()
}

/// The JSON at `path`; `None` if it is not served without credentials.
pub async fn json<T: serde::de::DeserializeOwned>(address: &str, path: &str) -> Option<T> {
    let ask = async {
        let connection = Connection::connect(address).await.ok()?;
        let request = connection.request(Method::GET, path, HeaderMap::new(), "");
        let body = request.await.ok()?.read_all(1 << 30).await.ok()?;
        serde_json::from_str(&String::from_utf8_lossy(&body)).ok()
    };
    tokio::time::timeout(PATIENCE, ask).await.ok().flatten()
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
    let read = async {
        let group = zookeeper::Group::start(zookeeper::Url::parse(place).ok()?, PATIENCE);
        let mut changes = group.watch();
        // The group is empty until it has connected.
        loop {
            let members = changes.recv().await?.ok()?;
            if !members.is_empty() {
                return Some(zookeeper::candidates::read(&group, &members).await);
            }
        }
    };
    let found = tokio::time::timeout(PATIENCE, read)
        .await
        .ok()
        .flatten()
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
    let ask = async {
        let connection = Connection::connect(leader).await.ok()?;
        let mut headers = HeaderMap::new();
        headers.insert("content-type", "application/json".parse().ok()?);
        headers.insert("accept", "application/x-protobuf".parse().ok()?);
        let mut answer = connection
            .request(Method::POST, "/api/v1", headers, r#"{"type":"GET_AGENTS"}"#)
            .await
            .ok()?;
        let response: proto::mesos::master::Response =
            proto::decode(answer.read_all(1 << 30).await.ok()?).ok()?;
        Some(
            response
                .get_agents?
                .agents
                .into_iter()
                .map(|agent| (agent.agent_info.hostname, agent.version))
                .collect(),
        )
    };
    tokio::time::timeout(PATIENCE, ask).await.ok().flatten()
}

fn address_of(leader: &MasterInfo) -> String {
    let ip = leader
        .address
        .as_ref()
        .and_then(|address| address.ip.clone());
    let ip = ip.unwrap_or_else(|| std::net::Ipv4Addr::from(leader.ip.to_ne_bytes()).to_string());
    format!("{ip}:{}", leader.port)
}
