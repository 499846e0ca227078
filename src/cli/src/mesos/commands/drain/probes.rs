//! Finds agents that are down although the leader lists them as registered. Their tasks must not
//! count as healthy.

use std::time::Duration;

use client::{Observed, Server};
use outcomes::drain::{AgentIds, relied_on};
use tokio::task::JoinSet;

use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState};
use crate::mesos::{Failure, Kind};

const AGENT_TIMEOUT: Duration = Duration::from_secs(3);
const MOST_AT_ONCE: usize = 128;

pub fn server(cluster: &Cluster, agent: &Agent) -> Server {
    let mut server = cluster.agent(agent).with_password_on_demand();
    server.access.timeout.get_or_insert(AGENT_TIMEOUT);
    server
}

/// `next` are the agents that are about to be drained, if any.
pub async fn mark_silent_agents(
    cluster: &Cluster,
    observed: &mut Observed,
    next: &AgentIds,
) -> Result<(), Failure> {
    let state = &observed.state;
    let mut down = match cluster.master.silent_agents().await? {
        Some(agents) => agents.into_iter().map(|agent| agent.id).collect(),
        None => silent(cluster, state, &possibly_disconnected(observed)).await,
    };

    // An agent that has just frozen has not missed a ping yet.
    if !next.is_empty() {
        let relied_on = relied_on(&observed.observation(), next);
        // Silence means nothing on a workstation that cannot reach agents.
        if !relied_on.is_empty() && silent(cluster, state, next).await.len() < next.len() {
            down.extend(silent(cluster, state, &relied_on).await);
        }
    }
    for agent in &mut observed.state.agents {
        let is_in_service = matches!(agent.state, AgentState::Active | AgentState::Deactivated);
        if is_in_service && down.contains(&agent.id) {
            agent.state = AgentState::Disconnected;
        }
    }
    Ok(())
}

/// Apache's leader counts the deactivated agents that are disconnected, but does not name them.
fn possibly_disconnected(observed: &Observed) -> AgentIds {
    let metrics = observed.metrics.as_ref();
    let counted = metrics.and_then(|[_, after]| after.count("master/slaves_disconnected"));
    let in_state = |state: AgentState| {
        observed
            .state
            .agents
            .iter()
            .filter(move |agent| agent.state == state)
    };
    if counted.unwrap_or(0) <= in_state(AgentState::Disconnected).count() as u64 {
        return AgentIds::new();
    }
    in_state(AgentState::Deactivated)
        .map(|agent| agent.id.clone())
        .collect()
}

async fn silent(cluster: &Cluster, state: &Snapshot, ids: &AgentIds) -> AgentIds {
    let agents: Vec<_> = state
        .agents
        .iter()
        .filter(|agent| ids.contains(&agent.id) && !agent.pid.is_empty())
        .collect();
    let mut silent = ids.clone();
    for batch in agents.chunks(MOST_AT_ONCE) {
        let mut probes = JoinSet::new();
        for agent in batch {
            let id = agent.id.clone();
            let server = server(cluster, agent);
            probes.spawn(async move { (id, server.version().await) });
        }
        for (id, response) in probes.join_all().await {
            if !response.is_err_and(|failure| failure.kind == Kind::Unreachable) {
                silent.remove(&id);
            }
        }
    }
    silent
}
