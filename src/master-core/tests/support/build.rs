//! Messages from words.

use bytes::Bytes;
use master_core::OperatorCall;
use proto::mesos::internal::update_slave_message;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::scheduler::{Call, call};
use proto::mesos::*;

use super::Words;

pub fn resources(text: &str) -> Vec<Resource> {
    text.split(';')
        .filter(|part| !part.is_empty())
        .map(|part| {
            let (name, value) = part.split_once(':').expect("name:value");
            let mut resource = Resource { name: name.into(), ..Resource::default() };
            if let Some(ranges) = value.strip_prefix('[') {
                let (begin, end) = ranges.trim_end_matches(']').split_once('-').expect("[begin-end]");
                let range = value::Range { begin: begin.parse().unwrap(), end: end.parse().unwrap() };
                resource.r#type = value::Type::Ranges as i32;
                resource.ranges = Some(value::Ranges { range: vec![range] });
            } else {
                resource.r#type = value::Type::Scalar as i32;
                resource.scalar = Some(value::Scalar { value: value.parse().unwrap() });
            }
            resource
        })
        .collect()
}

pub fn uuid(text: &str) -> Bytes {
    let mut bytes = [0_u8; 16];
    let number: u64 = text.parse().unwrap();
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    bytes[6] = 0x40;
    Bytes::copy_from_slice(&bytes)
}

pub fn task_state(text: &str) -> i32 {
    TaskState::from_str_name(&format!("TASK_{text}")).unwrap_or_else(|| panic!("state {text}")) as i32
}

fn capability(name: &str) -> framework_info::Capability {
    let kind = framework_info::capability::Type::from_str_name(name).unwrap_or_else(|| panic!("capability {name}"));
    framework_info::Capability { r#type: Some(kind as i32) }
}

#[allow(deprecated)]
pub fn framework_info(words: &Words) -> FrameworkInfo {
    let mut info = FrameworkInfo {
        user: words.key("user").unwrap_or("u").into(),
        name: words.key("name").unwrap_or("f").into(),
        id: words.key("id").map(|id| FrameworkId { value: id.into() }),
        failover_timeout: words.key("failover").map(|seconds| seconds.parse().unwrap()),
        checkpoint: words.has("checkpoint").then_some(true),
        principal: words.key("principal").map(Into::into),
        capabilities: words.list("caps").into_iter().map(capability).collect(),
        ..FrameworkInfo::default()
    };
    let roles: Vec<String> = words.list("roles").into_iter().map(Into::into).collect();
    if words.key("role").is_some() {
        info.role = words.key("role").map(Into::into);
    }
    info.roles = roles;
    info
}

pub fn subscribe(words: &Words) -> call::Subscribe {
    call::Subscribe {
        framework_info: framework_info(words),
        force: words.has("force").then_some(true),
        suppressed_roles: words.list("suppressed").into_iter().map(Into::into).collect(),
        offer_constraints: None,
    }
}

/// `<id>@<resources>` or `<id>@<resources>@<executor>@<resources>`.
pub fn task_info(text: &str, agent: &str) -> TaskInfo {
    let parts: Vec<&str> = text.split('@').collect();
    let command = CommandInfo { value: Some("true".into()), ..CommandInfo::default() };
    let executor = parts.get(2).map(|id| ExecutorInfo {
        executor_id: ExecutorId { value: (*id).into() },
        command: Some(command.clone()),
        resources: resources(parts.get(3).copied().unwrap_or("")),
        ..ExecutorInfo::default()
    });
    TaskInfo {
        name: format!("task {}", parts[0]),
        task_id: TaskId { value: parts[0].into() },
        slave_id: SlaveId { value: agent.into() },
        resources: resources(parts.get(1).copied().unwrap_or("")),
        command: executor.is_none().then_some(command),
        executor,
        ..TaskInfo::default()
    }
}

fn operations(words: &Words, agent: &str, framework: &str) -> Vec<Operation> {
    let mut operations = Vec::new();
    let tasks: Vec<TaskInfo> = words.list("launch").into_iter().map(|text| task_info(text, agent)).collect();
    if words.key("launch").is_some() {
        operations.push(Operation {
            r#type: Some(operation::Type::Launch as i32),
            launch: Some(operation::Launch { task_infos: tasks }),
            ..Operation::default()
        });
    }
    if words.key("group").is_some() {
        let tasks: Vec<TaskInfo> = words
            .list("group")
            .into_iter()
            .map(|text| TaskInfo { command: None, ..task_info(text, agent) })
            .map(|task| TaskInfo { command: Some(CommandInfo { value: Some("true".into()), ..CommandInfo::default() }), ..task })
            .collect();
        let executor = ExecutorInfo {
            r#type: Some(executor_info::Type::Default as i32),
            executor_id: ExecutorId { value: words.key("executor").unwrap_or("default").into() },
            framework_id: Some(FrameworkId { value: framework.into() }),
            resources: resources(words.key("executor-resources").unwrap_or("cpus:0.1;mem:32;disk:32")),
            ..ExecutorInfo::default()
        };
        operations.push(Operation {
            r#type: Some(operation::Type::LaunchGroup as i32),
            launch_group: Some(operation::LaunchGroup { executor, task_group: TaskGroupInfo { tasks } }),
            ..Operation::default()
        });
    }
    operations.extend(conversions(words));
    operations
}

/// `<resources>@<role>`, or for a volume `<resources>@<role>@<id>`.
fn reserved(text: &str) -> Vec<Resource> {
    let parts: Vec<&str> = text.split('@').collect();
    let mut resources = resources(parts[0]);
    for resource in &mut resources {
        resource.reservations.push(resource::ReservationInfo {
            r#type: Some(resource::reservation_info::Type::Dynamic as i32),
            role: parts.get(1).map(|role| (*role).into()),
            ..resource::ReservationInfo::default()
        });
        resource.disk = parts.get(2).map(|id| {
            Box::new(resource::DiskInfo {
                persistence: Some(resource::disk_info::Persistence { id: (*id).into(), principal: None }),
                volume: Some(Volume { mode: volume::Mode::Rw as i32, container_path: "data".into(), ..Volume::default() }),
                source: None,
            })
        });
    }
    resources
}

/// A disk of the resource provider `p`: raw, or made of that.
pub fn provided_disk(size: &str, made: bool) -> Resource {
    let mut disk = resources(&format!("disk:{size}")).remove(0);
    let kind = if made { resource::disk_info::source::Type::Mount } else { resource::disk_info::source::Type::Raw };
    let source = resource::disk_info::Source {
        r#type: kind as i32,
        id: made.then(|| "made".into()),
        ..resource::disk_info::Source::default()
    };
    disk.provider_id = Some(ResourceProviderId { value: "p".into() });
    disk.disk = Some(Box::new(resource::DiskInfo { source: Some(source), ..resource::DiskInfo::default() }));
    disk
}

/// The provider `p` with one raw disk of that size; `gone` for none. `<size>@<framework>`: that framework has a disk
/// made of it, which is operation 1000000 of a former master. No history here reaches that number, so UUIDs stay unique.
pub fn provider(raw: &str) -> update_slave_message::ResourceProviders {
    let (raw, framework) = raw.split_once('@').map_or((raw, None), |(raw, framework)| (raw, Some(framework)));
    if raw == "gone" {
        return update_slave_message::ResourceProviders::default();
    }
    let info = ResourceProviderInfo {
        id: Some(ResourceProviderId { value: "p".into() }),
        r#type: "t".into(),
        name: "n".into(),
        ..ResourceProviderInfo::default()
    };
    let provider = update_slave_message::ResourceProvider {
        info: Some(info),
        total_resources: vec![provided_disk(raw, false)],
        operations: update_slave_message::Operations {
            operations: framework.map(|framework| making(raw, framework)).into_iter().collect(),
        },
        resource_version_uuid: Uuid { value: uuid("7") },
    };
    update_slave_message::ResourceProviders { providers: vec![provider] }
}

fn making(raw: &str, framework: &str) -> proto::mesos::Operation {
    let mut info = conversions(&Words::new(&format!("make-disk={raw} operation=old"))).remove(0);
    let allocation = resource::AllocationInfo { role: Some("a".into()) };
    info.create_disk.as_mut().unwrap().source.allocation_info = Some(allocation);
    proto::mesos::Operation {
        framework_id: Some(FrameworkId { value: framework.into() }),
        slave_id: None,
        info,
        latest_status: OperationStatus { state: OperationState::OperationPending as i32, ..OperationStatus::default() },
        statuses: Vec::new(),
        uuid: Uuid { value: [[0; 8], 1_000_000_u64.to_be_bytes()].concat().into() },
    }
}

/// `reserve=`, `unreserve=`, `create=`, `destroy=` with resources as in [`reserved`], `make-disk=<size>`,
/// `operation=<id>`.
pub fn conversions(words: &Words) -> Vec<Operation> {
    let mut operations = Vec::new();
    let mut add = |kind: operation::Type, operation: Operation| {
        let id = words.key("operation").map(|id| OperationId { value: id.into() });
        operations.push(Operation { r#type: Some(kind as i32), id, ..operation });
    };
    if let Some(text) = words.key("reserve") {
        let reserve = Some(operation::Reserve { resources: reserved(text), source: Vec::new() });
        add(operation::Type::Reserve, Operation { reserve, ..Operation::default() });
    }
    if let Some(text) = words.key("create") {
        let create = Some(operation::Create { volumes: reserved(text) });
        add(operation::Type::Create, Operation { create, ..Operation::default() });
    }
    if let Some(text) = words.key("destroy") {
        let destroy = Some(operation::Destroy { volumes: reserved(text) });
        add(operation::Type::Destroy, Operation { destroy, ..Operation::default() });
    }
    if let Some(size) = words.key("make-disk") {
        let create_disk = Some(operation::CreateDisk {
            source: provided_disk(size, false),
            target_type: resource::disk_info::source::Type::Mount as i32,
            target_profile: Some("fast".into()),
        });
        add(operation::Type::CreateDisk, Operation { create_disk, ..Operation::default() });
    }
    if let Some(text) = words.key("unreserve") {
        let unreserve = Some(operation::Unreserve { resources: reserved(text) });
        add(operation::Type::Unreserve, Operation { unreserve, ..Operation::default() });
    }
    operations
}

/// `weights <role>=<weight>`, `quota <role> [guarantees=cpus:1] [limits=cpus:1] [force]`, `drain <agent> [gone]`, `deactivate`, `reactivate`, `gone <agent>`,
/// `schedule|down|up <host>/<ip>`, `convert <agent> reserve=...`.
pub fn operator_call(words: &Words) -> OperatorCall {
    let agent = || words.at(2).into();
    let machine = || {
        let (host, ip) = words.plain.get(2)?.split_once('/').expect("<host>/<ip>");
        Some(MachineId { hostname: Some(host.into()), ip: Some(ip.into()) })
    };
    match words.at(1) {
        "weights" => {
            let weights = words.keys.iter().filter(|(key, _)| *key != "by").map(|(role, weight)| WeightInfo { role: Some(role.clone()), weight: weight.parse().unwrap() });
            OperatorCall::UpdateWeights(weights.collect())
        }
        "quota" => {
            let amounts = |key| resources(words.key(key).unwrap_or("")).into_iter().map(|r| (r.name, r.scalar.unwrap())).collect();
            let config = quota::QuotaConfig { role: words.at(2).into(), guarantees: amounts("guarantees"), limits: amounts("limits") };
            OperatorCall::UpdateQuota { configs: vec![config], force: words.has("force") }
        }
        "drain" => {
            OperatorCall::Drain { id: agent(), config: DrainConfig { mark_gone: Some(words.has("gone")), max_grace_period: None } }
        }
        "deactivate" => OperatorCall::Deactivate(agent()),
        "reactivate" => OperatorCall::Reactivate(agent()),
        "gone" => OperatorCall::MarkGone(agent()),
        "schedule" => {
            let unavailability = Unavailability { start: TimeInfo { nanoseconds: 1 }, duration: None };
            let window = machine().map(|id| maintenance::Window { machine_ids: vec![id], unavailability });
            let schedule = maintenance::Schedule { windows: window.into_iter().collect() };
            OperatorCall::UpdateSchedule { schedule, if_version: None }
        }
        "down" => OperatorCall::StartMaintenance(machine().into_iter().collect()),
        "up" => OperatorCall::StopMaintenance(machine().into_iter().collect()),
        "convert" => OperatorCall::Convert { id: agent(), operation: Box::new(conversions(words).remove(0)) },
        other => panic!("unknown call {other}"),
    }
}

/// A call from `<name> <arguments>`, the first of which is word `first`.
pub fn call(framework: &str, words: &Words, first: usize) -> Call {
    let kind = words.at(first);
    let filters = words.key("refuse").map(|seconds| Filters { refuse_seconds: Some(seconds.parse().unwrap()) });
    let offers = || words.list("offers").into_iter().map(|id| OfferId { value: id.into() }).collect();
    let roles = || words.list("roles").into_iter().map(Into::into).collect();
    let agent = || SlaveId { value: words.key("agent").unwrap_or("M-S0").into() };
    let mut call = Call { framework_id: Some(FrameworkId { value: framework.into() }), ..Call::default() };
    let r#type = match kind {
        "teardown" => call::Type::Teardown,
        "accept" => {
            let operations = operations(words, &agent().value, framework);
            call.accept = Some(call::Accept { offer_ids: offers(), operations, filters });
            call::Type::Accept
        }
        "decline" => {
            call.decline = Some(call::Decline { offer_ids: offers(), filters });
            call::Type::Decline
        }
        "accept-inverse" => {
            call.accept_inverse_offers = Some(call::AcceptInverseOffers { inverse_offer_ids: offers(), filters });
            call::Type::AcceptInverseOffers
        }
        "decline-inverse" => {
            call.decline_inverse_offers = Some(call::DeclineInverseOffers { inverse_offer_ids: offers(), filters });
            call::Type::DeclineInverseOffers
        }
        "revive" => {
            call.revive = Some(call::Revive { roles: roles() });
            call::Type::Revive
        }
        "suppress" => {
            call.suppress = Some(call::Suppress { roles: roles() });
            call::Type::Suppress
        }
        "kill" => {
            let slave_id = words.key("agent").map(|id| SlaveId { value: id.into() });
            let task_id = TaskId { value: words.at(first + 1).into() };
            let grace = words.key("grace").map(|seconds| DurationInfo { nanoseconds: seconds.parse::<i64>().unwrap() * 1_000_000_000 });
            let kill_policy = grace.map(|grace| KillPolicy { grace_period: Some(grace) });
            call.kill = Some(call::Kill { task_id, slave_id, kill_policy });
            call::Type::Kill
        }
        "ack" => {
            call.acknowledge = Some(call::Acknowledge {
                slave_id: agent(),
                task_id: TaskId { value: words.at(first + 1).into() },
                uuid: uuid(words.key("uuid").unwrap()),
            });
            call::Type::Acknowledge
        }
        "reconcile" => {
            let tasks = words.list("tasks").into_iter().map(|text| {
                let (task, agent) = text.split_once('@').map_or((text, None), |(task, agent)| (task, Some(agent)));
                call::reconcile::Task {
                    task_id: TaskId { value: task.into() },
                    slave_id: agent.map(|id| SlaveId { value: id.into() }),
                }
            });
            call.reconcile = Some(call::Reconcile { tasks: tasks.collect() });
            call::Type::Reconcile
        }
        "reconcile-operations" => {
            call.reconcile_operations = Some(call::ReconcileOperations::default());
            call::Type::ReconcileOperations
        }
        "ack-operation" => {
            call.acknowledge_operation_status = Some(call::AcknowledgeOperationStatus {
                slave_id: Some(agent()),
                resource_provider_id: None,
                uuid: uuid(words.key("uuid").unwrap()),
                operation_id: OperationId { value: words.at(first + 1).into() },
            });
            call::Type::AcknowledgeOperationStatus
        }
        "message" => {
            call.message = Some(call::Message {
                slave_id: agent(),
                executor_id: ExecutorId { value: words.at(first + 1).into() },
                data: Bytes::from_static(b"hello"),
            });
            call::Type::Message
        }
        "shutdown" => {
            let executor_id = ExecutorId { value: words.at(first + 1).into() };
            call.shutdown = Some(call::Shutdown { executor_id, slave_id: agent() });
            call::Type::Shutdown
        }
        "update-framework" => {
            let mut info = framework_info(words);
            info.id = Some(FrameworkId { value: framework.into() });
            let suppressed_roles = words.list("suppressed").into_iter().map(Into::into).collect();
            call.update_framework =
                Some(call::UpdateFramework { framework_info: info, suppressed_roles, offer_constraints: None });
            call::Type::UpdateFramework
        }
        other => panic!("unknown call {other}"),
    };
    call.r#type = Some(r#type as i32);
    call
}
