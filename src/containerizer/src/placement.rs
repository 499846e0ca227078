//! Decides where in a sandbox each persistent volume of a container goes, or why it stays out.
//!
//! The isolators and Docker's launch step then link or mount the volumes. They learn of a decision
//! through the volume's `host_path`, which frameworks may not set: see [`sandbox_path`].
//!
//! Nothing of this is checkpointed. After a restart, the sandbox shows what is mounted.
//!
//! | Module | Job |
//! |---|---|
//! | `rules` | Which paths a container can have a volume at |
//! | `site` | What is at such a path in the sandbox or the image |
//! | `forecast` | What the rules mean for a task that is not launched yet |
//! | `executor` | The volumes of a top-level container |
//! | `nested` | The volumes that a nested container gets from its parent |
//! | `reach` | Which of those a PARENT volume leads to |
//! | `lasting` | The volumes of a `ContainerInfo` that should keep data |
//! | `obstacle` | Why a volume is not mounted, and the remedy |
//! | `access` | Which users may enter and write a volume |
//! | `role_directory` | The same for the volumes of Docker containers |
//! | `read_only` | The protection of a linked volume in mode RO |
//! | `contents` | Whether a volume is empty |

pub(crate) mod access;
pub(crate) mod contents;
pub(crate) mod executor;
pub mod forecast;
pub(crate) mod lasting;
pub(crate) mod nested;
mod obstacle;
pub(crate) mod reach;
pub(crate) mod read_only;
mod role_directory;
pub(crate) mod rules;
pub(crate) mod site;

use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::mesos::slave::ContainerConfig;
use proto::mesos::volume::Mode;
use proto::mesos::{Resource, Volume, executor_info};
use resources::unmounted::is_mountable;

pub(crate) use self::lasting::Skipped;
pub use self::obstacle::VolumeObstacle;
use crate::error::Error;
use crate::isolators::filesystem_posix::{has_same_directory, persistence_id};

/// What became of one persistent volume.
#[derive(Debug, Clone)]
pub(crate) struct Placement {
    /// As the task or the executor asked for it.
    pub resource: Resource,
    /// The volume's path in the sandbox of the top-level container.
    pub place: Result<String, VolumeObstacle>,
    /// The volume stays out, and its task has yet to be admitted without it.
    pub is_pending: bool,
    /// A nested container has a link to the volume, but its user may not write there.
    pub is_unwritable: bool,
}

impl Placement {
    pub fn new(resource: Resource, place: Result<String, VolumeObstacle>) -> Placement {
        Placement {
            resource,
            place,
            is_pending: false,
            is_unwritable: false,
        }
    }

    fn unwritable(resource: Resource) -> Placement {
        let place = Ok(asked_path(&resource).to_owned());
        Placement {
            is_unwritable: true,
            ..Placement::new(resource, place)
        }
    }

    /// Whether a running container lacks the volume.
    fn is_missing(&self) -> bool {
        self.place.is_err() && !self.is_pending
    }

    pub fn is_of(&self, volume: &Resource) -> bool {
        persistence_id(&self.resource) == persistence_id(volume)
            && has_same_directory(&self.resource, volume)
    }

    /// Tasks can ask for one shared volume at different paths.
    fn answers(&self, volume: &Resource) -> bool {
        self.is_of(volume) && asked_path(&self.resource) == asked_path(volume)
    }

    /// The resource as isolators get it.
    pub fn annotated(&self) -> Resource {
        let mut resource = self.resource.clone();
        if let Some(volume) = resource.disk.as_mut().and_then(|disk| disk.volume.as_mut()) {
            let place = self.place.as_deref().unwrap_or_default();
            let usual = Some(volume.container_path.as_str()).filter(|path| is_mountable(path));
            volume.host_path = (place != usual.unwrap_or_default()).then(|| place.to_owned());
        }
        resource
    }

    /// `None` unless the task's user may not write to the volume.
    pub fn unwritable_warning(&self) -> Option<String> {
        self.is_unwritable.then(|| {
            format!(
                "The task's user cannot write to persistent volume '{}' at '{}', although its mode \
                 is RW",
                persistence_id(&self.resource).escape_debug(),
                asked_path(&self.resource).escape_debug()
            )
        })
    }

    /// `None` if the volume is mounted.
    pub fn warning(&self) -> Option<String> {
        let obstacle = self.place.as_ref().err()?;
        Some(obstacle.warning(&self.name(), asked_path(&self.resource)))
    }

    pub fn refusal(&self, obstacle: &VolumeObstacle) -> Error {
        obstacle.refusal(&self.name(), asked_path(&self.resource))
    }

    fn name(&self) -> String {
        let id = persistence_id(&self.resource).escape_debug();
        format!("Persistent volume '{id}'")
    }
}

/// What became of the lasting volumes of one container.
#[derive(Debug, Default)]
pub(crate) struct Placements {
    /// Unknown from a restart until the first update.
    persistent: Mutex<Option<Vec<Placement>>>,
    skipped: Mutex<Vec<Skipped>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Placements {
    fn lock(&self) -> MutexGuard<'_, Option<Vec<Placement>>> {
        lock(&self.persistent)
    }

    /// The other lasting volumes that the container runs without.
    pub fn skipped(&self) -> Vec<Skipped> {
        lock(&self.skipped).clone()
    }

    pub fn add_skipped(&self, further: Vec<Skipped>) {
        lock(&self.skipped).extend(further);
    }

    pub fn get(&self) -> Option<Vec<Placement>> {
        self.lock().clone()
    }

    pub fn set(&self, mut placements: Vec<Placement>) {
        let mut all = self.lock();

        // A task may have been admitted while the update worked on its copy of the placements.
        for new in placements.iter_mut().filter(|one| one.is_pending) {
            let mut old = all.iter().flatten();
            new.is_pending = !old.any(|old| old.answers(&new.resource) && !old.is_pending);
        }
        *all = Some(placements);
    }

    /// Adds what was found after the container's first update.
    pub fn add(&self, further: Vec<Placement>) {
        if let Some(all) = self.lock().as_mut() {
            all.extend(further);
        }
    }

    /// What became of a task's volume. `None` if the container no longer has that task.
    pub fn of_task(&self, volume: &Resource, in_group: bool) -> Option<Placement> {
        let all = self.lock();
        let all = all.as_deref()?;

        // A volume that is mounted can have a second entry, with the reason why it keeps no data.
        let fault = |one: &&Placement| one.answers(volume) && one.place.is_err();
        let found = all.iter().find(fault).or(placement_in(all, volume))?;
        if found.answers(volume) || in_group {
            return Some(found.clone());
        }

        // An update has each shared volume once, with the path of one task.
        Some(Placement {
            is_pending: true,
            ..Placement::new(volume.clone(), Err(VolumeObstacle::SharedPath))
        })
    }

    /// A task runs without this volume from now on.
    pub fn set_admitted(&self, volume: &Resource) {
        for placement in self.lock().iter_mut().flatten() {
            placement.is_pending &= !placement.answers(volume);
        }
    }

    /// The volumes that are in the sandbox.
    pub fn mounted(&self) -> Vec<Resource> {
        let all = self.get().into_iter().flatten();
        let mounted = all.filter(|placement| placement.place.is_ok());
        mounted.map(|placement| placement.resource).collect()
    }

    /// The paths in the sandbox at which this volume is, or may be if that is unknown.
    pub fn paths_of(&self, volume: &Resource) -> Vec<String> {
        let Some(all) = self.get() else {
            return executor::possible_paths(volume).collect();
        };
        let own = all.into_iter().filter(|placement| placement.is_of(volume));
        own.filter_map(|placement| placement.place.ok()).collect()
    }
}

/// The placement of one of a task's volumes, preferably that for the task's own path.
pub(crate) fn placement_in<'a>(
    placements: &'a [Placement],
    volume: &Resource,
) -> Option<&'a Placement> {
    let exact = placements.iter().find(|one| one.answers(volume));
    exact.or_else(|| placements.iter().find(|one| one.is_of(volume)))
}

/// Whether the container is that of a default executor.
pub(crate) fn is_group(config: &ContainerConfig) -> bool {
    let executor = config.executor_info.as_ref();
    executor.is_some_and(|info| info.r#type() == executor_info::Type::Default)
}

pub(crate) fn is_read_only(volume: &Resource) -> bool {
    volume_of(volume).is_some_and(|volume| volume.mode() == Mode::Ro)
}

/// `None` unless the resource is a persistent volume.
fn volume_of(resource: &Resource) -> Option<&Volume> {
    let disk = resource.disk.as_ref()?;
    disk.persistence.as_ref().and(disk.volume.as_ref())
}

pub(crate) fn persistent(resources: &[Resource]) -> impl Iterator<Item = &Resource> {
    resources.iter().filter(|one| volume_of(one).is_some())
}

pub(crate) fn asked_path(volume: &Resource) -> &str {
    volume_of(volume).map_or("", |volume| &volume.container_path)
}

/// Where an [annotated](Placement::annotated) volume belongs in the sandbox. That is its
/// `container_path` if this is a plain name, unless `host_path` has another path or is empty.
pub(crate) fn sandbox_path(resource: &Resource) -> Option<&str> {
    let volume = volume_of(resource)?;
    match volume.host_path.as_deref() {
        Some(path) => Some(path).filter(|path| !path.is_empty()),
        None => Some(volume.container_path.as_str()).filter(|path| is_mountable(path)),
    }
}

/// `resources` as isolators get them, with each persistent volume once for each of its places.
pub(crate) fn annotate(resources: &[Resource], placements: &[Placement]) -> Vec<Resource> {
    let mut annotated = Vec::from_iter(resources.iter().map(|resource| {
        match placements.iter().find(|one| one.answers(resource)) {
            // The size of a volume can have changed.
            Some(one) => Placement::new(resource.clone(), one.place.clone()).annotated(),
            None => resource.clone(),
        }
    }));

    let further = placements.iter().filter(|one| {
        persistent(resources).any(|volume| one.is_of(volume))
            && !persistent(resources).any(|volume| one.answers(volume))
    });
    annotated.extend(further.map(Placement::annotated));
    annotated
}

#[cfg(test)]
mod tests;
