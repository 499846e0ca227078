//! Delays a start while a torn-down service still uses one of its persistent volumes.
//!
//! The master offers a framework's volumes again at the teardown, but the replicas then still have
//! their grace period. An agent of Apache Mesos would start a second server beside them.

use std::time::Duration;

use serde::Deserialize;
use service_core::lists::{Agent, Framework, Lists};
use service_core::{Definition, volume_claims};
use tokio::time::sleep;

use crate::mesos::Failure;
use crate::mesos::cluster::{Cluster, forgotten};
use crate::mesos::model;
use crate::mesos::output::{escaped, note};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An agent's `/state`. It has a framework until its last container there is destroyed.
#[derive(Deserialize)]
struct AgentList {
    frameworks: Vec<OnAgent>,
}

#[derive(Deserialize)]
struct OnAgent {
    id: String,
}

pub async fn wait_for_replicas(cluster: &Cluster, definition: &Definition, lists: &Lists) {
    for (agent, services) in volume_claims::recently_used(definition, lists) {
        wait_on_agent(cluster, agent, &services).await;
    }
}

async fn wait_on_agent(cluster: &Cluster, agent: &Agent, services: &[&Framework]) {
    let host = &agent.hostname;
    let mut has_seen_replica = false;
    loop {
        match find_on_agent(cluster, agent, services).await {
            Ok(None) => return,
            Ok(Some(service)) if !has_seen_replica => {
                has_seen_replica = true;
                note(&escaped(&format!(
                    "Waiting for {host}: the torn-down service {} is still stopping there",
                    service.name
                )));
            }
            Ok(Some(_)) => {}
            // The replica can outlive a restart of its agent.
            Err(_) if has_seen_replica && cluster.agent_of(&agent.id).await.is_ok() => {}
            Err(failure) => {
                note(&escaped(&format!(
                    "Warning: cannot check that a torn-down service has stopped on {host}. {failure}"
                )));
                return;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn find_on_agent<'a>(
    cluster: &Cluster,
    agent: &Agent,
    services: &[&'a Framework],
) -> Result<Option<&'a Framework>, Failure> {
    let address = model::Agent {
        pid: agent.pid.clone(),
        hostname: agent.hostname.clone(),
        ..model::Agent::default()
    };
    let (server, master) = (cluster.agent(&address), cluster.master.clone());
    let listed: AgentList = forgotten::read(server, master, &agent.id, "/state").await?;

    let is_listed = |service: &&Framework| listed.frameworks.iter().any(|one| one.id == service.id);
    Ok(services.iter().copied().find(is_listed))
}
