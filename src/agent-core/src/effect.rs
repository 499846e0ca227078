//! Everything that an agent can ask of the outside world.
//!
//! Effects are executed in order. `Store`s about the same executor, framework or file of the agent are executed in order
//! among themselves; only where the core waits for `Event::Stored` before it goes on, the order of a write and of another
//! effect matters, so that the shell may write in the background.

use std::collections::BTreeMap;

use proto::mesos;
use proto::mesos::internal::StatusUpdateRecord;
use proto::mesos::resource_provider::registry::Registry;

use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, RequestId, SlaveId, TaskId, Ticket, Uuid};
use crate::message::{ExecutorEvent, OutgoingMessage, ResourceProviderEvent};
use crate::recovered::RecoverableContainer;

/// The one answer to an HTTP call that is not answered by a stream. Texts are bodies, exact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// 200, empty body.
    Ok,
    /// 202, empty body.
    Accepted,
    /// 400.
    BadRequest(String),
    /// 403.
    Forbidden(String),
    /// 500.
    InternalServerError(String),
    /// 501 with the default text.
    NotImplemented,
    /// 503.
    ServiceUnavailable(String),
}

/// Which executor run a file belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunPath {
    /// Its agent life.
    pub slave: SlaveId,
    /// Its framework.
    pub framework: FrameworkId,
    /// Its executor.
    pub executor: ExecutorId,
    /// The run.
    pub container: ContainerId,
}

/// A user that was looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The name that was looked up.
    pub name: String,
    /// The user's ID.
    pub uid: u32,
    /// The ID of the user's primary group.
    pub gid: u32,
    /// The supplementary groups, if the lookup asked for them.
    pub groups: Option<Vec<u32>>,
}

/// One durable change of the work directory. Paths and encodings: [`crate::paths`] and checkpoint-layout.
/// Every protobuf with resources is downgraded to the pre-reservation-refinement format by the writer.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// `slaves/<sid>/slave.info`, and `slaves/latest` pointing at it.
    SlaveInfo {
        /// The id.
        slave: SlaveId,
        /// With id.
        info: Box<mesos::SlaveInfo>,
    },
    /// Removes `slaves/latest`.
    ForgetLatestSlave,
    /// `boot_id`, from the running kernel.
    BootId,
    /// `framework.info` and `framework.pid`.
    Framework {
        /// The agent life.
        slave: SlaveId,
        /// The framework.
        framework: FrameworkId,
        /// Its info.
        info: Box<mesos::FrameworkInfo>,
        /// Empty for HTTP frameworks (written as `@0.0.0.0:0`).
        pid: Pid,
    },
    /// The sandbox directory (mode 0750, given to `user`), its `runs/latest` link. Not a checkpoint, always made.
    Sandbox {
        /// The run.
        run: RunPath,
        /// To whom it belongs; `None` leaves it with the agent's user.
        user: Option<User>,
    },
    /// `executor.info`, `executor_generated_for_command_task`, the run's meta directory and its `runs/latest`.
    Executor {
        /// The run.
        run: RunPath,
        /// With framework id.
        info: Box<mesos::ExecutorInfo>,
        /// Whether the agent made it up for a command task.
        generated_for_command_task: bool,
    },
    /// `pids/libprocess.pid`.
    LibprocessPid {
        /// The run.
        run: RunPath,
        /// Where the executor listens.
        pid: Pid,
    },
    /// `http.marker`; a `libprocess.pid` from before is removed.
    HttpMarker {
        /// The run.
        run: RunPath,
    },
    /// `executor.sentinel`, if the run has a directory.
    Sentinel {
        /// The run.
        run: RunPath,
    },
    /// `tasks/<tid>/task.info`. Removes the `task.updates` of an earlier task with the same ID.
    Task {
        /// The run.
        run: RunPath,
        /// The task.
        task: Box<mesos::Task>,
    },
    /// One more record in `tasks/<tid>/task.updates`.
    AppendUpdate {
        /// The run.
        run: RunPath,
        /// The task.
        task: TaskId,
        /// What to append.
        record: Box<StatusUpdateRecord>,
    },
    /// Sets a path's modification time to now, so that it is collected `gc_delay` later even after a restart. A
    /// missing path is no error.
    Touch {
        /// Absolute.
        path: String,
    },
    /// `slaves/<sid>/drain.config`.
    DrainConfig {
        /// The agent life.
        slave: SlaveId,
        /// `None` deletes the file.
        config: Option<Box<mesos::DrainConfig>>,
    },
    /// `resources/resources_and_operations.state` and `resources/resources.info`, in two phases, volume
    /// directories created and removed in between.
    Resources {
        /// All checkpointed resources.
        resources: Vec<mesos::Resource>,
        /// Operations to keep.
        operations: Vec<mesos::Operation>,
    },
    /// `slaves/<sid>/resource_provider_registry`.
    ResourceProviders {
        /// The agent life.
        slave: SlaveId,
        /// All that were ever given an id.
        registry: Box<Registry>,
    },
}

impl Write {
    /// Such a write may fail, and its launch with it. Any other is tried again until it succeeds.
    pub fn belongs_to_launch(&self) -> bool {
        matches!(self, Self::Sandbox { .. } | Self::Executor { .. } | Self::Task { .. })
    }
}

/// What is written to a stream, by who reads it.
#[derive(Debug, Clone)]
pub enum StreamEvent {
    /// Of the executor API.
    Executor(Box<ExecutorEvent>),
    /// Of the resource provider API.
    ResourceProvider(Box<ResourceProviderEvent>),
}

/// What to launch.
#[derive(Debug, Clone)]
pub struct Launch {
    /// The id the container gets.
    pub container: ContainerId,
    /// Its framework.
    pub framework: FrameworkId,
    /// Its executor.
    pub executor: ExecutorId,
    /// Executor, command, resources, limits, directory, user, and the task of a command executor.
    pub config: Box<mesos::slave::ContainerConfig>,
    /// The user of `config`. `None` before the lookup, and without `--switch_user`.
    pub user: Option<User>,
    /// `MESOS_*` and `LIBPROCESS_*` of the executor; the executor's own `CommandInfo.environment` goes on top.
    pub environment: BTreeMap<String, String>,
    /// Where to write the process id right after the fork; set for checkpointing frameworks.
    pub forked_pid_path: Option<String>,
    /// The persistent volumes in `config` that belong to tasks which the executor may outlive.
    pub task_volumes: Vec<mesos::Resource>,
}

/// The volumes that a task asks for.
#[derive(Debug, Clone)]
pub struct TaskVolumes {
    /// Which.
    pub task: TaskId,
    /// Its own persistent volumes, as it asked for them.
    pub volumes: Vec<mesos::Resource>,
    /// The persistent volumes of its executor.
    pub executor_volumes: Vec<mesos::Resource>,
    /// A task in a group gets them in a container of its own.
    pub in_group: bool,
    /// The volumes in the `ContainerInfo` of a task in a group.
    pub declared: Vec<mesos::Volume>,
    /// The user of a task in a group, with `--switch_user`.
    pub user: Option<String>,
    /// Whether it adds GPUs to the container of a custom executor.
    pub adds_gpus: bool,
}

/// One thing to do.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Sends a libprocess message from `slave(1)`.
    Send {
        /// To whom.
        to: Pid,
        /// What.
        message: OutgoingMessage,
    },
    /// Keeps a connection to a process and reports `Exited` when it breaks.
    Link {
        /// To whom.
        to: Pid,
        /// Opens a fresh connection even if there is one.
        reconnect: bool,
    },
    /// Closes the connections that a process has opened to this agent.
    CloseAccepted {
        /// Which process.
        from: Pid,
    },
    /// Answers a call.
    Respond {
        /// Which.
        request: RequestId,
        /// How.
        response: Response,
    },
    /// Answers a SUBSCRIBE with 200 and an event stream, which stays open. The shell sends heartbeats to executors.
    OpenStream {
        /// From now on the stream's id.
        request: RequestId,
        /// Of a resource provider: what its calls have to name the stream by.
        stream_id: Option<Uuid>,
    },
    /// Writes an event to a stream.
    StreamEvent {
        /// Which.
        stream: RequestId,
        /// What.
        event: StreamEvent,
    },
    /// Ends a stream after what was written.
    StreamClose {
        /// Which.
        stream: RequestId,
    },
    /// Makes writes durable, in order, all or error; answered by `Stored`.
    Store {
        /// Of the answer.
        ticket: Ticket,
        /// What.
        writes: Vec<Write>,
    },
    /// Asks the host's user database; answered by `UserLookedUp`, at any time or never.
    /// A success also answers the other open requests for the same user.
    LookUpUser {
        /// Of the answer.
        ticket: Ticket,
        /// Whom an executor is to run as.
        name: String,
        /// Whether to wait for the user's supplementary groups too.
        with_groups: bool,
    },
    /// Takes over containers from before the restart and destroys unknown ones; answered by
    /// `ContainersRecovered`.
    RecoverContainers {
        /// All runs that have no sentinel.
        containers: Vec<RecoverableContainer>,
        /// Whether the answer waits, for a limited time, until the unknown ones have stopped.
        awaits_orphans: bool,
    },
    /// Starts a container; answered by `ContainerLaunched`.
    Launch(Box<Launch>),
    /// Ends a container; answered by `ContainerExited` (also if it was dead or unknown).
    Destroy {
        /// Which.
        container: ContainerId,
    },
    /// Removes the runtime directory of a nested container whose task is completed. Not answered.
    RetireContainer {
        /// Which.
        container: ContainerId,
    },
    /// Changes what a container may use; answered by `ResourcesUpdated`.
    UpdateResources {
        /// Of the answer.
        ticket: Ticket,
        /// Which.
        container: ContainerId,
        /// All that it may use now.
        resources: Vec<mesos::Resource>,
        /// Limits above the requests.
        limits: BTreeMap<String, mesos::value::Scalar>,
        /// The exclusive volumes of ended tasks that it may still have, also from before a restart.
        ended_volumes: Vec<mesos::Resource>,
    },
    /// Asks which of these tasks must not run for lack of a volume, after the update that added
    /// their resources; answered by `VolumesChecked` within a deadline.
    CheckVolumes {
        /// Of the answer.
        ticket: Ticket,
        /// That of their executor.
        container: ContainerId,
        /// Only those that ask for volumes, in the order of their groups.
        tasks: Vec<TaskVolumes>,
    },
    /// Asks for a container's status; answered by `ContainerStatus`.
    QueryContainerStatus {
        /// Of the answer.
        ticket: Ticket,
        /// Which.
        container: ContainerId,
        /// Whether it is for a task that has failed or is unhealthy, perhaps because its image is damaged.
        task_failed: bool,
        /// Whether an unexplained SIGKILL has ended the task, perhaps for lack of memory.
        failed_by_sigkill: bool,
        /// Whether the status ends a task that, or whose executor, has persistent volumes.
        ends_with_volumes: bool,
    },
    /// Reads the checkpoints of ended executors; answered by `HistoryRecovered`.
    RecoverHistory {
        /// This agent.
        slave: SlaveId,
        /// What to read.
        frameworks: Vec<crate::recovered::HistoryRequest>,
    },
    /// Calls the modules of `--hooks`.
    Hook(crate::hooks::HookCall),
    /// Shows a directory under `/files`.
    AttachFile {
        /// Absolute.
        path: String,
        /// The name it is asked for by.
        virtual_path: String,
        /// Whom its executor runs as, which decides who may look.
        user: Option<String>,
    },
    /// Asks the authorizer plug-in; answered by `PermissionsFetched`.
    FetchPermissions {
        /// Whose tasks wait.
        framework: FrameworkId,
        /// That framework's principal.
        principal: Option<String>,
    },
    /// Takes a name from `/files`.
    DetachFile {
        /// As attached.
        virtual_path: String,
    },
    /// Asks for a path's modification time; answered by `PathInspected`.
    InspectPath {
        /// Absolute.
        path: String,
    },
    /// Removes a tree; answered by `PathRemoved`.
    RemovePath {
        /// Absolute, under the work directory.
        path: String,
    },
    /// Asks how full the disk is; answered by `DiskUsage`.
    QueryDiskUsage,
    /// Asks the detector for the leading master as from the start; answered by `MasterDetected` (at once if one
    /// is known) and by more of them with every change.
    Detect,
    /// Prove to the master who runs this agent, for at most this long; `Event::Authenticated` follows.
    Authenticate { master: Pid, attempt: u64, timeout: stout::Duration },
    /// Writes a line to the log.
    Log(record::Record),
    /// Ends the process.
    Exit {
        /// Of the process.
        code: i32,
        /// For stderr and the log.
        text: String,
    },
}
