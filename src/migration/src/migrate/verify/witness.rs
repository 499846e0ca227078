//! What an agent says about itself. It remembers ended tasks across a master failover, and learns of losses first.

use std::collections::{BTreeMap, HashSet};

use cli::mesos::client::Server;
use cli::mesos::{Failure, Kind};
use serde::Deserialize;
use serde_json::Value;

use crate::migrate::snapshot::model::Holdings;
use crate::migrate::snapshot::observe::{METRICS, call, now_ms};
use crate::migrate::snapshot::responses::{Metrics, count};
use crate::migrate::snapshot::sighting::{self, Sighting, Sightings};
use crate::migrate::survey;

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
    /// Those that have no executor left on this agent.
    pub completed_frameworks: HashSet<String>,
    pub holdings: Holdings,
}

#[derive(Deserialize)]
struct State {
    id: String,
    #[serde(default)]
    frameworks: Vec<Framework>,
    #[serde(default)]
    completed_frameworks: Vec<Framework>,
    #[serde(default)]
    reserved_resources_full: BTreeMap<String, Vec<Value>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Framework {
    id: String,
    executors: Vec<Executor>,
    completed_executors: Vec<Executor>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Executor {
    tasks: Vec<Sighting>,
    completed_tasks: Vec<Sighting>,
}

#[derive(Deserialize)]
struct Tasks {
    /// Lists by the tasks' phase.
    get_tasks: BTreeMap<String, Vec<Sighting>>,
}

/// `since_ms` is the time of the snapshot. The agent's uptime is compared with it, so the agent's clock does not matter.
pub async fn ask(agent: Server, since_ms: u64, is_doubted: bool) -> Result<Witness, Failure> {
    let metrics: Metrics = survey::get(&agent, METRICS).await?;
    let uptime = metrics.get("slave/uptime_secs").and_then(Value::as_f64);
    let uptime = uptime.ok_or_else(|| agent.malformed("its metrics have no uptime"))?;
    let restarted = uptime * 1000.0 <= now_ms().saturating_sub(since_ms) as f64;
    Ok(Witness {
        restarted,
        registered: count(&metrics, "slave/registered") == Some(1),
        is_terminating_executors: count(&metrics, "slave/executors_terminating").unwrap_or(0) > 0,
        state: if restarted || is_doubted {
            Some(view(&agent).await?)
        } else {
            None
        },
    })
}

async fn view(agent: &Server) -> Result<AgentView, Failure> {
    let state: State = survey::get(agent, &format!("/{}/state", agent.process)).await?;
    let holdings = Holdings::of(state.reserved_resources_full.values().flatten());
    let completed_frameworks = state
        .completed_frameworks
        .iter()
        .map(|framework| framework.id.clone())
        .collect();
    let listed = (state
        .frameworks
        .into_iter()
        .chain(state.completed_frameworks))
    .flat_map(|framework| {
        framework
            .executors
            .into_iter()
            .chain(framework.completed_executors)
    })
    .flat_map(|executor| executor.tasks.into_iter().chain(executor.completed_tasks));
    Ok(AgentView {
        id: state.id,
        tasks: sighting::index(listed.chain(explained_tasks(agent).await?)),
        completed_frameworks,
        holdings: holdings.map_err(|error| agent.malformed(error))?,
    })
}

/// Only the v1 API has reasons, and it may need credentials that `/state` does not. As in [`survey::get`], the password is
/// sent only on demand.
async fn explained_tasks(agent: &Server) -> Result<Vec<Sighting>, Failure> {
    let mut anonymous = agent.clone();
    anonymous.access.credential = None;
    for server in [&anonymous, agent] {
        match call::<Tasks>(server, "GET_TASKS").await {
            Err(failure) if failure.kind == Kind::Denied => {}
            answered => return Ok(answered?.get_tasks.into_values().flatten().collect()),
        }
    }
    Ok(Vec::new())
}
