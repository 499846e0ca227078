//! What an agent says about itself. It remembers ended tasks across a master failover, and learns of losses first.

use std::collections::HashSet;

use client::model::Task;
use client::{Failure, Kind, Server};

use crate::migrate::snapshot::model::Holdings;
use crate::migrate::snapshot::observe::now_ms;
use crate::migrate::snapshot::sighting::{self, Sighting, Sightings};

#[derive(Debug, Clone, Default)]
pub struct Witness {
    /// Since the snapshot.
    pub restarted: bool,
    pub registered: bool,
    pub is_terminating_executors: bool,
    /// Read only if the agent has restarted or is in doubt.
    pub state: Option<AgentView>,
}

#[derive(Debug, Clone, Default)]
pub struct AgentView {
    pub id: String,
    pub tasks: Sightings,
    /// The ended tasks, with their causes.
    pub ended: Vec<Task>,
    /// Those that have no executor left on this agent.
    pub completed_frameworks: HashSet<String>,
    pub holdings: Holdings,
}

/// `since_ms` is the time of the snapshot. The agent's uptime is compared with it, so the agent's clock does not matter.
pub async fn ask(agent: Server, since_ms: u64, is_doubted: bool) -> Result<Witness, Failure> {
    let metrics = agent.metrics().await?;
    let uptime = metrics.value("slave/uptime_secs");
    let uptime = uptime.ok_or_else(|| agent.malformed("its metrics have no uptime"))?;
    let restarted = uptime * 1000.0 <= now_ms().saturating_sub(since_ms) as f64;
    Ok(Witness {
        restarted,
        registered: metrics.count("slave/registered") == Some(1),
        is_terminating_executors: metrics.count("slave/executors_terminating").unwrap_or(0) > 0,
        state: if restarted || is_doubted {
            Some(view(&agent).await?)
        } else {
            None
        },
    })
}

async fn view(agent: &Server) -> Result<AgentView, Failure> {
    let state = agent.agent_report().await?;
    let holdings = Holdings::of(state.reserved_resources_full.values().flatten());
    let completed_frameworks = state
        .completed_frameworks
        .iter()
        .map(|framework| framework.id.clone())
        .collect();
    // Only the v1 API has reasons, and it may need credentials that `/state` does not.
    let explained = match agent.explained_tasks().await {
        Err(failure) if failure.kind == Kind::Denied => Vec::new(),
        answered => answered?,
    };
    let id = state.id.clone();
    let listed = state.into_tasks().map(|task| Sighting::from(&task));
    Ok(AgentView {
        id,
        tasks: sighting::index(listed.chain(explained.iter().map(Sighting::from))),
        ended: explained
            .into_iter()
            .filter(|task| task.state.has_ended())
            .collect(),
        completed_frameworks,
        holdings: holdings.map_err(|error| agent.malformed(error))?,
    })
}
