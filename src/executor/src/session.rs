//! What every executor does towards its agent, without I/O: it subscribes until that is answered, and keeps each status until it
//! is acknowledged.

use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::mesos::executor::{Call, call};
use proto::mesos::{ExecutorId, FrameworkId, TaskInfo, TaskState, TaskStatus, task_status};

use crate::UuidSource;
use crate::clock::Now;
use crate::command::empty_check_status;

/// How often SUBSCRIBE is repeated until the agent answers.
const SUBSCRIBE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Connection {
    Disconnected,
    Connected { resubscribe: Instant },
    Subscribed,
}

/// One executor's standing with its agent.
#[derive(Debug)]
pub struct Session {
    framework_id: FrameworkId,
    executor_id: ExecutorId,
    uuids: UuidSource,
    connection: Connection,
    shutting_down: bool,
    unacknowledged: Vec<TaskStatus>,
    /// When the latest update was sent, unless the agent has answered since. Agents never acknowledge some repeated updates.
    unanswered_since: Option<Instant>,
    /// Zero without checkpointing.
    recovery_timeout: Duration,
}

impl Session {
    /// That of an executor with these ids. Nobody talked to the agent yet.
    pub fn new(framework_id: &str, executor_id: &str, uuids: UuidSource) -> Session {
        Session {
            framework_id: FrameworkId { value: framework_id.to_owned() },
            executor_id: ExecutorId { value: executor_id.to_owned() },
            uuids,
            connection: Connection::Disconnected,
            shutting_down: false,
            unacknowledged: Vec::new(),
            unanswered_since: None,
            recovery_timeout: Duration::ZERO,
        }
    }

    pub(crate) fn with_recovery_timeout(self, recovery_timeout: Duration) -> Session {
        Session { recovery_timeout, ..self }
    }

    /// When SUBSCRIBE is due again.
    pub fn next_timeout(&self) -> Option<Instant> {
        match self.connection {
            Connection::Connected { resubscribe } => Some(resubscribe),
            Connection::Disconnected | Connection::Subscribed => None,
        }
    }

    /// Whether the agent answered SUBSCRIBE, and is still there.
    pub fn is_subscribed(&self) -> bool {
        self.connection == Connection::Subscribed
    }

    /// The agent answered SUBSCRIBE.
    pub fn subscribed(&mut self) {
        self.connection = Connection::Subscribed;
        self.unanswered_since = None;
    }

    /// The agent is gone.
    pub fn disconnected(&mut self) {
        self.connection = Connection::Disconnected;
    }

    /// The executor was told to shut down, or the agent has stayed away for the recovery timeout.
    pub(crate) fn shut_down(&mut self) {
        self.shutting_down = true;
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.shutting_down
    }

    /// Whether the agent is away or hangs, and may be restarted. An executor that exited now would lose its last statuses.
    pub(crate) fn expects_agent(&self, now: Now) -> bool {
        let may_recover = self.unanswered_since.is_some_and(|sent| now.instant.duration_since(sent) < self.recovery_timeout);
        (may_recover || !self.is_subscribed()) && !self.shutting_down
    }

    /// SUBSCRIBE, with what the agent may not know: `unacknowledged_tasks` and all statuses without acknowledgement.
    pub fn subscribe(&mut self, now: Now, unacknowledged_tasks: Vec<TaskInfo>) -> Call {
        let unacknowledged_updates = self.unacknowledged.iter().cloned().map(|status| call::Update { status }).collect();
        let subscribe = call::Subscribe { unacknowledged_tasks, unacknowledged_updates };
        self.connection = Connection::Connected { resubscribe: now.instant + SUBSCRIBE_INTERVAL };
        Call { subscribe: Some(subscribe), ..self.call(call::Type::Subscribe) }
    }

    /// A status without UUID and time, which [`Session::update`] adds.
    pub fn status(&self, task: &TaskInfo, state: TaskState) -> TaskStatus {
        TaskStatus {
            task_id: task.task_id.clone(),
            state: state as i32,
            executor_id: Some(self.executor_id.clone()),
            source: Some(task_status::Source::Executor as i32),
            check_status: task.check.as_ref().map(empty_check_status),
            ..TaskStatus::default()
        }
    }

    /// UPDATE. The status gets its UUID and time, and is kept until it is acknowledged.
    pub fn update(&mut self, now: Now, status: &mut TaskStatus) -> Call {
        status.uuid = Some(self.next_uuid());
        status.timestamp = Some(now.unix);
        self.unanswered_since = Some(now.instant);
        self.unacknowledged.push(status.clone());
        Call { update: Some(call::Update { status: status.clone() }), ..self.call(call::Type::Update) }
    }

    /// The status that is acknowledged; `None` if none with this UUID waits for that.
    pub fn acknowledged(&mut self, uuid: &Bytes) -> Option<TaskStatus> {
        let index = self.unacknowledged.iter().position(|status| status.uuid.as_ref() == Some(uuid))?;
        if index + 1 == self.unacknowledged.len() {
            self.unanswered_since = None;
        }
        Some(self.unacknowledged.remove(index))
    }

    /// The statuses that wait for their acknowledgements, in the order in which they were sent.
    pub fn unacknowledged(&self) -> &[TaskStatus] {
        &self.unacknowledged
    }

    /// A UUID that nothing else has.
    pub fn next_uuid(&mut self) -> Bytes {
        self.uuids.next_uuid()
    }

    fn call(&self, kind: call::Type) -> Call {
        Call {
            r#type: Some(kind as i32),
            framework_id: self.framework_id.clone(),
            executor_id: self.executor_id.clone(),
            ..Call::default()
        }
    }
}
