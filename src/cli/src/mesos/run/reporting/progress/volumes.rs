//! Says why a host of a task with persistent volumes has no task.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::{Log, QUIET_PERIOD};
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::reserved;
use crate::mesos::model::{Agent, AgentState};
use crate::mesos::output::escaped;
use crate::mesos::run::refresh_leader;
use service_core::template::Template;

const LONGEST_INTERVAL: Duration = Duration::from_secs(30);

/// Prints each host's cause, and again whenever it changes.
pub async fn report(log: Log, mut cluster: Cluster, template: Arc<Template>, hosts: Vec<String>) {
    let mut printed = BTreeMap::new();
    let mut interval = QUIET_PERIOD;
    loop {
        sleep(interval).await;
        interval = (interval + QUIET_PERIOD).min(LONGEST_INTERVAL);

        refresh_leader(&mut cluster).await;
        let agents = cluster.agents().await;
        for host in &hosts {
            let cause = match &agents {
                Ok(agents) => cause(&template, host, agents),
                Err(failure) => format!("cannot list the agents. {failure}"),
            };
            if printed.insert(host, cause.clone()).as_ref() != Some(&cause) {
                log.note(&escaped(&format!("Waiting for {host}: {cause}")));
            }
        }
    }
}

fn cause(template: &Template, host: &str, agents: &[Agent]) -> String {
    let named = agents.iter().filter(|agent| agent.hostname == host);
    let Some(agent) = named.min_by_key(|agent| agent.state != AgentState::Active) else {
        return "no agent with that host name is registered. \
            A task with a persistent volume runs nowhere else"
            .to_owned();
    };
    if agent.state != AgentState::Active {
        return format!("its agent is {}", agent.state.as_str());
    }

    let role = &template.definition.role;
    let reserved = reserved::of(agent);
    for id in template.definition.persistence_ids() {
        match reserved.iter().find(|one| one.is_volume(id, role)) {
            None => {
                return format!(
                    "volume '{id}' of role '{role}' is missing, or the ACL view_roles hides it. \
                     See 'mesos volume list'"
                );
            }
            Some(volume) if volume.in_use => {
                return format!("volume '{id}' is busy, because another task holds it");
            }
            Some(_) => {}
        }
    }
    format!("the volume is free, but no offer has {template}")
}
