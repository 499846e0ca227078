//! `volume/secret`: secrets as files that are in memory alone, and only in the container.
//!
//! The agent writes each into its runtime directory; the helper process moves it from there into a file system in memory
//! that nobody else sees.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/volume/secret.cpp`.

use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use proto::mesos::slave::container_file_operation::{Operation, Parameters, Rename};
use proto::mesos::slave::{
    ContainerClass, ContainerConfig, ContainerFileOperation, ContainerLaunchInfo, ContainerMountInfo,
};
use proto::mesos::Volume;
use proto::mesos::volume::{Mode, source::Type};

use super::{environment_secret, host_volumes};
use crate::error::Error;
use crate::isolator::{self, Dependency, Isolator};
use crate::files::{paths, sandbox};
use crate::{Config, ContainerId};

/// `volume/secret`.
#[derive(Debug)]
pub struct VolumeSecret {
    directory: PathBuf,
    sandbox_directory: PathBuf,
}

/// Whether a volume is for this isolator.
pub fn is_secret(volume: &Volume) -> bool {
    volume.source.as_ref().is_some_and(|source| source.r#type() == Type::Secret)
}

fn failed(what: &str, path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let text = format!("{what} '{}'", path.display());
    move |error| Error::io(text, &error)
}

/// For root alone.
fn create_private(directory: &Path) -> std::io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn operation(kind: Operation, parameters: Parameters) -> ContainerFileOperation {
    ContainerFileOperation { operation: Some(kind as i32), parameters: Some(parameters) }
}

fn mount(source: &Path, target: &Path, kind: Option<&str>, flags: libc::c_ulong) -> ContainerFileOperation {
    let mount = ContainerMountInfo {
        source: Some(source.to_string_lossy().into_owned()),
        target: target.to_string_lossy().into_owned(),
        r#type: kind.map(str::to_owned),
        flags: u32::try_from(flags).ok(),
        ..ContainerMountInfo::default()
    };
    operation(Operation::Mount, Parameters::Mount(mount))
}

/// Where the container has the volume; makes a file or directory there that it can be mounted on.
pub fn target(config: &ContainerConfig, sandbox_directory: &Path, volume: &Volume, directory: bool) -> Result<PathBuf, Error> {
    let at = Path::new(&volume.container_path);
    if config.rootfs.is_none() && at.is_absolute() && !at.exists() {
        return Err(Error::refused(format!("Absolute container path '{}' does not exist", at.display())));
    }
    host_volumes::mount_point(config, sandbox_directory, &volume.container_path, directory)
}

impl VolumeSecret {
    /// Makes the directory for secrets on their way.
    pub fn new(config: &Config) -> Result<VolumeSecret, String> {
        let directory = config.runtime_dir.join(paths::SECRETS);
        create_private(&directory).map_err(|error| {
            format!("Failed to create secret directory on the host tmpfs:{}", stout::strerror(&error))
        })?;
        Ok(VolumeSecret { directory, sandbox_directory: config.sandbox_directory.clone() })
    }

    fn of(&self, id: &ContainerId) -> PathBuf {
        self.directory.join(id.to_string())
    }

    /// What the helper process does to have a secret at its place in the container. `memory` is its file system.
    fn place(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
        memory: &Path,
        volume: &Volume,
    ) -> Result<[ContainerFileOperation; 2], String> {
        let secret = volume.source.as_ref().and_then(|source| source.secret.as_ref());
        let secret = environment_secret::value(secret.ok_or("volume.source.secret is not specified")?)?;
        let target = target(config, &self.sandbox_directory, volume, false)?;
        let written = self.of(id).join(uuid::Uuid::new_v4().to_string());
        let mut options = std::fs::OpenOptions::new();
        // Whoever the container's user is may read it there.
        let _umask = crate::files::umask::Scope::usual();
        let file = options.write(true).create_new(true).mode(0o644).open(&written);
        file.and_then(|mut file| std::io::Write::write_all(&mut file, secret)).map_err(failed("Error writing secret to", &written))?;
        let kept = memory.join(written.file_name().unwrap_or_default());
        let read_only = if volume.mode() == Mode::Ro { libc::MS_RDONLY } else { 0 };
        let text = |path: &Path| Some(path.to_string_lossy().into_owned());
        Ok([
            operation(Operation::Rename, Parameters::Rename(Rename { source: text(&written), target: text(&kept) })),
            mount(&kept, &target, None, libc::MS_BIND | libc::MS_REC | read_only),
        ])
    }
}

impl Isolator for VolumeSecret {
    fn name(&self) -> &'static str {
        "volume/secret"
    }

    fn reads_secrets(&self) -> bool {
        true
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, _: &ContainerId, operation: isolator::Operation<'_>) -> Dependency {
        let isolator::Operation::Prepare(config) = operation else { return Dependency::Local };
        let secrets = config.container_info.iter().flat_map(|info| &info.volumes).filter(|volume| is_secret(volume));
        Dependency::file_systems(secrets.filter_map(|volume| super::volume_paths::mount_point_on_host(config, volume)))
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let volumes = config.container_info.iter().flat_map(|info| &info.volumes);
        let mut volumes = volumes.filter(|volume| is_secret(volume)).peekable();
        if volumes.peek().is_none() || config.container_class() == ContainerClass::Debug {
            return Ok(ContainerLaunchInfo::default());
        }
        let directory = self.of(id);
        create_private(&directory).map_err(failed("Failed to create container directory at", &directory))?;
        let sandbox = Path::new(&config.directory);
        let name = format!("{}-{}", paths::SECRETS, uuid::Uuid::new_v4());
        let memory = sandbox.join(&name);
        let made = sandbox::hold(sandbox).and_then(|sandbox| sandbox.make_directories(&name));
        made.map_err(failed("Failed to create sandbox secret root directory at", &memory))?;
        let mut file_operations = vec![mount(Path::new("ramfs"), &memory, Some("ramfs"), 0)];
        for volume in volumes {
            file_operations.extend(self.place(id, config, &memory, volume)?);
        }
        let clone_namespaces = vec![libc::CLONE_NEWNS];
        Ok(ContainerLaunchInfo { clone_namespaces, file_operations, ..ContainerLaunchInfo::default() })
    }

    /// Secrets of a container that never started are still there.
    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let directory = self.of(id);
        match std::fs::remove_dir_all(&directory) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(failed("Failed to remove the container directory", &directory)(error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}
