//! What a master or an agent reports about itself.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{Agent, Framework, Task};

pub type Flags = BTreeMap<String, String>;

#[derive(Debug, Clone, Default, Deserialize)]
pub struct Version {
    pub version: String,
    pub git_sha: Option<String>,
    pub git_tag: Option<String>,
}

/// A value need not be a number: JSON cannot express an infinite one.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Metrics(pub BTreeMap<String, Value>);

impl Metrics {
    pub fn value(&self, name: &str) -> Option<f64> {
        self.0.get(name)?.as_f64()
    }

    pub fn count(&self, name: &str) -> Option<u64> {
        self.value(name).map(|count| count as u64)
    }

    /// For a gauge that is 0 or 1.
    pub fn is_set(&self, name: &str) -> Option<bool> {
        self.count(name).map(|count| count == 1)
    }
}

/// The head of a master's `/state`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Leader {
    pub id: String,
    pub hostname: String,
    pub cluster: String,
    pub version: String,
    pub start_time: f64,
    pub elected_time: f64,
}

/// What the leader lists, including the frameworks and tasks that have ended.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    pub agents: Vec<Agent>,
    pub frameworks: Vec<Framework>,
    pub tasks: Vec<Task>,
}

/// An agent's `/state`.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct AgentReport {
    pub id: String,
    /// Empty if ACLs hide them.
    #[serde(default)]
    pub flags: Flags,
    #[serde(default)]
    pub frameworks: Vec<AgentFramework>,
    #[serde(default)]
    pub completed_frameworks: Vec<AgentFramework>,
    #[serde(default)]
    pub reserved_resources_full: BTreeMap<String, Vec<Value>>,
}

/// A framework's part of an agent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct AgentFramework {
    pub id: String,
    pub name: String,
    pub checkpoint: bool,
    pub executors: Vec<Executor>,
    pub completed_executors: Vec<Executor>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Executor {
    pub id: String,
    pub r#type: Option<String>,
    pub queued_tasks: Vec<Task>,
    pub tasks: Vec<Task>,
    pub completed_tasks: Vec<Task>,
}

impl AgentReport {
    /// The tasks that have reached an executor, including those that have ended.
    pub fn into_tasks(self) -> impl Iterator<Item = Task> {
        (self.frameworks.into_iter().chain(self.completed_frameworks))
            .flat_map(|one| one.executors.into_iter().chain(one.completed_executors))
            .flat_map(|one| one.tasks.into_iter().chain(one.completed_tasks))
    }
}
