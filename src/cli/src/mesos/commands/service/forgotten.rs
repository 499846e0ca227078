//! The agents on which a stopped service's replica could run without the leader knowing it.

use std::collections::BTreeSet;

use crate::mesos::model::{Agent, AgentState};

/// Of an agent that became unreachable under an earlier leader, the registry has only the ID.
/// `hosts` are those of the service's volumes. If all of them are `present`, it is none of those.
pub fn agent<'a>(
    removed: &'a [Agent],
    hosts: &BTreeSet<&str>,
    present: impl Fn(&str) -> bool,
) -> Option<&'a Agent> {
    if !hosts.is_empty() && hosts.iter().all(|host| present(host)) {
        return None;
    }
    let mut agents = removed.iter();
    agents.find(|agent| agent.state == AgentState::Unreachable && agent.hostname.is_empty())
}
