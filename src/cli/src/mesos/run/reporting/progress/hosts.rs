//! Says why a host has no task, although it has the task's volume, or each machine should have one.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::sleep;

use super::Log;
use super::cause::{Sender, intervals, send};
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::reserved;
use crate::mesos::model::{Agent, AgentState, Amounts};
use crate::mesos::output::{counted, escaped};
use crate::mesos::run::refresh_leader;
use service_core::template::Template;

/// A whole cluster can be waiting.
const MOST_PRINTED_HOSTS: usize = 20;

/// Prints each host's cause, and again whenever it changes. `sender` gets the first host's.
pub async fn report(
    log: Log,
    sender: Sender,
    mut cluster: Cluster,
    template: Arc<Template>,
    hosts: Vec<String>,
) {
    let mut printed = BTreeMap::new();
    for interval in intervals() {
        sleep(interval).await;
        refresh_leader(&mut cluster).await;
        let agents = cluster.agents().await;
        for host in hosts.iter().take(MOST_PRINTED_HOSTS) {
            let cause = match &agents {
                Ok(agents) => cause(&template, host, agents),
                Err(failure) => format!("cannot list the agents. {failure}"),
            };
            if printed.insert(host, cause.clone()).as_ref() != Some(&cause) {
                log.note(&escaped(&format!("Waiting for {host}: {cause}")));
            }
        }

        if let [host, others @ ..] = &hosts[..] {
            // A failure can quote this process's settings.
            let cause = match &agents {
                Ok(agents) => cause(&template, host, agents),
                Err(_) => "the scheduler cannot list the agents".to_owned(),
            };
            let others = match others.len() {
                0 => String::new(),
                count => format!(" (also waiting for {})", counted(count, "other host")),
            };
            send(&sender, &template, &format!("on {host}, {cause}{others}"));
        }
    }
}

fn cause(template: &Template, host: &str, agents: &[Agent]) -> String {
    let named = agents.iter().filter(|agent| agent.hostname == host);
    let Some(agent) = named.min_by_key(|agent| agent.state != AgentState::Active) else {
        let absent = "no agent with that host name is registered";
        return match template.definition.is_pinned() {
            true => format!("{absent}. A task with a persistent volume runs nowhere else"),
            false => absent.to_owned(),
        };
    };
    if agent.state != AgentState::Active {
        return format!("its agent is {}", agent.state.as_str());
    }
    if template.definition.is_per_host() {
        return lack_of_room(template, agent);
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

fn lack_of_room(template: &Template, agent: &Agent) -> String {
    let has = |amounts: &Amounts, port: u16| {
        let mut ranges = amounts.port_ranges().into_iter();
        ranges.any(|(first, last)| (first..=last).contains(&port.into()))
    };
    for port in template.definition.fixed_ports() {
        if !has(&agent.resources, port) {
            return format!("port {port} is not among the ports in the agent's --resources");
        }
        if has(&agent.used_resources, port) {
            return format!("another task holds port {port}");
        }
    }
    format!(
        "no offer has {template}. The machine may be full: \
         make room, and reserve it for the service's role"
    )
}
