//! Reads the master's lists of agents and frameworks.

use libprocess::http::StatusCode;
use service_core::lists::{Agent, Lists, Reading};

use crate::mesos::client::Server;
use crate::mesos::cluster::Cluster;
use crate::mesos::model::AgentState;
use crate::mesos::{Failure, Kind};

/// Each refuses a GET with the status 405, but with 503 until the master has read its registry.
/// They have separate passwords, and a scheduler has that of the first.
const APIS: [&str; 2] = ["/master/api/v1/scheduler", "/master/api/v1"];

/// Fails as [`Kind::Unreachable`] if the lists cannot be trusted yet.
pub async fn read_once(master: &Server) -> Result<Lists, Failure> {
    let has_registry = has_registry(master).await?;
    let mut agents = master.admitted_agents(None).await?;
    let frameworks = master.get("/master/frameworks").await?;
    master.mark_disconnected(&mut agents).await?;

    let agents = agents.into_iter().map(|agent| Agent {
        is_recovering: agent.state == AgentState::Recovering,
        is_away: agent.is_away(),
        id: agent.id,
        hostname: agent.hostname,
        pid: agent.pid,
    });
    let reading = Reading {
        has_registry,
        agents: agents.collect(),
        frameworks,
    };
    reading.trusted().ok_or_else(|| {
        Kind::Unreachable.because(format!(
            "{master} has not finished its recovery, so it does not know the cluster yet"
        ))
    })
}

/// Waits until a leader responds with lists that can be trusted.
pub async fn read(cluster: &mut Cluster) -> Result<Lists, Failure> {
    loop {
        match read_once(&cluster.master).await {
            Ok(lists) => return Ok(lists),
            Err(failure) => cluster.recover(failure).await?,
        }
    }
}

async fn has_registry(master: &Server) -> Result<bool, Failure> {
    for path in APIS {
        match master.probe(path, master.headers()?).await?.status {
            StatusCode::METHOD_NOT_ALLOWED => break,
            // A proxy in front of a master that is down has the other two.
            status if matches!(status.as_u16(), 502..=504) => return Ok(false),
            // Somebody whom both APIs refuse can only look, and starts no service.
            _ => {}
        }
    }
    Ok(true)
}
