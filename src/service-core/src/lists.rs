//! The master's lists of agents and frameworks, and whether they can be trusted.
//!
//! A new leader learns in two steps. Until it has read its registry, it answers with empty lists,
//! so [`UncheckedLists`] from that time yield no [`Lists`]. It then knows which agents exist, but
//! learns of frameworks and tasks only as those agents reregister.

use std::collections::BTreeMap;

use outcomes::amounts::Amounts;
use outcomes::job::Job;
use outcomes::version::{GROUP_LABEL, Versions};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// What a master has answered, in the order of the fields. In that order, the frameworks have the
/// tasks of every agent that is registered.
pub struct UncheckedLists {
    /// Whether its v1 API has responded, which it refuses with the status 503 until then.
    pub has_registry: bool,
    pub agents: Vec<Agent>,
    pub frameworks: Frameworks,
}

/// The response of `/frameworks`.
#[derive(Default, Deserialize)]
pub struct Frameworks {
    pub frameworks: Vec<Framework>,
    /// The master remembers only the latest ones, and a new leader none.
    #[serde(default)]
    pub completed_frameworks: Vec<Framework>,
}

/// The agents and frameworks of a master that has read its registry.
#[non_exhaustive]
pub struct Lists {
    pub agents: BTreeMap<String, Agent>,
    pub frameworks: Vec<Framework>,
    pub completed: Vec<Framework>,
}

#[derive(Clone, Default)]
pub struct Agent {
    pub id: String,
    pub hostname: String,
    /// Empty unless it is registered.
    pub pid: String,
    /// A new leader waits for it, and does not know its tasks.
    pub is_recovering: bool,
    /// It is known to have no connection to the leader.
    pub is_away: bool,
    /// It is connected, and takes tasks.
    pub is_active: bool,
    /// It is draining or drained.
    pub is_drained: bool,
    pub attributes: Amounts,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Framework {
    pub id: String,
    pub name: String,
    pub user: String,
    pub tasks: Vec<Task>,
    pub unreachable_tasks: Vec<IgnoredAny>,
    /// In place of `tasks`, if the reader runs no service with this name. The unreachable tasks
    /// are then unknown.
    pub task_count: usize,
    pub principal: String,
    pub roles: Vec<String>,
    /// Of its scheduler.
    pub hostname: String,
    pub connected: bool,
    /// Only an agent has told this leader of it.
    pub recovered: bool,
    /// Also by the tasks that ACLs hide.
    pub used_resources: Amounts,
    pub labels: Vec<Label>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Label {
    pub key: String,
    pub value: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Task {
    pub id: String,
    #[serde(rename = "slave_id")]
    pub agent: String,
    pub state: State,
    pub resources: Amounts,
    pub health_check: Option<IgnoredAny>,
    pub statuses: Vec<Status>,
    pub container: Option<Container>,
    pub labels: Vec<Label>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum State {
    #[default]
    #[serde(rename = "TASK_STAGING", alias = "TASK_STARTING")]
    Launching,
    #[serde(rename = "TASK_RUNNING")]
    Running,
    #[serde(rename = "TASK_KILLING")]
    Killing,
    /// It holds no resources on a registered agent.
    #[serde(other)]
    Inactive,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Status {
    pub healthy: Option<bool>,
}

/// The little that matters of a task's `ContainerInfo`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(from = "Value")]
pub struct Container {
    /// Whether the launch has asked the registry for the image.
    pub has_pulled: bool,
}

impl From<Value> for Container {
    fn from(info: Value) -> Self {
        Self {
            has_pulled: info["docker"]["force_pull_image"] == true
                || info["mesos"]["image"]["cached"] == false,
        }
    }
}

impl UncheckedLists {
    /// `None` if the lists may be empty only because the master knows nothing yet.
    pub fn trusted(self) -> Option<Lists> {
        // Even the agents that have not reregistered come from the registry.
        let has_registry = self.has_registry || !self.agents.is_empty();
        let agents = self.agents.into_iter();
        has_registry.then(|| Lists {
            agents: agents.map(|agent| (agent.id.clone(), agent)).collect(),
            frameworks: self.frameworks.frameworks,
            completed: self.frameworks.completed_frameworks,
        })
    }
}

impl Lists {
    pub fn namesakes(&self, name: &str) -> Vec<&Framework> {
        let named = self.frameworks.iter().filter(|one| one.name == name);
        named.collect()
    }

    pub fn others(&self, name: &str) -> impl Iterator<Item = &Framework> {
        self.frameworks.iter().filter(move |one| one.name != name)
    }

    /// Whether the framework with this ID has ended, or has another name.
    pub fn rules_out(&self, id: &str, name: &str) -> bool {
        self.completed.iter().any(|one| one.id == id) || self.others(name).any(|one| one.id == id)
    }

    pub fn hostname(&self, agent: &str) -> Option<&str> {
        Some(&self.agents.get(agent)?.hostname)
    }

    pub fn recovering_agents(&self) -> impl Iterator<Item = &Agent> {
        self.agents.values().filter(|agent| agent.is_recovering)
    }
}

impl Framework {
    /// `None` unless it is a service of `mesos run`.
    pub fn versions(&self) -> Option<Versions> {
        Versions::read(self.labels.iter().map(|one| (&*one.key, &*one.value)))
    }

    /// `None` unless it is a recurring job.
    pub fn job(&self) -> Option<Job> {
        Job::read(self.labels.iter().map(|one| (&*one.key, &*one.value)))
    }

    pub fn label_values(&self, key: &str) -> impl Iterator<Item = &str> {
        let labels = self.labels.iter().filter(move |label| label.key == key);
        labels.map(|label| label.value.as_str())
    }

    /// The group whose process subscribed last, if it runs from a file.
    pub fn group(&self) -> Option<&str> {
        self.label_values(GROUP_LABEL).next()
    }

    /// Not counting the unreachable ones.
    pub fn has_tasks(&self) -> bool {
        !self.tasks.is_empty() || self.task_count > 0
    }

    pub fn is_empty(&self) -> bool {
        !self.has_tasks() && self.unreachable_tasks.is_empty()
    }

    /// Whether it is a service with `replicas = "each"`.
    pub fn is_per_host(&self) -> bool {
        outcomes::declared::is_per_host(self.labels.iter().map(|one| (&*one.key, &*one.value)))
    }

    /// Whether it is a service with a count of 0, of which no replica may still run.
    pub fn is_stopped(&self) -> bool {
        let key = outcomes::declared::framework_key(&self.name);
        self.label_values(&key).next() == Some("0") && !self.is_per_host() && self.is_empty()
    }

    pub fn active_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks
            .iter()
            .filter(|task| task.state != State::Inactive)
    }
}

impl Task {
    /// The result of the last check, if the last status has one.
    pub fn healthy(&self) -> Option<bool> {
        self.statuses.last()?.healthy
    }
}
