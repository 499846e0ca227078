//! An index of operations by the IDs that their frameworks gave them.

use std::sync::Arc;

use imbl::OrdSet;

use super::Operation;
use crate::ids::{AgentId, FrameworkId, OperationUuid};

/// The operations of registered agents that have a framework and an ID. An ID need not be unique.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct OperationIds(OrdSet<Key>);

/// The agent and the UUID are `None` only in the lower bound of a search.
type Key = (
    FrameworkId,
    Arc<str>,
    Option<AgentId>,
    Option<OperationUuid>,
);

fn key(operation: &Operation) -> Option<Key> {
    Some((
        operation.framework_id.clone()?,
        operation.info.id.as_ref()?.value.as_str().into(),
        Some(operation.agent_id.clone()),
        Some(operation.uuid),
    ))
}

impl OperationIds {
    pub(crate) fn insert(&mut self, operation: &Operation) {
        if let Some(key) = key(operation) {
            self.0.insert(key);
        }
    }

    pub(crate) fn remove(&mut self, operation: &Operation) {
        if let Some(key) = key(operation) {
            self.0.remove(&key);
        }
    }

    /// The framework's first operation with this ID, in the order of agents and UUIDs.
    /// With `agent`, only that agent's operations count.
    pub(crate) fn find(
        &self,
        framework: &FrameworkId,
        id: &str,
        agent: Option<&AgentId>,
    ) -> Option<(&AgentId, &OperationUuid)> {
        let start: Key = (framework.clone(), id.into(), agent.cloned(), None);
        let (owner, own_id, place, uuid) = self.0.range(start..).next()?;
        let on_agent = agent.is_none() || place.as_ref() == agent;
        let found = place.as_ref().zip(uuid.as_ref());
        found.filter(|_| owner == framework && **own_id == *id && on_agent)
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::{OperationId, offer};

    use super::*;

    fn operation(framework: &str, id: &str, agent: &str, number: u64) -> Operation {
        Operation {
            uuid: OperationUuid::new("M", number),
            framework_id: Some(framework.into()),
            agent_id: agent.into(),
            info: Arc::new(offer::Operation {
                id: Some(OperationId { value: id.into() }),
                ..Default::default()
            }),
            latest: Default::default(),
            statuses: Vec::new(),
            hold: Default::default(),
        }
    }

    #[test]
    fn a_search_finds_what_a_walk_over_agents_and_uuids_finds_first() {
        let mut seed = 1u64;
        let mut below = |bound: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as usize % bound
        };
        let names = ["", "a", "ab", "b"];
        let (mut index, mut all) = (OperationIds::default(), Vec::new());
        for number in 0..1000 {
            let [framework, id, agent] = [(); 3].map(|()| names[below(names.len())]);
            if below(200) >= all.len() {
                all.push(operation(framework, id, agent, number));
                index.insert(&all[all.len() - 1]);
            } else {
                index.remove(&all.swap_remove(below(all.len())));
            }
            let [framework, id, agent] = [(); 3].map(|()| names[below(names.len())]);
            let (framework, agent) = (FrameworkId::from(framework), AgentId::from(agent));
            for agent in [None, Some(&agent)] {
                let expected = all
                    .iter()
                    .filter(|own| own.framework_id.as_ref() == Some(&framework))
                    .filter(|own| own.info.id.as_ref().is_some_and(|own| own.value == id))
                    .filter(|own| agent.is_none_or(|agent| own.agent_id == *agent))
                    .map(|own| (&own.agent_id, &own.uuid))
                    .min();
                assert_eq!(index.find(&framework, id, agent), expected);
            }
        }
    }
}
