//! What the master shows of the model: offers and lists for schedulers, and its state for a drain.

use outcomes::drain::ClusterReading;
use proto::mesos::task_status::Reason;
use proto::mesos::v1::master::response::{GetState, get_agents, get_executors};
use proto::mesos::v1::{AgentId, Attribute, Offer, OfferId, Resource, value};
use proto::mesos::{TaskState, v1};
use serde_json::{Value, json};

use super::cluster::{AgentState, Cluster, Process};
use super::team::{Shape, Team};
use crate::capacity::ListedAgents;

const MEMORY: usize = 100_000;
pub const SIDECAR: &str = "log";

pub fn scalar(name: &str, amount: usize) -> Resource {
    Resource {
        name: name.to_owned(),
        scalar: Some(value::Scalar {
            value: amount as f64,
        }),
        ..Resource::default()
    }
}

fn resources(cpus: usize, has_port: bool) -> Vec<Resource> {
    let range = vec![value::Range { begin: 80, end: 80 }];
    let port = Resource {
        name: "ports".to_owned(),
        ranges: Some(value::Ranges { range }),
        ..Resource::default()
    };

    let mut resources = vec![scalar("cpus", cpus), scalar("mem", MEMORY)];
    resources.extend(has_port.then_some(port));
    resources
}

fn agent_id(agent: usize) -> AgentId {
    AgentId {
        value: agent.to_string(),
    }
}

fn attributes(cluster: &Cluster, agent: usize) -> Vec<Attribute> {
    let mut rack = Attribute {
        name: "rack".to_owned(),
        ..Attribute::default()
    };
    rack.set_type(value::Type::Text);
    rack.text.get_or_insert_default().value = cluster.agents[agent].rack.to_owned();
    vec![rack]
}

fn shape_of(process: &Process, teams: &[Team]) -> Shape {
    process.team.map_or(Shape::Plain, |team| teams[team].shape)
}

pub fn framework_id(team: Option<usize>) -> String {
    team.map_or("jobs".to_owned(), |team| format!("team{team}"))
}

/// It has the ID of its agent.
pub fn offer(cluster: &Cluster, agent: usize) -> Offer {
    Offer {
        id: OfferId {
            value: agent.to_string(),
        },
        agent_id: agent_id(agent),
        hostname: agent.to_string(),
        attributes: attributes(cluster, agent),
        resources: resources(cluster.free_cpus(agent), cluster.is_port_free(agent)),
        ..Offer::default()
    }
}

pub fn listed_agents(cluster: &Cluster) -> ListedAgents {
    let agents = (0..cluster.agents.len()).map(|agent| listed_agent(cluster, agent));
    serde_json::from_value(json!({ "slaves": Vec::from_iter(agents) })).unwrap()
}

fn listed_agent(cluster: &Cluster, number: usize) -> Value {
    let agent = &cluster.agents[number];
    json!({
        "id": number.to_string(),
        "hostname": number.to_string(),
        "attributes": {"rack": agent.rack},
        "active": agent.state == AgentState::Active,
        "deactivated": agent.state != AgentState::Active,
        "drain_info": (agent.state == AgentState::Draining).then(|| json!({})),
        "unreserved_resources": {"cpus": agent.cpus, "mem": MEMORY, "ports": "[80-80]"},
        "used_resources": {
            "cpus": agent.cpus - cluster.free_cpus(number),
            "ports": if cluster.is_port_free(number) { "[]" } else { "[80-80]" },
        },
    })
}

pub fn reading<'a>(cluster: &'a Cluster, teams: &[Team], start: u64) -> ClusterReading<'a> {
    let mut reading = ClusterReading {
        elapsed: (cluster.now - start) as f64,
        ..ClusterReading::default()
    };
    reading.now.time = cluster.now as f64;
    reading.now.frameworks = teams.iter().map(Team::framework).collect();

    for process in cluster.processes.iter().filter(|one| !one.is_forgotten) {
        let task = observed_task(process);
        if shape_of(process, teams) == Shape::Group {
            reading.now.tasks.push(observed_sidecar(&task));
        }
        reading.now.tasks.push(task);
    }

    for (number, agent) in cluster.agents.iter().enumerate() {
        if agent.state == AgentState::Draining {
            reading.draining.insert(number.to_string());
        }
        reading.now.agents.push(outcomes::Agent {
            id: number.to_string().into(),
            hostname: number.to_string().into(),
            connected: true,
            active: agent.state == AgentState::Active,
            ..outcomes::Agent::default()
        });
    }
    reading
}

fn observed_task(process: &Process) -> outcomes::Task<'_> {
    let is_drained = process.is_drained && process.state != v1::TaskState::TaskRunning;
    let mut task = outcomes::Task {
        id: process.id().into(),
        name: process.info.name.as_str().into(),
        framework_id: framework_id(process.team).into(),
        agent_id: process.agent.to_string().into(),
        state: TaskState::from_str_name(process.state.as_str_name()).unwrap(),
        has_health_check: process.info.health_check.is_some(),
        healthy: process.healthy,
        has_run: process.has_run,
        started: process.started as f64,
        updated: process.updated as f64,
        reason: is_drained.then_some(Reason::SlaveDraining),
        ..outcomes::Task::default()
    };

    for label in process.info.labels.iter().flat_map(|list| &list.labels) {
        task.read_label(&label.key, label.value());
    }
    task
}

fn observed_sidecar<'a>(main: &outcomes::Task<'a>) -> outcomes::Task<'a> {
    outcomes::Task {
        id: format!("{}.{SIDECAR}", main.id).into(),
        name: SIDECAR.into(),
        service_label: None,
        declared_replicas: None,
        has_health_check: false,
        healthy: None,
        ..main.clone()
    }
}

pub fn state(cluster: &Cluster, teams: &[Team]) -> GetState {
    let mut state = GetState::default();
    for (number, agent) in cluster.agents.iter().enumerate() {
        let mut listed = get_agents::Agent {
            active: agent.state == AgentState::Active,
            total_resources: resources(agent.cpus, true),
            ..get_agents::Agent::default()
        };
        listed.agent_info.id = Some(agent_id(number));
        listed.agent_info.hostname = number.to_string();
        listed.agent_info.attributes = attributes(cluster, number);
        state.get_agents.get_or_insert_default().agents.push(listed);
    }

    for process in cluster.processes.iter().filter(|one| !one.is_forgotten) {
        let mut task = v1::Task {
            task_id: process.info.task_id.clone(),
            agent_id: agent_id(process.agent),
            resources: process.info.resources.clone(),
            labels: process.info.labels.clone(),
            ..v1::Task::default()
        };
        task.framework_id.value = framework_id(process.team);

        match shape_of(process, teams) {
            Shape::Volumes { .. } => task.resources.push(volume()),
            Shape::Group if process.is_alive() => add_group(&mut state, &mut task),
            _ => {}
        }

        let listed = state.get_tasks.get_or_insert_default();
        if process.is_alive() {
            listed.tasks.push(task);
        } else {
            listed.completed_tasks.push(task);
        }
    }
    state
}

fn volume() -> Resource {
    let mut volume = scalar("disk", 1);
    let disk = volume.disk.get_or_insert_default();
    disk.persistence.get_or_insert_default();
    volume
}

/// Lists an executor and a sidecar for `main`. The sidecar gets the replica's CPU, so a drain that
/// overlooks the sidecar finds room where there is none.
fn add_group(state: &mut GetState, main: &mut v1::Task) {
    let mut executor_info = v1::ExecutorInfo {
        framework_id: Some(main.framework_id.clone()),
        ..v1::ExecutorInfo::default()
    };
    executor_info.set_type(v1::executor_info::Type::Default);
    executor_info.executor_id.value = main.task_id.value.clone();
    main.executor_id = Some(executor_info.executor_id.clone());

    let mut sidecar = main.clone();
    sidecar.task_id.value = format!("{}.{SIDECAR}", main.task_id.value);
    sidecar.labels = None;
    sidecar.resources.retain(|one| one.name == "cpus");
    main.resources.retain(|one| one.name != "cpus");

    let executor = get_executors::Executor {
        executor_info,
        agent_id: main.agent_id.clone(),
    };
    state.get_tasks.get_or_insert_default().tasks.push(sidecar);
    let executors = state.get_executors.get_or_insert_default();
    executors.executors.push(executor);
}
