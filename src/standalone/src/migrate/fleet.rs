//! The masters and agents of a cluster.

use cli::mesos::Failure;
use cli::mesos::client::Server;
use cli::mesos::cluster::{Cluster, follow_leader};
use cli::mesos::options::Options;

/// The cluster that the options name. Its `master` is the leader.
pub async fn connect(options: &Options) -> Result<Cluster, Failure> {
    let cluster = Cluster::find(options).await?;
    follow_leader(&cluster.master).await?;
    Ok(cluster)
}

/// The leader and the registered agents, with their names.
pub async fn daemons(cluster: &Cluster) -> Result<Vec<(String, Server)>, Failure> {
    let agents = cluster.agents().await?;
    let agents = agents
        .iter()
        .map(|agent| (agent.hostname.clone(), cluster.agent(agent)));
    Ok([(cluster.master.address(), cluster.master.clone())]
        .into_iter()
        .chain(agents)
        .collect())
}
