//! What a daemon tells masters about its machine, for `mesos doctor`.
//!
//! These are libprocess messages, so no operator's password travels to other machines. A reply goes only to the advertised address of
//! a known master, and there to a process with a random name. Apache Mesos has no such process and drops the request.

mod disks;
mod faults;
mod outages;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use libprocess::{Address, Event, Node, SpawnError, Upid};
use serde::{Deserialize, Serialize};

pub use disks::{Directory, OtherDisk, TIMEOUT};
pub use faults::{DockerOutage, Fault, Faults, FormerId};
pub use outages::Outages;

pub const PROCESS: &str = "vitals";
/// Its body is the name of the process that awaits the reply.
pub const REQUEST: &str = "mesos.doctor.VitalsRequest";
const REPLY: &str = "mesos.doctor.Vitals";
/// Prefix of the processes that await replies.
pub const ASKER: &str = "doctor-";

/// The reply, as JSON.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Vitals {
    /// The Git revision.
    pub build: Option<String>,
    /// Such as `0.10.0`.
    pub release: Option<String>,
    /// In seconds since 1970.
    pub certificate_expiry: Option<i64>,
    /// The file system of the work directory.
    pub disk: Option<Disk>,
    /// The ID whose checkpoints an agent's work directory has, if that is not the agent's own.
    pub other_agent_id: Option<String>,
    /// Whether those two are absent because the file system did not respond.
    pub work_dir_timed_out: bool,
    /// What the daemon wants measured for `other_disks`.
    #[serde(skip)]
    pub directories: Vec<Directory>,
    pub other_disks: Vec<OtherDisk>,
    /// Whether `other_disks` is empty because a file system did not respond.
    pub disks_timed_out: bool,
    /// The principals that the daemon accepts with the empty password.
    pub principals_without_secret: Vec<String>,
    /// A master's `--quorum`.
    pub quorum: Option<usize>,
    /// A master's `--agent_proxy`.
    pub agent_proxy: Option<bool>,
    /// The host names of removed agents that a master knows, by agent ID.
    pub hostnames: BTreeMap<String, String>,
    /// The address of each unreachable agent that a master knows, and whether it was idle.
    pub last_contacts: BTreeMap<String, (std::net::SocketAddr, bool)>,
    /// The daemon's clock when it replied.
    pub time: Option<f64>,
    /// The least number of seconds by which that clock is ahead of the receiver's; negative if it is behind.
    #[serde(skip)]
    pub clock_offset: f64,
    /// What is wrong with plug-ins, by module.
    pub plugins: BTreeMap<String, String>,
    /// An agent's, such as RECOVERING.
    pub state: Option<String>,
    /// The longest time, in seconds, that an agent's built-in executors give a task without a kill policy.
    pub grace_period: Option<f64>,
    /// All launches in progress on an agent. Absent if they are too many.
    pub launches: Option<Vec<Launch>>,
    /// An agent's stuck containers, grouped by what they wait for.
    pub stuck: Vec<StuckContainers>,
    /// The lasting volumes that an agent's containers run without.
    pub unmounted_volumes: Option<Vec<UnmountedVolume>>,
    /// The volumes that a group's task has in mode RW, but may not write to.
    pub unwritable_volumes: Vec<UnmountedVolume>,
    /// How many sandboxes an agent keeps for lack of `--gc_untracked_sandboxes`.
    pub untracked_sandboxes: usize,
    pub storage: Storage,
    pub faults: Faults,
    /// Why the daemon cannot accept connections.
    pub accepts: Option<Fault>,
}

/// What an agent finds when it looks at its disks and volumes. Lacks what took too long.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Storage {
    /// The roots of the MOUNT disks that are no longer mounted.
    pub unmounted_disks: Vec<String>,
    /// One warning for each link to a volume that a task has replaced. It names the task's sandbox.
    pub cut_off_volumes: Vec<String>,
    /// The empty volumes of Docker tasks that write to an anonymous one.
    pub unused_volumes: Vec<UnmountedVolume>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct StuckContainers {
    /// For operators, such as `cleaning up`.
    pub activity: String,
    /// Completes "waiting for".
    pub dependency: Option<String>,
    pub count: usize,
    /// The ID of the one that has waited longest.
    pub oldest: String,
    /// How long that one has waited.
    pub seconds: f64,
}

/// A lasting volume that a container runs without, or cannot write to.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct UnmountedVolume {
    pub framework_id: String,
    /// The tasks that asked for it.
    #[serde(default)]
    pub task_ids: Vec<String>,
    /// The persistence ID. Empty for a volume of a `ContainerInfo`.
    pub id: String,
    /// For operators.
    pub warning: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Launch {
    pub framework_id: String,
    pub task_id: String,
    /// For operators.
    pub phase: String,
    /// For how long the launch has made no progress. Zero in a phase that may take long, such as a download.
    pub idle_seconds: f64,
}

/// This machine's clock, in seconds since 1970.
pub fn time() -> f64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Disk {
    pub used_percent: f64,
    pub inodes_percent: f64,
    pub free_bytes: f64,
    #[serde(default)]
    pub read_only: bool,
}

impl Disk {
    /// Percentages are those of `df`.
    fn of(path: &Path) -> Option<Self> {
        let found = nix::sys::statvfs::statvfs(path).ok()?;
        let percent = |used: f64, free: f64| 100.0 * used / (used + free).max(1.0);
        let free = found.blocks_available() as f64;
        Some(Self {
            used_percent: percent(
                found.blocks().saturating_sub(found.blocks_free()) as f64,
                free,
            ),
            inodes_percent: percent(
                found.files().saturating_sub(found.files_free()) as f64,
                found.files_available() as f64,
            ),
            free_bytes: free * found.fragment_size() as f64,
            read_only: found
                .flags()
                .contains(nix::sys::statvfs::FsFlags::ST_RDONLY),
        })
    }
}

/// Answers requests. `for_master` returns the daemon's own part of the reply, or `None` if the address is not a master's.
/// `other_agent_id` reads that field from the work directory, and may block. `storage` must return within [`TIMEOUT`].
pub fn serve<F: Future<Output = Storage> + Send + 'static>(
    node: &Node,
    work_dir: Option<PathBuf>,
    for_master: impl Fn(Address) -> Option<Vitals> + Send + 'static,
    other_agent_id: impl Fn() -> Option<String> + Clone + Send + 'static,
    storage: impl Fn() -> F + Send + 'static,
) -> Result<(), SpawnError> {
    let (mut mailbox, node) = (node.spawn_process(PROCESS)?, node.clone());
    tokio::spawn(async move {
        // A hung disk must not let requests pile up.
        let slots = std::sync::Arc::new(tokio::sync::Semaphore::new(8));
        let meters = disks::Meters::default();
        while let Some(event) = mailbox.recv().await {
            let Event::Message(message) = event else {
                continue;
            };
            let to = Upid {
                id: String::from_utf8_lossy(&message.body).into_owned(),
                address: message.from.address,
            };
            if &*message.name != REQUEST
                || to
                    .id
                    .strip_prefix(ASKER)
                    .is_none_or(|number| number.parse::<u128>().is_err())
            {
                continue;
            }
            let (Some(mut vitals), Ok(slot)) =
                (for_master(to.address), slots.clone().try_acquire_owned())
            else {
                continue;
            };
            let (node, work_dir) = (node.clone(), work_dir.clone());
            let (meters, other_agent_id) = (meters.clone(), other_agent_id.clone());
            let storage = storage();
            tokio::spawn(async move {
                let measure = meters.measure(&mut vitals, work_dir, other_agent_id);
                let ((), storage) = tokio::join!(measure, storage);
                vitals.storage = storage;
                vitals.release = Some(logging::version::RELEASE.to_owned());
                vitals.build = crate::build_version().git_sha;
                vitals.certificate_expiry = node.certificate_expiry();
                vitals.accepts = node.failed_accepts().map(|series| Fault {
                    seconds: (series.last - series.first).as_secs_f64(),
                    is_hang: false,
                    detail: series.error,
                });
                vitals.time = Some(time());
                node.send(
                    PROCESS,
                    &to,
                    REPLY,
                    serde_json::to_vec(&vitals).unwrap_or_default(),
                );
                drop(slot);
            });
        }
    });
    Ok(())
}
