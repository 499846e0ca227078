//! What agents before 1.8 leave to `mesos-containerizer`. They start ours between the installation of the package and
//! their own restart. So do the command executors that they started.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::mount::MsFlags;
use proto::mesos::slave::ContainerLaunchInfo;

use super::flags::MountFlags;
use super::untrusted::Untrusted;
use super::{Failure, files, system_files};

const SYSTEM_DIRECTORIES: [&str; 3] = ["/proc", "/sys", "/dev"];

/// The subcommand `mount`, which 1.4 runs first in each new mount namespace.
pub fn mount(flags: &MountFlags) -> i32 {
    let Err(Failure(text)) = change_propagation(flags) else {
        return 0;
    };
    errln!("{text}");
    1
}

fn change_propagation(flags: &MountFlags) -> Result<(), Failure> {
    let none: Option<&str> = None;
    match (flags.operation.as_deref(), flags.path.as_deref()) {
        (Some("make-rslave"), Some(path)) => {
            nix::mount::mount(none, path, none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none).map_err(
                |errno| Failure::errno(format!("Failed to mark rslave with path '{path}'"), errno),
            )
        }
        (Some("make-rslave"), None) => Err(Failure::new("Flag --path is required for make-rslave")),
        (Some(other), _) => Err(Failure(format!("Unsupported mount operation '{other}'"))),
        (None, _) => Err(Failure::new("Flag --operation is not specified")),
    }
}

/// The container's root file system, if its `/proc`, `/sys` and `/dev` are left to us. Later agents list these mounts,
/// after one of the root file system on itself. For a command task, they were made when its executor was launched.
pub fn bare_rootfs(info: &ContainerLaunchInfo) -> Option<&Path> {
    let rootfs = Path::new(info.rootfs.as_deref()?);
    let is_listed = info
        .mounts
        .iter()
        .any(|mount| Path::new(&mount.target) == rootfs);
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let is_mounted = |path: &&str| {
        let found = guards::within(rootfs, Path::new(path))
            .ok()
            .and_then(|path| device(&path));
        found.is_some() && found != device(rootfs)
    };
    (!is_listed && !SYSTEM_DIRECTORIES.iter().all(is_mounted)).then_some(rootfs)
}

/// Gives `rootfs` its `/proc`, `/sys` and `/dev`. The process must have its own mount namespace.
pub fn complete(rootfs: &Path) -> Result<(), Failure> {
    let [proc, sys, dev] =
        SYSTEM_DIRECTORIES.map(|path| guards::within(rootfs, Path::new(path)).map_err(Failure));
    let (proc, sys, dev) = (proc?, sys?, dev?);
    let info = ContainerLaunchInfo {
        clone_namespaces: vec![libc::CLONE_NEWNS],
        mounts: system_files::mounts(rootfs, [&proc, &sys, &dev], true),
        ..ContainerLaunchInfo::default()
    };
    let mut untrusted = Untrusted::inherited();
    files::prepare_mounts(&info, &mut untrusted)?;
    // Containers with GPUs rely on finding these, too.
    let of_host = std::fs::read_dir("/dev").into_iter().flatten().flatten();
    let gpus = of_host
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.starts_with("nvidia"));
    for name in system_files::DEVICES
        .map(str::to_owned)
        .into_iter()
        .chain(gpus)
    {
        let source = Path::new("/dev").join(&name);
        if !source.is_dir() {
            system_files::copy_device(&source, &dev.join(&name)).map_err(|error| {
                Failure::io(format!("Failed to import device '{name}'"), &error)
            })?;
        }
    }
    system_files::device_links(&dev)
        .iter()
        .try_for_each(|link| files::execute(link, &untrusted))
}
