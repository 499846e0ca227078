//! The queues that limit downloads and disk work during launches.
//!
//! The agent pauses an executor's registration timeout while its launch is queued, or waits for shared work that is. A launch
//! runs within its [`Job`], which is task-local, so that code at any depth can call [`enter`]. Spawned tasks need [`Job::run`].

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use tokio::sync::{OwnedSemaphorePermit, watch};

use crate::concurrency::dependency::Dependency;
use crate::concurrency::lanes::Lanes;
use crate::concurrency::mount_points::MountPoints;
use crate::concurrency::unfinished::Unfinished;
use crate::container::timeline::{self, Phase, Timeline};
use crate::host::users::{Lookups, User};

/// How much work of each kind runs at a time: the agent's `--max_concurrent_*` flags.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Fetches of URIs from the same servers.
    pub fetches: usize,
    /// Pulls from one registry, and `docker pull` of one image.
    pub pulls: usize,
    /// Layer downloads of one pull.
    pub layer_downloads: usize,
    /// Layers being unpacked, and root file systems being copied.
    pub unpacks: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            fetches: 128,
            pulls: 8,
            layer_downloads: 4,
            unpacks: 8,
        }
    }
}

/// A kind of limited work.
#[derive(Clone, Copy)]
pub enum Queue<'a> {
    /// From these servers.
    Fetch(&'a str),
    /// From this registry, or of this Docker image.
    Pull(&'a str),
    Unpack,
    Copy,
}

/// The queues of one agent.
#[derive(Debug)]
pub struct Queues {
    fetches: Lanes,
    pulls: Lanes,
    unpacks: Lanes,
    /// Blocking calls. Each dependency has its own width.
    calls: Lanes,
    mount_points: MountPoints,
    unfinished: Unfinished,
    lookups: Lookups,
    layer_downloads: usize,
}

impl Queues {
    pub fn new(limits: Limits) -> Arc<Queues> {
        let [fetches, pulls, unpacks] =
            [limits.fetches, limits.pulls, limits.unpacks].map(Lanes::new);
        Arc::new(Queues {
            fetches,
            pulls,
            unpacks,
            calls: Lanes::new(1),
            mount_points: MountPoints::default(),
            unfinished: Unfinished::default(),
            lookups: Lookups::default(),
            layer_downloads: limits.layer_downloads,
        })
    }
}

/// A launch, an update, a cleanup, or a pull that several launches share.
#[derive(Debug, Clone)]
pub struct Job {
    queues: Arc<Queues>,
    /// How many of its parts are queued.
    queued: watch::Sender<usize>,
    cancelled: watch::Sender<bool>,
    /// Of its blocking calls, the oldest first.
    dependencies: watch::Sender<Vec<Dependency>>,
    /// The user of a launch, once it is found.
    user: Arc<OnceLock<User>>,
    pub(crate) timeline: Timeline,
}

tokio::task_local! {
    static JOB: Job;
}

/// Counts a job as queued until it is dropped.
struct Queued(Job);

impl Queued {
    fn begin() -> Queued {
        let job = Job::current();
        job.queued.send_modify(|parts| *parts += 1);
        Queued(job)
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.0.queued.send_modify(|parts| *parts -= 1);
    }
}

/// Lists a dependency for [`Job::waiting_for`] until it is dropped.
pub(crate) struct Waiting(watch::Sender<Vec<Dependency>>, Dependency);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.send_modify(|all| {
            if let Some(index) = all.iter().rposition(|one| *one == self.1) {
                all.remove(index);
            }
        });
    }
}

impl Job {
    pub fn new(queues: &Arc<Queues>) -> Job {
        Job {
            queues: Arc::clone(queues),
            queued: watch::Sender::new(0),
            cancelled: watch::Sender::new(false),
            dependencies: watch::Sender::default(),
            user: Arc::default(),
            timeline: Timeline::begin(),
        }
    }

    /// The caller's job. Outside of a launch, one with queues of its own.
    pub fn current() -> Job {
        JOB.try_with(Job::clone)
            .unwrap_or_else(|_| Job::new(&Queues::new(Limits::default())))
    }

    /// A job for work that other launches may [`Job::join`].
    pub fn shared() -> Job {
        Job::new(&Job::current().queues)
    }

    /// Asks the job to stop. It starts no further blocking call; one that is running continues.
    pub fn cancel(&self) {
        self.cancelled.send_replace(true);
    }

    /// What the job is blocked in or queued for.
    pub fn waiting_for(&self) -> Option<Dependency> {
        self.dependencies.borrow().last().cloned()
    }

    pub(crate) fn wait_for(&self, dependency: Dependency) -> Waiting {
        self.dependencies
            .send_modify(|all| all.push(dependency.clone()));
        Waiting(self.dependencies.clone(), dependency)
    }

    /// Those of the whole agent.
    pub(crate) fn unfinished(&self) -> &Unfinished {
        &self.queues.unfinished
    }

    pub(crate) fn calls(&self) -> &Lanes {
        &self.queues.calls
    }

    pub(crate) fn lookups(&self) -> &Lookups {
        &self.queues.lookups
    }

    /// Makes [`known_user`] return this user for the rest of the job.
    pub(crate) fn set_user(&self, user: User) {
        self.user.get_or_init(|| user);
    }

    /// Runs `work` as a part of this job.
    pub fn run<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        JOB.scope(self, work)
    }

    /// The same on a blocking thread.
    pub fn run_blocking<T>(self, work: impl FnOnce() -> T) -> T {
        JOB.sync_scope(self, work)
    }

    /// Awaits `work`, and reports each time that this job becomes queued or ceases to be. The last report is `false`.
    pub async fn observe<T>(
        &self,
        work: impl Future<Output = T>,
        mut report: impl FnMut(bool),
    ) -> T {
        let (mut parts, mut work, mut queued) = (self.queued.subscribe(), pin!(work), false);
        loop {
            let done = tokio::select! {
                done = &mut work => Some(done),
                _ = parts.wait_for(|parts| (*parts > 0) != queued) => None,
            };
            if queued || done.is_none() {
                queued = !queued;
                report(queued);
            }
            if let Some(done) = done {
                return done;
            }
        }
    }

    /// Awaits a `result` of this job. The caller's job is queued whenever this one is.
    pub async fn join<T>(&self, result: impl Future<Output = T>) -> T {
        let (mut held, result) = (None, self.timeline.follow(result));
        self.observe(result, |queued| held = queued.then(Queued::begin))
            .await
    }
}

/// Completes when the caller's job is cancelled.
pub async fn cancelled() {
    let cancelled = Job::current().cancelled;
    if !*cancelled.borrow() {
        let _ = cancelled.subscribe().wait_for(|cancelled| *cancelled).await;
    }
}

/// Whether the caller's job is cancelled.
pub fn is_cancelled() -> bool {
    JOB.try_with(|job| *job.cancelled.borrow()).unwrap_or(false)
}

/// The user of the caller's launch, if it has this name. A step that looked the user up again could
/// hang on a thread that all containers need.
pub(crate) fn known_user(name: &str) -> Option<User> {
    let user = JOB.try_with(|job| job.user.get().cloned()).ok()?;
    user.filter(|user| user.name == name)
}

/// A key for a queue that is equal for paths on the same file systems.
pub async fn file_systems(paths: &BTreeSet<PathBuf>) -> String {
    Job::current().queues.mount_points.key(paths).await
}

/// Awaits a free slot. The caller's job is queued unless there is one at once.
pub async fn wait<T>(slot: impl Future<Output = T>) -> T {
    let queued = async {
        let _queued = Queued::begin();
        std::future::pending().await
    };
    tokio::select! {
        biased;
        // A task that merely yields to others is not queued.
        slot = tokio::task::unconstrained(slot) => slot,
        never = queued => never,
    }
}

/// Waits for a slot in `queue`, which is held until the result is dropped.
pub async fn enter(queue: Queue<'_>) -> Option<OwnedSemaphorePermit> {
    let queues = Job::current().queues;
    let slot = match queue {
        Queue::Fetch(servers) => queues.fetches.turn(servers),
        Queue::Pull(source) => queues.pulls.turn(source),
        Queue::Unpack => queues.unpacks.turn("unpack"),
        Queue::Copy => queues.unpacks.turn("copy"),
    };
    let _span = timeline::during(Phase::Queue);
    wait(slot).await
}

/// How many layers one pull downloads at a time.
pub fn layer_downloads() -> usize {
    Job::current().queues.layer_downloads
}
