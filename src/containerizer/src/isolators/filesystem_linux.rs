//! `filesystem/linux`: each container has a mount namespace of its own. Persistent volumes are mounted in the sandbox;
//! the work directory is in a shared mount, so that they come and go in the container as outside. Volumes of the host and
//! of the sandbox (`volume/host_path`, `volume/sandbox_path`) are mounted in the container alone.
//!
//! A container with an image gets what every root file system has. DEBUG containers see what their parent sees.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/filesystem/linux.cpp`.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use guards::Held;
use linux::mounts;
use proto::mesos::Resource;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::Mode;

use super::filesystem_posix::{not_in, one_at_a_time, own, persistence_id, remove_link, volume_path};
use super::{host_volumes, rootfs, volume_groups};
use crate::error::Error;
use crate::files::{checkpoint, paths, sandbox};
use crate::steps::confinement;
use crate::{Config, ContainerId};
use crate::isolators::host_paths::Creatable;
use crate::isolator::{Dependency, Isolator, Operation, Update};

/// `filesystem/linux`.
#[derive(Debug, Default)]
pub struct FilesystemLinux {
    work_dir: PathBuf,
    /// `--host_path_volume_force_creation`
    creatable: Creatable,
    runtime_dir: PathBuf,
    sandbox_directory: PathBuf,
    /// Whether nobody else gives containers their `/dev/shm`.
    shared_memory: bool,
    /// Whether `--volume_gid_range` is set.
    volume_groups: bool,
    /// After a restart, a sandbox is unknown until its container is updated.
    sandboxes: Mutex<HashMap<ContainerId, PathBuf>>,
}

impl FilesystemLinux {
    /// Makes sure that the work directory is in a shared mount, and lets the runtime directory have devices.
    pub fn new(config: &Config) -> Result<FilesystemLinux, String> {
        let work_dir = &config.work_dir;
        mounts::share(work_dir).map_err(|error| {
            format!("Failed to bind mount '{}' and make it a shared mount: {}", work_dir.display(), stout::strerror(&error))
        })?;
        let containers = paths::containers(&config.runtime_dir);
        std::fs::create_dir_all(&containers).and_then(|()| mounts::allow_devices(&containers)).map_err(|error| {
            format!("Failed to allow devices in '{}': {}", containers.display(), stout::strerror(&error))
        })?;
        Ok(FilesystemLinux {
            work_dir: work_dir.clone(),
            creatable: Creatable::new(config),
            runtime_dir: config.runtime_dir.clone(),
            sandbox_directory: config.sandbox_directory.clone(),
            shared_memory: !config.isolation.has("namespaces/ipc"),
            volume_groups: config.volume_groups.is_some(),
            sandboxes: Mutex::default(),
        })
    }

    fn sandboxes(&self) -> MutexGuard<'_, HashMap<ContainerId, PathBuf>> {
        self.sandboxes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a container and all around it share the processes of the agent.
    fn is_privileged(&self, id: &ContainerId, config: &ContainerConfig) -> Result<bool, Error> {
        let shares = |config: &ContainerConfig| {
            let info = config.container_info.as_ref().and_then(|info| info.linux_info.as_ref());
            info.is_some_and(|info| info.share_pid_namespace())
        };
        let mut privileged = shares(config);
        let mut next = id.parent.as_deref();
        while let Some(id) = next.filter(|_| privileged) {
            let path = paths::container(&self.runtime_dir, &id.to_string()).join(paths::CONFIG);
            let found: Option<ContainerConfig> = checkpoint::read_message(&path).map_err(Error::from)?;
            privileged = shares(&found.ok_or_else(|| Error::system(format!("Failed to find config for parent container {id}")))?);
            next = id.parent.as_deref();
        }
        Ok(privileged)
    }

    fn furnish(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let Some(rootfs) = &config.rootfs else { return Ok(ContainerLaunchInfo::default()) };
        let devices = paths::container(&self.runtime_dir, &id.to_string()).join(paths::DEVICES);
        rootfs::make_devices_directory(&devices)?;
        let places = rootfs::Places {
            rootfs: Path::new(rootfs),
            devices: &devices,
            sandbox: Path::new(&config.directory),
            sandbox_directory: &self.sandbox_directory,
        };
        rootfs::furnish(&places, self.shared_memory, self.is_privileged(id, config)?)
    }

    /// For the volumes of docker containers: the work directory stays as it is.
    pub fn of(work_dir: &Path) -> FilesystemLinux {
        FilesystemLinux { work_dir: work_dir.to_owned(), ..FilesystemLinux::default() }
    }

    fn mount(
        &self,
        directory: &Path,
        volume: &Resource,
        name: &str,
        may_be_in_use: bool,
        table: &[mounts::Mount],
    ) -> Result<(), Error> {
        let target = directory.join(name);
        let _alone = one_at_a_time(volume);
        // Known from before the agent was restarted; a link is from a time with `filesystem/posix`.
        let linked = target.read_link().is_ok_and(|original| Some(original) == volume_path(&self.work_dir, volume));
        // A hidden mount of a running task stays as it is. One that an ended task left must not count for the next task.
        let is_mounted = |point: &Path| {
            if may_be_in_use {
                table.iter().any(|mount| mount.target == point)
            } else {
                mounts::is_mount_point(table, point)
            }
        };
        if linked || directory.canonicalize().is_ok_and(|real| is_mounted(&real.join(name))) {
            return Ok(());
        }
        let Some(source) = volume_path(&self.work_dir, volume) else {
            return Err(Error::refused(format!("Unsupported disk source of persistent volume '{}'", persistence_id(volume))).into());
        };
        let is_source = |path: &Path| Held::trusted(path).and_then(|held| held.is(&Held::trusted(&source)?)).unwrap_or(false);
        let has_group = self.volume_groups && volume_groups::manages(volume);
        if !has_group && !crate::placement::access::stays_with_task(&self.runtime_dir, directory, &source) {
            // Another container may have mounted a shared volume since `table` was read.
            let table = if volume.shared.is_some() { mount_table()? } else { Vec::new() };
            own(directory, volume, &source, || {
                // Volumes on other file systems are not accessed, because they may hang.
                let around = source.canonicalize().ok().and_then(|real| mounts::around(&table, &real));
                let is_alike = |mount: &&mounts::Mount| around.is_none_or(|ours| may_be_same_file_system(ours, mount));
                table.iter().filter(is_alike).any(|mount| container_of(&mount.target).is_some() && is_source(&mount.target))
            })?;
        }
        let made = sandbox::hold(directory).and_then(|sandbox| Ok((sandbox.make_directories(name)?, sandbox)));
        let (point, sandbox) = made.map_err(|error| {
            Error::io(format_args!("Failed to create persistent volume mount point at '{}'", target.display()), &error)
        })?;
        let mode = volume.disk.as_ref().and_then(|disk| disk.volume.as_ref()).map(|volume| volume.mode());
        let mounted = mounts::bind(&source, &point.path(), false).and_then(|()| {
            // `point` is what the volume covers; the volume has to be looked up.
            let found = sandbox.find(name)?;
            if !is_source(&found.path()) {
                return Err(std::io::Error::other("the mount point was moved"));
            }
            if mode == Some(Mode::Ro) { mounts::make_read_only(&found.path()) } else { Ok(()) }
        });
        mounted.map_err(|error| {
            Error::io(format_args!("Failed to mount persistent volume from '{}' to '{}'", source.display(), target.display()), &error)
        })
    }

    /// Brings what is mounted in a sandbox from what `before` asks for to what `now` asks for.
    pub fn change(&self, directory: &Path, before: &[Resource], now: &[Resource]) -> Result<(), Error> {
        for (_, name) in not_in(before, now) {
            let target = directory.join(name);
            release(directory, name).map_err(|error| {
                Error::io(format_args!("Failed to unmount unneeded persistent volume at '{}'", target.display()), &error)
            })?;
        }
        if not_in(now, before).next().is_none() {
            return Ok(());
        }
        self.mount_new(directory, before, now, &mount_table()?)
    }

    /// Mounts what `now` asks for and `before` does not. `table` is from before these mounts.
    pub fn mount_new(
        &self,
        directory: &Path,
        before: &[Resource],
        now: &[Resource],
        table: &[mounts::Mount],
    ) -> Result<(), Error> {
        // The first update after a restart does not know what the container had.
        let may_be_in_use = before.is_empty();

        // A shared volume is listed once for each of its users.
        let mut names = HashSet::new();
        let mut new = not_in(now, before).filter(|(_, name)| names.insert(*name));
        new.try_for_each(|(volume, name)| self.mount(directory, volume, name, may_be_in_use, table))
    }
}

fn mount_table() -> Result<Vec<mounts::Mount>, Error> {
    mounts::table().map_err(|error| Error::io("Failed to get mount table", &error))
}

/// Removes a persistent volume from a sandbox. An error ends the executor, with its other tasks.
pub(super) fn release(directory: &Path, name: &str) -> std::io::Result<()> {
    let target = directory.join(name);
    if target.read_link().is_ok() {
        return remove_link(directory, name);
    }
    let sandbox = sandbox::hold(directory)?;
    // If the work directory is behind a link, Apache Mesos mounts the volume again at each restart.
    loop {
        match sandbox::detach_at(&sandbox, name.as_ref()) {
            Ok(()) => {}
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => break,
            // The task has moved a directory above it. The cleanup finds the mount.
            Err(error) if guards::is_refusal(&error) || matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENOTDIR)) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
    // Only an empty directory is removed. If a mount of the work directory hid the volume, this one holds the task's writes.
    if let Err(error) = sandbox.remove(name) {
        tracing::warn!("Keeping the mount point '{}' of a released persistent volume: {}", target.display(), stout::strerror(&error));
    }
    Ok(())
}

/// Mounts of one file system have the same options, except that btrfs adds each mount's subvolume.
fn may_be_same_file_system(one: &mounts::Mount, other: &mounts::Mount) -> bool {
    let is_common = |option: &&String| !option.starts_with("subvol");
    one.filesystem == other.filesystem && one.options.iter().filter(is_common).eq(other.options.iter().filter(is_common))
}

/// The executor's container in whose sandbox a path is.
pub(crate) fn container_of(path: &Path) -> Option<&str> {
    let names: Vec<&str> = path.iter().map(|name| name.to_str().unwrap_or_default()).collect();
    names.windows(8).find_map(|names| match *names {
        ["slaves", _, "frameworks", _, "executors", _, "runs", container] => Some(container),
        _ => None,
    })
}

/// Whether a path is in the sandbox of a container. A nested one has no mounts here, and any name that it likes.
fn is_of(path: &Path, id: &ContainerId) -> bool {
    id.parent.is_none() && container_of(path) == Some(id.value.as_str())
}

/// Unmounts everything in the sandbox of an executor's container. Blocks.
pub(crate) fn unmount_volumes(id: &ContainerId, directory: Option<&Path>) -> Result<(), Error> {
    let searched = |directory: &Path| {
        let runs = directory.parent().and_then(|runs| Held::trusted(runs).ok());
        is_of(directory, id) && runs.is_some_and(|runs| mounts::detach_by_search(runs, id.value.as_ref()))
    };
    if id.parent.is_some() || directory.is_some_and(searched) {
        return Ok(());
    }
    sandbox::detach(|target| is_of(target, id)).map_err(|error| Error::io("Failed to unmount volume", &error))
}

impl Isolator for FilesystemLinux {
    fn name(&self) -> &'static str {
        "filesystem/linux"
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        super::volume_paths::dependency(&self.work_dir, operation)
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        if config.container_class() == ContainerClass::Debug {
            if config.rootfs.is_some() {
                return Err(Error::refused("A 'rootfs' cannot be set for DEBUG containers"));
            }
            if config.container_info.as_ref().is_some_and(|info| !info.volumes.is_empty()) {
                return Err(Error::refused("Volumes not supported for DEBUG containers"));
            }
            return Ok(ContainerLaunchInfo { enter_namespaces: vec![libc::CLONE_NEWNS], ..ContainerLaunchInfo::default() });
        }
        let mut info = self.furnish(id, config)?;
        // The persistent volumes of a nested container are those of its parent.
        if id.parent.is_none() {
            self.sandboxes().insert(id.clone(), config.directory.clone().into());
            self.change(Path::new(&config.directory), &[], &config.resources)?;
        }
        // After the persistent volumes: sources and mount points may be inside them.
        info.mounts.extend(host_volumes::mounts(id, config, &self.sandbox_directory, &self.creatable)?);
        if !self.creatable.directories.is_empty() && !confinement::is_unprivileged(config) {
            self.creatable.mark_writable(config);
        }
        info.clone_namespaces.push(libc::CLONE_NEWNS);
        Ok(info)
    }

    fn update(&self, id: &ContainerId, new: &Update<'_>) -> Result<(), Error> {
        self.sandboxes().insert(id.clone(), new.directory.to_owned());
        self.change(new.directory, new.before, new.resources)
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let directory = self.sandboxes().remove(id);
        unmount_volumes(id, directory.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_belong_to_the_container_in_whose_sandbox_they_are() {
        let id = ContainerId::top_level("c1");
        assert!(is_of(Path::new("/w/slaves/S/frameworks/F/executors/E/runs/c1/data"), &id));
        assert!(!is_of(Path::new("/w/slaves/S/frameworks/F/executors/E/runs/c10/data"), &id));
        assert!(!is_of(Path::new("/w/runs"), &id));
    }
}
