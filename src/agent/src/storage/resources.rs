//! The agent's checkpointed resources and operations, changed in two phases so that a crash in between is repaired
//! at the next start: what is to be, the volumes on disk, what is.
//!
//! A volume is deleted only if a master has removed it from this agent's resources, and never because the checkpoint lists it
//! while the agent does not.
//!
//! A volume that cannot be deleted stays in the state file, and the target file stays too. The agent's resources are those of
//! the target, and each later change or start tries the deletion again.
//!
//! Upstream: `Slave::checkpointResourceState`, `Slave::syncCheckpointedResources`, the first part of
//! `Slave::recover`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use agent_core::write_queue::{WriteError, WriteErrorKind};
use containerizer::{checkpoint, volume_path};
use proto::mesos::internal::slave::ResourceState;
use proto::mesos::{Operation, Resource};

use super::error::failed;
use super::health::{Access, Observer};
use super::{copy_of, save_synced, sync_names};

/// Where they are kept. The old files are for agents before 1.8, and have no operations.
pub struct Files {
    pub target: PathBuf,
    pub state: PathBuf,
    /// Of `state`, in another directory.
    pub copy: PathBuf,
    pub old_target: PathBuf,
    pub old_state: PathBuf,
}

impl Files {
    pub fn new(meta: &Path) -> Self {
        let directory = meta.join("resources");
        Self {
            target: directory.join("resources_and_operations.target"),
            state: directory.join("resources_and_operations.state"),
            copy: copy_of(&directory),
            old_target: directory.join("resources.target"),
            old_state: directory.join("resources.info"),
        }
    }
}

/// Replaces the checkpointed resources and operations. `previous` has the agent's resources before this change.
pub fn write(
    work_dir: &Path,
    meta: &Path,
    previous: &[Resource],
    resources: &[Resource],
    operations: &[Operation],
    observer: &Observer,
) -> Result<(), WriteError> {
    let files = Files::new(meta);
    let mut stored = match read(&files.state)? {
        Checkpoint::Sound(state) => state,
        Checkpoint::Missing => ResourceState::default(),
        Checkpoint::Damaged => read(&files.copy)?.sound().unwrap_or_default(),
    };
    let (had, wanted) = (paths(work_dir, previous), paths(work_dir, resources));

    // Only a master's order takes a volume out of the agent's resources, or out of a target file.
    let mut destroyed = except(work_dir, previous, &wanted);
    if let Checkpoint::Sound(target) = read(&files.target)? {
        let live = &paths(work_dir, &target.resources) | &had;
        let undeleted = except(work_dir, &stored.resources, &live);
        wipe_reused(work_dir, &undeleted, &wanted, observer)?;
        destroyed.extend(undeleted);
    }

    forget_unknown(work_dir, &files, &mut stored, &(&wanted | &paths(work_dir, &destroyed)))?;
    let unlisted = except(work_dir, &destroyed, &paths(work_dir, &stored.resources));
    let before = [stored.resources, unlisted].concat();

    let state = ResourceState { operations: operations.to_vec(), resources: resources.to_vec() };
    change(work_dir, &files, &before, &state, observer)
}

enum Checkpoint {
    Sound(ResourceState),
    Missing,
    Damaged,
}

impl Checkpoint {
    fn sound(self) -> Option<ResourceState> {
        match self {
            Self::Sound(state) => Some(state),
            Self::Missing | Self::Damaged => None,
        }
    }
}

fn read(path: &Path) -> Result<Checkpoint, WriteError> {
    match checkpoint::read_sound::<ResourceState>(path) {
        Ok(Some(mut state)) => {
            resources::upgrade_resources(&mut state.resources);
            Ok(Checkpoint::Sound(state))
        }
        Ok(None) => Ok(Checkpoint::Missing),
        Err(checkpoint::ReadError::Io(error)) => Err(failed("read checkpointed resources", &error)),
        Err(_) => Ok(Checkpoint::Damaged),
    }
}

/// A new volume must not get the data of a destroyed one whose deletion has failed.
fn wipe_reused(
    work_dir: &Path,
    undeleted: &[Resource],
    wanted: &HashSet<PathBuf>,
    observer: &Observer,
) -> Result<(), WriteError> {
    let mut reused = volumes(work_dir, undeleted).filter(|(path, _)| wanted.contains(path));
    reused.try_for_each(|(path, volume)| {
        wipe(&path, volume, observer).and_then(|()| create(work_dir, &path, volume, observer))
    })
}

/// Takes the volumes that are not `known` out of the checkpoint, and leaves their files.
///
/// The checkpoint lists such volumes if it was restored or mounted while the agent ran. They must be gone from it before a target
/// file exists, or the recovery from a crash would take them for destroyed.
fn forget_unknown(work_dir: &Path, files: &Files, stored: &mut ResourceState, known: &HashSet<PathBuf>) -> Result<(), WriteError> {
    let unknown = except(work_dir, &stored.resources, known);
    if unknown.is_empty() {
        return Ok(());
    }

    stored.resources.retain(|resource| !unknown.contains(resource));
    save_old(&files.old_state, &stored.resources, "checkpoint resources")?;
    save_synced(&files.copy, stored)?;
    save_synced(&files.state, stored)?;
    sync_names(&files.state, work_dir)?;

    for (path, _) in volumes(work_dir, &unknown) {
        tracing::warn!(
            "Keeping the files in '{}': the checkpoint listed that persistent volume, but the agent does not have it. \
             Create the volume again to use them",
            path.display()
        );
    }
    Ok(())
}

fn save_old(path: &Path, resources: &[Resource], what: &str) -> Result<(), WriteError> {
    let mut old = resources.to_vec();
    super::downgrade(&mut old);
    let old: Vec<u8> = old.iter().flat_map(checkpoint::record).collect();
    checkpoint::write_synced(path, &old).map_err(|error| failed(what, &error))
}

/// Makes files and volumes what `state` says, which deletes the other volumes of `before`. May be repeated after a failure at any step.
pub fn change(
    work_dir: &Path,
    files: &Files,
    before: &[Resource],
    state: &ResourceState,
    observer: &Observer,
) -> Result<(), WriteError> {
    save_state(&files.target, state, observer)?;
    save_old(&files.old_target, &state.resources, "checkpoint resources target")?;
    let undeleted = sync_volumes(work_dir, before, &state.resources, observer)?;
    if !undeleted.is_empty() {
        let mut state = state.clone();
        state.resources.extend(undeleted);
        save_state(&files.copy, &state, observer)?;
        save_state(&files.state, &state, observer)?;
        return sync_names(&files.state, work_dir);
    }
    save_state(&files.copy, state, observer)?;
    commit(files)?;
    sync_names(&files.state, work_dir)
}

/// Each file counts as progress, so that the syncs of a slow disk do not add up to a hang.
fn save_state(path: &Path, state: &ResourceState, observer: &Observer) -> Result<(), WriteError> {
    observer.begin(Access::WorkDirectory);
    save_synced(path, state)?;
    observer.begin(Access::WorkDirectory);
    Ok(())
}

fn commit(files: &Files) -> Result<(), WriteError> {
    for (from, to) in [(&files.old_target, &files.old_state), (&files.target, &files.state)] {
        match std::fs::rename(from, to) {
            // Already done before a crash.
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(failed("commit checkpointed resources", &error));
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn volumes<'a>(work_dir: &'a Path, resources: &'a [Resource]) -> impl Iterator<Item = (PathBuf, &'a Resource)> {
    let persistent = |resource: &&Resource| resource.disk.as_ref().is_some_and(|disk| disk.persistence.is_some());
    resources.iter().filter(persistent).filter_map(move |volume| Some((volume_path(work_dir, volume)?, volume)))
}

fn paths(work_dir: &Path, resources: &[Resource]) -> HashSet<PathBuf> {
    volumes(work_dir, resources).map(|(path, _)| path).collect()
}

/// The volumes among `resources` that are at none of the `excluded` paths.
fn except(work_dir: &Path, resources: &[Resource], excluded: &HashSet<PathBuf>) -> Vec<Resource> {
    volumes(work_dir, resources).filter(|(path, _)| !excluded.contains(path)).map(|(_, volume)| volume.clone()).collect()
}

/// Whether any of the volumes among `resources` has files.
pub fn holds_data(work_dir: &Path, resources: &[Resource]) -> bool {
    volumes(work_dir, resources).any(|(path, _)| std::fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()))
}

/// Whether a volume is the root of a disk of its own, which stays when the volume goes.
fn is_mount(volume: &Resource) -> bool {
    let source = volume.disk.as_ref().and_then(|disk| disk.source.as_ref());
    source.is_some_and(|source| source.r#type() == proto::mesos::resource::disk_info::source::Type::Mount)
}

/// Whether a volume is on a PATH or MOUNT disk.
fn has_disk(volume: &Resource) -> bool {
    volume.disk.as_ref().is_some_and(|disk| disk.source.is_some())
}

/// Returns the volumes that could not be deleted.
fn sync_volumes(
    work_dir: &Path,
    before: &[Resource],
    now: &[Resource],
    observer: &Observer,
) -> Result<Vec<Resource>, WriteError> {
    // Unchanged volumes are not accessed. A disk that hangs would block every operation, and a new
    // directory in place of a missing one would let a task start without its data.
    let unchanged = paths(work_dir, before);
    volumes(work_dir, now)
        .filter(|(path, _)| !unchanged.contains(path))
        .try_for_each(|(path, volume)| create(work_dir, &path, volume, observer))?;
    observer.volumes_created();
    let kept: Vec<PathBuf> = volumes(work_dir, now).map(|(path, _)| path).collect();
    let mut undeleted = Vec::new();
    // A MOUNT disk may have become a PATH disk with volumes since its deletion failed.
    for (path, volume) in volumes(work_dir, before).filter(|(path, _)| !kept.iter().any(|kept| kept.starts_with(path))) {
        if let Err(error) = wipe(&path, volume, observer) {
            tracing::error!("{error}. The agent tries again at its next operation or start");
            undeleted.push(volume.clone());
        }
    }
    let remaining = paths(work_dir, &undeleted);
    observer.retain_undeleted(|path| remaining.contains(path));
    Ok(undeleted)
}

fn create(
    work_dir: &Path,
    path: &Path,
    volume: &Resource,
    observer: &Observer,
) -> Result<(), WriteError> {
    if !has_disk(volume) {
        observer.begin(Access::WorkDirectory);
        return make_directory(work_dir, path);
    }

    observer.begin(Access::DataDisk(path.to_owned()));
    // The reserve of the work directory makes no room on a data disk.
    make_directory(work_dir, path)
        .map_err(|error| WriteError { kind: WriteErrorKind::Other, ..error })
        .inspect_err(|error| observer.data_disk_failed(error))?;
    observer.begin(Access::WorkDirectory);
    Ok(())
}

fn make_directory(work_dir: &Path, path: &Path) -> Result<(), WriteError> {
    if path.is_dir() {
        return Ok(());
    }
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| {
        let _umask = containerizer::umask::Scope::private();
        std::fs::create_dir_all(path)
    });
    created.map_err(|error| failed(&format!("create the persistent volume at '{}'", path.display()), &error))?;
    sync_names(path, work_dir)
}

fn wipe(path: &Path, volume: &Resource, observer: &Observer) -> Result<(), WriteError> {
    tracing::info!("Deleting persistent volume at '{}'", path.display());
    observer.begin(Access::Deletion);
    let wiped = if is_mount(volume) { containerizer::empty_directory(path) } else { containerizer::remove_directory(path) };
    let what = format!("remove the persistent volume at '{}'", path.display());
    wiped
        .map_err(|error| failed(&what, &error))
        .inspect_err(|error| observer.deletion_failed(path, error))
}
