//! Turns the leader's responses into a snapshot. Only the fields of Mesos 1.4 are required.

use std::collections::{BTreeMap, BTreeSet};

use client::model::{self, ClusterState, FrameworkState, Metrics};
use resources::Scalar;
use serde_json::Value;

use super::model::{Agent, AgentState, Framework, Holdings, Snapshot, Task, Window};
use super::sighting::{self, Sighting, Sightings};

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

/// Fills in agents, frameworks and tasks. Returns the tasks that have ended.
pub fn state(
    listed: &ClusterState,
    snapshot: &mut Snapshot,
) -> Result<Sightings, serde_json::Error> {
    // In reverse, so that a current entry overrides a recovered or completed one with its ID.
    for one in listed.agents.iter().rev() {
        snapshot.agents.insert(one.id.clone(), agent(one)?);
    }
    for one in listed.frameworks.iter().rev() {
        snapshot.frameworks.insert(one.id.clone(), framework(one));
    }
    // Unreachable tasks may return, so their agents decide.
    let reachable = || listed.tasks.iter().filter(|task| !task.is_unreachable);
    let ended = sighting::index(
        reachable()
            .filter(|task| task.state.has_ended())
            .map(Sighting::from),
    );
    let live = reachable().filter(|task| !task.is_completed && !task.state.has_ended());
    for task in live.map(Sighting::from) {
        let earlier = ended.get(&task.key).into_iter().flatten();
        snapshot.tasks.push(Task {
            reused_after_ms: earlier.map(|run| run.time_ms).max(),
            key: task.key,
            state: task.state,
            container: task.container,
            has_executor: task.has_executor,
        });
    }
    Ok(ended)
}

fn agent(listed: &model::Agent) -> Result<Agent, serde_json::Error> {
    Ok(Agent {
        hostname: listed.hostname.clone(),
        pid: listed.pid.clone(),
        state: match listed.state {
            model::AgentState::Recovering => AgentState::Recovering,
            _ if listed.deactivated => AgentState::Deactivated,
            _ if listed.active => AgentState::Active,
            _ => AgentState::Disconnected,
        },
        session: listed.session.map(|time| time.to_string()).join("/"),
        holdings: Holdings::of(&listed.total_resources)?,
    })
}

fn framework(listed: &model::Framework) -> Framework {
    let completed = listed.state == FrameworkState::Completed;
    Framework {
        name: listed.name.clone(),
        roles: listed.roles.clone(),
        checkpoint: listed.checkpoint,
        connected: listed.connected && !completed,
        completed,
        operations: None,
    }
}

/// Each `master/frameworks/NAME/ID/METRIC` as its ID, metric and value.
fn framework_metrics(metrics: &Metrics) -> impl Iterator<Item = (&str, &str, u64)> {
    metrics.0.iter().filter_map(|(key, value)| {
        let mut parts = key.strip_prefix("master/frameworks/")?.splitn(3, '/');
        Some((parts.nth(1)?, parts.next()?, value.as_f64()? as u64))
    })
}

/// Fills in the leader's counters. Agents and frameworks must be recorded already.
pub fn counters(metrics: &Metrics, snapshot: &mut Snapshot) {
    let losses = LOSS_METRICS.iter().filter_map(|name| metrics.count(name));
    snapshot.loss_count = losses.reduce(u64::saturating_add);
    let agents = snapshot.agents.values();
    let listed = agents
        .filter(|agent| agent.state == AgentState::Disconnected)
        .count();
    let disconnected = metrics.count("master/slaves_disconnected").unwrap_or(0);
    snapshot.disconnected_deactivated = disconnected.saturating_sub(listed as u64);
    for (id, name, count) in framework_metrics(metrics) {
        let Some(Framework { operations, .. }) = snapshot.frameworks.get_mut(id) else {
            continue;
        };
        match name {
            "operations/reserve" => operations.get_or_insert_default().reserve = count,
            "operations/unreserve" => operations.get_or_insert_default().unreserve = count,
            "operations/destroy" => operations.get_or_insert_default().destroy = count,
            _ => {}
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
