//! One framework that has something on this agent.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use proto::mesos;

use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, TaskId, Ticket};
use crate::state::Executor;

/// Where a framework is in its life on this agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameworkState {
    /// It may launch.
    Running,
    /// Its executors are being shut down; it goes with the last of them.
    Terminating,
}

/// What tasks may wait for before they meet their executor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Awaited {
    /// The removal of this path.
    Removal(String),
    /// The acknowledgement of this task's update is being stored; it frees the task's id, or its executor's.
    Acknowledgement(TaskId),
    /// The removal of the earlier run of their executor, which is in this container.
    EarlierRun(ContainerId),
    /// The release of a volume, GPU or port that an ended task's container holds.
    Release(Hold),
    /// The write that makes their reservations durable and their volumes exist.
    Resources(Ticket),
    /// The authorizer plug-in's answer for this principal.
    Permissions(Option<String>),
    /// The labels that hooks give them.
    Labels(Ticket),
}

/// One wait for something that an ended task's container holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// Identifies its timeout.
    pub(crate) ticket: Ticket,
    /// `None` if any container's GPU would do.
    pub(crate) holder: Option<ContainerId>,
}

/// Tasks that have arrived and wait for something before they meet their executor: an old directory of the same
/// name is still being removed, or what had their name before is about to go.
#[derive(Debug, Clone)]
pub struct PendingLaunch {
    /// Identifies its timeout.
    pub(crate) number: u64,
    /// The executor to run on, made up for command tasks.
    pub executor: Arc<mesos::ExecutorInfo>,
    /// The executor was made up by the agent for a command task.
    pub generated: bool,
    /// The tasks; more than one only in a group. Emptied when they are killed meanwhile.
    pub tasks: Vec<mesos::TaskInfo>,
    /// They must be delivered together.
    pub group: bool,
    /// What the framework was when the tasks were sent.
    pub framework: Arc<mesos::FrameworkInfo>,
    /// The master's view of the resources.
    pub resource_version_uuids: Vec<mesos::internal::ResourceVersionUuid>,
    /// Whether the master expects a new executor.
    pub launch_executor: Option<bool>,
    /// What they wait for.
    pub awaited: Vec<Awaited>,
}

/// One framework.
#[derive(Debug, Clone)]
pub struct Framework {
    /// Its id.
    pub id: FrameworkId,
    /// As the master last said.
    pub info: Arc<mesos::FrameworkInfo>,
    /// Where its scheduler listens; `None` for HTTP frameworks.
    pub pid: Option<Pid>,
    /// Its life.
    pub state: FrameworkState,
    /// Tasks that have no executor yet.
    pub pending: Vector<Arc<PendingLaunch>>,
    /// Live executors, also those that are about to end.
    pub executors: OrdMap<ExecutorId, Arc<Executor>>,
    /// Ended executors, oldest first, bounded.
    pub completed_executors: Vector<Arc<Executor>>,
}

impl Framework {
    /// A framework that has nothing yet.
    pub fn new(id: FrameworkId, info: Arc<mesos::FrameworkInfo>, pid: Option<Pid>) -> Self {
        Self {
            id,
            info,
            pid,
            state: FrameworkState::Running,
            pending: Vector::new(),
            executors: OrdMap::new(),
            completed_executors: Vector::new(),
        }
    }

    /// Whether it has neither executors nor pending tasks, so that it can be forgotten.
    pub fn idle(&self) -> bool {
        self.executors.is_empty() && self.pending.is_empty()
    }

    /// The pending launches for one executor.
    pub(crate) fn pending_for(&self, id: &ExecutorId) -> impl Iterator<Item = &Arc<PendingLaunch>> {
        self.pending.iter().filter(|launch| launch.executor.executor_id.value == id.as_str())
    }

    /// Whether its executors and tasks are checkpointed.
    pub fn checkpoint(&self) -> bool {
        self.info.checkpoint.unwrap_or(false)
    }

    /// Whether it understands the finer task states (TASK_DROPPED, TASK_GONE ...).
    pub fn partition_aware(&self) -> bool {
        partition_aware(&self.info)
    }
}

/// Whether a framework understands the finer task states.
pub fn partition_aware(info: &mesos::FrameworkInfo) -> bool {
    info.capabilities
        .iter()
        .any(|c| c.r#type == Some(mesos::framework_info::capability::Type::PartitionAware as i32))
}
