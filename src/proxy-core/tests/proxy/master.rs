//! A master's events in JSON. The agent `N` has the address 10.0.0.N.

use proxy_core::routes::{self, Route};
use proxy_core::{Agent, AgentState, Cluster};
use serde_json::{Value, json};

/// The route to the service `web` of the role `shop`, with more keys.
pub fn route(more: &str) -> Route {
    let text = format!("[[route]]\nlisten = 80\nrole = 'shop'\nservice = 'web'\n{more}");
    routes::parse(&text).unwrap().routes.remove(0)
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

pub fn with(mut task: Value, changes: Value) -> Value {
    for (key, value) in changes.as_object().unwrap() {
        task[key] = value.clone();
    }
    task
}

fn pid(agent: usize) -> String {
    format!("slave(1)@10.0.0.{agent}:5051")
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
