//! All that is known for a comparison, and the comparison itself. It uses no clock and no I/O.

use std::collections::{HashMap, HashSet};

use super::finding::{Finding, Verdict};
use super::witness::Witness;
use super::{agents, masters, reservations, tasks};
use crate::migrate::snapshot::model::Snapshot;
use crate::migrate::snapshot::sighting::Sightings;

#[derive(Clone, Copy)]
pub struct Evidence<'a> {
    pub before: &'a Snapshot,
    pub now: &'a Snapshot,
    /// The ends of tasks that masters have shown since the command began.
    pub ended: &'a Sightings,
    /// By agent ID. Without a witness, a verdict that depends on one is never a pass.
    pub witnesses: &'a HashMap<String, Witness>,
}

/// What has happened to an agent since the snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum History {
    /// It is still in the same session with the same leader.
    Untouched,
    /// The same process has registered again.
    Reconnected,
    Restarted,
    /// It has registered with a new leader, and could not be asked.
    Unknown,
}

impl Evidence<'_> {
    pub fn has_same_leader(&self) -> bool {
        self.before.term == self.now.term
    }

    pub fn history(&self, agent_id: &str) -> History {
        let [before, now] = [self.before, self.now]
            .map(|state| state.agents.get(agent_id).map(|agent| &agent.session));
        match self.witnesses.get(agent_id) {
            _ if self.has_same_leader() && before == now => History::Untouched,
            Some(witness) if witness.restarted => History::Restarted,
            Some(_) => History::Reconnected,
            None if self.has_same_leader() => History::Restarted,
            None => History::Unknown,
        }
    }

    /// Mesos has no cluster ID, and names and addresses may change. Any ID or master in common counts, so that a cluster
    /// that has lost its registry is still compared.
    pub fn is_same_cluster(&self) -> bool {
        let (before, now) = (self.before, self.now);
        self.has_same_leader()
            || before
                .masters
                .keys()
                .any(|address| now.masters.contains_key(address))
            || before.agents.keys().any(|id| now.agents.contains_key(id))
            || before
                .frameworks
                .keys()
                .any(|id| now.frameworks.contains_key(id))
    }

    /// The gravest first.
    pub fn compare(&self) -> Vec<Finding> {
        let mut findings = agents::check(self);
        let absent: HashMap<_, _> = (findings.iter())
            .map(|finding| (finding.id.clone(), finding.verdict))
            .collect();
        findings.extend(tasks::check(self, &absent));
        findings.extend(reservations::check(self, &absent));
        findings.extend(masters::check(self));
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
        findings
    }

    /// The agents whose own state may change a verdict.
    pub fn doubted_agents(&self) -> HashSet<String> {
        let open = self
            .compare()
            .into_iter()
            .filter(|finding| finding.verdict != Verdict::Expected);
        open.map(|finding| finding.agent_id).collect()
    }
}
