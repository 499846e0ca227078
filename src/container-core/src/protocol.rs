//! What the core and its driver say to each other. Container IDs are text: `parent.child`.

use std::time::Duration;

pub use proto::mesos::slave::ContainerTermination as Termination;

use crate::step::Step;

/// Time since any fixed moment.
pub type Time = Duration;

/// How long an ending container keeps the usual order. After that, its processes are killed before its descendants are gone,
/// and a killed launch is answered before its blocked step returns.
pub const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// How long after a container begins to end its report waits for the cleanup. It always waits for the processes to exit.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(20);

/// How long new executors wait for orphans, in addition to the time that Docker gives a container to stop. It is longer than the
/// agent waits for a hung Docker daemon or a nested container before it kills the processes itself.
pub const ORPHAN_TIMEOUT: Duration = Duration::from_secs(15);

/// One use of a container ID. Events about an earlier use are ignored.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub id: String,
    /// Unique among all containers of one [`Containers`](crate::Containers).
    pub generation: u64,
}

/// Identifies a request until its [`Effect::Reply`]. The driver chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// Who asked for a container, or for its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The agent, for an executor.
    Agent,
    /// A caller of the agent API.
    Caller,
}

/// Why a launch is not admitted. Clients of 1.11.0 know all texts but the last.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("Container '{0}' has already been launched")]
    Exists(String),
    #[error("Parent container {0} does not exist")]
    NoParent(String),
    #[error("Parent container {0} is in 'DESTROYING' state")]
    ParentEnding(String),
    #[error("Nested containers are not supported")]
    ParentInDocker,
    #[error("An earlier container with the ID '{0}' has not been cleaned up yet")]
    NotCleanedUp(String),
}

/// Why an admitted launch failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LaunchFailure {
    /// The container is gone.
    Failed(String),
    /// The launch has failed or was destroyed, but a step is blocked. The command will never start. Has the first error, if there was one.
    Abandoned(Option<String>),
}

/// The answer to [`Event::Kill`] or [`Event::Update`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Done,
    UnknownContainer,
    Failed(String),
}

/// A request, or a report of the driver.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// Sends a signal. SIGKILL, or any signal during the launch, destroys the container. Signal 0 succeeds only if it is running.
    Kill {
        ticket: Ticket,
        id: String,
        signal: i32,
    },
    /// Destroys a container and its descendants. The agent gets [`Effect::ExecutorExited`] even if it is unknown.
    Destroy { id: String, by: Owner },
    /// The container's resources have changed. Updates carry totals, so one step can answer several.
    Update { ticket: Ticket, id: String },
    /// A step other than [`Step::Kill`] has returned.
    Done(Key, Step, Result<(), String>),
    /// [`Step::Kill`] has returned, with the exit status and what else it found out.
    Killed(Key, Box<Termination>),
    /// The same for a successful [`Step::KillEarly`].
    KilledEarly(Key, Box<Termination>),
    /// The first process has exited.
    Exited(Key),
    /// The container has exceeded a limit.
    Limited(Key, Box<Termination>),
    /// The timer of [`Effect::StartGracePeriod`] has expired.
    GracePeriodOver(Key),
    /// The timer of [`Effect::StartReportTimer`] has expired.
    ReportDue(Key),
    /// Undoes one [`Containers::hold`](crate::Containers::hold).
    HoldReleased(String),
    /// The driver asks Docker for orphans, which may take longer than recovery.
    OrphanSearchStarted,
    /// All running orphans have been passed to [`Containers::recover`](crate::Containers::recover).
    OrphanSearchFinished,
    /// A timer of [`Effect::StartOrphanTimer`] has expired.
    OrphanTimerExpired,
}

/// What the driver has to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Starts a step, and reports when it returns.
    Run(Key, Step),
    /// Asks the current launch step to return early. It need not.
    Cancel(Key),
    /// Reports [`Event::Exited`] or [`Event::Limited`] when that happens, or has happened.
    Watch(Key),
    /// Signals the first process, if there is one. With a ticket, the driver replies with the result.
    Signal {
        key: Key,
        signal: i32,
        ticket: Option<Ticket>,
    },
    /// Reports [`Event::GracePeriodOver`] after [`GRACE_PERIOD`].
    StartGracePeriod(Key),
    /// Reports [`Event::ReportDue`] after this time. The grace period is over.
    StartReportTimer(Key, Duration),
    /// Tells the agent that the container keeps its volumes, GPUs and ports until [`Effect::Forget`], although the master
    /// may offer them.
    Lingers(Key),
    /// Reports [`Event::OrphanTimerExpired`] after [`ORPHAN_TIMEOUT`] and Docker's stop timeout. Earlier timers keep running.
    StartOrphanTimer,
    /// Answers a request.
    Reply(Ticket, Reply),
    /// Answers the launch, exactly once.
    Launched(Key, Owner, Result<(), LaunchFailure>),
    /// Answers those who wait for the container, exactly once.
    Ended(Key, Box<Termination>),
    /// Tells the agent that an executor's container has ended. `None` if it is unknown or never had a process.
    ExecutorExited(String, Option<Box<Termination>>),
    /// Nothing is left of the container, and its ID is free. This is its last effect.
    Forget(Key),
}
