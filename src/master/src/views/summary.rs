//! `/state-summary` (upstream: src/master/readonly_handler.cpp `stateSummary`).

use std::collections::{BTreeMap, BTreeSet};

use libprocess::http::Parts;
use master_core::State;
use master_core::ids::{AgentId, FrameworkId};
use master_core::state::Task;
use proto::json::Object;
use proto::mesos::TaskState;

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
    fn add(&mut self, task: &Task) {
        if let Some(place) = COUNTED.iter().position(|state| *state == entities::task_state(task)) {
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
    others: BTreeSet<K>,
}

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self { counts: Counts::default(), others: BTreeSet::new() }
    }
}

/// The body of `/state-summary`. What is counted on an agent is counted of all registered frameworks.
pub fn state_summary(state: &State, viewer: &Viewer, cluster: Option<&str>) -> Parts {
    let mut agents: BTreeMap<&AgentId, Tally<&FrameworkId>> = BTreeMap::new();
    let mut frameworks: BTreeMap<&FrameworkId, Tally<&AgentId>> = BTreeMap::new();
    for (id, framework) in &state.frameworks {
        for task in entities::all_tasks(framework) {
            let on_agent = agents.entry(&task.agent_id).or_default();
            on_agent.counts.add(task);
            on_agent.others.insert(id);
            let of_framework = frameworks.entry(id).or_default();
            of_framework.counts.add(task);
            of_framework.others.insert(&task.agent_id);
        }
    }
    let (no_agents, no_frameworks) = (Tally::default(), Tally::default());
    Page::object(endpoints::room(state), |o, _| {
        o.field("hostname", &state.info.hostname());
        o.optional("cluster", cluster);
        o.array("slaves", |a| {
            for (id, agent) in &state.agents {
                let tally = agents.get(id).unwrap_or(&no_frameworks);
                let counts = |o: &mut Object<'_>| {
                    tally.counts.write(o);
                    o.array("framework_ids", |a| tally.others.iter().for_each(|id| a.element(id.as_str())));
                };
                a.written(|out| entities::agent_with(out, agent, viewer, counts));
            }
        });
        o.array("frameworks", |a| {
            for (id, framework) in state.frameworks.iter().filter(|(_, framework)| viewer.sees_framework(&framework.info)) {
                let tally = frameworks.get(id).unwrap_or(&no_agents);
                a.object(|o| {
                    entities::framework_summary(o, framework);
                    tally.counts.write(o);
                    o.array("slave_ids", |a| tally.others.iter().for_each(|id| a.element(id.as_str())));
                });
            }
        });
    })
}
