//! What a snapshot records. Commands, labels and the values of variables may be secret, and have no field here.
//!
//! Outside [`Work`], all numbers are integers, so that a program that reformats the file does not change them. A changed field is a new
//! version of the file.

use std::collections::{BTreeMap, BTreeSet};

use client::model::TaskState;
use serde::{Deserialize, Serialize};

use super::capacity::Capacity;
use super::launch_flags::LaunchFlags;
use super::workload::Refusal;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Milliseconds since 1970 on the workstation's clock, before the first request.
    pub taken_ms: u64,
    pub principal: Option<String>,
    /// The leader's ID and the time of its election.
    pub term: String,
    /// By address.
    pub masters: BTreeMap<String, Master>,
    pub agents: BTreeMap<String, Agent>,
    pub frameworks: BTreeMap<String, Framework>,
    /// Those that have not ended.
    pub tasks: Vec<Task>,
    /// By role, and then by names such as `cpus limit`.
    pub quotas: BTreeMap<String, BTreeMap<String, String>>,
    /// By role; without those that are 1.
    pub weights: BTreeMap<String, String>,
    pub maintenance: BTreeSet<Window>,
    pub down_machines: BTreeSet<String>,
    /// How many tasks the leader has seen lost; `None` if its metrics cannot be read.
    pub loss_count: Option<u64>,
    /// How many deactivated agents are disconnected. Only the metrics show that.
    pub disconnected_deactivated: u64,
    /// Stored beside the rest, so that release 0.4.0 can read the file. Its own snapshots have none.
    #[serde(skip)]
    pub work: Option<Work>,
}

/// What worked at the time of the snapshot.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Work {
    pub baseline: outcomes::Baseline,
    /// The IDs of the frameworks with a failover timeout. The others may end at any disconnection.
    pub lasting: BTreeSet<String>,
    /// Why tasks may be missing from the snapshot.
    pub unseen: Option<String>,
    /// By agent ID. Release 0.5.0 did not record this field or those below.
    #[serde(default)]
    pub capacities: BTreeMap<String, Capacity>,
    /// Doctor's findings that threaten work, as `FINDING/OBJECT`.
    #[serde(default)]
    pub threats: BTreeSet<String>,
    /// By agent ID, for the agents whose flags could be read.
    #[serde(default)]
    pub launch_flags: BTreeMap<String, LaunchFlags>,
    /// What the leader's ACLs already denied.
    #[serde(default)]
    pub refusals: BTreeSet<Refusal>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Master {
    pub leader: bool,
    /// It answers, has recovered its replica of the log, and is not known to be cut off from the quorum.
    pub ready: bool,
    /// The number of replicas that it knows.
    pub replicas: u64,
    /// When its process started, on the workstation's clock.
    #[serde(skip)]
    pub started_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AgentState {
    #[default]
    Active,
    /// Or draining. The master does not show whether such an agent is connected.
    Deactivated,
    Disconnected,
    /// Known to a new leader only from the registry.
    Recovering,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Agent {
    pub hostname: String,
    pub pid: String,
    pub state: AgentState,
    /// Changes with each registration.
    pub session: String,
    pub holdings: Holdings,
}

/// The reserved resources of an agent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Holdings {
    /// Sorted by `what`.
    pub reservations: Vec<Reservation>,
    pub volumes: BTreeSet<Volume>,
    /// The resource providers that have reported any resource.
    pub providers: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Reservation {
    pub what: Reserved,
    /// As in `--resources`. It includes what is refined to child roles.
    pub amount: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reserved {
    pub role: String,
    pub resource: String,
    pub dynamic: bool,
    pub principal: String,
    pub provider: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Volume {
    pub id: String,
    pub role: String,
    pub provider: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Framework {
    pub name: String,
    pub roles: Vec<String>,
    pub checkpoint: bool,
    pub connected: bool,
    pub completed: bool,
    /// Masters publish these since Mesos 1.7.
    pub operations: Option<Operations>,
}

/// How often a framework has used these operations in the leader's term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Operations {
    pub reserve: u64,
    pub unreserve: u64,
    pub destroy: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TaskKey {
    pub framework_id: String,
    pub id: String,
    pub agent_id: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Task {
    #[serde(flatten)]
    pub key: TaskKey,
    pub state: TaskState,
    /// Tells this task from others with the same ID. Unknown until its first status.
    pub container: Option<String>,
    /// Its framework names an executor.
    pub has_executor: bool,
    /// When an earlier task with the same key ended.
    pub reused_after_ms: Option<u64>,
}

/// The scheduled maintenance of one machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Window {
    pub machine: String,
    pub start_secs: i64,
    pub duration_secs: Option<i64>,
}

impl Snapshot {
    pub fn unseen(&self) -> Option<&str> {
        self.work.as_ref()?.unseen.as_deref()
    }

    /// Whether a restart of its agent leaves the task running.
    pub fn is_checkpointed(&self, task: &Task) -> bool {
        let framework = self.frameworks.get(&task.key.framework_id);
        framework.is_none_or(|framework| framework.checkpoint)
    }

    pub fn hostname(&self, agent_id: &str) -> &str {
        self.agents
            .get(agent_id)
            .map_or("", |agent| &agent.hostname)
    }
}
