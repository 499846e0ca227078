//! The agent's part of its reply to the leader's survey, for `mesos doctor`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use agent_core::ids::TaskId;
use agent_core::state::{Executor, Framework};
use agent_core::{Snapshot, Time};
use containerizer::{Containerizer, Stage};
use daemon::vitals::{
    Directory, Launch, Outages, Storage, StuckContainers, TIMEOUT, UnmountedVolume, Vitals,
};
use libprocess::Address;
use libprocess::http::passwords::Passwords;
use proto::mesos::Task;
use tokio::time::timeout;

use crate::flags::AgentFlags;
use crate::launch_phase::{LaunchPhase, phases};
use crate::recovery::to_time;
use crate::shell::Handle;
use crate::strays::Strays;

const MOST_LAUNCHES: usize = 200;
const MOST_STUCK_GROUPS: usize = 20;
const MOST_UNMOUNTED_VOLUMES: usize = 100;

pub struct Reporter {
    handle: Handle,
    containerizer: Containerizer,
    outages: Outages,
    strays: Arc<Strays>,
    grace_period: f64,
    directories: Vec<Directory>,
    http_credentials: Passwords,
}

impl Reporter {
    pub fn new(
        flags: &AgentFlags,
        handle: &Handle,
        containerizer: &Containerizer,
        outages: Outages,
        strays: Arc<Strays>,
        http_credentials: Passwords,
    ) -> Self {
        let grace_period = flags
            .executors
            .executor_shutdown_grace_period
            .max(flags.docker.docker_stop_timeout);
        Self {
            handle: handle.clone(),
            containerizer: containerizer.clone(),
            outages,
            strays,
            grace_period: grace_period.to_std().as_secs_f64(),
            directories: directories_of_flags(flags),
            http_credentials,
        }
    }

    /// `None` unless the leader asks.
    pub fn reply_to(&self, asker: Address) -> Option<Vitals> {
        let snapshot = self.handle.state();
        let leader = snapshot.master.as_ref()?.pid.to_string();
        leader.ends_with(&format!("@{asker}")).then(|| Vitals {
            state: Some(snapshot.state.as_str().to_owned()),
            grace_period: Some(self.grace_period),
            plugins: self.outages.current(),
            launches: self.launches(&snapshot),
            stuck: blocking_writers(&snapshot).chain(self.stuck()).collect(),
            unmounted_volumes: Some(Self::volumes(
                &snapshot,
                self.containerizer.unmounted_volumes(),
            )),
            unwritable_volumes: Self::volumes(&snapshot, self.containerizer.unwritable_volumes()),
            untracked_sandboxes: self.strays.kept(),
            directories: disk_roots(&snapshot)
                .chain(self.directories.clone())
                .collect(),
            principals_without_secret: security::principals_without_secret(
                &self.http_credentials.current(),
            ),
            ..Vitals::default()
        })
    }

    /// The part of the reply that needs a look at files.
    pub async fn storage(self: Arc<Self>, work_dir: PathBuf) -> Storage {
        let snapshot = self.handle.state();
        let (disks, cut_off, unused) = tokio::join!(
            timeout(
                TIMEOUT,
                self.containerizer.unmounted_disks(mount_disks(&snapshot))
            ),
            timeout(TIMEOUT, self.containerizer.cut_off_volumes()),
            timeout(TIMEOUT, self.containerizer.unused_volumes())
        );

        let cut_off = cut_off.iter().flatten().take(MOST_UNMOUNTED_VOLUMES);
        let describe = |path: &PathBuf| containerizer::describe_cut_off(&work_dir, path);
        Storage {
            unmounted_disks: disks.into_iter().flatten().collect(),
            cut_off_volumes: cut_off.map(describe).collect(),
            unused_volumes: Self::volumes(&snapshot, unused.unwrap_or_default()),
        }
    }

    fn volumes(
        snapshot: &Snapshot,
        volumes: impl IntoIterator<Item = containerizer::UnmountedVolume>,
    ) -> Vec<UnmountedVolume> {
        let volumes = volumes.into_iter();
        let volumes = volumes.take(MOST_UNMOUNTED_VOLUMES).filter_map(|volume| {
            let frameworks = snapshot.frameworks.values();
            let mut executors = frameworks.flat_map(|framework| framework.executors.values());
            let executor = executors.find(|one| one.container.as_str() == volume.container)?;
            Some(UnmountedVolume {
                framework_id: executor.framework.to_string(),
                task_ids: tasks_with(executor, &volume),
                id: volume.id,
                warning: volume.warning,
            })
        });
        volumes.collect()
    }

    fn stuck(&self) -> Vec<StuckContainers> {
        let mut groups: Vec<StuckContainers> = Vec::new();
        for one in self.containerizer.stuck() {
            let is_same = |group: &&mut StuckContainers| {
                group.activity == one.activity && group.dependency == one.dependency
            };
            if let Some(group) = groups.iter_mut().find(is_same) {
                group.count += 1;
            } else if groups.len() < MOST_STUCK_GROUPS {
                groups.push(StuckContainers {
                    activity: one.activity.to_owned(),
                    dependency: one.dependency,
                    count: 1,
                    oldest: one.container,
                    seconds: one.duration.as_secs_f64(),
                });
            }
        }
        groups
    }

    fn launches(&self, snapshot: &Snapshot) -> Option<Vec<Launch>> {
        let mut launches = Vec::new();
        for framework in snapshot.frameworks.values() {
            let phases = phases(&self.containerizer, framework).into_iter();
            for (task, phase) in phases.filter(|(_, phase)| *phase != LaunchPhase::Launched) {
                if launches.len() == MOST_LAUNCHES {
                    return None;
                }
                let progress = self
                    .last_progress(snapshot, framework, &task)
                    .filter(|_| is_quick(phase));
                launches.push(Launch {
                    framework_id: framework.id.to_string(),
                    task_id: task.to_string(),
                    phase: phase.describe().1.to_owned(),
                    idle_seconds: progress
                        .map_or(0.0, |time| daemon::vitals::time() - time.as_secs_f64()),
                });
            }
        }
        Some(launches)
    }

    /// When the task arrived, or its executor's container last went from one phase to the next.
    fn last_progress(
        &self,
        snapshot: &Snapshot,
        framework: &Framework,
        task: &TaskId,
    ) -> Option<Time> {
        let arrived = snapshot.launches.get(&framework.id, task)?.began;
        let executor = framework
            .executors
            .values()
            .find(|executor| executor.has_task(task));
        let change = executor.and_then(|executor| {
            self.containerizer
                .launch_phases(executor.container.as_str())
                .pop()
        });
        Some(change.map_or(arrived, |(time, _)| arrived.max(to_time(time))))
    }
}

fn blocking_writers(snapshot: &Snapshot) -> impl Iterator<Item = StuckContainers> {
    let writers = snapshot.blocking_writers.iter().take(MOST_STUCK_GROUPS);
    writers.map(|writer| StuckContainers {
        activity: "holding an ended task's volume".to_owned(),
        dependency: Some(format!(
            "process {pid}. Once that has saved its data, end it with 'kill {pid}' on this machine",
            pid = writer.pid
        )),
        count: 1,
        oldest: writer.container.to_string(),
        seconds: daemon::vitals::time() - writer.since.as_secs_f64(),
    })
}

/// Where launches write, besides the work directory.
fn directories_of_flags(flags: &AgentFlags) -> Vec<Directory> {
    let mut paths = Vec::new();
    if flags.images.docker() {
        paths.push(("--docker_store_dir", &flags.images.docker_store_dir));
    }
    paths.push(("--runtime_dir", &flags.directories.runtime_dir));
    paths.push(("--fetcher_cache_dir", &flags.directories.fetcher_cache_dir));
    let directories = paths.into_iter().map(|(flag, path)| Directory {
        purpose: flag.to_owned(),
        path: path.clone(),
    });
    directories.collect()
}

/// The roots of PATH and MOUNT disks. A relative one is under the work directory.
fn disk_roots(snapshot: &Snapshot) -> impl Iterator<Item = Directory> {
    snapshot.total_resources.iter().filter_map(|resource| {
        let source = resource.disk.as_ref()?.source.as_ref()?;
        let of_path = source.path.as_ref().map(|path| path.root());
        let root = of_path.or(source.mount.as_ref().map(|mount| mount.root()))?;
        root.starts_with('/').then(|| Directory {
            purpose: "a disk for volumes".to_owned(),
            path: root.to_owned(),
        })
    })
}

/// The roots of the MOUNT disks of `--resources`, which were mounted when the agent started.
fn mount_disks(snapshot: &Snapshot) -> BTreeSet<String> {
    let own = snapshot.total_resources.iter();
    let roots = own
        .filter(|one| one.provider_id.is_none())
        .filter_map(|one| {
            let source = one.disk.as_ref()?.source.as_ref()?;
            source.mount.as_ref()?.root.clone()
        });
    roots.filter(|root| root.starts_with('/')).collect()
}

/// Whether the phase neither waits in a queue, nor transfers data, nor depends on what the task does.
fn is_quick(phase: LaunchPhase) -> bool {
    use LaunchPhase::{
        Authorizing, Container, Delivering, Hooks, Registering, Sent, StoringResources,
    };
    matches!(
        phase,
        Authorizing
            | Hooks
            | StoringResources
            | Registering
            | Delivering
            | Sent
            | Container(Stage::UserLookup | Stage::Preparing | Stage::Hooks)
    )
}

/// All tasks of the executor, unless the volume is that of only some.
fn tasks_with(executor: &Executor, volume: &containerizer::UnmountedVolume) -> Vec<String> {
    let has_volume = |task: &Task| match &volume.nested {
        Some(nested) => task.statuses.iter().any(|status| {
            let container = status.container_status.as_ref();
            let id = container.and_then(|container| container.container_id.as_ref());
            id.is_some_and(|id| id.value == *nested)
        }),
        None => task.resources.iter().any(|resource| {
            let disk = resource.disk.as_ref();
            let persistence = disk.and_then(|disk| disk.persistence.as_ref());
            persistence.is_some_and(|persistence| persistence.id == volume.id)
        }),
    };

    let tasks = &executor.launched_tasks;
    let is_common = !tasks.values().any(|task| has_volume(task));
    let own = tasks
        .iter()
        .filter(|(_, task)| is_common || has_volume(task));
    own.map(|(id, _)| id.to_string()).collect()
}
