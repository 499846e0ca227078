//! The preview's warnings about services.

use outcomes::Observation;
use outcomes::drain::AgentIds;

use crate::mesos::cluster::Snapshot;
use crate::mesos::model::Agent;
use crate::mesos::time;

/// How many obstacles or warnings are printed.
const LISTED: usize = 10;

pub fn ids(agents: &[&Agent]) -> AgentIds {
    agents.iter().map(|agent| agent.id.clone()).collect()
}

pub fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LISTED {
        let more = lines.split_off(LISTED).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

/// Names the services that have all their replicas in one group of agents.
pub fn outages(snapshot: &Snapshot, groups: &[&[&Agent]]) -> Vec<String> {
    let now = Observation {
        time: time::now(),
        ..snapshot.observation()
    };
    let batches: Vec<_> = groups.iter().map(|agents| ids(agents)).collect();
    let lines = outcomes::drain::outages(&now, &batches)
        .into_iter()
        .map(|outage| {
            let remedy = if outage.is_on_one_agent {
                ""
            } else {
                ": drain one agent at a time with --wait-healthy"
            };
            format!(
                "{} would lose all its replicas ({}){remedy}",
                outage.service, outage.replicas
            )
        });
    shortened(lines.collect())
}
