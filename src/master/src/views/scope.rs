//! Narrows a read to some tasks, so that a question about one thing costs little in a large cluster.
//!
//! Apache Mesos ignores these parameters. Clients therefore select again, and need no second way
//! to ask.

use std::collections::HashSet;
use std::sync::Arc;

use libprocess::http::Query;
use master_core::State;
use master_core::state::{Framework, Task};

use super::cache::Cache;
use super::viewer::Viewer;
use super::{entities, model};
use crate::doctor::read_definition;

/// A task must satisfy all conditions that are present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    framework: Option<String>,
    agent: Option<String>,
    service: Option<String>,
    task: Option<String>,
}

/// Whether a list of agents or frameworks is to leave out its long fields.
pub fn is_brief(query: &Query) -> bool {
    query.get("brief") == Some("true")
}

impl Scope {
    pub fn new(query: &Query) -> Self {
        let get = |name| query.get(name).map(str::to_owned);
        Self {
            framework: get("only_framework"),
            agent: get("only_agent"),
            service: get("only_service"),
            task: get("only_task"),
        }
    }

    /// Builds a view of the part of the state that is in this scope.
    pub fn view<T>(
        &self,
        state: &Arc<State>,
        viewer: &Viewer,
        cache: &Cache,
        view: impl FnOnce(&Arc<State>, &Cache) -> T,
    ) -> T {
        if *self == Self::default() {
            return view(state, cache);
        }
        // The ACLs come first, or the list of agents would show where a hidden task runs.
        let narrowed = self.narrow(&viewer.frameworks(state));
        // Parts of lists would displace the whole ones, which other readers poll.
        view(&Arc::new(narrowed), &Cache::default())
    }

    /// All frameworks and recovered agents stay. A registered agent stays for a task on it.
    fn narrow(&self, state: &State) -> State {
        let mut narrowed = state.clone();
        let frameworks = state.frameworks.iter();
        narrowed.frameworks = frameworks
            .map(|(id, framework)| (id.clone(), self.narrow_framework(framework)))
            .collect();
        for (id, framework) in state.completed_frameworks.iter() {
            if let Some(entry) = narrowed.completed_frameworks.get_mut(id) {
                *entry = self.narrow_framework(framework);
            }
        }

        let tasks = model::all_frameworks(&narrowed).flat_map(entities::all_tasks);
        let hosts = tasks.map(|task| task.agent_id.as_str());
        let hosts: HashSet<_> = hosts.chain(self.agent.as_deref()).collect();
        let agents = hosts.into_iter().filter_map(|id| state.agents.get(id));
        narrowed.agents = agents.map(|one| (one.id.clone(), one.clone())).collect();
        narrowed
    }

    fn narrow_framework(&self, framework: &Framework) -> Arc<Framework> {
        let is_chosen = allows(&self.framework, framework.id.as_str());
        let has = |task: &Arc<Task>| is_chosen && self.has(task);

        let mut narrowed = framework.clone();
        let tasks = framework.tasks.iter().filter(|(_, task)| has(task));
        narrowed.tasks = tasks.map(|(id, one)| (id.clone(), one.clone())).collect();
        narrowed.unreachable_tasks.retain(has);
        narrowed.completed_tasks.retain(has);
        narrowed.executors.clear();
        narrowed.offers.clear();
        narrowed.inverse_offers.clear();
        Arc::new(narrowed)
    }

    fn has(&self, task: &Task) -> bool {
        let is_replica = |service: &String| *service == read_definition(task).0.service();
        allows(&self.task, task.id.as_str())
            && allows(&self.agent, task.agent_id.as_str())
            && self.service.as_ref().is_none_or(is_replica)
    }
}

fn allows(condition: &Option<String>, id: &str) -> bool {
    condition.as_ref().is_none_or(|only| only == id)
}
