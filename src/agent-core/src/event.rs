//! Everything that can happen to an agent.

use std::collections::BTreeMap;

use proto::mesos;

use crate::effect::User;
use crate::ids::{ContainerId, FrameworkId, Pid, RequestId, ResourceProviderId, TaskId, Ticket};
use crate::message::{ExecutorCall, IncomingMessage, ResourceProviderCall};
use crate::recovered::RecoveredState;
use crate::time::Time;

/// The leading master, as the detector gave it.
#[derive(Debug, Clone, PartialEq)]
pub struct DetectedMaster {
    /// `MasterInfo.pid`, or made from its address.
    pub pid: Pid,
    /// The announcement.
    pub info: mesos::MasterInfo,
}

/// Who sent a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// As answers name it.
    pub text: String,
    /// What its token states.
    pub claims: BTreeMap<String, String>,
}

/// A signal that the agent acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// SIGUSR1: unregister, shut the executors down, exit.
    Usr1,
}

/// How a container ended (upstream: `mesos.slave.ContainerTermination`). `None` stands for "it never was known".
pub type Termination = mesos::slave::ContainerTermination;

/// What an ended container holds until its cleanup is done.
#[derive(Debug, Clone, Default)]
pub struct Remains {
    /// Only the persistent volumes count.
    pub resources: Vec<mesos::Resource>,
    /// Including those of its nested containers.
    pub gpus: usize,
    /// The host ports that are mapped to it.
    pub ports: Vec<u32>,
    /// The isolator that it is waiting for, if that is known.
    pub isolator: Option<String>,
    /// Docker has not confirmed its end.
    pub awaits_docker: bool,
}

/// One thing that happened. The shell hands events in one at a time.
#[derive(Debug, Clone)]
pub enum Event {
    /// The checkpoints were read. The first event of every life.
    Recovered(Box<RecoveredState>),
    /// Reading the checkpoints failed (`--strict`).
    RecoveryFailed {
        /// Why.
        message: String,
    },
    /// `Effect::RecoverHistory` answered.
    HistoryRecovered(Result<crate::recovered::RecoveredHistory, String>),
    /// The containerizer took over what `Effect::RecoverContainers` listed. Dead containers follow as
    /// `ContainerExited`.
    ContainersRecovered {
        /// Why not.
        result: Result<(), String>,
    },
    /// The detector answered. Comes also when the answer is what it was, after `Effect::Detect`.
    MasterDetected(Option<Box<DetectedMaster>>),
    /// What came of an [`Effect::Authenticate`](crate::Effect::Authenticate): whether the master accepts, or why that
    /// is not known.
    Authenticated {
        /// As in the effect.
        attempt: u64,
        result: Result<bool, String>,
    },
    /// A libprocess message.
    Message {
        /// `Libprocess-From`.
        from: Pid,
        /// What it says.
        message: IncomingMessage,
    },
    /// The connection to a linked process broke.
    Exited {
        /// The linked process.
        pid: Pid,
    },
    /// The newest connection from a v0 executor has ended.
    ExecutorClosed {
        /// The executor.
        pid: Pid,
    },
    /// In place of [`Event::Exited`]: the link to a v0 executor has ended before anything was written to it.
    ExecutorUnreached {
        /// The executor.
        pid: Pid,
        /// The connection's error.
        reason: String,
    },
    /// An executor's HTTP call; required fields are there, content types are settled.
    ExecutorCall {
        /// Answered exactly once, by `Respond` or `OpenStream`.
        request: RequestId,
        /// The call.
        call: Box<ExecutorCall>,
        /// Who was authenticated, if executors have to be.
        principal: Option<Principal>,
    },
    /// A resource provider's HTTP call, in the same state.
    ResourceProviderCall {
        /// Answered exactly once, by `Respond` or `OpenStream`.
        request: RequestId,
        /// The call.
        call: Box<ResourceProviderCall>,
        /// `Mesos-Stream-Id`.
        stream_id: Option<String>,
    },
    /// An operator gives a resource provider up.
    MarkResourceProviderGone {
        /// Answered by `Respond`.
        request: RequestId,
        /// Which.
        provider: ResourceProviderId,
    },
    /// The peer of a stream went away. Also follows `StreamClose`, harmlessly.
    StreamClosed {
        /// The stream.
        stream: RequestId,
    },
    /// A durable write ended.
    Stored {
        /// Of the `Store`.
        ticket: Ticket,
        /// Why not.
        result: Result<(), String>,
    },
    /// The first attempt at a `Store` has failed. It is retried until `Stored` follows.
    StoreHeld {
        /// Of the `Store`.
        ticket: Ticket,
        /// Why.
        error: String,
    },
    /// A `LookUpUser` ended.
    UserLookedUp {
        /// Of the lookup.
        ticket: Ticket,
        /// The user, or why it is unknown.
        result: Result<User, String>,
    },
    /// A launch has entered or left the containerizer's queues. Every launch that enters them leaves them.
    ContainerQueued {
        /// Of the `Launch`.
        container: ContainerId,
        /// Whether it is queued now.
        queued: bool,
    },
    /// A launch ended. After an error the container does not exist and no `ContainerExited` follows.
    ContainerLaunched {
        /// Of the `Launch`.
        container: ContainerId,
        /// Why not.
        result: Result<(), String>,
    },
    /// A launch has begun or ended a step that downloads.
    ContainerDownloads {
        /// Of the `Launch`.
        container: ContainerId,
        /// `None` at the step's end.
        download: Option<crate::state::Download>,
    },
    /// A container's processes use the exclusive volume of an ended task, or have stopped using it.
    /// The first report precedes the answer to the update that should have taken the volume.
    VolumeBusy {
        /// Of the executor.
        container: ContainerId,
        /// One of the update's `ended_volumes`.
        volume: Box<mesos::Resource>,
        /// A process that uses it now.
        writer: Option<i32>,
    },
    /// An `UpdateResources` ended.
    ResourcesUpdated {
        /// Of the update.
        ticket: Ticket,
        /// Why not. An unknown container is no error.
        result: Result<(), String>,
    },
    /// A `CheckVolumes` ended.
    VolumesChecked {
        /// Of the check.
        ticket: Ticket,
        /// Of the check.
        container: ContainerId,
        /// The tasks that must not run, each with the cause and the remedy.
        refused: Vec<(TaskId, String)>,
    },
    /// Comes before the answer to `QueryContainerStatus` if the container has exceeded a limit.
    LimitExceeded {
        /// Of the query.
        ticket: Ticket,
        /// Which limit.
        limitation: Box<mesos::slave::ContainerLimitation>,
    },
    /// Comes before the answer to `QueryContainerStatus` if the task's data may not be in its volumes.
    StrayData {
        /// Of the query.
        ticket: Ticket,
        /// Sentences for the message of the status.
        notes: Vec<String>,
    },
    /// The containerizer's answer to `QueryContainerStatus`.
    ContainerStatus {
        /// Of the query.
        ticket: Ticket,
        /// `None` if the container is unknown or the query failed.
        status: Option<Box<mesos::ContainerStatus>>,
    },
    /// Precedes [`Event::ContainerStatus`] if an isolator plug-in has not reported on the container since the agent started.
    ContainerStatusIncomplete {
        /// Of the query.
        ticket: Ticket,
    },
    /// In place of [`Event::TaskLabels`]: a mandatory hook has failed.
    TaskLabelsFailed {
        /// Of the call.
        ticket: Ticket,
        /// For the framework.
        message: String,
    },
    /// The hooks have seen the tasks of a launch.
    TaskLabels {
        /// Of the call.
        ticket: Ticket,
        /// The new labels of those tasks that have new ones.
        labels: BTreeMap<TaskId, mesos::Labels>,
    },
    /// The hooks have seen a status.
    StatusDecorated {
        /// Of the call.
        ticket: Ticket,
        /// Only its labels and its container status are used.
        status: Box<mesos::TaskStatus>,
    },
    /// A container's end is reported before its cleanup, or may have been before a restart.
    ContainerLingers {
        /// It may be nested or an orphan.
        container: ContainerId,
        /// What it holds.
        remains: Box<Remains>,
    },
    /// The cleanup of a lingering container has returned.
    ContainerCleanedUp {
        /// Which.
        container: ContainerId,
        /// Its networks are still being detached in the background. Another such event follows.
        keeps_ports: bool,
    },
    /// A container has ended, by itself or after `Destroy`. Its resources are free, unless it lingers.
    ContainerExited {
        /// Which.
        container: ContainerId,
        /// `None` if the containerizer does not know it (a `Destroy` of nothing).
        termination: Option<Box<Termination>>,
    },
    /// A nested container has ended, and nobody needs its sandbox any more.
    SandboxLeft {
        /// Absolute.
        path: String,
    },
    /// The sandbox of an ended container is gone, or that of a new one.
    SandboxTaken {
        /// Absolute.
        path: String,
    },
    /// `Effect::InspectPath` answered.
    PathInspected {
        /// Which.
        path: String,
        /// `None` if there is no such path.
        modified: Option<Time>,
    },
    /// `Effect::RemovePath` ended.
    PathRemoved {
        /// Which.
        path: String,
        /// Why not.
        result: Result<(), String>,
    },
    /// This machine has more to do than `--qos_controller` allows.
    Overloaded,
    /// The plug-in of `--qos_controller` wants these executors' containers destroyed.
    Evict(std::collections::BTreeSet<ContainerId>),
    /// The plug-in of `--resource_estimator` allows these revocable resources in addition to those in use.
    Oversubscribable(Vec<mesos::Resource>),
    /// `Effect::QueryDiskUsage` answered.
    DiskUsage {
        /// Used share of the disk that holds the work directory, 0 to 1; `None` if it could not be found out.
        used: Option<f64>,
    },
    /// `Effect::FetchPermissions` answered.
    PermissionsFetched {
        /// As in the effect.
        framework: FrameworkId,
        /// As in the effect.
        principal: Option<String>,
        /// `None`: the plug-in gave no valid answer.
        permissions: Option<authorizer::Permissions>,
    },
    /// The file of `--acls` was reloaded.
    Acls(authorizer::Authorizer),
    /// A signal arrived.
    Signal(Signal),
    /// `next_timeout` has passed. Handing it in early is harmless.
    Timeout,
}
