//! `volume/host_path` and `volume/sandbox_path`: directories and files of the host, or of the sandbox, at another place
//! in a container. Other kinds of volumes are refused.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/volume/{host_path,sandbox_path}.cpp`.

use std::path::{Component, Path, PathBuf};

use guards::Held;
use linux::mounts;
use proto::mesos::Volume;
use proto::mesos::mount_propagation::Mode as Propagation;
use proto::mesos::slave::{ContainerConfig, ContainerMountInfo};
use proto::mesos::volume::Mode;
use proto::mesos::volume::source::{Type, sandbox_path};

use super::{docker_volume, rootfs, volume_csi, volume_secret};
use crate::error::Error;
use crate::isolators::host_paths::Creatable;
use crate::files::sandbox;
use crate::steps::confinement;
use crate::ContainerId;

/// Where a volume comes from.
enum Source {
    Host(PathBuf),
    /// As `Host`; what is mounted below it, there or in the container, is seen at both places.
    HostBothWays(PathBuf),
    /// Relative to the sandbox.
    Sandbox(PathBuf),
    /// Relative to the sandbox of the container around this one.
    Parent(PathBuf),
}

fn source(volume: &Volume, nested: bool) -> Result<Source, Error> {
    // The old way: a relative path is in the sandbox.
    if let Some(path) = &volume.host_path {
        let path = PathBuf::from(path);
        return Ok(if path.is_absolute() { Source::Host(path) } else { Source::Sandbox(path) });
    }
    let source = volume.source.as_ref().ok_or_else(|| Error::refused("Invalid volume: 'source' is not set"))?;
    match source.r#type() {
        Type::HostPath => {
            let host = source.host_path.as_ref().ok_or_else(|| Error::refused("Invalid volume: 'source.host_path' is not set for HOST_PATH volume"))?;
            if !host.path.starts_with('/') {
                return Err(Error::refused(format!("Path '{}' in HOST_PATH volume is not absolute", host.path)));
            }
            let both_ways = host.mount_propagation.as_ref().is_some_and(|one| one.mode() == Propagation::Bidirectional);
            let path = PathBuf::from(&host.path);
            Ok(if both_ways { Source::HostBothWays(path) } else { Source::Host(path) })
        }
        Type::SandboxPath => {
            let sandbox = source.sandbox_path.as_ref();
            let sandbox = sandbox.ok_or_else(|| Error::refused("Invalid volume: 'source.sandbox_path' is not set for SANDBOX_PATH volume"))?;
            match sandbox.r#type() {
                _ if sandbox.path.starts_with('/') => Err(Error::refused(format!("Path '{}' in SANDBOX_PATH volume is absolute", sandbox.path))),
                sandbox_path::Type::Self_ => Ok(Source::Sandbox(PathBuf::from(&sandbox.path))),
                sandbox_path::Type::Parent if nested => Ok(Source::Parent(PathBuf::from(&sandbox.path))),
                sandbox_path::Type::Parent => Err(Error::refused("SANDBOX_PATH volume PARENT type only works for nested container")),
                sandbox_path::Type::Unknown => Err(Error::refused("Unknown SANDBOX_PATH volume type")),
            }
        }
        other => Err(Error::refused(format!("Volumes of type {} are not supported by this build yet", other.as_str_name()))),
    }
}

/// What is made in a sandbox must not leave it.
fn inside(path: &Path) -> Result<&Path, Error> {
    let leaves = path.components().any(|part| matches!(part, Component::ParentDir));
    if leaves { Err(Error::refused(format!("Path '{}' of a volume leaves the sandbox", path.display()))) } else { Ok(path) }
}

/// Makes a mount point below `base`, which is a sandbox or a root file system.
fn create(base: &Path, path: &Path, directory: bool) -> Result<Held, Error> {
    let inside = path.strip_prefix(base).unwrap_or(path);
    let _umask = crate::files::umask::Scope::usual();
    let made = sandbox::hold(base).and_then(|held| held.make_mount_point(held.resolve(inside, &[])?, directory));
    made.map_err(|error| Error::io(format!("Failed to create the mount point at '{}'", path.display()), &error))
}

/// Creates the directory if nothing is there. The helper checks the path again when it mounts it.
fn from_sandbox(directory: &Path, path: &Path) -> Result<PathBuf, Error> {
    let source = directory.join(inside(path)?);
    let found = sandbox::hold(directory).and_then(|held| Ok((held.follow(path)?.location()?, held.location()?)));
    if let Some(real) = found.as_ref().ok().and_then(|(real, base)| real.strip_prefix(base).ok()) {
        return Ok(directory.join(real));
    }
    sandbox::make_volume(directory, path)?;
    Ok(source)
}

/// Whether the fetcher, which runs later, will write a `data:` URI there. It must not find a directory.
fn is_inline_file(config: &ContainerConfig, path: &Path) -> bool {
    config.command_info.uris.iter().any(|uri| {
        Path::new(uri.output_file()) == path
            && stout::downloads::inline_content(&uri.value).is_some()
    })
}

/// A path of the host. One that does not exist is made if it is below one of `creatable`.
fn from_host(path: PathBuf, creatable: &Creatable) -> Result<PathBuf, Error> {
    let shown = path.display();
    match path.metadata() {
        Ok(_) => return Ok(path),
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP)) => {}
        Err(error) => return Err(Error::io(format_args!("Failed to access path '{shown}' in HOST_PATH volume"), &error)),
    }
    if creatable.directories.is_empty() {
        return Err(Error::refused(format!("Path '{shown}' in HOST_PATH volume does not exist")));
    }
    let leaves = path.components().any(|part| matches!(part, Component::ParentDir));
    if leaves || !creatable.directories.iter().any(|allowed| path.starts_with(allowed)) {
        return Err(Error::refused(format!(
            "Path '{shown}' in HOST_PATH volume does not exist and is not whitelisted for creation: Path '{shown}' is not \
             whitelisted"
        )));
    }
    let allowed = creatable.directories.iter().filter(|allowed| path.starts_with(allowed)).max().unwrap_or(&path);
    creatable
        .create(allowed, &path)
        .map_err(|error| Error::io(format!("Failed to create the host path at '{shown}'"), &error))?;
    Ok(path)
}

/// Says that the mount which a path of the host is in stays shared with the container.
fn shared(path: &Path) -> Result<ContainerMountInfo, Error> {
    let shown = path.display();
    let table = mounts::table().map_err(|error| Error::io("Failed to read mount table", &error))?;
    let real = path.canonicalize().map_err(|error| {
        Error::io(format!("Cannot find the mount containing host path '{shown}'"), &error)
    })?;
    let around = mounts::around(&table, &real).filter(|around| around.is_shared()).ok_or_else(|| {
        Error::refused(format!(
            "Cannot setup bidirectional mount propagation for host path '{shown}' because it is not under a shared mount"
        ))
    })?;
    let target = around.target.to_string_lossy().into_owned();
    Ok(ContainerMountInfo { target, flags: u32::try_from(libc::MS_SHARED).ok(), ..ContainerMountInfo::default() })
}

/// Where on the host a volume has to be mounted so that the container sees it at `path`. Makes the mount point, but for
/// absolute paths on the host's file system, where it must be.
pub fn mount_point(config: &ContainerConfig, sandbox_directory: &Path, path: &str, directory: bool) -> Result<PathBuf, Error> {
    let at = Path::new(path);
    let rootfs = config.rootfs.as_deref().map(Path::new);
    if at.is_absolute() {
        let Some(rootfs) = rootfs else {
            return if at.exists() {
                Ok(at.to_owned())
            } else {
                let at = at.display();
                Err(Error::refused(format!("Mount point '{at}' is an absolute path. It must exist if the container shares the host filesystem")))
            };
        };
        let target = rootfs::within(rootfs, at)?;
        create(rootfs, &target, directory)?;
        return Ok(target);
    }
    let target = Path::new(&config.directory).join(inside(at)?);
    create(Path::new(&config.directory), &target, directory)?;
    // By then the sandbox is mounted there.
    rootfs.map_or(Ok(target), |rootfs| Ok(rootfs::within(rootfs, sandbox_directory)?.join(at)))
}

/// A task in a group gets its persistent volumes as volumes of its parent. If `path` is in such a volume, returns its path
/// in the parent's sandbox and the mode of that volume.
fn in_parent_volume(config: &ContainerConfig, path: &Path) -> Option<(PathBuf, Mode)> {
    config.container_info.iter().flat_map(|info| &info.volumes).find_map(|volume| {
        let Ok(Source::Parent(base)) = source(volume, true) else { return None };
        let rest = path.strip_prefix(".").unwrap_or(path).strip_prefix(&volume.container_path).ok()?;
        Some((base.iter().chain(rest).collect(), volume.mode()))
    })
}

/// Whether a host path that is mapped to itself gets a mount: to be read-only, or to stay writable
/// inside one that is.
fn is_mounted_over_itself(config: &ContainerConfig, path: &Path) -> bool {
    let volumes = || config.container_info.iter().flat_map(|info| &info.volumes);
    let contains = |outer: &Path, inner: &Path| {
        matches!((outer.canonicalize(), inner.canonicalize()), (Ok(outer), Ok(inner)) if inner.starts_with(&outer))
    };

    // A read-only mount would stop the writes to the sandbox, and none may lie over a shared mount.
    let spared = volumes().filter_map(|one| match source(one, true) {
        Ok(Source::HostBothWays(path)) if one.mode() == Mode::Rw => Some(path),
        _ => None,
    });
    let spared = Vec::from_iter(spared.chain([PathBuf::from(&config.directory)]));

    volumes().filter(|one| one.mode() == Mode::Ro).any(|one| {
        let at = Path::new(&one.container_path);
        let is_to_itself = confinement::host_path(one) == Some(at);
        is_to_itself && contains(at, path) && !spared.iter().any(|inner| contains(at, inner))
    })
}

fn mount(
    volume: &Volume,
    config: &ContainerConfig,
    sandbox_directory: &Path,
    nested: bool,
    creatable: &Creatable,
) -> Result<Vec<ContainerMountInfo>, Error> {
    let (at, sandbox) = (Path::new(&volume.container_path), Path::new(&config.directory));
    let mut mounts = Vec::new();
    let (mut source, mut read_only) = (source(volume, nested)?, volume.mode() == Mode::Ro);
    if let Source::Sandbox(path) = &source
        && let Some((path, mode)) = in_parent_volume(config, path).filter(|_| nested && at.is_absolute())
    {
        source = Source::Parent(path);
        read_only |= mode == Mode::Ro;
    }
    let source = match source {
        Source::Host(path) => from_host(path, creatable)?,
        Source::HostBothWays(path) => {
            let path = from_host(path, creatable)?;
            mounts.push(shared(&path)?);
            path
        }
        Source::Sandbox(_) if !at.is_absolute() => {
            return Err(Error::refused("'container_path' is relative for SANDBOX_PATH volume SELF type"));
        }
        Source::Sandbox(path) if is_inline_file(config, &path) => {
            sandbox::make_file(sandbox, inside(&path)?)?;
            from_sandbox(sandbox, &path)?
        }
        Source::Sandbox(path) => from_sandbox(sandbox, &path)?,
        Source::Parent(path) => {
            // A nested sandbox is <parent's>/containers/<id>.
            let parent = sandbox.parent().and_then(Path::parent);
            from_sandbox(parent.ok_or_else(|| Error::system("Failed to locate the sandbox for the parent container"))?, &path)?
        }
    };
    let target = mount_point(config, sandbox_directory, &volume.container_path, source.is_dir())?;
    if source != target || is_mounted_over_itself(config, &source) {
        mounts.push(rootfs::bind(&source, &target, libc::MS_REC | if read_only { libc::MS_RDONLY } else { 0 }));
    }
    Ok(mounts)
}

/// The mounts for the volumes that a container asks for, but those of other isolators. Makes mount points, and
/// directories of the host below those in `creatable`.
pub fn mounts(
    id: &ContainerId,
    config: &ContainerConfig,
    sandbox_directory: &Path,
    creatable: &Creatable,
) -> Result<Vec<ContainerMountInfo>, Error> {
    let volumes = config.container_info.iter().flat_map(|info| &info.volumes);
    let elsewhere = |volume: &Volume| {
        let of_others = [volume_secret::is_secret, docker_volume::is_docker_volume, volume_csi::is_csi_volume];
        volume.image.is_some() || of_others.iter().any(|is| is(volume))
    };
    let volumes = volumes.filter(|volume| !elsewhere(volume));
    let nested = id.parent.is_some();
    let mounts = volumes.map(|volume| mount(volume, config, sandbox_directory, nested, creatable));
    let mut mounts = mounts.collect::<Result<Vec<_>, _>>()?.concat();
    // Outer mounts first, so that none hides another.
    mounts.sort_by_key(|mount| Path::new(&mount.target).components().count());
    Ok(mounts)
}
