//! Reads the cluster for `--wait-healthy`, and adds what the leader does not show.

use std::collections::{HashMap, HashSet};

use client::{Observed, Read, Server};
use outcomes::Question;
use outcomes::drain::{AgentIds, ClusterReading};
use proto::mesos::v1;
use proto::mesos::v1::master::response::{GetState, get_executors};
use tokio::time::Instant;

use super::probes::{mark_silent_agents, server};
use super::rolling::has_begun;
use crate::mesos::Failure;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState, Task, TaskState, name_or};
use crate::mesos::output::note;

pub struct Observer {
    start: Instant,
    /// The agents that were active at the start, and are not selected.
    spare: AgentIds,
    /// The agents that were unreachable or gone at the start. A drain may have come before that.
    removed: AgentIds,
    /// The selected agents from which an earlier run may have moved replicas.
    resumed: AgentIds,
    /// The agents that have been asked for their tasks.
    asked: AgentIds,
    /// The ended tasks of drained agents, which a busy or a new leader forgets.
    ended: HashMap<[String; 3], Task>,
}

fn key(task: &Task) -> [String; 3] {
    [&task.framework_id, &task.slave_id, &task.id].map(String::clone)
}

fn ids_where(state: &Snapshot, is_wanted: impl Fn(&Agent) -> bool) -> AgentIds {
    let wanted = state.agents.iter().filter(|agent| is_wanted(agent));
    wanted.map(|agent| agent.id.clone()).collect()
}

impl Observer {
    pub fn new(snapshot: &Snapshot, selected: &AgentIds) -> Self {
        Self {
            start: Instant::now(),
            spare: ids_where(snapshot, |agent| {
                agent.state == AgentState::Active && !selected.contains(&agent.id)
            }),
            removed: ids_where(snapshot, |agent| {
                matches!(agent.state, AgentState::Gone | AgentState::Unreachable)
            }),
            resumed: ids_where(snapshot, |agent| {
                agent.deactivated && selected.contains(&agent.id)
            }),
            asked: AgentIds::new(),
            ended: HashMap::new(),
        }
    }

    /// For an undrain. It remembers the ended tasks of the selected agents, whatever their state.
    pub fn of_undrain(snapshot: &Snapshot, selected: &AgentIds) -> Self {
        Self {
            resumed: selected.clone(),
            ..Self::new(snapshot, selected)
        }
    }

    /// `next` are the agents that are about to be drained, if any.
    pub async fn observe(
        &mut self,
        cluster: &Cluster,
        next: &AgentIds,
    ) -> Result<Observed, Failure> {
        let mut observed = cluster.master.observe().await?;
        for agent in &observed.state.agents {
            self.removed.remove(&agent.id);
        }
        self.add_forgotten(cluster, &mut observed.state).await;
        mark_silent_agents(cluster, &mut observed, next).await?;
        Ok(observed)
    }

    pub fn reading<'a>(&self, observed: &'a Observed) -> ClusterReading<'a> {
        let mut now = observed.observation();
        for (task, listed) in now.tasks.iter_mut().zip(&observed.state.tasks) {
            // A scheduler may launch the replacement as soon as the old replica begins to stop.
            let killing = listed
                .statuses
                .iter()
                .find(|status| status.state == TaskState::Killing);
            if let Some(time) = killing.and_then(|status| status.timestamp.as_f64()) {
                task.updated = time;
            }
        }
        ClusterReading {
            now,
            elapsed: self.start.elapsed().as_secs_f64(),
            draining: &ids_where(&observed.state, has_begun) | &self.removed,
            claimed: ids_where(&observed.state, |agent| {
                agent.deactivated && self.spare.contains(&agent.id)
            }),
        }
    }

    /// A new leader may not know the tasks that ended before its election, and any leader keeps only
    /// a framework's latest ones. Their agents know them.
    async fn add_forgotten(&mut self, cluster: &Cluster, state: &mut Snapshot) {
        let mut reported = Vec::new();
        let emptied = state
            .agents
            .iter()
            .filter(|agent| has_begun(agent) || self.resumed.contains(&agent.id));
        for agent in emptied {
            let has_reregistered = agent.session[1] != 0;
            let may_know_more = has_reregistered || self.resumed.contains(&agent.id);
            if !self.asked.insert(agent.id.clone()) || !may_know_more {
                continue;
            }
            match server(cluster, agent).explained_tasks().await {
                Ok(tasks) => reported.extend(tasks),
                // The same leader usually knows them, and a drained agent may be switched off.
                Err(_) if !has_reregistered => {}
                Err(failure) => note(&format!(
                    "Warning: replicas that {} lost before a change of leader may be overlooked. {failure}",
                    name_or(&agent.hostname, &agent.id)
                )),
            }
        }
        for task in reported.iter().chain(&state.tasks) {
            if task.state.has_ended() && self.asked.contains(&task.slave_id) {
                self.ended.insert(key(task), task.clone());
            }
        }
        let listed: HashSet<_> = state.tasks.iter().map(key).collect();
        let forgotten = self.ended.iter().filter(|(key, _)| !listed.contains(*key));
        state.tasks.extend(forgotten.map(|(_, task)| task.clone()));
    }
}

/// With the resources, executors and kill policies that an observation lacks.
pub async fn full_state(cluster: &Cluster) -> Result<GetState, Failure> {
    let state = cluster.ask(Read::GetState).await?.get_state;
    state.ok_or_else(|| Failure::new("The master's response to GET_STATE has no state"))
}

/// Adds the ended tasks and executors that an agent remembers. The master keeps no ended executor,
/// although a pod's volume belongs to it, and a new leader may lack the tasks too.
pub async fn add_agents_history(
    state: &mut GetState,
    agent: &Server,
    id: &str,
) -> Result<(), Failure> {
    let response: v1::agent::Response = agent.call(Read::GetState).await?;
    let own = response.get_state.unwrap_or_default();

    let tasks = own.get_tasks.unwrap_or_default();
    let completed = &mut state.get_tasks.get_or_insert_default().completed_tasks;
    completed.extend(
        tasks
            .completed_tasks
            .into_iter()
            .chain(tasks.terminated_tasks),
    );

    let ended = own.get_executors.unwrap_or_default().completed_executors;
    let executors = ended.into_iter().map(|one| get_executors::Executor {
        executor_info: one.executor_info,
        agent_id: v1::AgentId {
            value: id.to_owned(),
        },
    });
    (state.get_executors.get_or_insert_default().executors).extend(executors);
    Ok(())
}

/// Why tasks may be missing from a reading.
pub fn gaps(observed: &Observed, reading: &ClusterReading<'_>) -> Vec<String> {
    let agents = observed.state.agents.iter();
    let awaited = agents
        .filter(|agent| agent.state == AgentState::Recovering)
        .map(|agent| {
            format!(
                "agent {}: it has not reregistered with the leader",
                agent.hostname
            )
        });
    awaited.chain(hidden_tasks(reading)).collect()
}

/// The gaps that come from ACLs.
pub fn hidden_tasks(reading: &ClusterReading<'_>) -> Vec<String> {
    let assessment = outcomes::assess(&reading.now);
    let hidden = assessment
        .blocking()
        .filter(|check| check.question == Question::Visibility);
    hidden.map(ToString::to_string).collect()
}
