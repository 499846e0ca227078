//! `cgroups/...`: one cgroup for each container in the hierarchy of every controller that is used. What the controllers
//! are told is in `subsystems`, one file for each.
//!
//! A nested container shares the cgroups of its parent unless it asks for its own.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/cgroups.cpp`.

mod blkio;
pub mod cpu;
mod cpuacct;
pub mod devices;
mod exceeded;
mod memory;
mod net_cls;
mod perf_event;
mod pids;
mod requirements;
mod sharing;
mod subsystem;
mod view;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use linux::cgroups::{Cgroup, CgroupError, Hierarchies, Hierarchy, PrepareError, Version, destroy};
use prost::Message;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo, ContainerLimitation};
use proto::mesos::{ContainerInfo, ContainerStatus, ResourceStatistics};
use resources::Resources;

use self::subsystem::Subsystem;
use crate::error::Error;
use crate::host::cgroup_access::CgroupLack;
use crate::host::cgroups::{self, Settings};
use crate::isolator::{Dependency, Isolator, Limited, Operation, Processes, Recovered, Service, Update};
use crate::files::sandbox;
use crate::{Config, ContainerId, Isolation};

/// One hierarchy and the controllers in it that are used.
#[derive(Debug)]
struct Mounted {
    hierarchy: Hierarchy,
    subsystems: Vec<Box<dyn Subsystem>>,
}

/// All isolators of this kind.
#[derive(Debug)]
pub struct Cgroups {
    settings: Settings,
    mounted: Vec<Mounted>,
    /// The v1 hierarchy of the Linux launcher.
    freezer: Option<Hierarchy>,
    /// The v1 hierarchy of systemd, if the launcher uses it.
    systemd: Option<Hierarchy>,
    /// Held while v2 cgroups are split or their limits are copied.
    nesting: Mutex<()>,
    /// Containers with cgroups of their own, and the controllers for which they have one.
    containers: Mutex<HashMap<ContainerId, BTreeSet<&'static str>>>,
}

fn controllers(isolation: &Isolation, hierarchies: &Hierarchies) -> Result<BTreeSet<&'static str>, String> {
    let (required, optional) = isolation.controllers();
    if optional.is_empty() {
        return Ok(required);
    }
    let found: BTreeSet<&str> = optional.into_iter().filter(|controller| hierarchies.can_have(controller)).collect();
    if found.is_empty() { Err("No subsystems are enabled by the kernel".to_owned()) } else { Ok(found) }
}

/// Whether the flags of the controllers that `isolation` names are valid.
pub fn check_flags(config: &Config) -> Result<(), String> {
    let (required, optional) = config.isolation.controllers();
    // `cgroups/all` may leave a controller out, and its flags with it.
    let mut certain = required.into_iter().filter(|_| optional.is_empty());
    certain.try_for_each(|controller| subsystem::check_flags(controller, &config.cgroups))
}

/// Whether this machine has the controllers that `isolation` names.
pub fn check(config: &Config) -> Result<(), String> {
    let hierarchies = Hierarchies::at(&config.cgroups.hierarchy);
    let mut wanted = controllers(&config.isolation, &hierarchies)?;
    // `cgroups/all` must not leave it out.
    wanted.extend(config.cgroups.pids_limit.map(|_| "pids"));
    wanted.into_iter().try_for_each(|controller| {
        match hierarchies.find(controller) {
            Some(hierarchy) => requirements::check(controller, &hierarchy, &config.cgroups)?,
            None if hierarchies.can_have(controller) => {}
            None => return Err(PrepareError::Absent(controller.to_owned()).to_string()),
        }
        subsystem::check_machine(controller, &config.cgroups)
    })
}

pub(super) fn shares_cgroups(id: &ContainerId, info: Option<&ContainerInfo>) -> bool {
    let asked = info.and_then(|info| info.linux_info.as_ref()).and_then(|linux| linux.share_cgroups);
    id.parent.is_some() && asked.unwrap_or(true)
}

/// Whether a container runs one attempt of a task's check. The kernel frees memory cgroups late, so those get none.
fn is_check(id: &ContainerId, config: &ContainerConfig) -> bool {
    config.container_class() == ContainerClass::Debug && id.value.starts_with("check-")
}

/// All errors, or none.
fn together(what: &str, separator: &str, errors: Vec<Error>) -> Result<(), Error> {
    if errors.is_empty() { Ok(()) } else { Err(Error::wrap(what, Error::joined(separator, errors))) }
}

impl Cgroups {
    /// Makes the root cgroups of what `isolation` names.
    pub fn new(config: &Config) -> Result<Cgroups, String> {
        let (isolation, mut settings) = (&config.isolation, config.cgroups.clone());
        if config.launcher == crate::LauncherKind::Linux {
            // The launcher has waited the whole timeout for the processes. A cleanup that fails is retried.
            settings.destroy_timeout = settings.destroy_timeout.min(std::time::Duration::from_secs(1));
        }
        let hierarchies = Hierarchies::at(&settings.hierarchy);
        let mut mounted: Vec<Mounted> = Vec::new();
        for controller in controllers(isolation, &hierarchies)? {
            let hierarchy = hierarchies
                .prepare(&settings.hierarchy, controller, &settings.root)
                .map_err(|error| CgroupLack::explain(&settings.hierarchy, error))
                .map_err(|error| format!("Failed to prepare hierarchy for the subsystem '{controller}': {error}"))?;
            // The controller may have been mounted or enabled only now.
            requirements::check(controller, &hierarchy, &settings)?;
            let subsystem = subsystem::create(controller, &settings, &hierarchy.cgroup(&settings.root))
                .map_err(|error| format!("Failed to create subsystem '{controller}': {error}"))?;
            match mounted.iter_mut().find(|one| one.hierarchy == hierarchy) {
                Some(one) => one.subsystems.push(subsystem),
                None => mounted.push(Mounted { hierarchy, subsystems: vec![subsystem] }),
            }
        }
        let freezer = hierarchies.find("freezer").filter(|freezer| freezer.version == Version::V1);
        let systemd = (config.systemd && freezer.is_some()).then(|| settings.systemd_hierarchy());
        Ok(Cgroups { settings, mounted, freezer, systemd, nesting: Mutex::default(), containers: Mutex::default() })
    }

    fn containers(&self) -> MutexGuard<'_, HashMap<ContainerId, BTreeSet<&'static str>>> {
        self.containers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, id: &ContainerId) -> PathBuf {
        cgroups::path(&self.settings.root, id)
    }

    /// The controllers for which a container has a cgroup, with that; `None` if it has none of its own.
    fn subsystems(&self, id: &ContainerId) -> Option<Vec<(&dyn Subsystem, Cgroup)>> {
        let names = self.containers().get(id)?.clone();
        let path = self.path(id);
        let all = self.mounted.iter().flat_map(|one| one.subsystems.iter().map(move |subsystem| (one, subsystem)));
        let has = all.filter(|(_, subsystem)| names.contains(subsystem.name()));
        Some(has.map(|(one, subsystem)| (&**subsystem, one.hierarchy.cgroup(&path))).collect())
    }

    /// The container whose cgroups this one uses.
    fn owner<'a>(&self, id: &'a ContainerId) -> Option<&'a ContainerId> {
        let containers = self.containers();
        std::iter::successors(Some(id), |id| id.parent.as_deref()).find(|id| containers.contains_key(*id))
    }

    /// The v2 hierarchy, if it is used.
    fn unified(&self) -> Option<&Mounted> {
        self.mounted.iter().find(|one| one.hierarchy.version == Version::V2)
    }

    fn sharers(&self, id: &ContainerId, cgroup: &Cgroup) -> Vec<Cgroup> {
        sharing::sharers(id, cgroup, &|nested| self.containers().contains_key(nested))
    }

    /// Cgroups v2: makes the cgroup of a nested container, with controllers.
    fn nest(&self, id: &ContainerId) -> Result<(), CgroupError> {
        let (Some(parent), Some(Mounted { hierarchy, subsystems })) = (id.parent.as_deref(), self.unified()) else { return Ok(()) };
        let controllers: Vec<&str> = subsystems.iter().map(|subsystem| subsystem.name()).collect();
        let _alone = self.nesting.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ancestors: Vec<&ContainerId> = std::iter::successors(Some(parent), |id| id.parent.as_deref()).collect();
        ancestors.reverse();
        for ancestor in ancestors {
            sharing::make_room(&hierarchy.cgroup(self.path(ancestor)), &controllers)?;
        }
        if !self.containers().contains_key(id) {
            hierarchy.create(self.path(id))?;
        }
        self.owner(parent).map_or(Ok(()), |owner| self.copy_limits(owner))
    }

    /// Cgroups v2: see [`sharing`]. The caller holds `nesting`.
    fn copy_limits(&self, owner: &ContainerId) -> Result<(), CgroupError> {
        let Some(unified) = self.unified() else { return Ok(()) };
        let cgroup = unified.hierarchy.cgroup(self.path(owner));
        sharing::copy_limits(&cgroup, &self.sharers(owner, &cgroup))
    }

    fn recover_one(&self, id: &ContainerId) -> Result<(), Error> {
        let mut names = BTreeSet::new();
        let mut errors = Vec::new();
        for Mounted { hierarchy, subsystems } in &self.mounted {
            let cgroup = hierarchy.cgroup(self.path(id));
            if !cgroup.exists() {
                // The container ended, or the isolator was not used when it began.
                tracing::warn!("Couldn't find the cgroup '{}' for container {}", cgroup.path().display(), id);
                continue;
            }
            for subsystem in subsystems {
                names.insert(subsystem.name());
                errors.extend(subsystem.recover(id, &cgroup).err());
            }
        }
        self.containers().insert(id.clone(), names);
        together("Failed to recover subsystems", ";", errors)
    }

    /// Cgroups that belong to nobody that the agent or the launcher knows.
    fn unknown(&self) -> Result<BTreeSet<PathBuf>, Error> {
        let mut unknown = BTreeSet::new();
        for Mounted { hierarchy, .. } in &self.mounted {
            let found = hierarchy.cgroup(&self.settings.root).descendants();
            let found = found.map_err(|e| Error::wrap(format!("Failed to list cgroups under '{}'", hierarchy.path.display()), e))?;
            unknown.extend(found.into_iter().filter(|path| {
                let id = cgroups::container(path).filter(|_| !cgroups::is_agents(hierarchy.version, path));
                id.is_some_and(|id| self.owner(&id).is_none())
            }));
        }
        Ok(unknown)
    }
}

/// Who may make cgroups below the container's: the user that runs in it.
fn owner_of(config: &ContainerConfig) -> Option<&str> {
    match &config.task_info {
        // The executor of a task with an image runs as root.
        Some(task) if config.rootfs.is_some() => task.command.as_ref()?.user.as_deref(),
        _ => config.user.as_deref(),
    }
}

/// Lets that user make cgroups below the container's, and move the container's processes there.
fn delegate(cgroup: &Cgroup, config: &ContainerConfig) -> Result<(), Error> {
    let Some(user) = owner_of(config) else { return Ok(()) };
    let delegated = sandbox::ids(user).map_err(Error::refused).and_then(|(uid, gid)| cgroup.delegate(uid, gid).map_err(Error::from));
    delegated.map_err(|error| Error::wrap(format!("Failed to chown the cgroup at '{}' to user '{user}'", cgroup.path().display()), error))
}

impl Isolator for Cgroups {
    fn name(&self) -> &'static str {
        "cgroups"
    }

    fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        let own = containers.iter().filter(|container| !shares_cgroups(container.id, container.info));
        let errors: Vec<Error> = own.filter_map(|container| self.recover_one(container.id).err()).collect();
        together("Failed to recover active containers", ";", errors)?;
        let errors: Vec<Error> = orphans.iter().filter_map(|id| self.recover_one(id).err()).collect();
        together("Failed to recover orphan containers", ";", errors)
    }

    fn leftovers(&self) -> Result<Vec<ContainerId>, Error> {
        let ids: Vec<ContainerId> = self.unknown()?.iter().filter_map(|path| cgroups::container(path)).collect();
        for id in &ids {
            tracing::info!("Cleaning up unknown orphaned container {id}");
            self.recover_one(id).unwrap_or_else(|error| tracing::warn!("Failed to recover container {id}: {error}"));
        }
        Ok(ids)
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        let (Operation::Cleanup, Some(first)) = (operation, self.mounted.first()) else { return Dependency::Local };
        // Processes that have survived the launcher, on a hung share for example, keep the cleanup waiting until its timeout.
        let survivors = first.hierarchy.cgroup(self.path(id)).home().processes().unwrap_or_default();
        if survivors.is_empty() { Dependency::Local } else { Dependency::Isolator(Service::of(self.name())) }
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        if shares_cgroups(id, config.container_info.as_ref()) {
            if !is_check(id, config) {
                self.nest(id).unwrap_or_else(|error| tracing::warn!("Container {id} cannot see the limits that it shares: {error}"));
                let own = self.unified().map(|unified| unified.hierarchy.cgroup(self.path(id))).filter(Cgroup::exists);
                own.map_or(Ok(()), |own| delegate(&own, config)).unwrap_or_else(|error| tracing::warn!("{error}"));
            }
            return self.view(id, config);
        }
        if self.containers().insert(id.clone(), BTreeSet::new()).is_some() {
            return Err(Error::system("Container has already been prepared"));
        }
        self.nest(id).map_err(|error| Error::wrap("Failed to enable controllers in the cgroup of the parent container", error))?;
        let mut errors = Vec::new();
        for Mounted { hierarchy, subsystems } in &self.mounted {
            let path = self.path(id);
            let cgroup = hierarchy.cgroup(&path);
            let shown = cgroup.path().display();
            if cgroup.exists() {
                return Err(Error::system(format!("The cgroup at '{shown}' already exists")));
            }
            hierarchy.create(&path).map_err(|error| Error::wrap(format!("Failed to create the cgroup at '{shown}'"), error))?;
            for subsystem in subsystems {
                self.containers().entry(id.clone()).or_default().insert(subsystem.name());
                errors.extend(subsystem.prepare(id, &cgroup, config).err());
            }
            delegate(&cgroup, config)?;
        }
        together("Failed to prepare subsystems", ";", errors)?;
        let update = Update {
            directory: config.directory.as_ref(),
            before: &[],
            resources: &config.resources,
            limits: &config.limits,
        };
        self.update(id, &update)?;
        self.view(id, config)
    }

    fn isolate(&self, id: &ContainerId, pid: i32) -> Result<(), Error> {
        if self.mounted.iter().flat_map(|one| &one.subsystems).any(|subsystem| subsystem.name() == "memory") {
            memory::make_killable(pid);
        }
        let own = self.subsystems(id).unwrap_or_default();
        let errors = own.iter().filter_map(|(subsystem, cgroup)| subsystem.isolate(id, cgroup, pid).err()).collect();
        together("Failed to isolate subsystems", ";", errors)?;
        let owner = self.owner(id).ok_or_else(|| Error::unknown_container(format!("Failed to find cgroup for container {}", id)))?;
        for Mounted { hierarchy, .. } in &self.mounted {
            let own = Some(hierarchy.cgroup(self.path(id))).filter(|own| hierarchy.version == Version::V2 && own.exists());
            let cgroup = own.unwrap_or_else(|| hierarchy.cgroup(self.path(owner))).home();
            // The parent may be older than the use of this controller.
            if owner != id && !cgroup.exists() {
                continue;
            }
            cgroup.add(pid).map_err(|error| {
                Error::wrap(format!("Failed to assign container {} pid {pid} to cgroup at '{}'",
                    id,
                    cgroup.path().display()), error)
            })?;
        }
        Ok(())
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let subsystems = self.subsystems(id).unwrap_or_default();
        // `memory` is the only one with limits that end a container.
        subsystems.iter().find_map(|(subsystem, _)| subsystem.watch(id)).unwrap_or_else(|| Box::pin(std::future::pending()))
    }

    fn exceeded(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        let subsystems = || self.mounted.iter().flat_map(|one| &one.subsystems);
        let mut upwards = std::iter::successors(Some(id), |id| id.parent.as_deref());
        upwards.find_map(|id| subsystems().find_map(|subsystem| subsystem.exceeded(id)))
    }

    fn exceeded_unwatched(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        let subsystems = || self.mounted.iter().flat_map(|one| &one.subsystems);
        let mut upwards = std::iter::successors(Some(id), |id| id.parent.as_deref());
        upwards.find_map(|id| subsystems().find_map(|subsystem| subsystem.exceeded_unwatched(id)))
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        let subsystems = self.subsystems(id).ok_or_else(|| Error::unknown_container("Unknown container"))?;
        let requests = Resources::from_proto(update.resources);
        let updates = subsystems.iter().map(|(subsystem, cgroup)| subsystem.update(id, cgroup, &requests, update.limits));
        Error::join("Failed to update subsystems: ", updates)?;
        let _alone = self.nesting.lock().unwrap_or_else(PoisonError::into_inner);
        self.copy_limits(id).map_err(|error| Error::caused("Failed to update subsystems", &error))
    }

    fn usage(&self, id: &ContainerId, _: i32, _: &Processes) -> Result<ResourceStatistics, Error> {
        let mut all = ResourceStatistics::default();
        let unified = self.unified().map(|unified| unified.hierarchy.cgroup(self.path(id)));
        let below = unified.map(|cgroup| self.sharers(id, &cgroup)).unwrap_or_default();
        for (subsystem, cgroup) in self.subsystems(id).ok_or_else(|| Error::unknown_container("Unknown container"))? {
            let sharers = if cgroup.version() == Version::V2 { below.as_slice() } else { &[] };
            match subsystem.usage(id, &cgroup, sharers) {
                // What was just encoded can be decoded.
                Ok(usage) => drop(all.merge(usage.encode_to_vec().as_slice())),
                Err(error) => {
                    tracing::warn!("Skipping resource statistic for container {} because: {error}", id);
                }
            }
        }
        Ok(all)
    }

    fn status(&self, id: &ContainerId) -> Result<ContainerStatus, Error> {
        let owner = self.owner(id).ok_or_else(|| Error::unknown_container("Unknown container"))?;
        let subsystems = self.subsystems(owner).unwrap_or_default();
        Ok(subsystems.iter().find_map(|(subsystem, _)| subsystem.status(owner)).unwrap_or_default())
    }

    fn retries_cleanup(&self) -> bool {
        true
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let Some(subsystems) = self.subsystems(id) else {
            // In cgroups v2, a container that shares has a cgroup too.
            let Some(unified) = self.unified().filter(|_| id.parent.is_some()) else { return Ok(()) };
            return destroy(&unified.hierarchy.cgroup(self.path(id)), self.settings.destroy_timeout).map_err(Error::from);
        };
        let mut errors = Vec::new();
        for (subsystem, cgroup) in subsystems {
            subsystem.cleanup(id);
            // Several controllers may share one cgroup: the first one removes it.
            errors.extend(destroy(&cgroup, self.settings.destroy_timeout).err().map(Error::from));
        }
        together("Failed to destroy cgroups", ";", errors)?;
        self.containers().remove(id);
        Ok(())
    }
}
