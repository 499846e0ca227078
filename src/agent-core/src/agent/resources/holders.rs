//! The containers that still hold volumes, GPUs or mapped ports of tasks that the master takes for ended.
//!
//! [`crate::agent::launches::held_launches`] and [`super::held_resources`] wait for them. Nothing of this is checkpointed: after a restart the
//! containerizer reports the unfinished cleanups again, and every executor's container gets a new update.
//!
//! A DESTROY of a resource provider's held volume is dropped at once. A deletion through
//! `CheckpointResourcesMessage` waits without a limit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use proto::mesos::Resource;
use resources::Resources;
use stout::Duration;

use crate::agent::Agent;
use crate::agent::executors::force::is_built_in;
use crate::event::Remains;
use crate::holdings::{self, Holdings, Needs, Volume};
use crate::ids::{ContainerId, Ticket};
use crate::snapshot::BlockingWriter;
use crate::state::{Download, Executor, ExecutorState};
use crate::time::Time;

/// How long a launch or a DESTROY waits for a holder.
pub(in crate::agent) const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// What releases a container's holdings.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Release {
    /// The update with this ticket, or else the next one.
    Update(Option<Ticket>),
    /// The end of the launch's download, which may have opened a file before the update.
    Download,
    /// See [`super::busy_volumes`].
    Unused(Writer),
    Exit,
    /// With the isolator that it waits for.
    Cleanup(Option<String>),
    /// Docker's confirmation that the container has ended.
    Docker,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Writer {
    pid: i32,
    since: Time,
    /// A request has waited for it in vain. Until then, it may be an executor that only keeps a
    /// file open between its tasks.
    has_blocked: bool,
}

#[derive(Debug, Clone)]
struct Holder {
    container: ContainerId,
    holdings: Holdings,
    /// The exclusive volumes among them, if they are an ended task's.
    ended_volumes: Resources,
    release: Release,
}

impl Holder {
    fn of_task(container: &ContainerId, resources: &Resources, release: Release) -> Self {
        Self {
            container: container.clone(),
            holdings: Holdings::new(resources, None),
            ended_volumes: holdings::exclusive_volumes(resources),
            release,
        }
    }

    fn awaits(&self, container: &ContainerId, release: &Release) -> bool {
        self.container == *container && self.release == *release
    }

    fn is_busy(&self) -> bool {
        matches!(self.release, Release::Unused(_))
    }

    /// Whether a launch on the holder's own executor has no reason to wait for it.
    fn admits_own(&self, needs: &Needs) -> bool {
        match self.release {
            // An executor gets its tasks only after its download.
            Release::Exit | Release::Download => true,
            // The executor gets the volume back, and decides which of its processes may write.
            Release::Unused(_) => self.holdings.volumes.is_subset(&needs.exclusive.volumes),
            Release::Update(_) | Release::Cleanup(_) | Release::Docker => false,
        }
    }

    /// A volume that is still mounted would hide another volume with the same path.
    fn occupied_path(&self, needs: &Needs) -> Option<String> {
        let mounted = holdings::mount_points(&self.ended_volumes);
        let path = mounted.iter().find(|path| needs.overlaps(path))?;
        Some(format!("The volume path '{}'", path.display()))
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "container {}, whose ", self.container)?;
        match &self.release {
            Release::Update(_) => f.write_str("resource update has not finished"),
            Release::Download => f.write_str("download has not finished"),
            Release::Unused(Writer { pid, .. }) => write!(
                f,
                "process {pid} still uses it (once it has saved its data, end it with \
                 'kill {pid}' on the agent's machine)"
            ),
            Release::Exit => f.write_str("shutdown has not finished"),
            Release::Docker => f.write_str("end the Docker daemon has not confirmed"),
            Release::Cleanup(None) => f.write_str("cleanup has not finished"),
            Release::Cleanup(Some(isolator)) => {
                write!(f, "cleanup is waiting for the isolator '{isolator}'")
            }
        }
    }
}

/// Why a launch cannot start.
pub(in crate::agent) struct Obstacle {
    pub message: String,
    /// `None` if any container's GPU would do.
    pub holder: Option<ContainerId>,
    /// Those of the holder.
    pub volumes: BTreeSet<Volume>,
}

#[derive(Debug, Default)]
pub(in crate::agent) struct Holders {
    /// Containers of executors that have not exited, once for each ended task.
    shrinking: Vec<Holder>,
    lingering: BTreeMap<ContainerId, Holder>,
}

impl Holders {
    fn iter(&self) -> impl Iterator<Item = &Holder> {
        self.shrinking.iter().chain(self.lingering.values())
    }

    /// The container holds these resources until its next update succeeds.
    pub fn hold_until_update(&mut self, container: &ContainerId, resources: &Resources) {
        let holder = Holder::of_task(container, resources, Release::Update(None));
        if !holder.holdings.is_empty() {
            self.shrinking.push(holder);
        }
    }

    fn of(&self, container: &ContainerId) -> impl Iterator<Item = &Holder> {
        let all = self.shrinking.iter();
        all.filter(move |holder| holder.container == *container)
    }

    /// The exclusive volumes of ended tasks that the container still holds.
    pub fn ended_volumes(&self, container: &ContainerId) -> Resources {
        let holders = self.of(container);
        holders.map(|holder| holder.ended_volumes.clone()).sum()
    }

    /// Those that the next update takes. After a restart, a live task may have one of them again.
    pub fn volumes_to_take(&self, container: &ContainerId, allocated: &Resources) -> Vec<Resource> {
        let mut seen = holdings::volumes(allocated);
        let mut taken = Vec::new();

        let holders = self.of(container);
        for holder in holders.filter(|holder| matches!(holder.release, Release::Update(_))) {
            for volume in holder.ended_volumes.to_proto() {
                let mut ids =
                    holdings::volumes(&Resources::from_proto(std::slice::from_ref(&volume)));
                if ids.pop_first().is_some_and(|id| seen.insert(id)) {
                    taken.push(volume);
                }
            }
        }
        taken
    }

    /// Without a `pid`, the volume is no longer busy.
    pub fn set_writer(
        &mut self,
        container: &ContainerId,
        volume: &Resources,
        pid: Option<i32>,
        now: Time,
    ) {
        let volumes = holdings::volumes(volume);
        let earlier = self.shrinking.extract_if(.., |holder| {
            holder.container == *container && holder.is_busy() && holder.holdings.volumes == volumes
        });
        let (since, has_blocked) = match earlier.last().map(|holder| holder.release) {
            Some(Release::Unused(writer)) => (writer.since, writer.has_blocked),
            _ => (now, false),
        };

        if let Some(pid) = pid {
            let release = Release::Unused(Writer {
                pid,
                since,
                has_blocked,
            });
            self.shrinking
                .push(Holder::of_task(container, volume, release));
        }
    }

    /// A request has waited in vain for these volumes, so operators should hear of their writers.
    pub fn mark_blocking(&mut self, volumes: &BTreeSet<Volume>) {
        for holder in &mut self.shrinking {
            if let Release::Unused(writer) = &mut holder.release {
                writer.has_blocked |= !holder.holdings.volumes.is_disjoint(volumes);
            }
        }
    }

    pub fn blocking_writers(&self) -> Vec<BlockingWriter> {
        let holders = self.shrinking.iter();
        let writers = holders.filter_map(|holder| match &holder.release {
            Release::Unused(writer) if writer.has_blocked => Some(BlockingWriter {
                container: holder.container.clone(),
                pid: writer.pid,
                since: writer.since,
            }),
            _ => None,
        });
        writers.collect()
    }

    fn has_busy_volume(&self, container: &ContainerId) -> bool {
        self.of(container).any(Holder::is_busy)
    }

    pub fn download_ended(&mut self, container: &ContainerId) {
        self.shrinking
            .retain(|holder| !holder.awaits(container, &Release::Download));
    }

    /// The earlier agent may have reported tasks as ended without having updated the container.
    pub fn executor_recovered(&mut self, executor: &Executor, checkpointed: &Resources) {
        let ended = executor
            .terminated_tasks
            .values()
            .chain(&executor.completed_tasks);
        let resources: Resources = ended
            .map(|task| Resources::from_proto(&task.resources))
            .sum();

        // A destroyed volume would be mistaken for its successor on the same MOUNT disk.
        let own = resources.filter(|one| one.is_persistent_volume() && one.provider_id().is_none());
        let destroyed = &own - &own.volumes_with_ids_of(checkpointed);
        self.hold_until_update(&executor.container, &(&resources - &destroyed));
    }

    pub fn update_started(&mut self, container: &ContainerId, ticket: Ticket) {
        for holder in &mut self.shrinking {
            if holder.container == *container && holder.release == Release::Update(None) {
                holder.release = Release::Update(Some(ticket));
            }
        }
    }

    /// Says who holds one of these volumes.
    pub fn volume_obstacle(&self, volumes: &BTreeSet<Volume>) -> Option<String> {
        self.iter().find_map(|holder| {
            let volume = holder.holdings.volumes.intersection(volumes).next()?;
            Some(format!(
                "Persistent volume '{}' is still held by {holder}",
                volume.id
            ))
        })
    }

    /// The GPUs of a nested container are among those of its parent.
    fn has_lingering_parent(&self, container: &ContainerId) -> bool {
        let parent = container.as_str().rsplit_once('.');
        parent.is_some_and(|(parent, _)| self.lingering.contains_key(&ContainerId::new(parent)))
    }
}

/// Whether the master may have freed the resources of an executor that has not exited.
fn is_exiting(executor: &Executor) -> bool {
    match executor.state {
        ExecutorState::Terminating => true,
        ExecutorState::Terminated => false,
        ExecutorState::Registering | ExecutorState::Running => {
            // These exit after their last task.
            is_built_in(executor) && !executor.has_live_tasks()
        }
    }
}

/// A cheap test, because a teardown can leave thousands of exiting executors for each launch to examine.
fn may_hold(executor: &Executor) -> bool {
    let queued = executor
        .queued_tasks
        .iter()
        .map(|task| (&task.resources, None));
    let launched = executor
        .launched_tasks
        .values()
        .map(|task| (&task.resources, task.container.as_deref()));
    let own = (&executor.info.resources, executor.info.container.as_ref());
    queued
        .chain(launched)
        .chain([own])
        .any(|(resources, container)| {
            resources
                .iter()
                .any(|resource| resource.disk.is_some() || resource.name == "gpus")
                || !holdings::mapped_ports(container).is_empty()
        })
}

fn holdings_of(executor: &Executor) -> Holdings {
    let mut holdings = Holdings::new(
        &executor.allocated_resources(),
        executor.info.container.as_ref(),
    );
    for task in executor.launched_tasks.values() {
        holdings
            .ports
            .extend(holdings::mapped_ports(task.container.as_deref()));
    }
    holdings
}

impl Agent {
    fn downloads_files(&self, container: &ContainerId) -> bool {
        let executor = self.executor_of_container(container);
        executor.is_some_and(|executor| executor.launch.download() == Some(Download::Files))
    }

    pub(in crate::agent) fn container_lingers(&mut self, container: ContainerId, remains: Remains) {
        let mut holdings = Holdings {
            volumes: holdings::volumes(&Resources::from_proto(&remains.resources)),
            gpus: remains.gpus,
            ports: remains.ports.into_iter().collect(),
        };

        // A download or a process can use a volume that an update has taken away.
        if self.downloads_files(&container) || self.holders.has_busy_volume(&container) {
            let ended = self.holders.ended_volumes(&container);
            holdings.volumes.extend(holdings::volumes(&ended));
        }

        // Of a recovered container, the containerizer knows at most what it was launched with.
        if let Some(executor) = self
            .executor_of_container(&container)
            .filter(|executor| executor.recovered)
        {
            holdings
                .volumes
                .extend(holdings::volumes(&executor.allocated_resources()));
            holdings
                .ports
                .extend(holdings::mapped_ports(executor.info.container.as_ref()));
            // No mapping survives a reboot.
            if self.rebooted {
                holdings.ports.clear();
            }
        }
        if !holdings.is_empty() {
            let holder = Holder {
                container: container.clone(),
                holdings,
                ended_volumes: Resources::new(),
                release: if remains.awaits_docker {
                    Release::Docker
                } else {
                    Release::Cleanup(remains.isolator)
                },
            };
            self.holders.lingering.insert(container, holder);
        }
    }

    pub(in crate::agent) fn container_cleaned_up(
        &mut self,
        container: &ContainerId,
        keeps_ports: bool,
    ) {
        let Some(mut holder) = self.holders.lingering.remove(container) else {
            return;
        };
        if keeps_ports {
            holder.holdings.volumes.clear();
            holder.holdings.gpus = 0;
            holder.release = Release::Cleanup(Some("network/cni".to_owned()));
            self.holders.lingering.insert(container.clone(), holder);
        }
        self.holdings_changed(container);
    }

    /// After a failed update, the container holds everything until it exits.
    pub(in crate::agent) fn update_succeeded(&mut self, ticket: Ticket) {
        let shrinking = &mut self.holders.shrinking;
        let released =
            shrinking.extract_if(.., |holder| holder.release == Release::Update(Some(ticket)));
        let released: Vec<Holder> = released.collect();
        let Some(Holder { container, .. }) = released.first() else {
            return;
        };

        if self.downloads_files(container) {
            let volumes = released.iter().map(|one| one.ended_volumes.clone()).sum();
            let holder = Holder::of_task(container, &volumes, Release::Download);
            self.holders.shrinking.push(holder);
        }

        self.holdings_changed(container);
    }

    /// From now on an executor's container holds something only if it lingers.
    pub(in crate::agent) fn holder_exited(&mut self, container: &ContainerId) {
        self.holders
            .shrinking
            .retain(|holder| holder.container != *container);
        self.holdings_changed(container);
    }

    pub(in crate::agent) fn holdings_changed(&mut self, container: &ContainerId) {
        self.release_deletions();
        self.changed_containers.insert(container.clone());
    }

    /// Says who holds something that a launch needs. It does not wait for the exit of its `own` executor's container.
    pub(in crate::agent) fn launch_obstacle(
        &self,
        needs: &Needs,
        own: Option<&ContainerId>,
    ) -> Option<Obstacle> {
        if needs.is_empty() {
            return None;
        }
        let exiting = self
            .executors()
            .filter(|executor| is_exiting(executor) && may_hold(executor));
        let exiting: Vec<Holder> = exiting
            .map(|executor| Holder {
                container: executor.container.clone(),
                holdings: holdings_of(executor),
                ended_volumes: Resources::new(),
                release: Release::Exit,
            })
            .collect();
        let holders: Vec<&Holder> = self.holders.iter().chain(&exiting).collect();
        for holder in &holders {
            let is_own = Some(&holder.container) == own;
            if is_own && holder.admits_own(needs) {
                continue;
            }

            let path = is_own.then(|| holder.occupied_path(needs)).flatten();
            if let Some(held) = needs.conflict(&holder.holdings).or(path) {
                return Some(Obstacle {
                    message: format!("{held} is still held by {holder}"),
                    holder: Some(holder.container.clone()),
                    volumes: holder.holdings.volumes.clone(),
                });
            }
        }
        let message = self.gpu_obstacle(needs.exclusive.gpus, holders)?;
        Some(Obstacle {
            message,
            holder: None,
            volumes: BTreeSet::new(),
        })
    }

    fn gpu_obstacle(&self, needed: usize, mut holders: Vec<&Holder>) -> Option<String> {
        holders.retain(|holder| {
            holder.holdings.gpus > 0 && !self.holders.has_lingering_parent(&holder.container)
        });
        let first = holders.first().filter(|_| needed > 0)?;
        let held: usize = holders.iter().map(|holder| holder.holdings.gpus).sum();
        let live = self.executors().filter(|executor| {
            executor.state != ExecutorState::Terminated && !is_exiting(executor)
        });
        let used: usize = live
            .map(|executor| holdings::gpus(&executor.allocated_resources()))
            .sum();
        (needed + held + used > holdings::gpus(&self.total_resources))
            .then(|| format!("A GPU is still held by {first}"))
    }
}
