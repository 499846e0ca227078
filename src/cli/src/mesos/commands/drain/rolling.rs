//! `agent drain --wait-healthy`: drains a group of agents, waits until their services are healthy elsewhere, and repeats.
//!
//! It keeps no state. A second run begins with the agents that are already draining or drained.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::batch::{DRAINING, Results, wait_until_fewer};
use super::health::Health;
use super::warnings::ids;
use super::{Drain, state_of};
use crate::mesos::client::Write;
use crate::mesos::cluster::Cluster;
use crate::mesos::model::{Agent, AgentState};
use crate::mesos::output::{counted, escaped, note};
use crate::mesos::{Failure, Kind};

pub fn has_begun(agent: &Agent) -> bool {
    matches!(agent.state, AgentState::Draining | AgentState::Drained)
}

/// The agents that an earlier command began with, which must come first, and the others.
pub fn split<'a>(agents: &'a [&'a Agent]) -> (&'a [&'a Agent], &'a [&'a Agent]) {
    agents.split_at(agents.partition_point(|agent| has_begun(agent)))
}

pub async fn drain(
    cluster: &mut Cluster,
    command: &Drain,
    health: &mut Health,
    agents: &[&Agent],
    results: &mut Results<'_>,
) -> Result<(), Failure> {
    let limit = command.wait.wait.flatten().unwrap_or(health.limit);
    let (begun, rest) = split(agents);
    drain_group(cluster, command, limit, begun, 0, results).await?;
    health.resume(cluster).await?;
    if !rest.is_empty() {
        health.await_updates(cluster).await?;
        deactivate(cluster, rest, limit).await?;
    }
    let mut first = begun.len();
    for group in rest.chunks(command.max_parallel.get()) {
        health.prepare(cluster, &ids(group)).await?;
        drain_group(cluster, command, limit, group, first, results).await?;
        health.restored(cluster).await?;
        first += group.len();
    }
    report_success(health, agents.len());
    Ok(())
}

fn report_success(health: &Health, agents: usize) {
    let stranded = Vec::from_iter(health.stranded_services());
    for service in &stranded {
        note(&escaped(&format!("Note: {service}")));
    }

    let other = if stranded.is_empty() { "" } else { "other " };
    note(&format!(
        "Drained {}; no {other}replacement is outstanding",
        counted(agents, "agent")
    ));
}

/// Otherwise new jobs would keep arriving, and replacements could gather on an agent that is drained later, and all stop at once.
async fn deactivate(
    cluster: &mut Cluster,
    agents: &[&Agent],
    limit: Duration,
) -> Result<(), Failure> {
    note(&format!(
        "Deactivating {}, so that no replica moves there. 'mesos agent undrain' undoes this",
        counted(agents.len(), "agent")
    ));
    for agent in agents.iter().filter(|agent| !agent.deactivated) {
        within(limit, deactivate_one(cluster, agent)).await?;
    }
    Ok(())
}

/// Outlasts a change of leader, because a second deactivation changes nothing.
pub async fn deactivate_one(cluster: &mut Cluster, agent: &Agent) -> Result<(), Failure> {
    while let Err(failure) = (cluster.master.write(Write::DeactivateAgent(&agent.id))).await {
        cluster.recover(failure).await?;
    }
    Ok(())
}

pub async fn within(
    limit: Duration,
    request: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let silent = |_| Kind::Unreachable.because(format!("No leader has answered within {limit:?}"));
    timeout(limit, request).await.map_err(silent)?
}

/// `first` is the position of the group in `results`.
async fn drain_group(
    cluster: &mut Cluster,
    command: &Drain,
    limit: Duration,
    group: &[&Agent],
    first: usize,
    results: &mut Results<'_>,
) -> Result<(), Failure> {
    let mut running = Vec::new();
    for (index, agent) in (first..).zip(group) {
        // A drained agent may be switched off by now, and could not complete another drain.
        if agent.state != AgentState::Drained || command.mark_gone {
            let request = async {
                within(limit, start(cluster, command, agent)).await?;
                Ok(DRAINING.to_owned())
            };
            results.record(index, request).await?;
        }
        running.push((index, Instant::now() + limit));
    }
    wait_until_fewer(cluster, 1, limit, &mut running, results).await
}

/// If the leader fails during the call, the next leader shows whether it was applied.
async fn start(cluster: &mut Cluster, command: &Drain, agent: &Agent) -> Result<(), Failure> {
    let mut outcome = cluster.master.write(command.call(agent)).await;
    while let Err(failure) = outcome {
        cluster.recover(failure).await?;
        outcome = match state_of(cluster, &agent.id).await {
            Ok(AgentState::Gone) => Ok(()),
            Ok(AgentState::Draining | AgentState::Drained) if !has_begun(agent) => Ok(()),
            Ok(_) => cluster.master.write(command.call(agent)).await,
            Err(failure) => Err(failure),
        };
    }
    Ok(())
}
