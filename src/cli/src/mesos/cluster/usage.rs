//! Asks agents what their executors' containers use, for `mesos ps` and `mesos top`.

use std::collections::HashMap;
use std::time::Duration;

use libprocess::http::percent_encode;
use serde::Deserialize;
use tokio::task::JoinSet;

use super::Cluster;
use crate::mesos::client::Server;
use crate::mesos::model::{Agent, Task};
use crate::mesos::{Failure, Kind};

/// Default limit for the response of one agent.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Each may briefly have two sockets, while the last one closes. That stays below the usual limits
/// on open files, and below the reads that a master forwards at a time.
const PARALLEL: usize = 64;
const ENDPOINT: &str = "/monitor/statistics";

/// An executor's container, with the containers that are nested in it.
#[derive(Default, Deserialize)]
pub struct Container {
    framework_id: String,
    executor_id: String,
    pub statistics: Statistics,
    #[serde(default)]
    pub gpus: Vec<Gpu>,
}

/// Which figures an agent has depends on its isolators.
#[derive(Default, Deserialize)]
pub struct Statistics {
    pub timestamp: Option<f64>,
    pub cpus_limit: Option<f64>,
    pub cpus_soft_limit: Option<f64>,
    pub cpus_system_time_secs: Option<f64>,
    pub cpus_user_time_secs: Option<f64>,
    pub mem_rss_bytes: Option<u64>,
    pub mem_limit_bytes: Option<u64>,
    pub mem_soft_limit_bytes: Option<u64>,
}

impl Statistics {
    pub fn cpu_seconds(&self) -> Option<f64> {
        Some(self.cpus_system_time_secs? + self.cpus_user_time_secs?)
    }
}

/// A card that the container holds.
#[derive(Default, Deserialize)]
pub struct Gpu {
    pub memory_used_bytes: Option<u64>,
    pub memory_total_bytes: Option<u64>,
    /// From 0 to 1.
    pub utilization: Option<f64>,
}

/// One response of an agent.
struct Report {
    /// By the IDs of the framework and the executor.
    containers: HashMap<(String, String), Container>,
    is_forwarded: bool,
}

/// The responses of several agents, by the agent's ID.
#[derive(Default)]
pub struct Usage(HashMap<String, Result<Report, Failure>>);

impl Usage {
    /// Asks each agent once. One that `earlier` reached only through the master is asked there.
    pub async fn read(cluster: &Cluster, agents: &[&Agent], earlier: &Usage) -> Usage {
        let (mut waiting, mut asked, mut usage) = (agents.iter(), JoinSet::new(), Self::default());
        let mut has_reached_one = false;
        loop {
            // Behind a firewall, each batch of agents would cost another timeout.
            let is_cut_off = !has_reached_one && usage.0.len() >= PARALLEL;
            for agent in waiting.by_ref().take(PARALLEL - asked.len()) {
                let request = Request {
                    id: agent.id.clone(),
                    agent: cluster.agent(agent),
                    master: cluster.master.clone(),
                    is_forwarded: earlier
                        .report(&agent.id)
                        .is_some_and(|one| one.is_forwarded),
                    is_cut_off,
                };
                asked.spawn(async move { (request.id.clone(), request.send().await) });
            }
            let Some(response) = asked.join_next().await else {
                return usage;
            };
            has_reached_one |= response.as_ref().is_ok_and(|(_, result)| match result {
                Ok(report) => !report.is_forwarded,
                Err(failure) => failure.kind != Kind::Unreachable,
            });
            usage.0.extend(response.ok());
        }
    }

    fn report(&self, agent: &str) -> Option<&Report> {
        self.0.get(agent)?.as_ref().ok()
    }

    /// The container of the task's executor, if its agent has reported one.
    pub fn of(&self, task: &Task) -> Option<&Container> {
        let key = (task.framework_id.clone(), task.executor().to_owned());
        self.report(&task.slave_id)?.containers.get(&key)
    }

    /// Why this agent delivered nothing.
    pub fn failure(&self, agent: &Agent) -> Option<&Failure> {
        self.0.get(&agent.id)?.as_ref().err()
    }
}

struct Request {
    id: String,
    agent: Server,
    master: Server,
    /// Saves the wait for a connection that a firewall drops.
    is_forwarded: bool,
    /// Whether many agents have been asked, and none could be reached.
    is_cut_off: bool,
}

impl Request {
    async fn send(self) -> Result<Report, Failure> {
        if self.is_forwarded {
            return self.through_master().await;
        }
        if self.is_cut_off {
            let why = format!("not asked, because {PARALLEL} other agents did not answer");
            return self
                .through_master()
                .await
                .or(Err(Kind::Unreachable.because(why)));
        }
        let path = format!("/{}{ENDPOINT}", self.agent.process);
        match self.get(&self.agent, &path, false).await {
            // Most masters forward nothing, so the agent's failure says more than theirs.
            Err(failure) if failure.kind == Kind::Unreachable => {
                self.through_master().await.or(Err(failure))
            }
            answered => answered,
        }
    }

    async fn through_master(&self) -> Result<Report, Failure> {
        let id = percent_encode(&self.id);
        let path = format!("/master/agent-proxy?agent_id={id}&endpoint={ENDPOINT}");
        self.get(&self.master, &path, true).await
    }

    async fn get(
        &self,
        server: &Server,
        path: &str,
        is_forwarded: bool,
    ) -> Result<Report, Failure> {
        let limit = self.agent.access.timeout.unwrap_or(TIMEOUT);
        let silent = |_| Kind::Unreachable.because(format!("no answer within {limit:?}"));
        let response = tokio::time::timeout(limit, server.get::<Vec<Container>>(path)).await;

        let with_key = |one: Container| ((one.framework_id.clone(), one.executor_id.clone()), one);
        let containers = response.map_err(silent)??.into_iter().map(with_key);
        Ok(Report {
            containers: containers.collect(),
            is_forwarded,
        })
    }
}
