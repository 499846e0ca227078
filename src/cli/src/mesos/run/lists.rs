//! Reads the master's lists of agents and frameworks.

use libprocess::http::StatusCode;
use service_core::lists::{Agent, Lists, UncheckedLists};

use crate::mesos::client::Server;
use crate::mesos::cluster::{Cluster, follow_leader};
use crate::mesos::model::AgentState;
use crate::mesos::{Failure, Kind};

/// Each refuses a GET with the status 405, but with 503 until the master has read its registry.
/// They have separate passwords, and a scheduler has that of the first.
const APIS: [&str; 2] = ["/api/v1/scheduler", "/api/v1"];

/// Only the frameworks with these names are certain to have their tasks.
///
/// Fails as [`Kind::Unreachable`] if the lists cannot be trusted yet.
pub async fn read_once(master: &Server, names: &[&str]) -> Result<Lists, Failure> {
    let mut agents = master.brief_agents().await?;
    let has_registry =
        agents.is_empty() && api_status(master).await? == StatusCode::METHOD_NOT_ALLOWED;
    if has_registry {
        // The recovery may have ended since the first list.
        agents = master.brief_agents().await?;
    }
    let frameworks = master.frameworks_with_tasks_of(names).await?;
    master.mark_disconnected(&mut agents).await?;

    let agents = agents.into_iter().map(|agent| Agent {
        is_recovering: agent.state == AgentState::Recovering,
        is_away: agent.is_away(),
        is_active: agent.state == AgentState::Active,
        is_drained: agent.drain_info.is_some(),
        attributes: agent.attributes,
        id: agent.id,
        hostname: agent.hostname,
        pid: agent.pid,
    });
    let reading = UncheckedLists {
        has_registry,
        agents: agents.collect(),
        frameworks,
    };
    reading.trusted().ok_or_else(|| {
        Kind::Unreachable.because(format!(
            "{master} lists no agent, and has not finished its recovery or does not show that"
        ))
    })
}

/// Waits until a leader responds with lists that can be trusted.
pub async fn read(cluster: &mut Cluster, names: &[&str]) -> Result<Lists, Failure> {
    loop {
        match read_once(&cluster.master, names).await {
            Ok(lists) => return Ok(lists),
            Err(failure) => cluster.recover(failure).await?,
        }
    }
}

/// Whether the master answers, and accepts the password of a scheduler.
pub async fn serves_schedulers(master: &Server) -> Result<bool, Failure> {
    follow_leader(master).await?;
    let response = master.probe(APIS[0], master.headers()?).await?;
    Ok(response.status != StatusCode::UNAUTHORIZED)
}

/// That of the first API that lets the request in.
async fn api_status(master: &Server) -> Result<StatusCode, Failure> {
    let mut status = StatusCode::FORBIDDEN;
    for path in APIS {
        if matches!(status.as_u16(), 401 | 403 | 404) {
            status = master.probe(path, master.headers()?).await?.status;
        }
    }
    Ok(status)
}
