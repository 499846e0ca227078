//! Executors in the books of frameworks and agents (upstream: src/master/master.cpp `addExecutor`,
//! `removeExecutor`).

use std::sync::Arc;

use proto::mesos::ExecutorInfo;
use record::info;

use crate::Resources;
use crate::ids::{AgentId, ExecutorId, FrameworkId};
use crate::master::Master;
use crate::state::{add_to, subtract_from};

impl Master {
    /// Enters an executor with its framework and its agent.
    pub(crate) fn add_executor(&mut self, agent: &AgentId, framework: &FrameworkId, info: &ExecutorInfo) {
        let id = ExecutorId::from(&info.executor_id);
        let info = Arc::new(info.clone());
        let resources = Resources::from_proto(&info.resources);
        info!(
            self,
            [id, framework, agent],
            "Adding executor '{id}' with resources {resources} of framework {} on agent {}",
            self.framework_name(framework),
            self.agent_name(agent)
        );
        if let Some(entry) = self.agent_mut(agent) {
            entry.executors.entry(framework.clone()).or_default().insert(id.clone(), info.clone());
            add_to(&mut entry.used_resources, framework, &resources);
        }
        self.add_executor_to_framework(agent, framework, id, info, &resources);
    }

    /// The framework's half of [`Master::add_executor`].
    pub(crate) fn add_executor_to_framework(
        &mut self,
        agent: &AgentId,
        framework: &FrameworkId,
        id: ExecutorId,
        info: Arc<ExecutorInfo>,
        resources: &Resources,
    ) {
        let Some(entry) = self.framework_mut(framework) else { return };
        entry.executors.entry(agent.clone()).or_default().insert(id, info);
        entry.total_used_resources += resources;
        self.track_allocation(framework, resources);
    }

    /// Takes an executor out of all books.
    pub(crate) fn remove_executor(&mut self, agent: &AgentId, framework: &FrameworkId, id: &ExecutorId) {
        self.launches.executor_unlisted(agent, &(framework.clone(), id.clone()));
        let Some(entry) = self.agent_mut(agent) else { return };
        let Some(executors) = entry.executors.get_mut(framework) else { return };
        let Some(info) = executors.remove(id) else { return };
        if executors.is_empty() {
            entry.executors.remove(framework);
        }
        let resources = Resources::from_proto(&info.resources);
        subtract_from(&mut entry.used_resources, framework, &resources);
        info!(
            self,
            [id, framework, agent],
            "Removing executor '{id}' with resources {resources} of framework {framework} on agent {}",
            self.agent_name(agent)
        );
        self.recover_resources(framework, agent, &resources, None);
        self.allocator.record_freed(agent);
        if let Some(entry) = self.framework_mut(framework) {
            if let Some(executors) = entry.executors.get_mut(agent) {
                executors.remove(id);
                if executors.is_empty() {
                    entry.executors.remove(agent);
                }
            }
            entry.total_used_resources -= &resources;
        }
        self.untrack_allocation(framework, &resources);
    }
}
