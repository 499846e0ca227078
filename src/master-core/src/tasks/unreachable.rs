//! The tasks that became unreachable with each agent.

use std::collections::{BTreeMap, BTreeSet};

use crate::agent_index::AgentIndex;
use crate::ids::{AgentId, FrameworkId, TaskId};

type ByFramework = BTreeMap<FrameworkId, BTreeSet<TaskId>>;

#[derive(Debug, Default)]
pub(crate) struct UnreachableTasks {
    agents: BTreeMap<AgentId, ByFramework>,
    index: AgentIndex,
}

impl UnreachableTasks {
    pub(crate) fn insert(&mut self, agent: &AgentId, framework: &FrameworkId, task: TaskId) {
        let on_agent = self.agents.entry(agent.clone()).or_default();
        on_agent.entry(framework.clone()).or_default().insert(task);
        self.index.insert(framework, agent);
    }

    pub(crate) fn take_agent(&mut self, agent: &AgentId) -> ByFramework {
        let on_agent = self.agents.remove(agent).unwrap_or_default();
        for framework in on_agent.keys() {
            self.index.remove(framework, agent);
        }
        on_agent
    }

    pub(crate) fn remove_framework(&mut self, framework: &FrameworkId) {
        for agent in self.index.take(framework) {
            let Some(on_agent) = self.agents.get_mut(&agent) else {
                continue;
            };

            on_agent.remove(framework);
            if on_agent.is_empty() {
                self.agents.remove(&agent);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_framework_leaves_only_the_tasks_of_others() {
        let mut tasks = UnreachableTasks::default();
        for (agent, framework) in [("a", "removed"), ("a", "kept"), ("b", "removed")] {
            tasks.insert(&agent.into(), &framework.into(), "task".into());
        }

        tasks.remove_framework(&"removed".into());

        let kept = ByFramework::from([("kept".into(), ["task".into()].into())]);
        assert_eq!(tasks.take_agent(&"a".into()), kept);
        assert!(tasks.agents.is_empty());
        assert_eq!(tasks.index, AgentIndex::default());
    }
}
