//! Tasks, agents and frameworks as the master's endpoints list them, and as `-o json` prints them.

mod daemon;
mod reserved;
mod states;
mod task;

use std::collections::BTreeMap;

pub use outcomes::amounts::{Amounts, rounded};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::daemon::{
    AgentFramework, AgentReport, ClusterState, Executor, Flags, Leader, Metrics, Version,
};
pub use self::states::{AgentState, FrameworkState, Source, TaskState};
pub use self::task::{
    ContainerId, ContainerStatus, Json, Label, LaunchPhase, Status, Task, health,
};

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Agent {
    pub id: String,
    pub hostname: String,
    pub state: AgentState,
    /// Empty unless it is registered.
    pub pid: String,
    pub active: bool,
    pub deactivated: bool,
    pub drain_info: Option<Value>,
    pub version: String,
    pub registered_time: f64,
    /// Only from `/slaves`.
    #[serde(skip_serializing)]
    pub reregistered_time: f64,
    pub attributes: Amounts,
    pub resources: Amounts,
    pub used_resources: Amounts,
    pub offered_resources: Amounts,
    #[serde(skip_serializing)]
    pub reserved_resources_full: BTreeMap<String, Vec<Value>>,
    /// Only those that come out of a reservation, or are volumes.
    #[serde(skip_serializing, deserialize_with = "reserved::deserialize")]
    pub used_resources_full: Vec<Value>,
    /// Only from the v1 API.
    #[serde(skip)]
    pub total_resources: Vec<Value>,
    /// When it registered and reregistered, in nanoseconds or 0. Only from the v1 API.
    #[serde(skip)]
    pub session: [i64; 2],
    /// Filled in by the reader, because the state of a deactivated agent does not show it.
    #[serde(skip)]
    pub is_disconnected: bool,
}

/// A registered agent that is disconnected, or has missed pings.
#[derive(Debug, Clone, Deserialize)]
pub struct SilentAgent {
    pub id: String,
    pub connected: bool,
}

impl Agent {
    /// Whether it is known to have no connection to the leader, but may return.
    pub fn is_away(&self) -> bool {
        self.is_disconnected || self.state.is_away()
    }

    pub(crate) fn registered(mut self) -> Self {
        self.state = match &self.drain_info {
            Some(drain) if drain["state"] == "DRAINED" => AgentState::Drained,
            Some(_) => AgentState::Draining,
            None if self.deactivated => AgentState::Deactivated,
            None if self.active => AgentState::Active,
            None => AgentState::Disconnected,
        };
        self
    }

    /// Numbers are not rounded, because options select agents by the exact value.
    pub fn attributes_text(&self) -> String {
        let parts = self
            .attributes
            .0
            .iter()
            .map(|(name, value)| match value.as_f64() {
                Some(number) => format!("{name}:{number}"),
                None => format!("{name}:{}", self.attributes.of(name)),
            });
        parts.collect::<Vec<_>>().join(";")
    }

    pub fn address(&self) -> &str {
        self.pid.rsplit('@').next().unwrap_or_default()
    }
}

/// By default its tasks are only counted.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Framework<T = serde::de::IgnoredAny> {
    pub id: String,
    pub name: String,
    pub state: FrameworkState,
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
    #[serde(skip_serializing)]
    pub reregistered_time: f64,
    pub unregistered_time: f64,
    pub used_resources: Amounts,
    pub offered_resources: Amounts,
    #[serde(skip_serializing)]
    pub labels: Vec<Label>,
    #[serde(skip_serializing)]
    pub tasks: Vec<T>,
    /// In a brief list, in place of `tasks`; the reader moves it there.
    #[serde(skip_serializing)]
    pub task_count: Option<usize>,
}

impl<T> Framework<T> {
    pub(crate) fn current(mut self) -> Self {
        self.roles.extend(self.role.take());
        self.state = match (self.connected, self.active) {
            (true, true) => FrameworkState::Active,
            (true, false) => FrameworkState::Inactive,
            (false, _) => FrameworkState::Disconnected,
        };
        self
    }

    pub(crate) fn completed(self) -> Self {
        Self {
            state: FrameworkState::Completed,
            ..self.current()
        }
    }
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
