//! A task and its statuses.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Value, json};

use super::{Amounts, Source, TaskState};

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Task {
    pub id: String,
    pub name: String,
    pub state: TaskState,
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
    #[serde(serialize_with = "Json::serialize_type")]
    pub container: Json,
    /// Masters before 1.8 do not show it.
    #[serde(skip_serializing)]
    pub health_check: Json,
    /// Whether the v1 API lists it as unreachable. Its state is then TASK_LOST, unless its framework is partition-aware.
    #[serde(skip)]
    pub is_unreachable: bool,
    /// Whether the v1 API lists it as completed, whatever its last state was.
    #[serde(skip)]
    pub is_completed: bool,
    /// Filled in by `service show`: its agent is away, so its last health may be outdated.
    #[serde(skip)]
    pub is_out_of_contact: bool,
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

impl Label {
    pub fn pair(&self) -> (&str, &str) {
        (&self.key, &self.value)
    }

    pub(crate) fn is_declaration(&self) -> bool {
        outcomes::declared::is_task_key(&self.key)
    }

    fn names_service(&self) -> bool {
        self.key == outcomes::service::LABEL && !self.value.is_empty()
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
pub struct Status {
    pub state: TaskState,
    /// An executor's word, which need not be a finite number.
    #[serde(default)]
    pub timestamp: Value,
    pub healthy: Option<bool>,
    pub container_status: Option<ContainerStatus>,
    /// Only the v1 API has these three.
    #[serde(skip_serializing)]
    pub source: Option<Source>,
    #[serde(skip_serializing)]
    pub reason: Option<String>,
    #[serde(skip_serializing)]
    pub message: Option<String>,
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

impl From<&ContainerId> for proto::mesos::v1::ContainerId {
    fn from(id: &ContainerId) -> Self {
        Self {
            value: id.value.clone(),
            parent: id.parent.as_deref().map(|parent| Box::new(parent.into())),
        }
    }
}

/// An optional message that few callers need, kept as text: as trees, those of a large cluster would take gigabytes.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(from = "Option<Value>")]
pub struct Json(Option<String>);

impl From<Option<Value>> for Json {
    fn from(value: Option<Value>) -> Self {
        Self(value.as_ref().map(Value::to_string))
    }
}

impl Json {
    pub fn is_present(&self) -> bool {
        self.0.is_some()
    }

    /// Null if it is absent.
    pub fn value(&self) -> Value {
        self.0
            .as_ref()
            .and_then(|text| text.parse().ok())
            .unwrap_or_default()
    }

    fn serialize_type<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let shown = self
            .is_present()
            .then(|| json!({ "type": self.value()["type"] }));
        shown.serialize(to)
    }
}

impl Task {
    pub fn service_label(&self) -> Option<&str> {
        let label = self.labels.iter().find(|label| label.names_service())?;
        Some(&label.value)
    }

    pub fn service_name(&self) -> String {
        outcomes::service::of(self.service_label(), &self.name, &self.id)
    }

    pub fn container_type(&self) -> Option<String> {
        self.container.value()["type"].as_str().map(str::to_owned)
    }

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
        if self.is_out_of_contact {
            return "unknown";
        }
        health(self.statuses.last().and_then(|status| status.healthy))
    }
}

pub fn health(healthy: Option<bool>) -> &'static str {
    healthy.map_or("", |healthy| if healthy { "healthy" } else { "unhealthy" })
}

/// What a launch is waiting for.
#[derive(Debug, Clone, PartialEq, Deserialize, Serialize)]
pub struct LaunchPhase {
    phase: String,
    description: String,
    /// Seconds since the master launched the task, or else since the agent received it.
    pub age: Option<f64>,
}

impl LaunchPhase {
    pub fn new(phase: &str, description: String) -> Self {
        Self {
            phase: phase.to_owned(),
            description,
            age: None,
        }
    }

    pub fn unknown(why: &str) -> Self {
        Self::new("unknown", format!("unknown: {why}"))
    }

    pub fn description(&self) -> &str {
        &self.description
    }
}
