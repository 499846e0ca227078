//! The masters that ZooKeeper lists, whether or not one leads.

use proto::mesos::MasterInfo;

use crate::{Access, CONNECT_TIMEOUT, Failure, Kind, Server};

pub async fn at(place: &str, access: &Access) -> Result<Vec<Server>, Failure> {
    let found = records(place, access).await?;
    let server =
        |info: &MasterInfo| Server::new(info.pid(), access.clone()).with_hostname(info.hostname());
    Ok(found.iter().map(server).collect())
}

/// What each master has stored about itself.
pub async fn records(place: &str, access: &Access) -> Result<Vec<MasterInfo>, Failure> {
    let url =
        zookeeper::Url::for_election(place).map_err(|error| Failure::new(error.to_string()))?;
    let limit = access.timeout.unwrap_or(CONNECT_TIMEOUT);
    let absent = format!(
        "ZooKeeper at {} does not answer within {limit:?}, or lists no master in {}",
        url.servers, url.path
    );
    let group = zookeeper::Group::start(url, limit);
    let find = async {
        let mut changes = group.watch();
        while let Some(members) = changes.recv().await {
            let members = members.map_err(|error| Failure::new(error.to_string()))?;
            let found = zookeeper::candidates::read(&group, &members).await;
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Err(Kind::Unreachable.because(&absent))
    };
    tokio::time::timeout(limit, find)
        .await
        .map_err(|_| Kind::Unreachable.because(&absent))?
}
