//! Effects as lines: short, complete where it matters, the same on every machine.

use std::collections::BTreeMap;

use agent_core::effect::{Effect, RunPath, StreamEvent, Write};
use agent_core::message::OutgoingMessage;
use proto::mesos::internal::{StatusUpdate, StatusUpdateRecord};
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{self, TaskState};

/// Random ids, numbered in the order in which they appear.
#[derive(Default)]
pub struct Names {
    containers: BTreeMap<String, usize>,
    uuids: BTreeMap<Vec<u8>, usize>,
}

/// Executors of the tests use one byte again and again, but for that with the version.
fn executors_uuid(byte: u8) -> [u8; 16] {
    let mut uuid = [byte; 16];
    uuid[6] = 0x40;
    uuid
}

impl Names {
    pub fn container(&mut self, id: &str) -> String {
        let next = self.containers.len() + 1;
        format!("c{}", self.containers.entry(id.to_owned()).or_insert(next))
    }

    pub fn uuid(&mut self, bytes: &[u8]) -> String {
        if let Some(first) = bytes.first().filter(|first| bytes == executors_uuid(**first)) {
            return format!("x{first}");
        }
        let next = self.uuids.len() + 1;
        format!("u{}", self.uuids.entry(bytes.to_vec()).or_insert(next))
    }

    pub fn uuid_bytes(&self, name: &str) -> Option<Vec<u8>> {
        if let Some(byte) = name.strip_prefix('x') {
            return Some(executors_uuid(byte.parse().ok()?).to_vec());
        }
        let number: usize = name.strip_prefix('u')?.parse().ok()?;
        self.uuids.iter().find(|(_, n)| **n == number).map(|(bytes, _)| bytes.clone())
    }

    /// A text with every known container id replaced.
    fn text(&self, text: &str) -> String {
        self.containers.iter().fold(text.to_owned(), |text, (id, n)| text.replace(id, &format!("c{n}")))
    }
}

pub fn line(effect: &Effect, names: &mut Names, log: bool) -> Option<String> {
    Some(match effect {
        Effect::Log(record::Record { level, text, .. }) => return log.then(|| format!("log {level:?}: {}", names.text(text))),
        Effect::Send { to, message } => format!("send {to} {}", message_text(message, names)),
        Effect::CloseAccepted { from } => format!("close connections of {from}"),
        Effect::Link { to, reconnect } => format!("link {to}{}", if *reconnect { " anew" } else { "" }),
        Effect::Respond { request, response } => format!("respond r{} {response:?}", request.0),
        Effect::OpenStream { request, .. } => format!("open-stream r{}", request.0),
        Effect::StreamEvent { stream, event: StreamEvent::ResourceProvider(event) } => {
            format!("stream r{} {}", stream.0, event.r#type().as_str_name())
        }
        Effect::StreamEvent { stream, event: StreamEvent::Executor(event) } => {
            let mut text = event_text(event, names);
            if text.is_empty() {
                text = event.r#type().as_str_name().to_owned();
            }
            format!("stream r{} {text}", stream.0)
        }
        Effect::StreamClose { stream } => format!("close r{}", stream.0),
        Effect::Store { writes, .. } => {
            let writes: Vec<String> = writes.iter().map(|write| write_text(write, names)).collect();
            format!("store {}", writes.join(", "))
        }
        Effect::LookUpUser { name, .. } => format!("look-up-user {name}"),
        Effect::RecoverContainers { containers, .. } => {
            let list: Vec<String> = containers
                .iter()
                .map(|c| format!("{}(pid {:?})", names.container(c.container.as_str()), c.forked_pid))
                .collect();
            format!("recover-containers [{}]", list.join(", "))
        }
        Effect::Launch(launch) => launch_text(launch, names),
        Effect::Destroy { container } => format!("destroy {}", names.container(container.as_str())),
        Effect::UpdateResources { container, resources, limits, .. } => {
            let limits = if limits.is_empty() { String::new() } else { format!(" limits {limits:?}") };
            format!("update {} to {}{limits}", names.container(container.as_str()), amounts(resources))
        }
        Effect::CheckVolumes { container, .. } => {
            format!("check-volumes {}", names.container(container.as_str()))
        }
        Effect::QueryContainerStatus { container, .. } => {
            format!("query-status {}", names.container(container.as_str()))
        }
        Effect::Hook(call) => super::hooks::line(call),
        Effect::AttachFile { path, virtual_path, .. } => {
            format!("attach {} as {}", names.text(path), names.text(virtual_path))
        }
        Effect::FetchPermissions { principal, .. } => format!("fetch permissions of {}", principal.as_deref().unwrap_or("ANY")),
        Effect::DetachFile { virtual_path } => format!("detach {}", names.text(virtual_path)),
        Effect::RecoverHistory { .. } => "recover history".to_owned(),
        Effect::InspectPath { path } => format!("inspect {}", names.text(path)),
        Effect::RemovePath { path } => format!("remove {}", names.text(path)),
        Effect::RetireContainer { container } => format!("retire {container}"),
        Effect::QueryDiskUsage => "query-disk-usage".to_owned(),
        Effect::Detect => "detect".to_owned(),
        Effect::Authenticate { master, attempt, timeout } => format!("authenticate with {master} attempt {attempt} within {timeout}"),
        Effect::Exit { code, text } => format!("exit {code}: {}", text.lines().next().unwrap_or_default()),
    })
}

fn launch_text(launch: &agent_core::effect::Launch, names: &mut Names) -> String {
    let container = names.container(launch.container.as_str());
    let config = &launch.config;
    let command = &config.command_info;
    let mut text = format!(
        "launch {container} executor {} of {}: {} {:?} as {} with {} in {}",
        launch.executor,
        launch.framework,
        command.value(),
        command.arguments,
        config.user(),
        amounts(&config.resources),
        names.text(&config.directory),
    );
    if let Some(path) = &launch.forked_pid_path {
        text += &format!("\n  forked pid to {}", names.text(path));
    }
    for (name, value) in &launch.environment {
        text += &format!("\n  {name}={}", names.text(value));
    }
    text
}

fn amounts(list: &[mesos::Resource]) -> String {
    let compact = resources::Resources::from_proto(list);
    let amount = |name: &str| compact.scalar(name).map_or(0.0, |s| s.value());
    format!("cpus:{} mem:{}", amount("cpus"), amount("mem"))
}

fn run_text(run: &RunPath, names: &mut Names) -> String {
    format!("{}/{}/{}", run.framework, run.executor, names.container(run.container.as_str()))
}

fn write_text(write: &Write, names: &mut Names) -> String {
    match write {
        Write::SlaveInfo { slave, .. } => format!("slave.info {slave}"),
        Write::ForgetLatestSlave => "no-latest".to_owned(),
        Write::BootId => "boot_id".to_owned(),
        Write::Framework { framework, pid, .. } => format!("framework {framework} {pid}"),
        Write::Sandbox { run, user } => {
            format!("sandbox {} for {}", run_text(run, names), user.as_ref().map_or("nobody", |user| &user.name))
        }
        Write::Executor { run, info, generated_for_command_task } => format!(
            "executor.info {} ({}, {})",
            run_text(run, names),
            info.name(),
            if *generated_for_command_task { "generated" } else { "custom" }
        ),
        Write::LibprocessPid { run, pid } => format!("libprocess.pid {} {pid}", run_text(run, names)),
        Write::HttpMarker { run } => format!("http.marker {}", run_text(run, names)),
        Write::Sentinel { run } => format!("executor.sentinel {}", run_text(run, names)),
        Write::Task { run, task } => format!("task.info {}/{}", run_text(run, names), task.task_id.value),
        Write::AppendUpdate { run, task, record } => {
            format!("task.updates {}/{task} {}", run_text(run, names), record_text(record, names))
        }
        Write::Touch { path } => format!("touch {}", names.text(path)),
        Write::DrainConfig { config, .. } => {
            format!("drain.config {}", if config.is_some() { "set" } else { "deleted" })
        }
        Write::ResourceProviders { registry, .. } => {
            format!("resource-providers {} gone {}", registry.resource_providers.len(), registry.removed_resource_providers.len())
        }
        Write::Resources { resources, .. } => {
            format!("resources {}", resources::Resources::from_proto(resources))
        }
    }
}

fn record_text(record: &StatusUpdateRecord, names: &mut Names) -> String {
    match (&record.update, &record.uuid) {
        (Some(update), _) => {
            let uuid = names.uuid(update.uuid.as_deref().unwrap_or_default());
            format!("UPDATE {} {uuid}", state_text(update.status.state))
        }
        (None, uuid) => format!("ACK {}", names.uuid(uuid.as_deref().unwrap_or_default())),
    }
}

fn state_text(state: i32) -> &'static str {
    TaskState::try_from(state).map_or("?", |state| state.as_str_name())
}

fn update_text(update: &StatusUpdate, names: &mut Names) -> String {
    let status = &update.status;
    let uuid = names.uuid(update.uuid.as_deref().unwrap_or_default());
    let mut text = format!("{} {} {uuid}", status.task_id.value, state_text(status.state));
    if let Some(executor) = &status.executor_id {
        text += &format!(" of {}", executor.value);
    }
    if let Some(source) = status.source.and_then(|s| Source::try_from(s).ok()) {
        text += &format!(" by {}", source.as_str_name());
    }
    if let Some(reason) = status.reason.and_then(|r| Reason::try_from(r).ok()) {
        text += &format!(" {}", reason.as_str_name());
    }
    if let Some(message) = &status.message {
        text += &format!(" {:?}", names.text(message));
    }
    for label in status.labels.iter().flat_map(|labels| &labels.labels) {
        text += &format!(" label {}", label.key);
    }
    if let Some(container) = &status.container_status {
        let id = container.container_id.as_ref().map(|id| names.container(&id.value)).unwrap_or_default();
        let ips = container.network_infos.iter().flat_map(|n| &n.ip_addresses).map(|ip| ip.ip_address());
        text += &format!(" in {id} {}", ips.collect::<Vec<_>>().join(","));
    }
    if let Some(latest) = update.latest_state.filter(|latest| *latest != status.state) {
        text += &format!(" latest {}", state_text(latest));
    }
    text
}

fn message_text(message: &OutgoingMessage, names: &mut Names) -> String {
    let name = message.name().replace("mesos.internal.", "").replace("Message", "");
    let detail = match message {
        OutgoingMessage::StatusUpdate(m) => {
            format!(" {} from {}", update_text(&m.update, names), m.pid.as_deref().unwrap_or("nobody"))
        }
        OutgoingMessage::StatusUpdateAcknowledgement(m) => {
            format!(" {} {}", m.task_id.value, names.uuid(&m.uuid))
        }
        OutgoingMessage::ReregisterSlave(numbered) => {
            let m = &numbered.message;
            let tasks: Vec<String> =
                m.tasks.iter().map(|t| format!("{}:{}", t.task_id.value, state_text(t.state))).collect();
            let executors: Vec<&str> = m.executor_infos.iter().map(|e| e.executor_id.value.as_str()).collect();
            let completed: Vec<String> = m
                .completed_frameworks
                .iter()
                .map(|f| {
                    let id = f.framework_info.id.as_ref().map(|id| id.value.clone()).unwrap_or_default();
                    format!("{id}({} tasks)", f.tasks.len())
                })
                .collect();
            format!(" tasks {tasks:?} executors {executors:?} completed {completed:?}")
        }
        OutgoingMessage::ExitedExecutor(m) => format!(" {} status {}", m.executor_id.value, m.status),
        OutgoingMessage::ExecutorToFramework(m) => format!(" {:?}", m.data),
        OutgoingMessage::FrameworkToExecutor(m) => format!(" {:?}", m.data),
        OutgoingMessage::RunTask(m) => format!(" {} pid {}", m.task.task_id.value, m.pid()),
        OutgoingMessage::KillTask(m) => {
            let grace = m.kill_policy.and_then(|p| p.grace_period).map(|g| g.nanoseconds);
            format!(" {}{}", m.task_id.value, grace.map(|g| format!(" grace {g}ns")).unwrap_or_default())
        }
        OutgoingMessage::RegisterSlave(_)
        | OutgoingMessage::UnregisterSlave(_)
        | OutgoingMessage::UpdateSlave(_)
        | OutgoingMessage::PongSlave(_)
        | OutgoingMessage::UpdateOperationStatus(_)
        | OutgoingMessage::ExecutorRegistered(_)
        | OutgoingMessage::ExecutorReregistered(_)
        | OutgoingMessage::ReconnectExecutor(_)
        | OutgoingMessage::ShutdownExecutor(_) => String::new(),
    };
    format!("{name}{detail}")
}

fn event_text(event: &mesos::executor::Event, names: &mut Names) -> String {
    let kind = event.r#type().as_str_name();
    if let Some(launch) = &event.launch {
        return format!("{kind} {}", launch.task.task_id.value);
    }
    if let Some(group) = &event.launch_group {
        let ids: Vec<&str> = group.task_group.tasks.iter().map(|t| t.task_id.value.as_str()).collect();
        return format!("{kind} {ids:?}");
    }
    if let Some(kill) = &event.kill {
        return format!("{kind} {}", kill.task_id.value);
    }
    if let Some(acknowledged) = &event.acknowledged {
        return format!("{kind} {} {}", acknowledged.task_id.value, names.uuid(&acknowledged.uuid));
    }
    if let Some(message) = &event.message {
        return format!("{kind} {:?}", message.data);
    }
    if let Some(subscribed) = &event.subscribed {
        let container = subscribed.container_id.as_ref().map(|id| names.container(&id.value)).unwrap_or_default();
        return format!("{kind} {} in {container}", subscribed.executor_info.executor_id.value);
    }
    kind.to_owned()
}
