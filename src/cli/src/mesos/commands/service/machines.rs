//! The hosts on which `diff --wait` expects a replica of a service with `replicas = "each"`.

use std::collections::BTreeSet;

use outcomes::{declared, fit};
use service_core::Definition;
use service_core::lists::{Framework, Lists, Task};

use crate::mesos::output::counted;

pub struct Machines<'a> {
    pub wanted: usize,
    /// No agent matches, and a new leader expects none.
    pub is_unmatched: bool,
    vacant: BTreeSet<&'a str>,
    /// The old replicas there wait for a reactivation.
    deactivated: BTreeSet<&'a str>,
    /// A new leader waits for their agents, and no host is known to match.
    awaited: usize,
}

/// `None` if its machine is absent, which leaves the service complete.
pub fn host_of<'a>(task: &Task, lists: &'a Lists) -> Option<&'a str> {
    let agent = lists.agents.get(&task.agent)?;
    (!agent.is_away && !agent.is_drained).then_some(&agent.hostname)
}

impl<'a> Machines<'a> {
    pub fn new(definition: &Definition, framework: &Framework, lists: &'a Lists) -> Self {
        let matching = lists.agents.values().filter(|agent| {
            agent.is_active && fit::allow_listed(&definition.on, &agent.hostname, &agent.attributes)
        });
        let mut hosts: BTreeSet<_> = matching.map(|agent| agent.hostname.as_str()).collect();
        let mut vacant = hosts.clone();
        let mut deactivated = BTreeSet::new();

        let versions = framework.versions().unwrap_or_default();
        for task in framework.active_tasks() {
            let Some(host) = host_of(task, lists) else {
                continue;
            };
            vacant.remove(host);
            if !versions.is_old(&task.id) {
                hosts.insert(host);
            } else if !lists.agents[&task.agent].is_active {
                hosts.insert(host);
                deactivated.insert(host);
            }
        }

        // Only the scheduler sees an agent that matches by a repeated attribute.
        let key = declared::framework_key(&definition.name);
        let published = framework.label_values(&key).next();
        let published = published.and_then(|count| count.parse().ok());
        let recovering = lists.recovering_agents().count();
        Self {
            wanted: hosts.len().max(published.unwrap_or(0)),
            is_unmatched: hosts.is_empty() && recovering == 0,
            awaited: if hosts.is_empty() { recovering } else { 0 },
            vacant,
            deactivated,
        }
    }

    /// What follows the statement that the service is not ready. Empty if no host is in the way.
    pub fn missing(&self) -> String {
        if self.awaited > 0 {
            return format!("; the leader waits for {}", counted(self.awaited, "agent"));
        }
        let vacant = some_of(&self.vacant).map(|hosts| format!("; none runs on {hosts}"));
        let kept = some_of(&self.deactivated)
            .map(|hosts| format!("; an old one stays until you reactivate or drain {hosts}"));
        vacant.into_iter().chain(kept).collect()
    }
}

fn some_of(hosts: &BTreeSet<&str>) -> Option<String> {
    let first = hosts.first()?;
    Some(match hosts.len() - 1 {
        0 => (*first).to_owned(),
        others => format!("{first} and {}", counted(others, "other host")),
    })
}
