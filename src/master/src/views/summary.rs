//! `/state-summary` (upstream: src/master/readonly_handler.cpp `stateSummary`).

use std::collections::HashMap;

use libprocess::http::Parts;
use master_core::State;
use master_core::ids::FrameworkId;
use master_core::state::Agent;
use proto::json::Object;
use proto::mesos::TaskState;

use super::cache::Cache;
use super::page::Page;
use super::viewer::Viewer;
use super::{endpoints, entities};

/// The states that are counted, in printing order; others are left out by upstream too.
const COUNTED: [TaskState; 10] = [
    TaskState::TaskStaging,
    TaskState::TaskStarting,
    TaskState::TaskRunning,
    TaskState::TaskKilling,
    TaskState::TaskFinished,
    TaskState::TaskKilled,
    TaskState::TaskFailed,
    TaskState::TaskLost,
    TaskState::TaskError,
    TaskState::TaskUnreachable,
];

#[derive(Default)]
struct Counts([u64; COUNTED.len()]);

impl Counts {
    fn add(&mut self, state: TaskState) {
        if let Some(place) = COUNTED.iter().position(|counted| *counted == state) {
            self.0[place] += 1;
        }
    }

    fn write(&self, o: &mut Object<'_>) {
        for (state, count) in COUNTED.iter().zip(&self.0) {
            o.field(state.as_str_name(), count);
        }
    }
}

struct Tally<K> {
    counts: Counts,
    /// Sorted, each once.
    others: Vec<K>,
}

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self { counts: Counts::default(), others: Vec::new() }
    }
}

/// The body of `/state-summary`. What is counted on an agent is counted of all registered frameworks.
pub fn state_summary(state: &State, viewer: &Viewer, cache: &Cache, cluster: Option<&str>) -> Parts {
    let mut agents: HashMap<&str, Tally<&FrameworkId>> = HashMap::with_capacity(state.agents.len());
    let mut frameworks: Vec<Tally<&str>> = Vec::new();
    for (id, framework) in &state.frameworks {
        // Short loops, because the processor can then wait for the memory of many tasks at once.
        let tasks: Vec<_> = entities::all_tasks(framework).collect();
        let tasks: Vec<_> = tasks.into_iter().map(|task| (task.agent_id.as_str(), task.state)).collect();
        let mut of_framework = Tally::default();
        for (agent, state) in tasks {
            let on_agent = agents.entry(agent).or_default();
            on_agent.counts.add(state);
            of_framework.counts.add(state);
            if on_agent.others.last() != Some(&id) {
                on_agent.others.push(id);
                of_framework.others.push(agent);
            }
        }
        of_framework.others.sort_unstable();
        frameworks.push(of_framework);
    }
    let no_frameworks = Tally::default();
    Page::object(cache, endpoints::room(state), |o, _| {
        o.field("hostname", &state.info.hostname());
        o.optional("cluster", cluster);
        let counts = |o: &mut Object<'_>, agent: &Agent| {
            let tally = agents.get(agent.id.as_str()).unwrap_or(&no_frameworks);
            tally.counts.write(o);
            o.array("framework_ids", |a| tally.others.iter().for_each(|id| a.element(id.as_str())));
        };
        o.array("slaves", |a| match entities::cached_agents(state, viewer, cache) {
            Some(cached) => cached.texts().for_each(|(agent, text)| a.written(|out| entities::extended(out, text, |o| counts(o, agent)))),
            None => state.agents.values().for_each(|agent| {
                a.object(|o| {
                    entities::agent_fields(o, agent, viewer);
                    counts(o, agent);
                });
            }),
        });
        o.array("frameworks", |a| {
            for (framework, tally) in state.frameworks.values().zip(&frameworks).filter(|(framework, _)| viewer.sees_framework(&framework.info)) {
                a.object(|o| {
                    entities::framework_summary(o, framework);
                    tally.counts.write(o);
                    o.array("slave_ids", |a| tally.others.iter().for_each(|id| a.element(id)));
                });
            }
        });
    })
}
