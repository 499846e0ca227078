//! Tasks, agents and frameworks as the master's endpoints list them, and as `-o json` prints them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::launch_phase::LaunchPhase;
use super::names::{Named, short_hostname};

/// Resources or attributes by name: numbers, and texts for ranges and sets.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
pub struct Amounts(pub BTreeMap<String, Value>);

impl Amounts {
    pub fn of(&self, name: &str) -> String {
        match self.0.get(name) {
            Some(Value::String(text)) => text.clone(),
            number => number.and_then(Value::as_f64).unwrap_or(0.0).to_string(),
        }
    }

    /// The endpoints list the usual resources also where there are none.
    pub fn nonzero(&self) -> Self {
        let mut amounts = self.clone();
        amounts.0.retain(|_, value| value.as_f64() != Some(0.0));
        amounts
    }
}

impl fmt::Display for Amounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self
            .0
            .keys()
            .map(|name| format!("{name}:{}", self.of(name)))
            .collect();
        f.write_str(&parts.join(";"))
    }
}

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Agent {
    pub id: String,
    pub hostname: String,
    /// Filled in by the reader, see [`Agent::registered_state`].
    pub state: String,
    /// Empty unless it is registered.
    pub pid: String,
    pub active: bool,
    pub deactivated: bool,
    pub drain_info: Option<Value>,
    pub version: String,
    pub registered_time: f64,
    pub attributes: Amounts,
    pub resources: Amounts,
    pub used_resources: Amounts,
    pub offered_resources: Amounts,
    #[serde(skip_serializing)]
    pub reserved_resources_full: BTreeMap<String, Vec<Value>>,
    #[serde(skip_serializing)]
    pub used_resources_full: Vec<Value>,
}

impl Agent {
    pub fn registered_state(&self) -> &'static str {
        match &self.drain_info {
            Some(drain) if drain["state"] == "DRAINED" => "drained",
            Some(_) => "draining",
            None if self.deactivated => "deactivated",
            None if self.active => "active",
            None => "disconnected",
        }
    }

    pub fn address(&self) -> &str {
        self.pid.rsplit('@').next().unwrap_or_default()
    }
}

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Framework {
    pub id: String,
    pub name: String,
    /// Filled in by the reader.
    pub state: String,
    pub active: bool,
    pub connected: bool,
    pub user: String,
    pub principal: String,
    pub roles: Vec<String>,
    /// Of frameworks with one role; the reader moves it to `roles`.
    #[serde(skip_serializing)]
    pub role: Option<String>,
    pub hostname: String,
    pub webui_url: String,
    pub checkpoint: bool,
    pub failover_timeout: Value,
    pub capabilities: Vec<String>,
    pub registered_time: f64,
    pub unregistered_time: f64,
    pub used_resources: Amounts,
    pub offered_resources: Amounts,
    #[serde(skip_serializing)]
    pub tasks: Vec<serde::de::IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Task {
    pub id: String,
    pub name: String,
    pub state: String,
    pub framework_id: String,
    /// Filled in by the reader, as is `hostname`.
    pub framework_name: String,
    /// Empty for a task with a command of its own: its executor has the task's id.
    pub executor_id: String,
    #[serde(rename(serialize = "agent_id"))]
    pub slave_id: String,
    pub hostname: String,
    pub role: String,
    pub resources: Amounts,
    pub labels: Vec<Label>,
    pub statuses: Vec<Status>,
    pub container: Option<Container>,
    /// Absent if it runs as its framework's user.
    #[serde(skip_serializing)]
    pub user: Option<String>,
    /// Filled in by the reader.
    #[serde(skip_deserializing)]
    pub service: String,
    /// Filled in by `task list` and `task show`, for a task that is being launched.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub launch_phase: Option<LaunchPhase>,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Label {
    key: String,
    #[serde(default)]
    value: String,
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Status {
    pub state: String,
    /// An executor's word, which need not be a finite number.
    #[serde(default)]
    pub timestamp: Value,
    pub healthy: Option<bool>,
    pub container_status: Option<ContainerStatus>,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ContainerStatus {
    pub container_id: Option<ContainerId>,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ContainerId {
    pub value: String,
    pub parent: Option<Box<ContainerId>>,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Container {
    pub r#type: Option<String>,
}

impl Task {
    pub fn executor(&self) -> &str {
        if self.executor_id.is_empty() {
            &self.id
        } else {
            &self.executor_id
        }
    }

    /// The container that its agent runs it in, once it is known.
    pub fn container_id(&self) -> Option<&ContainerId> {
        self.statuses
            .iter()
            .find_map(|status| status.container_status.as_ref()?.container_id.as_ref())
    }

    /// The time of its first status, or 0.
    pub fn started(&self) -> f64 {
        self.statuses
            .first()
            .and_then(|status| status.timestamp.as_f64())
            .unwrap_or(0.0)
    }

    pub fn health(&self) -> &'static str {
        health(self.statuses.last().and_then(|status| status.healthy))
    }
}

pub fn health(healthy: Option<bool>) -> &'static str {
    healthy.map_or("", |healthy| if healthy { "healthy" } else { "unhealthy" })
}

/// The name where there is one, else the id.
pub fn name_or<'a>(name: &'a str, id: &'a str) -> &'a str {
    if name.is_empty() { id } else { name }
}

/// `name (id)`, or the id alone.
pub fn name_and_id(name: &str, id: &str) -> String {
    if name.is_empty() {
        id.to_owned()
    } else {
        format!("{name} ({id})")
    }
}

impl Named for Agent {
    const NOUN: &str = "agent";
    const NUMBERED: bool = true;
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.hostname
    }
    fn short_name(&self) -> &str {
        short_hostname(&self.hostname)
    }
    fn is_current(&self) -> bool {
        // A reinstalled machine has the host name of its unreachable predecessor.
        !["gone", "unreachable"].contains(&self.state.as_str())
    }
    fn detail(&self) -> String {
        format!("{}  {}", self.hostname, self.state)
    }
}

impl Named for Framework {
    const NOUN: &str = "framework";
    const NUMBERED: bool = true;
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.name
    }
    fn is_current(&self) -> bool {
        self.state != "completed"
    }
}

impl Named for Task {
    const NOUN: &str = "task";
    fn id(&self) -> &str {
        &self.id
    }
    fn name(&self) -> &str {
        &self.name
    }
    fn is_current(&self) -> bool {
        ["STAGING", "STARTING", "RUNNING", "KILLING", "UNREACHABLE"]
            .contains(&self.state.trim_start_matches("TASK_"))
    }
    fn detail(&self) -> String {
        format!("{}  --framework={}", self.state, self.framework_id)
    }
}
