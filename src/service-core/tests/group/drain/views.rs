//! What a drain sees of the cluster.

use std::time::Duration;

use outcomes::drain::ClusterReading;
use outcomes::fit::ON_LABEL;
use outcomes::version::Versions;
use proto::mesos::task_status::Reason;
use proto::mesos::v1::AgentId;
use proto::mesos::v1::master::response::{GetState, get_agents, get_executors};
use proto::mesos::{TaskState, v1};

use super::service::{Service, Shape};
use crate::cluster::{Replica, unreserved};
use crate::files::hostname;
use crate::world::World;

pub const SIDECAR: &str = "log";

/// A timestamp of 0 would mean that none is known.
fn timestamp(time: Duration) -> f64 {
    100_000.0 + time.as_secs_f64()
}

fn agent_id(agent: usize) -> AgentId {
    AgentId {
        value: agent.to_string(),
    }
}

/// Also those that have ended under this master.
fn tasks<'a>(world: &'a World, services: &[Service]) -> impl Iterator<Item = (&'a Replica, Shape)> {
    world
        .replicas
        .iter()
        .chain(&world.master.ended)
        .map(|replica| {
            let service = services
                .iter()
                .find(|one| one.team.id == replica.framework.id);
            (replica, service.map_or(Shape::Plain, |one| one.shape))
        })
}

fn labels(replica: &Replica, shape: Shape) -> impl Iterator<Item = &v1::Label> {
    let hides_hosts = matches!(shape, Shape::Volumes { .. });
    replica
        .labels()
        .filter(move |label| !hides_hosts || label.key != ON_LABEL)
}

fn framework(world: &World, service: &Service) -> outcomes::Framework<'static> {
    let (team, name) = (&service.team, &service.team.template.definition.name);
    let subscribed = world
        .master
        .frameworks
        .get(&team.id)
        .filter(|one| one.stream.is_some());
    let wanted = team.published_count(world).unwrap_or(service.wanted);
    outcomes::Framework {
        id: team.id.clone().into(),
        name: name.clone().into(),
        subscribed: subscribed.is_some(),
        subscribed_at: subscribed.map_or(0.0, |one| timestamp(one.subscribed_at)),
        declared_replicas: [(name.clone(), wanted)].into(),
        is_per_host: service.shape == Shape::PerHost,
        versions: Some(Versions {
            current: team.template.version.clone(),
            has_failed: team.has_failed_update,
        }),
        ..outcomes::Framework::default()
    }
}

/// `start` is in seconds.
pub fn reading<'a>(world: &'a World, services: &[Service], start: u64) -> ClusterReading<'a> {
    let mut reading = ClusterReading {
        elapsed: world.now.as_secs_f64() - start as f64,
        ..ClusterReading::default()
    };
    reading.now.time = timestamp(world.now);
    reading.now.frameworks = services.iter().map(|one| framework(world, one)).collect();

    for (replica, shape) in tasks(world, services) {
        let task = observed_task(replica, shape);
        if shape == Shape::Group {
            reading.now.tasks.push(observed_sidecar(&task));
        }
        reading.now.tasks.push(task);
    }

    for agent in 0..world.agents.len() {
        if world.is_drained(agent) {
            reading.draining.insert(agent.to_string());
        }
        reading.now.agents.push(outcomes::Agent {
            id: agent.to_string().into(),
            hostname: hostname(agent).into(),
            connected: true,
            active: world.is_active(agent),
            ..outcomes::Agent::default()
        });
    }
    reading
}

fn observed_task(replica: &Replica, shape: Shape) -> outcomes::Task<'_> {
    let mut task = outcomes::Task {
        id: replica.id.as_str().into(),
        name: replica.task.name.as_str().into(),
        framework_id: replica.framework.id.clone().into(),
        agent_id: replica.agent.to_string().into(),
        state: TaskState::from_str_name(replica.state.as_str_name()).unwrap(),
        has_health_check: replica.has_check(),
        healthy: replica.healthy,
        has_run: replica.has_run,
        started: timestamp(replica.started),
        updated: timestamp(replica.updated),
        reason: replica.is_drained.then_some(Reason::SlaveDraining),
        ..outcomes::Task::default()
    };

    for label in labels(replica, shape) {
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

pub fn state(world: &World, services: &[Service]) -> GetState {
    let mut state = GetState::default();
    for (agent, slots) in world.capacity.iter().enumerate() {
        let mut listed = get_agents::Agent {
            active: world.is_active(agent),
            total_resources: unreserved(*slots, true),
            ..get_agents::Agent::default()
        };
        listed.agent_info.id = Some(agent_id(agent));
        listed.agent_info.hostname = hostname(agent);
        listed.agent_info.attributes = world.attributes(agent);
        state.get_agents.get_or_insert_default().agents.push(listed);
    }

    for (replica, shape) in tasks(world, services) {
        let labels = labels(replica, shape).cloned().collect();
        let mut task = v1::Task {
            task_id: replica.task.task_id.clone(),
            agent_id: agent_id(replica.agent),
            resources: replica.task.resources.clone(),
            labels: Some(v1::Labels { labels }),
            ..v1::Task::default()
        };
        task.framework_id.value.clone_from(&replica.framework.id);
        if shape == Shape::Group && replica.is_alive() {
            add_group(&mut state, &mut task);
        }

        let listed = state.get_tasks.get_or_insert_default();
        if replica.is_alive() {
            listed.tasks.push(task);
        } else {
            listed.completed_tasks.push(task);
        }
    }
    state
}

/// Lists an executor and a sidecar for `main`. The sidecar gets the replica's memory, so a drain
/// that overlooks the sidecar finds room where there is none.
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
    sidecar.resources.retain(|one| one.name == "mem");
    main.resources.retain(|one| one.name != "mem");

    let executor = get_executors::Executor {
        executor_info,
        agent_id: main.agent_id.clone(),
    };
    state.get_tasks.get_or_insert_default().tasks.push(sidecar);
    let executors = state.get_executors.get_or_insert_default();
    executors.executors.push(executor);
}
