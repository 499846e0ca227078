//! One executor run and its tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use proto::mesos;
use resources::Resources;
use validation::secrets::{Redact, Secrets};

use crate::effect::RunPath;
use crate::event::Termination;
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, RequestId, TaskId, Uuid};
use crate::state::LaunchState;
use crate::state::reconnection::Reconnection;
use crate::time::Time;

/// Where an executor is in its life.
///
/// ```text
/// Registering -> Running -> Terminating -> Terminated -> (removed when all terminal updates are acknowledged)
///      \____________________/
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExecutorState {
    /// Launched (or recovered), has not registered (again).
    Registering,
    /// Registered.
    Running,
    /// Asked to end.
    Terminating,
    /// Its container is gone; updates of its tasks wait for acknowledgement.
    Terminated,
}

impl ExecutorState {
    /// Upstream's name of the state.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Registering => "REGISTERING",
            Self::Running => "RUNNING",
            Self::Terminating => "TERMINATING",
            Self::Terminated => "TERMINATED",
        }
    }
}

/// How the agent reaches an executor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Connection {
    /// Not known: it has never registered, or it was never learnt before a restart.
    Unknown,
    /// A v0 driver.
    Libprocess(Pid),
    /// A v1 executor; the stream is `None` while it is away.
    Http(Option<RequestId>),
}

/// Most completed tasks that are kept per executor.
pub const MAX_COMPLETED_TASKS: usize = 200;

/// An update that is on its way through the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingStatus {
    /// Its uuid.
    pub uuid: Uuid,
    /// Its state, a `TaskState`.
    pub state: i32,
}

/// Tasks that are sent together.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub tasks: Vec<TaskId>,
    pub groups: Vec<Arc<mesos::TaskGroupInfo>>,
    /// Answers that have not come.
    pub awaited: usize,
    /// One of those is the answer to `CheckVolumes`.
    pub is_checking: bool,
}

impl Delivery {
    pub fn contains(&self, task: &TaskId) -> bool {
        let mut grouped = self.groups.iter().flat_map(|group| &group.tasks);
        self.tasks.contains(task) || grouped.any(|one| one.task_id.value == task.as_str())
    }
}

/// One executor run.
#[derive(Debug, Clone)]
pub struct Executor {
    /// Its id.
    pub id: ExecutorId,
    /// Its framework.
    pub framework: FrameworkId,
    /// What it is. With framework id and, for command tasks, the agent's additions.
    pub info: Arc<mesos::ExecutorInfo>,
    /// Its container.
    pub container: ContainerId,
    /// Where its files are.
    pub run: RunPath,
    /// Absolute path of the sandbox.
    pub directory: String,
    /// Whom it runs as, with `--switch_user`.
    pub user: Option<String>,
    /// Whether it is checkpointed.
    pub checkpoint: bool,
    /// Whether the agent made it up for a command task.
    pub generated_for_command_task: bool,
    /// Its life.
    pub state: ExecutorState,
    /// The launch of its container.
    pub launch: LaunchState,
    /// Its process.
    pub connection: Connection,
    /// It gets no tasks before.
    pub tasks_from: Time,
    /// Tasks that have not been sent, in order of arrival.
    pub queued_tasks: Vector<Arc<mesos::TaskInfo>>,
    /// Groups among the queued tasks, which are sent together.
    pub queued_groups: Vector<Arc<mesos::TaskGroupInfo>>,
    /// Queued tasks that are about to be sent, by the number of their delivery.
    pub(crate) deliveries: BTreeMap<u64, Delivery>,
    /// Tasks that have been sent and are not terminal.
    pub launched_tasks: OrdMap<TaskId, Arc<mesos::Task>>,
    /// Terminal tasks whose terminal update is not acknowledged.
    pub terminated_tasks: OrdMap<TaskId, Arc<mesos::Task>>,
    /// Finished tasks, oldest first, at most [`MAX_COMPLETED_TASKS`].
    pub completed_tasks: Vector<Arc<mesos::Task>>,
    /// What to report when the container ends, if the agent is why.
    pub pending_termination: Option<Arc<Termination>>,
    /// It was restored from checkpoints and not launched in this life of the agent.
    pub recovered: bool,
    /// Updates of its tasks that have arrived and are not durable, oldest first.
    pub pending_statuses: OrdMap<TaskId, Vector<PendingStatus>>,
    /// Kills of launched tasks. They are repeated when it subscribes or reconnects, because its old connection may have lost them.
    pub(crate) kills: OrdMap<TaskId, Option<mesos::KillPolicy>>,
    pub(crate) reconnection: Reconnection,
    /// The other settings with which the master last asked for a new executor with this ID.
    pub(crate) refused_info: Option<Arc<mesos::ExecutorInfo>>,
}

fn without_secrets(task: Arc<mesos::Task>, secrets: Secrets) -> Arc<mesos::Task> {
    if task.container.is_some() || task.health_check.is_some() { Arc::new(task.redacted(secrets)) } else { task }
}

impl Executor {
    /// Adds a task to the history, without the values of its secrets.
    pub(crate) fn complete(&mut self, task: Arc<mesos::Task>, secrets: Secrets) {
        self.completed_tasks.push_back(without_secrets(task, secrets));
    }

    /// It becomes history, which needs no secrets.
    pub(crate) fn retire(&mut self, secrets: Secrets) {
        self.connection = Connection::Unknown;
        self.reconnection = Reconnection::default();
        let mut variables = self.info.command.iter().flat_map(|command| &command.environment).flat_map(|own| &own.variables);
        if self.info.container.is_some() || variables.any(|one| one.secret.is_some()) {
            self.info = Arc::new(self.info.redacted(secrets));
        }
        let unacknowledged = std::mem::take(&mut self.terminated_tasks).into_iter();
        self.terminated_tasks = unacknowledged.map(|(id, task)| (id, without_secrets(task, secrets))).collect();
    }

    /// Whether any task has not ended.
    pub(crate) fn has_live_tasks(&self) -> bool {
        !self.queued_tasks.is_empty() || !self.launched_tasks.is_empty()
    }

    /// Whether it was asked to kill this task, or has reported that it does.
    pub fn is_killing(&self, task: &mesos::Task) -> bool {
        self.kills.contains_key(&TaskId::from(&task.task_id)) || task.state() == mesos::TaskState::TaskKilling
    }

    /// Whether any task is not completed.
    pub fn has_incomplete_tasks(&self) -> bool {
        !self.queued_tasks.is_empty() || !self.launched_tasks.is_empty() || !self.terminated_tasks.is_empty()
    }

    /// All that its container may use: its own resources and those of its queued and launched tasks.
    pub fn allocated_resources(&self) -> Resources {
        let mut allocated = Resources::from_proto(&self.info.resources);
        for task in &self.queued_tasks {
            allocated += Resources::from_proto(&task.resources);
        }
        for task in self.launched_tasks.values() {
            allocated += Resources::from_proto(&task.resources);
        }
        allocated
    }

    /// Whether it was ever sent a task.
    pub fn ever_sent_task(&self) -> bool {
        if !self.launched_tasks.is_empty() {
            return true;
        }
        // A finished task of which the executor never said anything may never have reached it.
        self.terminated_tasks
            .values()
            .chain(self.completed_tasks.iter())
            .any(|task| task.statuses.iter().any(|s| s.source == Some(mesos::task_status::Source::Executor as i32)))
    }

    /// Whether it has this task in any state but completed.
    pub fn has_task(&self, task: &TaskId) -> bool {
        self.queued(task).is_some()
            || self.launched_tasks.contains_key(task)
            || self.terminated_tasks.contains_key(task)
    }

    /// Takes a task out of the queue; with the last task of a group the group goes.
    pub fn dequeue(&mut self, task: &TaskId) -> Option<Arc<mesos::TaskInfo>> {
        let at = self.queued_tasks.iter().position(|t| t.task_id.value == task.as_str())?;
        let info = self.queued_tasks.remove(at);
        let queued = self.queued_tasks.clone();
        self.queued_groups.retain(|group| {
            group.tasks.iter().any(|t| queued.iter().any(|q| q.task_id == t.task_id))
        });

        // A later task with this ID has its own settings, and must wait for its own delivery.
        for delivery in self.deliveries.values_mut() {
            delivery.tasks.retain(|id| id != task);
            delivery.groups.retain(|group| group.tasks.iter().all(|t| t.task_id != info.task_id));
        }
        Some(info)
    }

    /// The tasks that must be killed together with a queued task: itself, or its whole group.
    pub fn queued_with(&self, task: &TaskId) -> (Vec<TaskId>, bool) {
        let group = self.queued_groups.iter().find(|g| g.tasks.iter().any(|t| t.task_id.value == task.as_str()));
        match group {
            Some(group) => (group.tasks.iter().map(|t| TaskId::from(&t.task_id)).collect(), true),
            None => (vec![task.clone()], false),
        }
    }

    /// A queued task.
    pub fn queued(&self, task: &TaskId) -> Option<&Arc<mesos::TaskInfo>> {
        self.queued_tasks.iter().find(|t| t.task_id.value == task.as_str())
    }
}

impl std::fmt::Display for Executor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "'{}' of framework {}", self.id, self.framework)?;
        match &self.connection {
            Connection::Unknown => Ok(()),
            Connection::Libprocess(pid) => write!(f, " at {pid}"),
            Connection::Http(_) => f.write_str(" (via HTTP)"),
        }
    }
}
