//! The masters that ZooKeeper lists, whether or not one leads.

use super::client::{Access, CONNECT_TIMEOUT, Server};
use super::{Failure, Kind};

pub async fn at(place: &str, access: &Access) -> Result<Vec<Server>, Failure> {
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
                return Ok(found
                    .iter()
                    .map(|info| {
                        Server::new(info.pid(), access.clone()).with_hostname(info.hostname())
                    })
                    .collect());
            }
        }
        Err(Kind::Unreachable.because(&absent))
    };
    tokio::time::timeout(limit, find)
        .await
        .map_err(|_| Kind::Unreachable.because(&absent))?
}
