//! Services that declare at most one replica for each host, or for each value of an attribute.
//!
//! A replica keeps its value until it has ended, even if it is about to move. The order of moves
//! then cannot matter. If it does have room after another move, the next reading shows that.

use std::collections::BTreeSet;

use proto::mesos::v1::{AgentInfo, Attribute, Task};

use crate::fit::UNIQUE_LABEL;

/// Any other value of the label is an attribute's name.
const HOSTNAME: &str = "hostname";

/// A framework's ID and a service's name.
pub(super) type ServiceId = (String, String);

/// The values that replicas of one service have, each with the attribute's name.
pub(super) type Taken = BTreeSet<(String, String)>;

/// Where one replica's replacement must not run. The default excludes no agent.
#[derive(Default)]
pub(super) struct Uniqueness<'a> {
    pub(super) service: ServiceId,
    names: Vec<&'a str>,
    taken: Taken,
}

impl<'a> Uniqueness<'a> {
    /// `others` are the agents of the service's other replicas.
    pub(super) fn new<'i>(
        task: &'a Task,
        service: ServiceId,
        others: impl Iterator<Item = &'i AgentInfo>,
    ) -> Self {
        let labels = task.labels.iter().flat_map(|labels| &labels.labels);
        let names: Vec<_> = labels
            .filter(|label| label.key == UNIQUE_LABEL && !label.value().is_empty())
            .map(|label| label.value())
            .collect();
        if names.is_empty() {
            return Self::default();
        }

        let mut uniqueness = Self {
            service,
            names,
            taken: Taken::new(),
        };
        uniqueness.taken = others.flat_map(|one| uniqueness.values_on(one)).collect();
        uniqueness
    }

    /// What a replica on this agent would take.
    pub(super) fn values_on(&self, agent: &AgentInfo) -> Taken {
        let mut found = Taken::new();
        for name in &self.names {
            let named = values(agent, name).into_iter();
            found.extend(named.map(|value| ((*name).to_owned(), value)));
        }
        found
    }

    /// As in Marathon, an agent that lacks the attribute is excluded.
    pub(super) fn allows(&self, agent: &AgentInfo) -> bool {
        let has_all = |name: &&str| !values(agent, name).is_empty();
        self.names.iter().all(has_all) && self.values_on(agent).is_disjoint(&self.taken)
    }
}

fn values(agent: &AgentInfo, name: &str) -> Vec<String> {
    if name == HOSTNAME {
        return vec![agent.hostname.clone()];
    }

    let named = agent.attributes.iter().filter(|one| one.name == name);
    named.map(comparable).collect()
}

fn comparable(attribute: &Attribute) -> String {
    match (&attribute.text, &attribute.scalar) {
        (Some(text), _) => text.value.clone(),
        (_, Some(scalar)) => scalar.value.to_string(),
        _ => format!("{:?} {:?}", attribute.ranges, attribute.set),
    }
}
