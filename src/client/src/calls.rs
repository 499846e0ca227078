//! The calls of the v1 operator and agent APIs. A call's type decides whether it may be repeated: a [`Read`] is, a [`Write`] never.

use std::collections::BTreeMap;
use std::time::Duration;

use libprocess::http::HeaderValue;
use proto::mesos::Resource;
use proto::mesos::v1::maintenance::Schedule;
use proto::mesos::v1::{ContainerId, MachineId};
use serde_json::{Value, json};

use crate::Scope;

/// A call that changes nothing.
#[derive(Debug, Clone, Copy)]
pub enum Read<'a> {
    GetExecutors,
    GetLoggingLevel,
    GetMaintenanceSchedule,
    GetMaintenanceStatus,
    GetMaster,
    GetOperations,
    GetQuota,
    GetState,
    /// Our master leaves out the fields that do not decide the state of a service.
    GetBriefState(Scope<'a>),
    GetTasks,
    GetTasksIn(Scope<'a>),
    GetWeights,
    WaitContainer(&'a ContainerId),
}

/// A call that changes the cluster. If it gets no response, it may have been applied. Agents and frameworks are given by ID.
#[derive(Debug, Clone)]
pub enum Write<'a> {
    DrainAgent {
        agent: &'a str,
        mark_gone: bool,
        max_grace_period: Option<Duration>,
    },
    DeactivateAgent(&'a str),
    ReactivateAgent(&'a str),
    MarkAgentGone(&'a str),
    Teardown(&'a str),
    UpdateQuota {
        role: &'a str,
        guarantees: BTreeMap<String, f64>,
        limits: BTreeMap<String, f64>,
        force: bool,
    },
    UpdateWeight {
        role: &'a str,
        weight: f64,
    },
    UpdateMaintenanceSchedule(Schedule),
    StartMaintenance(Vec<MachineId>),
    StopMaintenance(Vec<MachineId>),
    ReserveResources {
        agent: &'a str,
        resources: Vec<Resource>,
    },
    CreateVolumes {
        agent: &'a str,
        volumes: Vec<Resource>,
    },
    GrowVolume {
        agent: &'a str,
        volume: Box<Resource>,
        addition: Box<Resource>,
    },
    UnreserveResources {
        agent: &'a str,
        resources: Vec<Resource>,
    },
    DestroyVolumes {
        agent: &'a str,
        volumes: Vec<Resource>,
    },
    SetLoggingLevel {
        level: i32,
        duration: Duration,
    },
}

/// A call as it is sent.
pub(crate) struct Encoded {
    pub name: &'static str,
    pub body: String,
    /// What follows the API's path: nothing, or parameters.
    pub query: String,
    pub header: Option<(&'static str, HeaderValue)>,
}

impl Encoded {
    /// The arguments stand under the call's name in lower case.
    pub fn new(name: &'static str, arguments: Option<Value>) -> Self {
        let mut body = json!({ "type": name });
        if let Some(arguments) = arguments {
            body[name.to_lowercase()] = arguments;
        }
        let body = body.to_string();
        Self {
            name,
            body,
            query: String::new(),
            header: None,
        }
    }
}

impl Read<'_> {
    pub(crate) fn encode(self) -> Encoded {
        let (name, arguments) = match self {
            Self::GetExecutors => ("GET_EXECUTORS", None),
            Self::GetLoggingLevel => ("GET_LOGGING_LEVEL", None),
            Self::GetMaintenanceSchedule => ("GET_MAINTENANCE_SCHEDULE", None),
            Self::GetMaintenanceStatus => ("GET_MAINTENANCE_STATUS", None),
            Self::GetMaster => ("GET_MASTER", None),
            Self::GetOperations => ("GET_OPERATIONS", None),
            Self::GetQuota => ("GET_QUOTA", None),
            Self::GetState | Self::GetBriefState(_) => ("GET_STATE", None),
            Self::GetTasks | Self::GetTasksIn(_) => ("GET_TASKS", None),
            Self::GetWeights => ("GET_WEIGHTS", None),
            Self::WaitContainer(id) => (
                "WAIT_CONTAINER",
                Some(json!({ "container_id": to_json(id) })),
            ),
        };
        let mut call = Encoded::new(name, arguments);
        call.query = match self {
            Self::GetBriefState(scope) => scope.url("", &[("brief", Some("true"))]),
            Self::GetTasksIn(scope) => scope.url("", &[]),
            _ => String::new(),
        };
        call
    }
}

impl Write<'_> {
    pub(crate) fn encode(&self) -> Encoded {
        let id = |id: &str| json!({ "value": id });
        let (name, arguments) = match self {
            Self::DrainAgent {
                agent,
                mark_gone,
                max_grace_period,
            } => {
                let mut arguments = json!({ "agent_id": id(agent), "mark_gone": mark_gone });
                if let Some(period) = max_grace_period {
                    arguments["max_grace_period"] =
                        json!({ "seconds": period.as_secs(), "nanos": period.subsec_nanos() });
                }
                ("DRAIN_AGENT", arguments)
            }
            Self::DeactivateAgent(agent) => ("DEACTIVATE_AGENT", json!({ "agent_id": id(agent) })),
            Self::ReactivateAgent(agent) => ("REACTIVATE_AGENT", json!({ "agent_id": id(agent) })),
            Self::MarkAgentGone(agent) => ("MARK_AGENT_GONE", json!({ "agent_id": id(agent) })),
            Self::Teardown(framework) => ("TEARDOWN", json!({ "framework_id": id(framework) })),
            Self::UpdateQuota {
                role,
                guarantees,
                limits,
                force,
            } => {
                let config = json!({ "role": role, "guarantees": scalars(guarantees), "limits": scalars(limits) });
                (
                    "UPDATE_QUOTA",
                    json!({ "force": force, "quota_configs": [config] }),
                )
            }
            Self::UpdateWeight { role, weight } => (
                "UPDATE_WEIGHTS",
                json!({ "weight_infos": [{ "role": role, "weight": weight }] }),
            ),
            Self::UpdateMaintenanceSchedule(schedule) => (
                "UPDATE_MAINTENANCE_SCHEDULE",
                json!({ "schedule": to_json(schedule) }),
            ),
            Self::StartMaintenance(machines) => {
                ("START_MAINTENANCE", json!({ "machines": list(machines) }))
            }
            Self::StopMaintenance(machines) => {
                ("STOP_MAINTENANCE", json!({ "machines": list(machines) }))
            }
            Self::ReserveResources { agent, resources } => (
                "RESERVE_RESOURCES",
                json!({ "agent_id": id(agent), "resources": list(resources) }),
            ),
            Self::CreateVolumes { agent, volumes } => (
                "CREATE_VOLUMES",
                json!({ "agent_id": id(agent), "volumes": list(volumes) }),
            ),
            Self::GrowVolume {
                agent,
                volume,
                addition,
            } => {
                let (volume, addition) = (to_json(&**volume), to_json(&**addition));
                (
                    "GROW_VOLUME",
                    json!({ "agent_id": id(agent), "volume": volume, "addition": addition }),
                )
            }
            Self::UnreserveResources { agent, resources } => (
                "UNRESERVE_RESOURCES",
                json!({ "agent_id": id(agent), "resources": list(resources) }),
            ),
            Self::DestroyVolumes { agent, volumes } => (
                "DESTROY_VOLUMES",
                json!({ "agent_id": id(agent), "volumes": list(volumes) }),
            ),
            Self::SetLoggingLevel { level, duration } => {
                let duration = json!({ "nanoseconds": duration.as_nanos() as u64 });
                (
                    "SET_LOGGING_LEVEL",
                    json!({ "level": level, "duration": duration }),
                )
            }
        };
        Encoded::new(name, Some(arguments))
    }
}

fn scalars(amounts: &BTreeMap<String, f64>) -> Value {
    amounts
        .iter()
        .map(|(name, amount)| (name, json!({ "value": amount })))
        .collect()
}

fn list<M: prost::Name>(messages: &[M]) -> Value {
    messages.iter().map(to_json).collect()
}

/// A message in the JSON of the v1 API.
fn to_json<M: prost::Name>(message: &M) -> Value {
    serde_json::from_str(&proto::json::to_string(message)).unwrap_or_default()
}
