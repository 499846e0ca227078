//! One agent's tasks. Those that it starts with run until they are killed. A launched task reports
//! STARTING, RUNNING and FINISHED, each when the previous update has been acknowledged.

use std::time::{Duration, Instant, UNIX_EPOCH};

use bytes::Bytes;
use memchr::memmem;
use prost::{DecodeError, Message as _};
use proto::Fields;
use proto::mesos::internal as msg;
use proto::mesos::{FrameworkId, SlaveId, Task, TaskId, TaskState};
use proto::numbers::mesos::internal::run_task_message;
use proto::numbers::mesos::{framework_info, task_info};

use crate::bodies::{self, Inventory};
use crate::fleet::{Context, Process};
use crate::network::Message;

const FIRST_RETRY: Duration = Duration::from_secs(10);
const LONGEST_RETRY: Duration = Duration::from_secs(600);

/// A task with an unacknowledged update.
struct Stream {
    message: msg::StatusUpdateMessage,
    /// The RunTaskMessage of a launched task. It is decoded only if the agent reregisters.
    launch: Option<Vec<u8>>,
    sent: Instant,
    retry_after: Duration,
}

pub struct Tasks {
    process: Process,
    agent_id: SlaveId,
    /// An encoded `Inventory` of the tasks that it started with.
    running: Bytes,
    streams: Vec<Stream>,
    /// No update is sent while the agent is not registered.
    paused: bool,
}

impl Tasks {
    pub fn new(process: Process, agent_id: SlaveId, running: &Inventory) -> Self {
        Self {
            process,
            agent_id,
            running: running.encode(),
            streams: Vec::new(),
            paused: true,
        }
    }

    /// As in `/monitor/statistics`: each task that it started with keeps 0.05 CPUs busy.
    pub fn statistics(&self) -> String {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        let entry = |task: &Task| {
            let executor = task.executor_id.as_ref();
            serde_json::json!({
                "framework_id": task.framework_id.value,
                "executor_id": executor.map_or(&task.task_id.value, |id| &id.value),
                "statistics": {
                    "timestamp": now,
                    "cpus_user_time_secs": now * 0.05,
                    "cpus_system_time_secs": 0.0,
                    "mem_rss_bytes": 16 << 20,
                    "mem_limit_bytes": 32 << 20,
                },
            })
        };
        let tasks = Inventory::decode(self.running.clone()).tasks;
        serde_json::Value::from_iter(tasks.iter().map(entry)).to_string()
    }

    /// The tasks' part of a ReregisterSlaveMessage.
    pub fn inventory(&self) -> [Bytes; 2] {
        let mut launched = Inventory::default();
        for stream in &self.streams {
            let Some(Ok(run)) = stream.launch.as_deref().map(msg::RunTaskMessage::decode) else {
                continue;
            };
            let update = &stream.message.update;
            let task = Task {
                name: run.task.name,
                task_id: run.task.task_id,
                framework_id: update.framework_id.clone(),
                slave_id: run.task.slave_id,
                state: update.status.state,
                resources: run.task.resources,
                statuses: vec![update.status.clone()],
                status_update_state: Some(update.status.state),
                status_update_uuid: update.uuid.clone(),
                labels: run.task.labels,
                discovery: run.task.discovery.map(Box::new),
                container: run.task.container.map(Box::new),
                health_check: run.task.health_check.map(Box::new),
                ..Task::default()
            };
            launched.add(task, &run.framework);
        }
        launched
            .frameworks
            .retain(|info| !info.id.as_ref().is_some_and(|id| self.runs(&id.value)));
        [self.running.clone(), launched.encode()]
    }

    /// Whether the running tasks mention this task or framework ID. No ID is part of another one.
    fn runs(&self, id: &str) -> bool {
        memmem::find(&self.running, id.as_bytes()).is_some()
    }

    fn stream_of(&self, task: &TaskId) -> Option<usize> {
        self.streams
            .iter()
            .position(|stream| stream.message.update.status.task_id == *task)
    }

    pub fn pause(&mut self) {
        self.paused = true;
    }

    pub fn resume(&mut self, context: &mut Context) {
        self.paused = false;
        for stream in &mut self.streams {
            (stream.sent, stream.retry_after) = (context.now, FIRST_RETRY);
            context.send(&self.process, "master", &stream.message);
        }
    }

    pub fn repeat_overdue_updates(&mut self, context: &mut Context) {
        for stream in &mut self.streams {
            if !self.paused && context.now - stream.sent >= stream.retry_after {
                (stream.sent, stream.retry_after) =
                    (context.now, LONGEST_RETRY.min(stream.retry_after * 2));
                context.counters.repeated_updates += 1;
                context.send(&self.process, "master", &stream.message);
            }
        }
    }

    pub fn receive(
        &mut self,
        message: &Message<'_>,
        context: &mut Context,
    ) -> Result<(), DecodeError> {
        match message.name {
            "RunTaskMessage" => {
                let mut fields = Fields::new(message.body);
                let mut id = |part, number| {
                    fields
                        .message(part)
                        .and_then(|mut part| part.message(number))
                        .unwrap_or_default()
                };
                let framework = id(run_task_message::FRAMEWORK, framework_info::ID).decode();
                let task = id(run_task_message::TASK, task_info::TASK_ID).decode();
                self.report(
                    framework,
                    &task,
                    TaskState::TaskStarting,
                    Some(message.body.to_vec()),
                    context,
                );
            }
            "StatusUpdateAcknowledgementMessage" => self.acknowledge(
                msg::StatusUpdateAcknowledgementMessage::decode(message.body)?,
                context,
            ),
            "KillTaskMessage" => self.kill(msg::KillTaskMessage::decode(message.body)?, context),
            "ShutdownFrameworkMessage" => self.shut_down(
                &msg::ShutdownFrameworkMessage::decode(message.body)?.framework_id,
                context,
            ),
            _ => {}
        }
        Ok(())
    }

    fn report(
        &mut self,
        framework_id: FrameworkId,
        task: &TaskId,
        state: TaskState,
        launch: Option<Vec<u8>>,
        context: &mut Context,
    ) {
        let status = bodies::status(task, &self.agent_id, state, &mut context.random);
        let update = msg::StatusUpdate {
            framework_id,
            executor_id: None,
            slave_id: Some(self.agent_id.clone()),
            timestamp: status.timestamp(),
            uuid: status.uuid.clone(),
            latest_state: Some(status.state),
            status,
        };
        let message = msg::StatusUpdateMessage {
            update,
            pid: Some(self.process.pid.clone()),
        };
        if !self.paused {
            context.send(&self.process, "master", &message);
        }
        self.streams.push(Stream {
            message,
            launch,
            sent: context.now,
            retry_after: FIRST_RETRY,
        });
    }

    fn acknowledge(
        &mut self,
        message: msg::StatusUpdateAcknowledgementMessage,
        context: &mut Context,
    ) {
        let is_acknowledged =
            |stream: &Stream| stream.message.update.uuid.as_ref() == Some(&message.uuid);
        let Some(position) = self.streams.iter().position(is_acknowledged) else {
            return;
        };
        let stream = self.streams.swap_remove(position);
        let next = match stream.message.update.status.state() {
            TaskState::TaskStarting => TaskState::TaskRunning,
            TaskState::TaskRunning => TaskState::TaskFinished,
            TaskState::TaskFinished => return context.counters.finished += 1,
            _ => return,
        };
        self.report(
            message.framework_id,
            &message.task_id,
            next,
            stream.launch,
            context,
        );
    }

    /// A launched task finishes before the kill takes effect.
    fn kill(&mut self, message: msg::KillTaskMessage, context: &mut Context) {
        if self.stream_of(&message.task_id).is_some() {
            return;
        }
        let state = if self.runs(&message.task_id.value) {
            TaskState::TaskKilled
        } else {
            TaskState::TaskDropped
        };
        self.report(message.framework_id, &message.task_id, state, None, context);
        self.remove_running(|task| task.task_id == message.task_id, context);
    }

    /// An agent sends no updates for a framework that is shut down.
    fn shut_down(&mut self, framework: &FrameworkId, context: &mut Context) {
        context.counters.framework_shutdowns += 1;
        let removed = self.streams.extract_if(.., |stream| {
            stream.message.update.framework_id == *framework
        });
        context.counters.aborted += removed.filter(|stream| stream.launch.is_some()).count() as u64;
        if self.runs(&framework.value) {
            self.remove_running(|task| task.framework_id == *framework, context);
        }
    }

    /// An executor exits with its task.
    fn remove_running(&mut self, ends: impl Fn(&Task) -> bool, context: &mut Context) {
        let mut inventory = Inventory::decode(self.running.clone());
        for task in inventory.tasks.extract_if(.., |task| ends(task)) {
            let Some(executor_id) = task.executor_id else {
                continue;
            };
            inventory
                .executors
                .retain(|executor| executor.executor_id != executor_id);
            let exited = msg::ExitedExecutorMessage {
                slave_id: task.slave_id,
                framework_id: task.framework_id,
                executor_id,
                status: 0,
            };
            context.send(&self.process, "master", &exited);
        }
        inventory.frameworks.retain(|info| {
            inventory
                .tasks
                .iter()
                .any(|task| info.id.as_ref() == Some(&task.framework_id))
        });
        self.running = inventory.encode();
    }

    /// The master asks about tasks that a registration lacked. Only unknown ones get an update.
    pub fn reconcile(&mut self, message: &msg::ReconcileTasksMessage, context: &mut Context) {
        for status in &message.statuses {
            if self.stream_of(&status.task_id).is_none() && !self.runs(&status.task_id.value) {
                self.report(
                    message.framework_id.clone(),
                    &status.task_id,
                    TaskState::TaskDropped,
                    None,
                    context,
                );
            }
        }
    }
}
