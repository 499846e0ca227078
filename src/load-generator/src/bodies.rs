//! Builds the agents' messages, with the fields of `scripts/benchmarks/working_day/agents.py`.

use std::io;
use std::time::SystemTime;

use bytes::Bytes;
use prost::{Message, Name};
use proto::Fields;
use proto::mesos::internal::{ReregisterSlaveMessage, UpdateSlaveMessage};
use proto::mesos::slave_info::capability::Type as Capability;
use proto::mesos::{
    self, FrameworkInfo, Resource, SlaveId, Task, TaskId, TaskState, TaskStatus, value,
};
use proto::numbers::mesos::internal::reregister_slave_message::{
    EXECUTOR_INFOS, FRAMEWORKS, TASKS,
};
use serde_json::Value;

use crate::control::Config;
use crate::random::Random;

const CAPABILITIES: [Capability; 8] = [
    Capability::MultiRole,
    Capability::HierarchicalRole,
    Capability::ReservationRefinement,
    Capability::ResourceProvider,
    Capability::ResizeVolume,
    Capability::AgentOperationFeedback,
    Capability::AgentDraining,
    Capability::TaskResourceLimits,
];

/// Running tasks use 900 of the agent's ports.
const FIRST_PORT: usize = 31000;
const USED_PORTS: usize = 900;

/// Part of a ReregisterSlaveMessage. See [`merge`].
#[derive(Default)]
pub struct Inventory {
    pub tasks: Vec<Task>,
    pub executors: Vec<mesos::ExecutorInfo>,
    pub frameworks: Vec<FrameworkInfo>,
}

impl Inventory {
    pub fn decode(encoded: Bytes) -> Self {
        let message = ReregisterSlaveMessage::decode(encoded).unwrap_or_default();
        Self {
            tasks: message.tasks,
            executors: message.executor_infos,
            frameworks: message.frameworks,
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut writer = proto::Writer::default();
        self.tasks.iter().for_each(|task| writer.made(TASKS, task));
        self.executors
            .iter()
            .for_each(|executor| writer.made(EXECUTOR_INFOS, executor));
        self.frameworks
            .iter()
            .for_each(|framework| writer.made(FRAMEWORKS, framework));
        Bytes::copy_from_slice(writer.as_slice())
    }

    pub fn add(&mut self, task: Task, owner: &FrameworkInfo) {
        self.tasks.push(task);
        if !self.frameworks.iter().any(|known| known.id == owner.id) {
            self.frameworks.push(owner.clone());
        }
    }
}

/// The fields of all parts of a ReregisterSlaveMessage in the order of their numbers, as a real agent sends them. Nothing is copied.
pub fn merge(parts: &[Bytes]) -> Vec<Bytes> {
    let mut cursors: Vec<_> = parts.iter().map(|part| (part, Fields::new(part))).collect();
    let mut pieces = Vec::new();
    for end in [
        EXECUTOR_INFOS,
        EXECUTOR_INFOS + 1,
        FRAMEWORKS,
        FRAMEWORKS + 1,
        u32::MAX,
    ] {
        pieces.extend(
            cursors
                .iter_mut()
                .map(|(part, fields)| part.slice_ref(fields.below(end))),
        );
    }
    pieces.retain(|piece| !piece.is_empty());
    pieces
}

/// What the running tasks are drawn from.
pub struct Catalog {
    frameworks: Vec<FrameworkInfo>,
    services: Vec<Task>,
    tasks_per_agent: usize,
}

pub fn parse<M: Message + Name + Default>(json: &Value) -> io::Result<M> {
    proto::json::from_str(json.to_string().as_bytes()).map_err(io::Error::other)
}

impl Catalog {
    pub fn new(config: &Config) -> io::Result<Self> {
        let frameworks: Vec<FrameworkInfo> = config
            .frameworks
            .iter()
            .map(parse)
            .collect::<io::Result<_>>()?;
        let services: Vec<Task> = config
            .services
            .iter()
            .map(parse)
            .collect::<io::Result<_>>()?;
        if frameworks.is_empty()
            || services.is_empty()
            || frameworks.iter().any(|info| info.roles.is_empty())
        {
            return Err(io::Error::other(
                "a service and a framework are needed, and each framework needs a role",
            ));
        }
        if config.tasks_per_agent > USED_PORTS {
            return Err(io::Error::other(format!(
                "an agent has ports for {USED_PORTS} tasks"
            )));
        }
        Ok(Self {
            frameworks,
            services,
            tasks_per_agent: config.tasks_per_agent,
        })
    }

    /// Each task has a random port, and every third has an executor.
    pub fn running_tasks(&self, agent: usize, random: &mut Random) -> Inventory {
        let (mut inventory, mut ports) = (Inventory::default(), Vec::new());
        while ports.len() < self.tasks_per_agent {
            let port = (FIRST_PORT + random.below(USED_PORTS)) as u32;
            if !ports.contains(&port) {
                ports.push(port);
            }
        }
        for (n, port) in ports.into_iter().enumerate() {
            let owner = &self.frameworks[(agent + n) % self.frameworks.len()];
            let mut task = self.services[random.below(self.services.len())].clone();
            task.task_id.value = format!("{}.instance-{}._app.1", task.name, random.uuid());
            task.framework_id = owner.id.clone().unwrap_or_default();
            task.slave_id = agent_id(agent);
            task.statuses = [TaskState::TaskStarting, TaskState::TaskRunning]
                .map(|state| status(&task.task_id, &task.slave_id, state, random))
                .into();
            set_port(&mut task, port);
            allocate(&mut task.resources, owner);
            if n % 3 == 0 {
                let executor = executor_of(&task, owner);
                task.executor_id = Some(executor.executor_id.clone());
                inventory.executors.push(executor);
            }
            inventory.add(task, owner);
        }
        inventory
    }
}

fn set_port(task: &mut Task, port: u32) {
    for resource in task
        .resources
        .iter_mut()
        .filter(|resource| resource.name == "ports")
    {
        *resource = ports(port.into(), port.into());
    }
    let discovered = task
        .discovery
        .iter_mut()
        .flat_map(|discovery| &mut discovery.ports);
    discovered
        .flat_map(|ports| &mut ports.ports)
        .for_each(|known| known.number = port);
    let docker = task
        .container
        .iter_mut()
        .flat_map(|container| &mut container.docker);
    docker
        .flat_map(|docker| &mut docker.port_mappings)
        .for_each(|mapping| mapping.host_port = port);
}

fn allocate(resources: &mut [Resource], owner: &FrameworkInfo) {
    for resource in resources {
        resource.allocation_info = Some(mesos::resource::AllocationInfo {
            role: owner.roles.first().cloned(),
        });
    }
}

fn executor_of(task: &Task, owner: &FrameworkInfo) -> mesos::ExecutorInfo {
    let mut resources = vec![scalar("cpus", 0.1), scalar("mem", 32.0)];
    allocate(&mut resources, owner);
    mesos::ExecutorInfo {
        executor_id: mesos::ExecutorId {
            value: task.task_id.value.clone(),
        },
        framework_id: owner.id.clone(),
        command: Some(mesos::CommandInfo {
            value: Some("./executor".into()),
            ..Default::default()
        }),
        resources,
        ..Default::default()
    }
}

fn scalar(name: &str, value: f64) -> Resource {
    Resource {
        name: name.into(),
        r#type: value::Type::Scalar.into(),
        scalar: Some(value::Scalar { value }),
        ..Default::default()
    }
}

fn ports(begin: u64, end: u64) -> Resource {
    let ranges = Some(value::Ranges {
        range: vec![value::Range { begin, end }],
    });
    Resource {
        name: "ports".into(),
        r#type: value::Type::Ranges.into(),
        ranges,
        ..Default::default()
    }
}

pub fn agent_id(agent: usize) -> SlaveId {
    SlaveId {
        value: format!("day-S{agent}"),
    }
}

/// An agent's ReregisterSlaveMessage without its inventory, and the UpdateSlaveMessage that follows the answer.
pub fn registration(agent: usize, port: u16, random: &mut Random) -> (Bytes, Bytes) {
    let version = Some(mesos::Uuid {
        value: Bytes::copy_from_slice(random.uuid().as_bytes()),
    });
    let rack = mesos::Attribute {
        name: "rack".into(),
        r#type: value::Type::Text.into(),
        text: Some(value::Text {
            value: format!("r{}", agent / 40),
        }),
        ..Default::default()
    };
    let slave = mesos::SlaveInfo {
        id: Some(agent_id(agent)),
        hostname: format!("node{agent}.example.org"),
        port: Some(port.into()),
        checkpoint: Some(true),
        attributes: vec![rack],
        resources: vec![
            scalar("cpus", 32.0),
            scalar("mem", (128_000 + agent % 97) as f64),
            scalar("disk", (900_000 + agent) as f64),
            ports(31000, 32000),
        ],
        ..Default::default()
    };
    let registration = ReregisterSlaveMessage {
        slave,
        version: Some("1.11.0".into()),
        agent_capabilities: CAPABILITIES
            .map(|kind| mesos::slave_info::Capability {
                r#type: Some(kind.into()),
            })
            .into(),
        resource_version_uuid: version.clone(),
        ..Default::default()
    };
    let update = UpdateSlaveMessage {
        slave_id: agent_id(agent),
        update_oversubscribed_resources: Some(false),
        operations: Some(Default::default()),
        resource_version_uuid: version,
        resource_providers: Some(Default::default()),
        ..Default::default()
    };
    (
        registration.encode_to_vec().into(),
        update.encode_to_vec().into(),
    )
}

/// A status as an executor sends it.
pub fn status(task: &TaskId, agent: &SlaveId, state: TaskState, random: &mut Random) -> TaskStatus {
    let address = mesos::network_info::IpAddress {
        ip_address: Some("192.0.2.7".into()),
        ..Default::default()
    };
    let container = mesos::ContainerStatus {
        container_id: Some(mesos::ContainerId {
            value: random.uuid().to_string(),
            parent: None,
        }),
        network_infos: vec![mesos::NetworkInfo {
            ip_addresses: vec![address],
            ..Default::default()
        }],
        ..Default::default()
    };
    TaskStatus {
        task_id: task.clone(),
        slave_id: Some(agent.clone()),
        state: state.into(),
        source: Some(mesos::task_status::Source::Executor.into()),
        timestamp: SystemTime::UNIX_EPOCH
            .elapsed()
            .ok()
            .map(|time| time.as_secs_f64()),
        uuid: Some(Bytes::copy_from_slice(random.uuid().as_bytes())),
        container_status: Some(container),
        ..Default::default()
    }
}
