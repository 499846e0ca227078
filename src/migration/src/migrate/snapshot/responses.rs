//! Turns the leader's responses into a snapshot. Only the fields of Mesos 1.4 are required.

use std::collections::{BTreeMap, BTreeSet};

use resources::Scalar;
use serde::Deserialize;
use serde_json::Value;

use super::model::{Agent, AgentState, Framework, Holdings, Operations, Snapshot, Task, Window};
use super::sighting::{self, Id, Sighting, Sightings};

pub type Metrics = BTreeMap<String, Value>;

/// A task that is lost raises one of these.
const LOSS_METRICS: [&str; 7] = [
    "master/tasks_lost",
    "master/tasks_gone",
    "master/tasks_gone_by_operator",
    "master/tasks_dropped",
    "master/task_failed/source_slave/reason_executor_terminated",
    "master/task_failed/source_slave/reason_command_executor_failed",
    "master/task_failed/source_slave/reason_executor_reregistration_timeout",
];

/// The response to GET_STATE.
#[derive(Deserialize)]
pub struct State {
    get_state: Parts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Parts {
    get_agents: Agents,
    get_frameworks: Frameworks,
    get_tasks: Tasks,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Agents {
    agents: Vec<ListedAgent>,
    recovered_agents: Vec<AgentInfo>,
}

#[derive(Deserialize)]
struct AgentInfo {
    id: Id,
    hostname: String,
}

#[derive(Deserialize)]
struct ListedAgent {
    agent_info: AgentInfo,
    active: bool,
    #[serde(default)]
    deactivated: bool,
    #[serde(default)]
    pid: String,
    #[serde(default)]
    registered_time: Value,
    #[serde(default)]
    reregistered_time: Value,
    #[serde(default)]
    total_resources: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Frameworks {
    frameworks: Vec<ListedFramework>,
    completed_frameworks: Vec<ListedFramework>,
}

#[derive(Deserialize)]
struct ListedFramework {
    framework_info: FrameworkInfo,
    connected: bool,
}

#[derive(Deserialize)]
struct FrameworkInfo {
    id: Id,
    name: String,
    #[serde(default)]
    checkpoint: bool,
    role: Option<String>,
    #[serde(default)]
    roles: Vec<String>,
}

/// Without the unreachable tasks: they may return, so their agents decide.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Tasks {
    tasks: Vec<Sighting>,
    completed_tasks: Vec<Sighting>,
}

impl State {
    /// Fills in agents, frameworks and tasks. Returns the tasks that have ended.
    pub fn record(self, snapshot: &mut Snapshot) -> Result<Sightings, serde_json::Error> {
        let Parts {
            get_agents,
            get_frameworks,
            get_tasks,
        } = self.get_state;
        get_agents.record(snapshot)?;
        get_frameworks.record(snapshot);
        Ok(get_tasks.record(snapshot))
    }
}

impl Agents {
    fn record(self, snapshot: &mut Snapshot) -> Result<(), serde_json::Error> {
        for AgentInfo { id, hostname } in self.recovered_agents {
            let agent = Agent {
                hostname,
                state: AgentState::Recovering,
                ..Agent::default()
            };
            snapshot.agents.insert(id.into(), agent);
        }
        for listed in self.agents {
            let times = [&listed.registered_time, &listed.reregistered_time];
            let agent = Agent {
                hostname: listed.agent_info.hostname,
                pid: listed.pid,
                state: match (listed.deactivated, listed.active) {
                    (true, _) => AgentState::Deactivated,
                    (false, true) => AgentState::Active,
                    (false, false) => AgentState::Disconnected,
                },
                session: times
                    .map(|time| integer(&time["nanoseconds"]).unwrap_or(0).to_string())
                    .join("/"),
                holdings: Holdings::of(&listed.total_resources)?,
            };
            snapshot.agents.insert(listed.agent_info.id.into(), agent);
        }
        Ok(())
    }
}

impl Frameworks {
    fn record(self, snapshot: &mut Snapshot) {
        for (list, completed) in [(self.completed_frameworks, true), (self.frameworks, false)] {
            for ListedFramework {
                framework_info: info,
                connected,
            } in list
            {
                let framework = Framework {
                    name: info.name,
                    roles: info.roles.into_iter().chain(info.role).collect(),
                    checkpoint: info.checkpoint,
                    connected: connected && !completed,
                    completed,
                    operations: None,
                };
                snapshot.frameworks.insert(info.id.into(), framework);
            }
        }
    }
}

impl Tasks {
    fn record(self, snapshot: &mut Snapshot) -> Sightings {
        let (ended, live): (Vec<_>, Vec<_>) = self.tasks.into_iter().partition(Sighting::has_ended);
        let completed = self.completed_tasks.into_iter().filter(Sighting::has_ended);
        let ended = sighting::index(ended.into_iter().chain(completed));
        for task in live {
            let earlier = ended.get(&task.key).into_iter().flatten();
            snapshot.tasks.push(Task {
                reused_after_ms: earlier.map(|run| run.time_ms).max(),
                key: task.key,
                state: task.state,
                container: task.container,
                has_executor: task.has_executor,
            });
        }
        ended
    }
}

pub fn count(metrics: &Metrics, name: &str) -> Option<u64> {
    metrics.get(name)?.as_f64().map(|count| count as u64)
}

/// Fills in the leader's counters. Agents and frameworks must be recorded already.
pub fn record_counters(metrics: &Metrics, snapshot: &mut Snapshot) {
    snapshot.loss_count = Some(
        LOSS_METRICS
            .iter()
            .filter_map(|name| count(metrics, name))
            .sum(),
    );
    let agents = snapshot.agents.values();
    let listed = agents
        .filter(|agent| agent.state == AgentState::Disconnected)
        .count();
    let disconnected = count(metrics, "master/slaves_disconnected").unwrap_or(0);
    snapshot.disconnected_deactivated = disconnected.saturating_sub(listed as u64);
    for key in metrics.keys() {
        let prefix = key.strip_suffix("/operations/unreserve");
        let Some(prefix) = prefix.filter(|prefix| prefix.starts_with("master/frameworks/")) else {
            continue;
        };
        let id = prefix.rsplit('/').next().unwrap_or_default();
        if let Some(framework) = snapshot.frameworks.get_mut(id) {
            let [reserve, unreserve, destroy] = ["reserve", "unreserve", "destroy"]
                .map(|name| count(metrics, &format!("{prefix}/operations/{name}")).unwrap_or(0));
            framework.operations = Some(Operations {
                reserve,
                unreserve,
                destroy,
            });
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

fn amount(scalar: &Value) -> String {
    let value = scalar["value"].as_f64().unwrap_or(0.0);
    Scalar::from_f64(value).value().to_string()
}

/// Of GET_QUOTA. Before Mesos 1.9 there are only `infos`, whose guarantees are also limits.
pub fn quotas(response: &Value) -> BTreeMap<String, BTreeMap<String, String>> {
    let status = &response["get_quota"]["status"];
    let mut quotas = BTreeMap::<String, BTreeMap<String, String>>::new();
    let mut add = |role: &Value, resource: &str, kind: &str, scalar: &Value| {
        let amount = amount(scalar);
        if amount != "0" || kind == "limit" {
            quotas
                .entry(text(role))
                .or_default()
                .insert(format!("{resource} {kind}"), amount);
        }
    };
    for kind in ["guarantee", "limit"] {
        for config in items(&status["configs"]) {
            for (resource, scalar) in config[format!("{kind}s")].as_object().into_iter().flatten() {
                add(&config["role"], resource, kind, scalar);
            }
        }
        for info in items(&status["infos"]).filter(|_| status.get("configs").is_none()) {
            for resource in items(&info["guarantee"]) {
                add(
                    &info["role"],
                    &text(&resource["name"]),
                    kind,
                    &resource["scalar"],
                );
            }
        }
    }
    quotas
}

/// Of GET_WEIGHTS. Implementations print different numbers of digits.
pub fn weights(response: &Value) -> BTreeMap<String, String> {
    items(&response["get_weights"]["weight_infos"])
        .filter_map(|info| Some((text(&info["role"]), info["weight"].as_f64()? as f32)))
        .filter(|(_, weight)| *weight != 1.0)
        .map(|(role, weight)| (role, weight.to_string()))
        .collect()
}

fn machine(id: &Value) -> String {
    let name = format!(
        "{} {}",
        text(&id["hostname"]).to_lowercase(),
        text(&id["ip"])
    );
    name.trim().to_owned()
}

/// Of GET_MAINTENANCE_SCHEDULE.
pub fn windows(response: &Value) -> BTreeSet<Window> {
    let seconds = |time: &Value| Some(integer(&time["nanoseconds"])? / 1_000_000_000);
    let mut windows = BTreeSet::new();
    for window in items(&response["get_maintenance_schedule"]["schedule"]["windows"]) {
        windows.extend(items(&window["machine_ids"]).map(|id| Window {
            machine: machine(id),
            start_secs: seconds(&window["unavailability"]["start"]).unwrap_or(0),
            duration_secs: seconds(&window["unavailability"]["duration"]),
        }));
    }
    windows
}

/// Of GET_MAINTENANCE_STATUS.
pub fn down_machines(response: &Value) -> BTreeSet<String> {
    items(&response["get_maintenance_status"]["status"]["down_machines"])
        .map(machine)
        .collect()
}

/// Of GET_MASTER.
pub fn term(response: &Value) -> String {
    let master = &response["get_master"];
    format!(
        "{}/{}",
        text(&master["master_info"]["id"]),
        master["elected_time"]
    )
}
