//! A master's events in JSON. The agent `N` has the address 10.0.0.N, and `1N` is the
//! same machine under a new ID.

use proxy_core::haproxy::Checks;
use proxy_core::routes::{self, Route};
use proxy_core::selection::{Selection, select};
use proxy_core::{Agent, AgentState, Cluster, Moment};
use serde_json::{Value, json};

/// The route to the service `web` of the role `shop`, with more keys.
pub fn route(more: &str) -> Route {
    let text = format!("[[route]]\nlisten = 80\nrole = 'shop'\nservice = 'web'\n{more}");
    routes::parse(&text).unwrap().routes.remove(0)
}

/// That route's selection, before HAProxy has checked a server.
pub fn selection(cluster: &Cluster, more: &str) -> Selection {
    select(cluster, &[route(more)], &Checks::default()).remove(0)
}

pub fn servers(cluster: &Cluster, more: &str) -> Vec<String> {
    let servers = selection(cluster, more).servers;
    servers.iter().map(ToString::to_string).collect()
}

/// It has the agents 1 and 2.
pub fn cluster(tasks: &[Value]) -> Cluster {
    let mut cluster = Cluster::default();
    cluster.set_routes(&[route("")]);
    send(&mut cluster, &snapshot(tasks, &[1, 2], &[]));
    cluster
}

/// A healthy replica of that service, in the framework `F1`.
pub fn task(id: &str, agent: usize, ports: &[u16]) -> Value {
    let resource = |port| {
        json!({"name": "ports", "allocation_info": {"role": "shop"},
               "ranges": {"range": [{"begin": port, "end": port}]}})
    };
    json!({
        "task_id": {"value": id}, "name": "web", "state": "TASK_RUNNING",
        "framework_id": {"value": "F1"}, "agent_id": {"value": agent.to_string()},
        "resources": Vec::from_iter(ports.iter().map(resource)),
        "health_check": {}, "statuses": [{"state": "TASK_RUNNING", "healthy": true}],
    })
}

/// The same in a pod of Marathon, with its executor. The task only declares the port.
pub fn pod(id: &str, agent: usize, port: u16) -> (Value, Value) {
    let plain = task(id, agent, &[port]);
    let info = json!({
        "executor_id": {"value": id}, "framework_id": {"value": "F1"},
        "resources": plain["resources"],
    });
    let executor = json!({"executor_info": info, "agent_id": plain["agent_id"]});
    let changes = json!({
        "executor_id": {"value": id}, "discovery": {"ports": {"ports": [{"number": port}]}},
        "resources": [{"name": "cpus", "allocation_info": {"role": "shop"}}],
    });
    (with(plain, changes), executor)
}

pub fn with_executors(mut snapshot: Value, executors: &[Value]) -> Value {
    snapshot["subscribed"]["get_state"]["get_executors"] = json!({"executors": executors});
    snapshot
}

pub fn list_executors(cluster: &mut Cluster, asked: Moment, executors: &[Value]) {
    let response = json!({"get_executors": {"executors": executors}});
    cluster.set_executors(asked, &serde_json::from_value(response).unwrap());
}

/// The events of a task's launch and of its first passed check.
pub fn launch(task: Value) -> [Value; 2] {
    let mut running = updated(
        task["task_id"]["value"].as_str().unwrap(),
        "TASK_RUNNING",
        Some(true),
    );
    running["task_updated"]["framework_id"] = task["framework_id"].clone();
    let staging = json!({"state": "TASK_STAGING", "statuses": []});
    [added(with(task, staging)), running]
}

/// The scheduler of `F1` comes or goes.
pub fn scheduler(is_connected: bool) -> Value {
    let changed = with(
        framework("F1", "marathon"),
        json!({"connected": is_connected}),
    );
    json!({"framework_updated": {"framework": changed}})
}

pub fn with(mut task: Value, changes: Value) -> Value {
    for (key, value) in changes.as_object().unwrap() {
        task[key] = value.clone();
    }
    task
}

fn pid(agent: usize) -> String {
    format!("slave(1)@10.0.0.{}:5051", agent % 10)
}

pub fn registered(agent: usize) -> Value {
    json!({"agent_info": {"id": {"value": agent.to_string()}}, "pid": pid(agent)})
}

pub fn framework(id: &str, name: &str) -> Value {
    json!({"framework_info": {"id": {"value": id}, "name": name}})
}

pub fn snapshot(tasks: &[Value], agents: &[usize], recovering: &[usize]) -> Value {
    let info = |agent: &usize| json!({"id": {"value": agent.to_string()}});
    json!({"subscribed": {"get_state": {
        "get_tasks": {"tasks": tasks},
        "get_frameworks": {"frameworks": [framework("F1", "marathon"), framework("F2", "web")]},
        "get_agents": {
            "agents": Vec::from_iter(agents.iter().copied().map(registered)),
            "recovered_agents": Vec::from_iter(recovering.iter().map(info)),
        },
    }}})
}

pub fn added(task: Value) -> Value {
    json!({"task_added": {"task": task}})
}

pub fn updated(id: &str, state: &str, healthy: Option<bool>) -> Value {
    let status = json!({"task_id": {"value": id}, "state": state, "healthy": healthy});
    json!({"task_updated": {"framework_id": {"value": "F1"}, "state": state, "status": status}})
}

pub fn listed(agent: usize, state: AgentState) -> Agent {
    let is_registered = state != AgentState::Recovering;
    Agent {
        id: agent.to_string(),
        pid: match is_registered {
            true => pid(agent),
            false => String::new(),
        },
        state,
    }
}

pub fn send(cluster: &mut Cluster, event: &Value) {
    cluster.apply(serde_json::from_str(&event.to_string()).unwrap());
}
