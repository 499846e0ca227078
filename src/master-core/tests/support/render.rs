//! Effects as text, and the longer messages of agents from words.

use std::fmt::Write as _;

use master_core::ids::Pid;
use master_core::{Effect, OperatorEvent, OutgoingMessage, Resources, Sender, State};
use proto::mesos::internal as m;
use proto::mesos::scheduler::{Event, event};
use proto::mesos::*;

use super::{Words, build};

pub fn effects(effects: &[Effect]) -> String {
    let mut text = String::new();
    for effect in effects {
        let line = self::effect(effect);
        if !line.is_empty() {
            writeln!(text, "{line}").unwrap();
        }
    }
    text
}

fn effect(effect: &Effect) -> String {
    match effect {
        Effect::Send { from: Sender::Master, to, message } => format!("-> {to} {}", self::message(message)),
        Effect::Send { from: Sender::Observer(n), to, message } => {
            format!("-> {to} {} from observer {}", self::message(message), n.0)
        }
        Effect::Reconcile { .. } => unreachable!("the harness expands it"),
        Effect::Observe { .. } | Effect::StopObserving(_) | Effect::StartHeartbeats(_) | Effect::Unlink { .. } => String::new(),
        Effect::Authenticate { client, pid } => format!("authenticate {pid} through {client}"),
        Effect::FetchPermissions { principal } => {
            let claims: String = principal.claims.iter().map(|(key, value)| format!(" {key}={value}")).collect();
            format!("fetch permissions of {}{claims}", principal.name.as_deref().unwrap_or("ANY"))
        }
        Effect::Link { pid, reconnect } => format!("link {pid}{}", if *reconnect { " again" } else { "" }),
        Effect::Respond { response, .. } => format!("respond {} {}", response.status, response.body).trim_end().into(),
        Effect::OpenStream { stream, .. } => format!("open stream {}", stream.connection.0),
        Effect::StreamEvent { connection, event } => format!("stream {} {}", connection.0, self::event(&proto::decode(event.clone()).unwrap())),
        Effect::StreamClose { connection } => format!("close stream {}", connection.0),
        Effect::Publish(event) => format!("publish {}", operator_event(event)),
        Effect::ApplyRegistry { operation, .. } => format!("registry {}", operation.name()),
        Effect::Log(record) if record.text.ends_with("again, resending acknowledgement") => "repetition".into(),
        Effect::Log(record) if record.level < record::Level::Warning => String::new(),
        Effect::Log(record) => format!("warn {}", record.text),
        Effect::Decorate(hooks) => format!("decorate for {}", hooks.framework.name),
        Effect::AgentLost(agent) => format!("hook for lost agent {}", agent.hostname),
        Effect::Abort { reason } => format!("abort {reason}"),
    }
}

fn task_with_labels(task: &TaskInfo) -> String {
    task.task_id.value.clone() + &super::hooks::labels(task.labels.as_ref())
}

fn operator_event(event: &OperatorEvent) -> String {
    match event {
        OperatorEvent::TaskAdded { task, .. } => format!("TASK_ADDED {}", task.id),
        OperatorEvent::TaskUpdated { task, status, .. } => {
            let status: proto::mesos::TaskStatus = proto::Fields::new(status).decode();
            format!("TASK_UPDATED {} {} (now {})", task.id, status.state().as_str_name(), task.state.as_str_name())
        }
        OperatorEvent::AgentAdded(agent) => format!("AGENT_ADDED {}", agent.id),
        OperatorEvent::AgentRemoved(id) => format!("AGENT_REMOVED {id}"),
        OperatorEvent::FrameworkAdded(framework) => format!("FRAMEWORK_ADDED {}", framework.id),
        OperatorEvent::FrameworkUpdated(framework) => format!("FRAMEWORK_UPDATED {}", framework.id),
        OperatorEvent::FrameworkRemoved(framework) => format!("FRAMEWORK_REMOVED {}", framework.id),
    }
}

fn offer(offer: &Offer) -> String {
    let role = offer.allocation_info.as_ref().map(|info| format!(" role {}", info.role())).unwrap_or_default();
    let executors: Vec<_> = offer.executor_ids.iter().map(|id| id.value.as_str()).collect();
    let executors = if executors.is_empty() { String::new() } else { format!(" executors {}", executors.join(",")) };
    let resources = Resources::from_proto(&offer.resources);
    format!("{} on {}{role}{executors}: {resources}", offer.id.value, offer.slave_id.value)
}

fn inverse_offers(offers: &[InverseOffer]) -> String {
    let one = |offer: &InverseOffer| format!("{} on {}", offer.id.value, offer.slave_id.as_ref().unwrap().value);
    offers.iter().map(one).collect::<Vec<_>>().join(" | ")
}

fn status(status: &TaskStatus) -> String {
    let mut text = format!("{} {}", status.task_id.value, status.state().as_str_name());
    if let Some(agent) = &status.slave_id {
        write!(text, " on {}", agent.value).unwrap();
    }
    if let Some(executor) = &status.executor_id {
        write!(text, " executor {}", executor.value).unwrap();
    }
    if status.source.is_some() {
        write!(text, " {}", status.source().as_str_name()).unwrap();
    }
    if status.reason.is_some() {
        write!(text, " {}", status.reason().as_str_name()).unwrap();
    }
    if let Some(message) = &status.message {
        write!(text, " '{}'", message.replace('\n', "\\n")).unwrap();
    }
    if status.unreachable_time.is_some() {
        text += " unreachable_time";
    }
    if status.uuid.is_some() {
        text += " uuid";
    }
    text
}

pub fn event(event: &Event) -> String {
    let kind = event.r#type().as_str_name();
    let detail = match event.r#type() {
        event::Type::Subscribed => event.subscribed.as_ref().unwrap().framework_id.value.clone(),
        event::Type::Offers => {
            let offers = &event.offers.as_ref().unwrap().offers;
            offers.iter().map(offer).collect::<Vec<_>>().join(" | ")
        }
        event::Type::Rescind => event.rescind.as_ref().unwrap().offer_id.value.clone(),
        event::Type::Update => status(&event.update.as_ref().unwrap().status),
        event::Type::UpdateOperationStatus => {
            let status = &event.update_operation_status.as_ref().unwrap().status;
            format!("{} '{}'", status.state().as_str_name(), status.message())
        }
        event::Type::Message => event.message.as_ref().unwrap().executor_id.value.clone(),
        event::Type::Failure => {
            let failure = event.failure.as_ref().unwrap();
            let executor = failure.executor_id.as_ref().map(|id| format!(" executor {}", id.value));
            format!("{}{}", failure.slave_id.as_ref().unwrap().value, executor.unwrap_or_default())
        }
        event::Type::Error => event.error.as_ref().unwrap().message.clone(),
        event::Type::InverseOffers => inverse_offers(&event.inverse_offers.as_ref().unwrap().inverse_offers),
        event::Type::RescindInverseOffer => {
            event.rescind_inverse_offer.as_ref().unwrap().inverse_offer_id.value.clone()
        }
        event::Type::Heartbeat | event::Type::Unknown => String::new(),
    };
    format!("{kind} {detail}").trim_end().to_owned()
}

fn message(message: &OutgoingMessage) -> String {
    use OutgoingMessage as O;
    let name = message.name().rsplit('.').next().unwrap_or_default().trim_end_matches("Message");
    let detail = match message {
        O::SubmitSchedulerResponse(message) => message.okay.to_string(),
        O::FrameworkRegistered(message) => message.framework_id.value.clone(),
        O::FrameworkReregistered(message) => message.framework_id.value.clone(),
        O::FrameworkError(message) => message.message.clone(),
        O::ResourceOffers(_) => {
            let decoded: m::ResourceOffersMessage = proto::decode(message.encode_to_vec()).unwrap();
            assert_eq!(prost::Message::encode_to_vec(&decoded), message.encode_to_vec());
            decoded.offers.iter().map(offer).collect::<Vec<_>>().join(" | ")
        }
        O::RescindResourceOffer(message) => message.offer_id.value.clone(),
        O::InverseOffers(message) => inverse_offers(&message.inverse_offers),
        O::RescindInverseOffer(message) => message.inverse_offer_id.value.clone(),
        O::StatusUpdate(message) => {
            let pid = message.pid.as_deref().and_then(|pid| pid.parse::<Pid>().ok()).filter(|pid| !pid.is_empty());
            let to = pid.map(|pid| format!(" ack to {pid}")).unwrap_or_default();
            format!("{}{to}", status(&message.update.status))
        }
        O::UpdateOperationStatus(message) => message.status.message().to_owned(),
        O::LostSlave(message) => message.slave_id.value.clone(),
        O::ExitedExecutor(message) => format!("{} {}", message.slave_id.value, message.executor_id.value),
        O::ExecutorToFramework(message) => message.executor_id.value.clone(),
        O::PingSlave(message) => format!("connected={}", message.connected),
        O::SlaveRegistered(message) => {
            let connection = message.connection.as_ref().unwrap();
            format!("{} ping {}", message.slave_id.value, connection.total_ping_timeout_seconds())
        }
        O::SlaveReregistered(answer) => {
            let message = &answer.message;
            let report = answer.report.map(|report| format!(" report {}", report.number)).unwrap_or_default();
            let tasks: Vec<_> = message
                .reconciliations
                .iter()
                .flat_map(|reconcile| &reconcile.statuses)
                .map(|status| status.task_id.value.as_str())
                .collect();
            format!("{} reconcile [{}]{report}", message.slave_id.value, tasks.join(","))
        }
        O::RunTask(launch) => format!(
            "{} of {} with {} pid {} launch_executor={}",
            task_with_labels(&launch.message.task),
            launch.message.framework.id.as_ref().unwrap().value,
            Resources::from_proto(&launch.message.task.resources),
            launch.message.pid(),
            launch.message.launch_executor()
        ),
        O::RunTaskGroup(launch) => {
            let message = &launch.message;
            let tasks: Vec<_> = message.task_group.tasks.iter().map(task_with_labels).collect();
            format!("[{}] executor {} launch_executor={}", tasks.join(","), message.executor.executor_id.value, message.launch_executor())
        }
        O::KillTask(message) => match message.kill_policy.and_then(|policy| policy.grace_period) {
            Some(grace) => format!("{} grace {}s", message.task_id.value, grace.nanoseconds / 1_000_000_000),
            None => message.task_id.value.clone(),
        },
        O::ShutdownExecutor(message) => message.executor_id.as_ref().unwrap().value.clone(),
        O::DestroyExecutor(message) => format!("{} for {}", message.0.executor, message.0.task),
        O::ShutdownFramework(message) => message.framework_id.value.clone(),
        O::FrameworkToExecutor(message) => message.executor_id.value.clone(),
        O::UpdateFramework(message) => format!("{} pid {}", message.framework_id.value, message.pid()),
        O::CheckpointResources(message) => Resources::from_proto(&message.resources).to_string(),
        O::ApplyOperation(message) => {
            let uuid = message.operation_uuid.value.last().copied().unwrap_or_default();
            format!("{} uuid {uuid}", message.operation_info.r#type().as_str_name())
        }
        O::ReconcileOperations(message) => message.operations.len().to_string(),
        O::DrainSlave(message) => format!("mark_gone={}", message.config.mark_gone()),
        O::AcknowledgeOperationStatus(_) => String::new(),
        O::StatusUpdateAcknowledgement(message) => message.task_id.value.clone(),
        O::Shutdown(message) => message.message().to_owned(),
    };
    format!("{name} {detail}").trim_end().to_owned()
}

/// The books in a few lines.
pub fn state(state: &State) -> String {
    let mut text = String::new();
    for agent in state.agents.values() {
        let kind = if agent.active { "active" } else if agent.connected { "inactive" } else { "disconnected" };
        let used = agent.total_used_resources();
        writeln!(text, "agent {} {kind} used {used} offered {}", agent.id, agent.offered_resources).unwrap();
    }
    let ids = |ids: Vec<String>| ids.join(",");
    let recovered: Vec<_> = state.recovered_agents.keys().map(|id| id.to_string()).collect();
    let unreachable: Vec<_> = state.unreachable_agents.keys().map(|id| id.to_string()).collect();
    if !recovered.is_empty() || !unreachable.is_empty() {
        writeln!(text, "recovered [{}] unreachable [{}]", ids(recovered), ids(unreachable)).unwrap();
    }
    for framework in state.frameworks.values() {
        writeln!(text, "framework {} {:?} active={}", framework.id, framework.state, framework.active).unwrap();
        for task in framework.tasks.values() {
            writeln!(text, "  task {} {} on {}", task.id, task.state.as_str_name(), task.agent_id).unwrap();
        }
        for (_, task) in framework.unreachable_tasks.iter() {
            writeln!(text, "  unreachable task {} {}", task.id, task.state.as_str_name()).unwrap();
        }
        for task in framework.completed_tasks.iter() {
            writeln!(text, "  completed task {} {}", task.id, task.state.as_str_name()).unwrap();
        }
    }
    for (id, framework) in state.completed_frameworks.iter() {
        writeln!(text, "completed framework {id} with {} tasks", framework.completed_tasks.len()).unwrap();
    }
    text
}

const CAPABILITIES: [slave_info::capability::Type; 8] = [
    slave_info::capability::Type::MultiRole,
    slave_info::capability::Type::HierarchicalRole,
    slave_info::capability::Type::ReservationRefinement,
    slave_info::capability::Type::ResourceProvider,
    slave_info::capability::Type::TaskResourceLimits,
    slave_info::capability::Type::ResizeVolume,
    slave_info::capability::Type::AgentOperationFeedback,
    slave_info::capability::Type::AgentDraining,
];

/// What an agent can do; not what is `without`.
fn capabilities(words: &Words) -> Vec<slave_info::Capability> {
    let without = words.list("without");
    let has = CAPABILITIES.iter().filter(|kind| !without.contains(&kind.as_str_name()));
    has.map(|kind| slave_info::Capability { r#type: Some(*kind as i32) }).collect()
}

fn slave_info(words: &Words, at: usize) -> SlaveInfo {
    SlaveInfo {
        hostname: words.key("host").unwrap_or("host1").into(),
        port: Some(5051),
        resources: build::resources(words.plain.get(at).map_or("cpus:4;mem:1024", String::as_str)),
        checkpoint: Some(true),
        ..SlaveInfo::default()
    }
}

pub fn register(words: &Words) -> m::RegisterSlaveMessage {
    m::RegisterSlaveMessage {
        slave: slave_info(words, 2),
        version: Some(words.key("version").unwrap_or("1.11.0").into()),
        agent_capabilities: capabilities(words),
        resource_version_uuid: Some(Uuid { value: build::uuid(words.key("process").unwrap_or("99")) }),
        ..m::RegisterSlaveMessage::default()
    }
}

/// `frameworks=F,..` `tasks=F/task/STATE/resources[/executor],..` `executors=F/executor/resources,..`
pub fn reregister(words: &Words) -> m::ReregisterSlaveMessage {
    let mut slave = slave_info(words, 3);
    slave.id = Some(SlaveId { value: words.at(2).into() });
    let framework = |id: &&str| FrameworkInfo {
        user: "u".into(),
        name: "f".into(),
        id: Some(FrameworkId { value: (*id).into() }),
        checkpoint: Some(true),
        ..FrameworkInfo::default()
    };
    let allocated = |text: &str| {
        let mut resources = build::resources(text);
        for resource in &mut resources {
            resource.allocation_info = Some(resource::AllocationInfo { role: Some("*".into()) });
        }
        resources
    };
    let task = |text: &str| {
        // After an `@`: the UUID of its last status, which is also that status's time. In `@1+2`,
        // a TASK_RUNNING precedes it.
        let (text, status) = text.split_once('@').map_or((text, None), |(text, status)| (text, Some(status)));
        let parts: Vec<&str> = text.split('/').collect();
        let numbers: Vec<&str> = status.into_iter().flat_map(|list| list.split('+')).collect();
        let statuses = numbers.iter().map(|number| TaskStatus {
            task_id: TaskId { value: parts[1].into() },
            state: build::task_state(if Some(number) == numbers.last() { parts[2] } else { "RUNNING" }),
            uuid: Some(build::uuid(number)),
            timestamp: number.parse().ok(),
            ..TaskStatus::default()
        });
        Task {
            statuses: statuses.collect(),
            status_update_state: words.list("end-sent").contains(&parts[1]).then(|| build::task_state(parts[2])),
            name: parts[1].into(),
            task_id: TaskId { value: parts[1].into() },
            framework_id: FrameworkId { value: parts[0].into() },
            executor_id: parts.get(4).map(|id| ExecutorId { value: (*id).into() }),
            slave_id: SlaveId { value: words.at(2).into() },
            state: build::task_state(parts[2]),
            resources: allocated(parts[3]),
            ..Task::default()
        }
    };
    let executor = |text: &str| {
        let parts: Vec<&str> = text.split('/').collect();
        ExecutorInfo {
            executor_id: ExecutorId { value: parts[1].into() },
            framework_id: Some(FrameworkId { value: parts[0].into() }),
            command: Some(CommandInfo { value: Some("true".into()), ..CommandInfo::default() }),
            resources: allocated(parts[2]),
            ..ExecutorInfo::default()
        }
    };
    let archive = |text: &str| m::archive::Framework {
        framework_info: framework(&text.split('/').next().unwrap()),
        pid: None,
        tasks: vec![task(text)],
    };
    m::ReregisterSlaveMessage {
        completed_frameworks: words.list("completed").into_iter().map(archive).collect(),
        slave,
        version: Some(words.key("version").unwrap_or("1.11.0").into()),
        agent_capabilities: capabilities(words),
        resource_version_uuid: Some(Uuid { value: build::uuid("99") }),
        frameworks: words.list("frameworks").iter().map(framework).collect(),
        tasks: words.list("tasks").into_iter().map(task).collect(),
        executor_infos: words.list("executors").into_iter().map(executor).collect(),
        ..m::ReregisterSlaveMessage::default()
    }
}

pub fn revocable(text: &str) -> Vec<Resource> {
    let mut resources = build::resources(text);
    for resource in &mut resources {
        resource.revocable = Some(resource::RevocableInfo {});
    }
    resources
}

/// `operation <pid> <agent> <number> <STATE> [uuid=N]`: the status of the master's `number`th operation.
pub fn operation_status(words: &Words) -> m::UpdateOperationStatusMessage {
    let mut operation = MASTER_HALF.to_vec();
    operation.extend(words.at(3).parse::<u64>().unwrap().to_be_bytes());
    m::UpdateOperationStatusMessage {
        slave_id: Some(SlaveId { value: words.at(2).into() }),
        operation_uuid: Some(Uuid { value: operation.into() }),
        status: OperationStatus {
            state: OperationState::from_str_name(&format!("OPERATION_{}", words.at(4))).unwrap() as i32,
            uuid: words.key("uuid").map(|uuid| Uuid { value: build::uuid(uuid) }),
            converted_resources: words.key("made").map(|size| vec![build::provided_disk(size, true)]).unwrap_or_default(),
            ..OperationStatus::default()
        },
        ..m::UpdateOperationStatusMessage::default()
    }
}

/// The master `M` has no digits in its id.
const MASTER_HALF: [u8; 8] = [0; 8];

/// `update <pid> <agent> <framework> <task> <STATE> uuid=N [latest=STATE] [nopid] [nouuid] [nostatusuuid] [answers=question|kill]`
pub fn status_update(words: &Words) -> m::StatusUpdateMessage {
    let agent = SlaveId { value: words.at(2).into() };
    let uuid = words.key("uuid").map(build::uuid);
    let answer = words.key("answers").map(|what| match what {
        "kill" => (task_status::Reason::ExecutorTerminated, "Cannot find executor"),
        _ => (task_status::Reason::Reconciliation, "Reconciliation: task unknown to the agent"),
    });
    let status = TaskStatus {
        reason: answer.map(|(reason, _)| reason as i32),
        message: answer.map(|(_, message)| message.into()),
        task_id: TaskId { value: words.at(4).into() },
        state: build::task_state(words.at(5)),
        slave_id: Some(agent.clone()),
        source: Some(if words.has("refusal") { task_status::Source::Slave } else { task_status::Source::Executor } as i32),
        timestamp: words.key("time").map(|time| time.parse().unwrap()),
        uuid: uuid.clone().filter(|_| !words.has("nostatusuuid")),
        ..TaskStatus::default()
    };
    m::StatusUpdateMessage {
        update: m::StatusUpdate {
            framework_id: FrameworkId { value: words.at(3).into() },
            slave_id: Some(agent),
            status,
            timestamp: 1.0,
            uuid: uuid.filter(|_| !words.has("nouuid")),
            latest_state: words.key("latest").map(build::task_state),
            executor_id: words.key("executor").map(|id| ExecutorId { value: id.into() }),
        },
        pid: (!words.has("nopid")).then(|| words.at(1).into()),
    }
}
