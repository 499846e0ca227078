//! `filesystem/posix`: persistent volumes appear in the sandbox as symbolic links. Images and other volumes are
//! refused.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/filesystem/posix.cpp`, `paths::getPersistentVolumePath`.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use proto::mesos::resource::disk_info::source;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::Resource;

use super::volume_groups;
use crate::error::Error;
use crate::files::{checkpoint, paths, sandbox};
use crate::{Config, ContainerId, placement};
use crate::isolator::{Dependency, Isolator, Operation, Update};
use crate::concurrency::keyed_lock::{KeyGuard, KeyedLock};

/// `filesystem/posix`.
#[derive(Debug)]
pub struct FilesystemPosix {
    /// Where persistent volumes are.
    pub work_dir: PathBuf,
    /// Where the containers that may use them are known.
    pub runtime_dir: PathBuf,
    /// Whether `--volume_gid_range` is set.
    pub volume_groups: bool,
}

impl FilesystemPosix {
    /// For the agent's directories.
    pub fn new(config: &Config) -> FilesystemPosix {
        FilesystemPosix { work_dir: config.work_dir.clone(), runtime_dir: config.runtime_dir.clone(), volume_groups: config.volume_groups.is_some() }
    }

    /// Whether the sandbox of a running container has the agent's link to a volume.
    fn is_linked(&self, original: &Path) -> bool {
        let config = |id: String| paths::container(&self.runtime_dir, &id).join(paths::CONFIG);
        let configs = paths::list(&self.runtime_dir).into_iter().map(config);
        let configs = configs.filter_map(|path| checkpoint::read_message::<ContainerConfig>(&path).ok().flatten());
        let is_link = |path: PathBuf| {
            path.read_link().is_ok_and(|target| target == original) && path.symlink_metadata().is_ok_and(|link| link.uid() == 0)
        };
        let has_link = |config: ContainerConfig| {
            let Ok(sandbox) = sandbox::hold(Path::new(&config.directory)) else { return false };
            // Only the checkpoint tells of links further down, and only of those from the launch.
            let launched = placement::persistent(&config.resources).flat_map(placement::executor::possible_paths);
            let listed = sandbox.list().into_iter().flatten().flatten().map(|entry| entry.path());
            launched.map(|path| sandbox.path().join(path)).chain(listed).any(is_link)
        };
        configs.into_iter().any(has_link)
    }
}

impl Isolator for FilesystemPosix {
    fn name(&self) -> &'static str {
        "filesystem/posix"
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        super::volume_paths::dependency(&self.work_dir, operation)
    }

    fn prepare(&self, _: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        prepare(self, config)?;
        Ok(ContainerLaunchInfo::default())
    }

    fn update(&self, _: &ContainerId, new: &Update<'_>) -> Result<(), Error> {
        Ok(update(self, new.directory, new.before, new.resources)?)
    }
}

/// Refuses what links cannot give, and links the executor's volumes.
fn prepare(places: &FilesystemPosix, config: &ContainerConfig) -> Result<(), Error> {
    let info = config.executor_info.as_ref();
    if let Some(container) = info.and_then(|info| info.container.as_ref()) {
        if container.mesos.as_ref().is_some_and(|mesos| mesos.image.is_some()) {
            return Err(Error::refused("Container root filesystems not supported"));
        }
        if !container.volumes.is_empty() {
            return Err(Error::refused("Volumes in ContainerInfo is not supported"));
        }
    }
    let resources = info.map(|info| info.resources.as_slice()).unwrap_or_default();
    update(places, Path::new(&config.directory), &[], resources)
}

/// Brings the links of a sandbox from what `before` asks for to what `now` asks for.
fn update(places: &FilesystemPosix, directory: &Path, before: &[Resource], now: &[Resource]) -> Result<(), Error> {
    for (_, name) in not_in(before, now) {
        let link = directory.join(name);
        // The task may have removed the link, or put its own files there.
        if link.read_link().is_err() {
            continue;
        }
        remove_link(directory, name).map_err(|_| {
            Error::system(format!("Failed to remove the symlink for the unneeded persistent volume at '{}'", link.display()))
        })?;
    }
    for (volume, container_path) in not_in(now, before) {
        let Some(original) = volume_path(&places.work_dir, volume) else {
            return Err(Error::refused(format!("Unsupported disk source of persistent volume '{}'", persistence_id(volume))));
        };
        // After a restart, the volume keeps the owner that its running task needs.
        if directory.join(container_path).read_link().is_ok_and(|target| target == original) {
            continue;
        }
        let _alone = one_at_a_time(volume);
        let has_group = places.volume_groups && volume_groups::manages(volume);
        if !has_group && !placement::access::stays_with_task(&places.runtime_dir, directory, &original) {
            own(directory, volume, &original, || places.is_linked(&original))?;
        }
        add_link(&original, directory, container_path)?;
    }
    Ok(())
}

/// Leaves a link that the task has put behind a link of its own. An error would end the executor's other tasks.
pub(super) fn remove_link(directory: &Path, name: &str) -> std::io::Result<()> {
    match sandbox::hold(directory)?.remove(name) {
        Err(error) if guards::is_refusal(&error) => Ok(()),
        removed => removed,
    }
}

/// The volumes that belong in the sandbox, with their paths there.
pub(super) fn volumes(resources: &[Resource]) -> impl Iterator<Item = (&Resource, &str)> {
    resources.iter().filter_map(|resource| Some((resource, placement::sandbox_path(resource)?)))
}

/// The [`volumes`] of `these` that `others` lacks, or has at another path.
pub(super) fn not_in<'a>(these: &'a [Resource], others: &'a [Resource]) -> impl Iterator<Item = (&'a Resource, &'a str)> {
    volumes(these).filter(|(volume, path)| {
        !volumes(others).any(|(other, at)| persistence_id(other) == persistence_id(volume) && at == *path)
    })
}

pub(crate) fn persistence_id(resource: &Resource) -> &str {
    resource.disk.as_ref().and_then(|disk| disk.persistence.as_ref()).map_or("", |persistence| &persistence.id)
}

/// Where a persistent volume lies; `None` for disks whose source is no directory.
pub fn volume_path(work_dir: &Path, volume: &Resource) -> Option<PathBuf> {
    let role = volume.reservations.last().and_then(|reservation| reservation.role.as_deref()).unwrap_or("*");
    let below = |root: &Path| root.join("volumes/roles").join(role.replace('/', " ")).join(persistence_id(volume));
    let Some(source) = volume.disk.as_ref()?.source.as_ref() else { return Some(below(work_dir)) };
    // Those of a plugin are mounted in a place of their own.
    let mounted = |root: &str| match &source.id {
        Some(id) => csi_target(&work_dir.join(root), id),
        None => work_dir.join(root),
    };
    match source.r#type() {
        source::Type::Path => Some(below(&mounted(source.path.as_ref()?.root()))),
        source::Type::Mount => Some(mounted(source.mount.as_ref()?.root())),
        source::Type::Block | source::Type::Raw | source::Type::Unknown => None,
    }
}

pub(crate) fn has_same_directory(one: &Resource, other: &Resource) -> bool {
    volume_path(Path::new(""), one) == volume_path(Path::new(""), other)
}

/// Where a plugin of the Container Storage Interface publishes a volume, `mounts` being the place for all of its volumes.
pub fn csi_target(mounts: &Path, volume: &str) -> PathBuf {
    crate::files::paths::csi_directory(mounts, volume).join("target")
}

/// Held from the question whether a shared volume is in use until it is.
pub(super) fn one_at_a_time(volume: &Resource) -> Option<KeyGuard<'static, Option<PathBuf>>> {
    static SHARING: KeyedLock<Option<PathBuf>> = KeyedLock::new();
    volume.shared.is_some().then(|| SHARING.lock(volume_path(Path::new(""), volume)))
}

/// A container that does not run as root gets the volume for its own, unless others use it.
pub(super) fn own(directory: &Path, volume: &Resource, original: &Path, in_use: impl FnOnce() -> bool) -> Result<(), Error> {
    let sandbox = std::fs::metadata(directory).map_err(|error| {
        Error::io(format!("Failed to get ownership for '{}'", directory.display()), &error)
    })?;
    let (uid, gid) = (sandbox.uid(), sandbox.gid());
    if uid == 0 || std::fs::metadata(original).is_ok_and(|volume| volume.uid() == uid && volume.gid() == gid) {
        return Ok(());
    }
    if volume.shared.is_some() && in_use() {
        tracing::info!("The shared persistent volume at '{}' keeps its owner: another container uses it", original.display());
        return Ok(());
    }
    lchown(original, Some(uid), Some(gid)).map_err(|error| {
        Error::io(format!("Failed to change the ownership of the persistent volume at '{}' with uid {uid} and gid {gid}",
            original.display()), &error)
    })
}

fn add_link(original: &Path, directory: &Path, name: &str) -> Result<(), Error> {
    let link = directory.join(name);
    // Only an empty directory is removed.
    if link.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        let _ = sandbox::hold(directory).and_then(|sandbox| sandbox.remove(name));
    }
    if link.symlink_metadata().is_ok() {
        // Known from before the agent was restarted.
        let (here, there) = (link.canonicalize(), original.canonicalize());
        return match (here, there) {
            (Ok(here), Ok(there)) if here == there => Ok(()),
            _ => Err(Error::system(format!("The existing symlink '{}' does not point to '{}'", link.display(), original.display()))),
        };
    }
    sandbox::hold(directory).and_then(|sandbox| sandbox.link(name, original)).map_err(|_| {
        Error::system(format!("Failed to symlink persistent volume from '{}' to '{}'", original.display(), link.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::resource::disk_info::Persistence;
    use proto::mesos::resource::{DiskInfo, ReservationInfo};
    use proto::mesos::{ContainerInfo, ExecutorInfo, Volume};

    fn at(root: &Path) -> FilesystemPosix {
        FilesystemPosix { work_dir: root.to_owned(), runtime_dir: root.join("run"), volume_groups: false }
    }

    fn volume(id: &str, path: &str) -> Resource {
        Resource {
            name: "disk".to_owned(),
            reservations: vec![ReservationInfo { role: Some("a/b".to_owned()), ..ReservationInfo::default() }],
            disk: Some(Box::new(DiskInfo {
                persistence: Some(Persistence { id: id.to_owned(), principal: None }),
                volume: Some(Volume { container_path: path.to_owned(), ..Volume::default() }),
                ..DiskInfo::default()
            })),
            ..Resource::default()
        }
    }

    // upstream: LinuxFilesystemIsolatorTest.ROOT_PersistentVolumeWithoutRootFilesystem
    #[test]
    fn a_volume_appears_in_the_sandbox_and_goes_when_it_is_not_needed() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let sandbox = root.join("sandbox");
        let stored = root.join("volumes/roles/a b/id1");
        std::fs::create_dir_all(&sandbox).unwrap();
        std::fs::create_dir_all(&stored).unwrap();
        let now = [volume("id1", "data"), volume("id2", "../etc")];
        update(&at(&root), &sandbox, &[], &now).unwrap();
        update(&at(&root), &sandbox, &[], &now).unwrap();
        assert_eq!(std::fs::read_link(sandbox.join("data")).unwrap(), stored);
        assert_eq!(std::fs::read_dir(&sandbox).unwrap().count(), 1);
        update(&at(&root), &sandbox, &now, &[]).unwrap();
        assert_eq!(std::fs::read_dir(&sandbox).unwrap().count(), 0);
    }

    #[test]
    fn volumes_of_the_container_info_are_refused() {
        let container = ContainerInfo { volumes: vec![Volume::default()], ..ContainerInfo::default() };
        let executor_info = ExecutorInfo { container: Some(container), ..ExecutorInfo::default() };
        let config = ContainerConfig { executor_info: Some(executor_info), ..ContainerConfig::default() };
        assert_eq!(prepare(&at(Path::new("/")), &config).unwrap_err(), Error::refused("Volumes in ContainerInfo is not supported"));
    }
}
