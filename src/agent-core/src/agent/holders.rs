//! The containers that still hold volumes, GPUs or mapped ports of tasks that the master takes for ended.
//!
//! [`super::held_launches`] and [`super::held_resources`] wait for them. Nothing of this is checkpointed: after a restart the
//! containerizer reports the unfinished cleanups again, and every executor's container gets a new update.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use resources::Resources;
use stout::Duration;

use super::Agent;
use super::force::is_built_in;
use crate::event::Remains;
use crate::holdings::{self, Holdings, Needs, Volume};
use crate::ids::{ContainerId, Ticket};
use crate::state::{Executor, ExecutorState};

/// How long a launch or a DESTROY waits for a holder.
pub(super) const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// What releases a container's holdings.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Release {
    /// The update with this ticket, or else the next one.
    Update(Option<Ticket>),
    Exit,
    /// With the isolator that it waits for.
    Cleanup(Option<String>),
}

#[derive(Debug, Clone)]
struct Holder {
    container: ContainerId,
    holdings: Holdings,
    release: Release,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "container {}, whose ", self.container)?;
        match &self.release {
            Release::Update(_) => f.write_str("resource update has not finished"),
            Release::Exit => f.write_str("shutdown has not finished"),
            Release::Cleanup(None) => f.write_str("cleanup has not finished"),
            Release::Cleanup(Some(isolator)) => {
                write!(f, "cleanup is waiting for the isolator '{isolator}'")
            }
        }
    }
}

/// Why a launch cannot start.
pub(super) struct Obstacle {
    pub message: String,
    /// `None` if any container's GPU would do.
    pub holder: Option<ContainerId>,
}

#[derive(Debug, Default)]
pub(super) struct Holders {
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
        let holdings = Holdings::new(resources, None);
        if !holdings.is_empty() {
            self.shrinking.push(Holder {
                container: container.clone(),
                holdings,
                release: Release::Update(None),
            });
        }
    }

    /// The earlier agent may have reported tasks as ended without having updated the container.
    pub fn executor_recovered(&mut self, executor: &Executor) {
        let ended = executor
            .terminated_tasks
            .values()
            .chain(&executor.completed_tasks);
        let resources = ended
            .map(|task| Resources::from_proto(&task.resources))
            .sum();
        self.hold_until_update(&executor.container, &resources);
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
            is_built_in(executor)
                && executor.queued_tasks.is_empty()
                && executor.launched_tasks.is_empty()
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
    pub(super) fn container_lingers(&mut self, container: ContainerId, remains: Remains) {
        let mut holdings = Holdings {
            volumes: holdings::volumes(&Resources::from_proto(&remains.resources)),
            gpus: remains.gpus,
            ports: remains.ports.into_iter().collect(),
        };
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
                release: Release::Cleanup(remains.isolator),
            };
            self.holders.lingering.insert(container, holder);
        }
    }

    pub(super) fn container_cleaned_up(&mut self, container: &ContainerId, keeps_ports: bool) {
        let Some(mut holder) = self.holders.lingering.remove(container) else {
            return;
        };
        if keeps_ports {
            holder.holdings.volumes.clear();
            holder.holdings.gpus = 0;
            holder.release = Release::Cleanup(Some("network/cni".to_owned()));
            self.holders.lingering.insert(container.clone(), holder);
        }
        self.holdings_released(container);
    }

    /// After a failed update, the container holds everything until it exits.
    pub(super) fn update_succeeded(&mut self, ticket: Ticket) {
        let shrinking = &mut self.holders.shrinking;
        let released =
            shrinking.extract_if(.., |holder| holder.release == Release::Update(Some(ticket)));
        if let Some(holder) = released.last() {
            self.holdings_released(&holder.container);
        }
    }

    /// From now on an executor's container holds something only if it lingers.
    pub(super) fn holder_exited(&mut self, container: &ContainerId) {
        self.holders
            .shrinking
            .retain(|holder| holder.container != *container);
        self.holdings_released(container);
    }

    fn holdings_released(&mut self, container: &ContainerId) {
        self.release_deletions();
        self.held_launches.review(container);
    }

    /// Says who holds something that a launch needs. It does not wait for the exit of its `own` executor's container.
    pub(super) fn launch_obstacle(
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
                release: Release::Exit,
            })
            .collect();
        let holders: Vec<&Holder> = self.holders.iter().chain(&exiting).collect();
        for holder in &holders {
            if holder.release == Release::Exit && Some(&holder.container) == own {
                continue;
            }
            if let Some(held) = needs.conflict(&holder.holdings) {
                return Some(Obstacle {
                    message: format!("{held} is still held by {holder}"),
                    holder: Some(holder.container.clone()),
                });
            }
        }
        let message = self.gpu_obstacle(needs.exclusive.gpus, holders)?;
        Some(Obstacle {
            message,
            holder: None,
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
