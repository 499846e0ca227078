//! What the shell re-read from the checkpoints under `<work_dir>/meta`.
//!
//! The shell applies the rules of reading (missing or empty files are `None`, partial last records are cut off);
//! the core decides what they mean. Upstream: src/slave/state.hpp.

use proto::mesos;
use proto::mesos::internal::StatusUpdateRecord;
use proto::mesos::resource_provider::registry::Registry;

use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId, Uuid};
use crate::time::Time;

/// The whole meta directory.
#[derive(Debug, Clone, Default)]
pub struct RecoveredState {
    /// The boot id differs from the checkpointed one.
    pub rebooted: bool,
    /// Checkpointed (dynamically reserved, persistent) resources.
    pub resources: Vec<mesos::Resource>,
    /// Operations on the agent's resources whose status was not acknowledged.
    pub operations: Vec<mesos::Operation>,
    /// The state before a change to these resources that could not be finished, as on a failing disk.
    pub last_stored: Option<mesos::internal::slave::ResourceState>,
    /// What `slaves/latest` points at; `None` if there is no such link or no `slave.info` in it.
    pub slave: Option<RecoveredSlave>,
    /// Other directories in `<work_dir>/slaves` and `<work_dir>/meta/slaves`, with their modification times.
    pub old_slaves: Vec<RecoveredPath>,
    /// Damaged files, and errors that were skipped because of `--no-strict`.
    pub errors: u64,
}

/// A path and when it was last modified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredPath {
    /// Absolute.
    pub path: String,
    /// Its mtime.
    pub modified: Time,
}

/// One agent life.
#[derive(Debug, Clone)]
pub struct RecoveredSlave {
    /// Base name of the directory.
    pub id: SlaveId,
    /// `slave.info`, upgraded to the post-reservation-refinement format.
    pub info: mesos::SlaveInfo,
    /// `drain.config`.
    pub drain_config: Option<mesos::DrainConfig>,
    /// `resource_provider_registry`.
    pub resource_providers: Registry,
    /// By directory.
    pub frameworks: Vec<RecoveredFramework>,
}

/// One framework directory.
#[derive(Debug, Clone)]
pub struct RecoveredFramework {
    /// Name of the directory.
    pub id: FrameworkId,
    /// `framework.info`.
    pub info: Option<mesos::FrameworkInfo>,
    /// `framework.pid`.
    pub pid: Option<Pid>,
    /// By directory.
    pub executors: Vec<RecoveredExecutor>,
    /// Further executors, whose latest run has completed. They have not been read yet.
    pub ended: Vec<ExecutorId>,
}

/// Asks for the ended executors of one framework.
#[derive(Debug, Clone)]
pub struct HistoryRequest {
    /// Whose.
    pub framework: FrameworkId,
    /// The framework's user, which is that of executors without their own.
    pub user: String,
    /// [`RecoveredFramework::ended`].
    pub executors: Vec<ExecutorId>,
    /// How many of the newest are needed in full.
    pub listed: usize,
}

/// The ended executors of all frameworks.
#[derive(Debug, Clone, Default)]
pub struct RecoveredHistory {
    /// One for each request.
    pub frameworks: Vec<FrameworkHistory>,
    /// As [`RecoveredState::errors`].
    pub errors: u64,
}

/// The response to a [`HistoryRequest`].
#[derive(Debug, Clone)]
pub struct FrameworkHistory {
    /// Whose.
    pub id: FrameworkId,
    /// Those that were read in full, oldest first.
    pub executors: Vec<RecoveredExecutor>,
    /// The others. The shell serves their sandboxes under `/files` until they are removed.
    pub old: Vec<OldExecutor>,
}

/// An executor that only awaits garbage collection.
#[derive(Debug, Clone)]
pub struct OldExecutor {
    /// Name of the directory.
    pub id: ExecutorId,
    /// The directory's modification time.
    pub modified: Time,
    /// Its runs, with the modification times of their sandboxes.
    pub runs: Vec<(ContainerId, Time)>,
}

/// One executor directory.
#[derive(Debug, Clone)]
pub struct RecoveredExecutor {
    /// Name of the directory.
    pub id: ExecutorId,
    /// `executor.info`.
    pub info: Option<mesos::ExecutorInfo>,
    /// `executor_generated_for_command_task`, inferred by the shell if the file is absent.
    pub generated_for_command_task: bool,
    /// What `runs/latest` points at.
    pub latest: Option<ContainerId>,
    /// By directory.
    pub runs: Vec<RecoveredRun>,
}

/// One run of an executor.
#[derive(Debug, Clone)]
pub struct RecoveredRun {
    /// Name of the directory.
    pub id: ContainerId,
    /// `forked.pid`; never set after a reboot.
    pub forked_pid: Option<u32>,
    /// `libprocess.pid`.
    pub libprocess_pid: Option<Pid>,
    /// `http.marker` exists.
    pub http: bool,
    /// `executor.sentinel` exists.
    pub completed: bool,
    /// By directory.
    pub tasks: Vec<RecoveredTask>,
}

/// One task directory.
#[derive(Debug, Clone)]
pub struct RecoveredTask {
    /// Name of the directory.
    pub id: TaskId,
    /// `task.info`.
    pub info: Option<mesos::Task>,
    /// `task.updates`, in order.
    pub records: Vec<StatusUpdateRecord>,
    /// Acknowledged updates that `records` leaves out, because the next one has the same state.
    pub superseded: Vec<Uuid>,
    /// That file was damaged: records may be missing.
    pub gaps: bool,
}

/// A container that the containerizer shall take over, or find dead.
#[derive(Debug, Clone)]
pub struct RecoverableContainer {
    /// The run.
    pub container: ContainerId,
    /// Its framework.
    pub framework: FrameworkId,
    /// Its executor.
    pub executor: ExecutorId,
    /// What was launched.
    pub executor_info: mesos::ExecutorInfo,
    /// Whether it runs a task without an executor of its own.
    pub generated_for_command_task: bool,
    /// Process id of the container's first process, if it got one.
    pub forked_pid: Option<u32>,
    /// Absolute sandbox path.
    pub directory: String,
}
