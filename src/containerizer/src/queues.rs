//! The queues that limit downloads and disk work during launches.
//!
//! The agent pauses an executor's registration timeout while its launch is queued, or waits for shared work that is. A launch
//! runs within its [`Job`], which is task-local, so that code at any depth can call [`enter`]. Spawned tasks need [`Job::run`].

use std::pin::pin;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, watch};

use crate::lanes::Lanes;
use crate::timeline::{self, Phase, Timeline};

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
            layer_downloads: limits.layer_downloads,
        })
    }
}

/// A launch, or a pull that several launches share.
#[derive(Debug, Clone)]
pub struct Job {
    queues: Arc<Queues>,
    /// How many of its parts are queued.
    queued: watch::Sender<usize>,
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

impl Job {
    pub fn new(queues: &Arc<Queues>) -> Job {
        Job {
            queues: Arc::clone(queues),
            queued: watch::Sender::new(0),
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

/// Awaits a free slot. The caller's job is queued unless there is one at once.
pub async fn wait<T>(slot: impl Future<Output = T>) -> T {
    let queued = async {
        let _queued = Queued::begin();
        std::future::pending().await
    };
    tokio::select! {
        biased;
        slot = slot => slot,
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
