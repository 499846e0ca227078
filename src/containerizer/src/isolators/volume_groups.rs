//! `--volume_gid_range`: tasks of different users share a volume through a group that only this volume has.
//!
//! This is not named in `--isolation`. It runs after the file system isolator, which then leaves the owners of these volumes
//! unchanged. A persistent volume keeps its group until it is destroyed, and a PARENT volume until the parent container ends.
//!
//! Upstream: `src/slave/volume_gid_manager/volume_gid_manager.cpp` and its callers in the file system and volume isolators.

mod allocations;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use guards::Held;
use nix::unistd::{Uid, User};
use proto::mesos::Resource;
use proto::mesos::internal::slave::volume_gid_info::Type;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::source::{self, sandbox_path};

use super::filesystem_linux::container_of;
use super::filesystem_posix::{volume_path, volumes};
use crate::ContainerId;
use crate::concurrency::periodic;
use crate::config::id_range::IdRange;
use crate::error::Error;
use crate::files::{file_tree, paths, sandbox};
use crate::isolator::{Dependency, Isolator, Operation, Recovered, Update};
use allocations::Allocations;

/// The setgid bit, and write permission for the group.
const GROUP_MODE: u32 = 0o2020;

/// For `--volume_gid_range`.
#[derive(Debug, Clone)]
pub struct VolumeGroupSettings {
    /// The group IDs to assign.
    pub gids: IdRange,
    /// How often the groups of destroyed volumes are freed.
    pub reclaim_interval: Duration,
}

/// The name of each in the sandbox, and its directory.
type PersistentVolumes = Vec<(String, PathBuf)>;

/// The volume GID manager.
#[derive(Debug)]
pub struct VolumeGroups {
    work_dir: PathBuf,
    /// Without mounts, a nested container reaches a PARENT volume only through a sandbox that is closed to other users.
    mounts: bool,
    allocations: Arc<Allocations>,
    /// Of top-level containers. The tasks of a group get them as PARENT volumes.
    persistent: Mutex<HashMap<ContainerId, PersistentVolumes>>,
}

/// Whether a persistent volume gets a group instead of a new owner, if `--volume_gid_range` is set.
pub(super) fn manages(volume: &Resource) -> bool {
    volume.provider_id.is_none()
}

impl VolumeGroups {
    /// Reads the checkpoint. `mounts` tells whether `filesystem/linux` is used.
    pub fn new(
        work_dir: &Path,
        settings: &VolumeGroupSettings,
        mounts: bool,
    ) -> Result<VolumeGroups, String> {
        let allocations = Arc::new(Allocations::load(work_dir, settings.gids.clone())?);
        periodic::repeat(
            "gid-reclaim",
            settings.reclaim_interval,
            &allocations,
            Allocations::reclaim,
        )?;
        Ok(VolumeGroups {
            work_dir: work_dir.to_owned(),
            mounts,
            allocations,
            persistent: Mutex::default(),
        })
    }

    fn share(&self, volume: &Held, path: &Path, kind: Type) -> Result<u32, Error> {
        let failed = |error: io::Error| {
            Error::io(
                format!(
                    "Failed to set the owner group of the volume path '{}'",
                    path.display()
                ),
                &error,
            )
        };
        let allocation =
            self.allocations
                .allocate(path, kind, volume.metadata().map_err(failed)?.gid())?;
        let _changing = allocation.lock();
        // A volume that was destroyed and created again has lost its group.
        if volume.metadata().map_err(failed)?.gid() != allocation.gid {
            set_group(volume, allocation.gid, |mode| mode | GROUP_MODE).map_err(failed)?;
            volume.let_group_write().map_err(failed)?;
        }
        Ok(allocation.gid)
    }

    fn share_persistent(&self, path: &Path) -> Result<u32, Error> {
        self.share(
            &Held::trusted(path).map_err(|error| not_found(path, &error))?,
            path,
            Type::Persistent,
        )
    }

    fn persistent(&self) -> MutexGuard<'_, HashMap<ContainerId, PersistentVolumes>> {
        self.persistent
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The groups for the persistent volumes of a top-level container. Root needs none.
    fn share_with_executor(
        &self,
        id: &ContainerId,
        directory: &Path,
        resources: &[Resource],
    ) -> Result<BTreeSet<u32>, Error> {
        let managed = volumes(resources).filter(|(volume, _)| manages(volume));
        let paths = managed.filter_map(|(volume, name)| {
            Some((name.to_owned(), volume_path(&self.work_dir, volume)?))
        });
        let paths: PersistentVolumes = paths.collect();
        self.persistent().insert(id.clone(), paths.clone());
        if directory
            .metadata()
            .map_err(|error| not_found(directory, &error))?
            .uid()
            == 0
        {
            return Ok(BTreeSet::new());
        }
        paths
            .iter()
            .map(|(_, path)| self.share_persistent(path))
            .collect()
    }

    /// The persistent volume that contains `path` of a container's sandbox.
    fn persistent_at(&self, id: &ContainerId, path: &Path) -> Option<PathBuf> {
        self.persistent()
            .get(id)?
            .iter()
            .find(|(name, _)| path.starts_with(name))
            .map(|(_, volume)| volume.clone())
    }

    /// The groups for the PARENT volumes of a nested container. The owner of a volume needs none.
    fn share_with_nested(
        &self,
        parent: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<BTreeSet<u32>, Error> {
        let mut gids = BTreeSet::new();
        // Checks have no volumes, and must not depend on a lookup.
        let user = config
            .user
            .as_deref()
            .filter(|_| self.mounts && parent_volumes(config).next().is_some())
            .map(sandbox::ids)
            .transpose()?;
        // A nested sandbox is <parent's>/containers/<id>.
        let directory = Path::new(&config.directory).parent().and_then(Path::parent);
        let (Some((uid @ 1.., _)), Some(directory)) = (user, directory) else {
            return Ok(gids);
        };
        for path in parent_volumes(config) {
            let failed = |error| not_found(&directory.join(path), &error);
            let (volume, resolved) = follow(directory, path).map_err(failed)?;
            let metadata = volume.metadata().map_err(failed)?;
            if let Some(persistent) = self.persistent_at(parent, &resolved) {
                gids.insert(self.share_persistent(&persistent)?);
            } else if self.allocations.is_allocated(metadata.gid()) {
                // It has its group already, or lies in another volume.
                gids.insert(metadata.gid());
            } else if metadata.uid() != uid {
                gids.insert(self.share(&volume, &directory.join(resolved), Type::SandboxPath)?);
            }
        }
        Ok(gids)
    }

    /// The sandbox of the top-level container that a path is in.
    fn outermost_sandbox<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        let standalone = paths::containers(&self.work_dir);
        path.ancestors()
            .filter(|above| container_of(above).is_some() || above.parent() == Some(&standalone))
            .last()
    }

    /// Takes the group away from PARENT volumes, because their files outlast the container and the ID is used again.
    fn release(&self, ended: impl Fn(&Path) -> bool) {
        let released: Vec<PathBuf> = self
            .allocations
            .paths(Type::SandboxPath)
            .into_iter()
            .filter(|path| ended(path))
            .collect();
        for path in &released {
            let restored = self
                .outermost_sandbox(path)
                .map_or(Ok(()), |sandbox| restore_group(sandbox, path));
            if let Some(error) = restored
                .err()
                .filter(|error| error.kind() != io::ErrorKind::NotFound)
            {
                tracing::warn!(
                    "Failed to restore the owner group of the volume path '{}': {}",
                    path.display(),
                    stout::strerror(&error)
                );
            }
        }
        self.allocations.release(&released);
    }
}

fn not_found(path: &Path, error: &io::Error) -> Error {
    Error::io(format_args!("Failed to stat '{}'", path.display()), error)
}

fn parent_volumes(config: &ContainerConfig) -> impl Iterator<Item = &str> {
    let sources = config
        .container_info
        .iter()
        .flat_map(|info| &info.volumes)
        .filter_map(|volume| volume.source.as_ref());
    let paths = sources
        .filter(|source| source.r#type() == source::Type::SandboxPath)
        .filter_map(|source| source.sandbox_path.as_ref());
    paths
        .filter(|path| path.r#type() == sandbox_path::Type::Parent)
        .map(|path| path.path.as_str())
}

/// What `path` leads to inside a sandbox, and its relative path without links.
fn follow(directory: &Path, path: &str) -> io::Result<(Held, PathBuf)> {
    let sandbox = sandbox::hold(directory)?;
    let volume = sandbox.follow(path)?;
    let resolved = volume
        .location()?
        .strip_prefix(sandbox.location()?)
        .map_err(io::Error::other)?
        .to_owned();
    Ok((volume, resolved))
}

/// `mode` changes the mode of directories.
fn set_group(volume: &Held, gid: u32, mode: fn(u32) -> u32) -> io::Result<()> {
    file_tree::change_all(volume, &|file, metadata| {
        file.chown(metadata.uid(), gid)?;
        if metadata.is_dir() {
            file.chmod(mode(metadata.mode() & 0o7777))
        } else {
            Ok(())
        }
    })
}

/// Gives a volume the primary group of its owner.
fn restore_group(sandbox: &Path, path: &Path) -> io::Result<()> {
    let sandbox_files = Held::trusted(sandbox)?;
    let volume = sandbox_files.find(path.strip_prefix(sandbox).map_err(io::Error::other)?)?;
    let gid = match User::from_uid(Uid::from_raw(volume.metadata()?.uid()))? {
        Some(owner) => owner.gid.as_raw(),
        None => sandbox_files.metadata()?.gid(),
    };
    set_group(&volume, gid, |mode| mode & !GROUP_MODE)
}

impl Isolator for VolumeGroups {
    fn name(&self) -> &'static str {
        "volume_gid_manager"
    }

    fn recover(&self, _: &[Recovered<'_>], _: &[ContainerId]) -> Result<(), Error> {
        // These belong to no container, so no file is changed.
        self.release(|path| self.outermost_sandbox(path).is_none());
        // A volume may hang. If no thread can start, the periodic pass does the same.
        let allocations = Arc::clone(&self.allocations);
        let _ = std::thread::Builder::new().spawn(move || allocations.reclaim());
        Ok(())
    }

    fn leftovers(&self) -> Result<Vec<ContainerId>, Error> {
        let paths = self.allocations.paths(Type::SandboxPath);
        let owners = paths
            .iter()
            .filter_map(|path| self.outermost_sandbox(path)?.file_name()?.to_str());
        Ok(owners.map(ContainerId::parse).collect())
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        super::volume_paths::dependency(&self.work_dir, operation)
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        let gids = match &id.parent {
            None => {
                self.share_with_executor(id, Path::new(&config.directory), &config.resources)?
            }
            Some(parent) => self.share_with_nested(parent, config)?,
        };
        let mut info = ContainerLaunchInfo::default();
        // The executor of a task with an image runs as root, and switches the user itself.
        let executor_switches = config.task_info.is_some() && config.rootfs.is_some();
        let groups = if executor_switches {
            &mut info.task_supplementary_groups
        } else {
            &mut info.supplementary_groups
        };
        groups.extend(gids);
        Ok(info)
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        // An error would end the running container. The launch of the nested container that needs the group reports it.
        if id.parent.is_none()
            && let Err(error) = self.share_with_executor(id, update.directory, update.resources)
        {
            tracing::warn!("A volume of container {id} has no group: {error}");
        }
        Ok(())
    }

    fn metrics(&self) -> Vec<(&'static str, u64)> {
        let (total, free) = self.allocations.total_and_free();
        vec![
            ("volume_gid_manager/volume_gids_total", total),
            ("volume_gid_manager/volume_gids_free", free),
        ]
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.persistent().remove(id);
        self.release(|path| {
            let outermost = self
                .outermost_sandbox(path)
                .filter(|sandbox| sandbox.ends_with(&id.root().value));
            outermost.is_some_and(|outermost| {
                path.starts_with(paths::nested_sandbox(outermost, &id.to_string()))
            })
        });
        Ok(())
    }
}
