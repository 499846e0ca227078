//! What a container with a root file system of its own finds in it besides its image: processes, devices, its sandbox.
//!
//! Upstream: the part with `rootfs` of `src/slave/containerizer/mesos/isolators/filesystem/linux.cpp`,
//! `copyDeviceNode` in `src/linux/fs.cpp`.

use crate::error::Error;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use guards::Held;
pub use guards::within;
use launch::container::system_files::{self, DEVICES, copy_device};
pub use launch::container::system_files::{bind, link};
use libc::MS_REC;
use proto::mesos::slave::ContainerLaunchInfo;

/// What tells too much about the machine.
const MASKED: [&str; 11] = [
    "/proc/acpi", "/proc/asound", "/proc/kcore", "/proc/keys", "/proc/key-users", "/proc/latency_stats",
    "/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/firmware",
];

/// Where things are.
pub struct Places<'a> {
    /// The root file system.
    pub rootfs: &'a Path,
    /// A directory for the container's devices, which is made here.
    pub devices: &'a Path,
    /// The sandbox on the host.
    pub sandbox: &'a Path,
    /// `--sandbox_directory`.
    pub sandbox_directory: &'a Path,
}

/// How a container's root file system is completed. `shared_memory`: whether nobody else mounts `/dev/shm`;
/// `privileged`: whether it may know everything.
pub fn furnish(places: &Places<'_>, shared_memory: bool, privileged: bool) -> Result<ContainerLaunchInfo, Error> {
    let rootfs = places.rootfs;
    let [proc, sys, dev] = ["/proc", "/sys", "/dev"].map(|path| within(rootfs, Path::new(path)));
    let (proc, sys, dev) = (proc?, sys?, dev?);
    let mut mounts = system_files::mounts(rootfs, [&proc, &sys, &dev], shared_memory);
    for name in DEVICES {
        copy_device(&Path::new("/dev").join(name), &places.devices.join(name))
            .map_err(|error| Error::io(format!("Failed to prepare standard devices: Failed to import device '{name}'"), &error))?;
        mounts.push(bind(&places.devices.join(name), &dev.join(name), 0));
    }
    let sandbox = within(rootfs, places.sandbox_directory)?;
    let inside = sandbox.strip_prefix(rootfs).unwrap_or(&sandbox);
    let _umask = crate::files::umask::Scope::usual();
    Held::trusted(rootfs).and_then(|image| image.make_directories(inside)).map_err(|error| {
        Error::io(format!("Failed to create sandbox mount point at '{}'", sandbox.display()), &error)
    })?;
    mounts.push(bind(places.sandbox, &sandbox, MS_REC));
    let masked = MASKED.iter().filter(|_| !privileged).filter_map(|path| {
        let (base, rest) = path.strip_prefix("/proc/").map(|rest| (&proc, rest)).or_else(|| Some((&sys, path.strip_prefix("/sys/")?)))?;
        Some(base.join(rest).to_string_lossy().into_owned())
    });
    Ok(ContainerLaunchInfo {
        masked_paths: masked.collect(),
        file_operations: system_files::device_links(&dev),
        mounts,
        ..ContainerLaunchInfo::default()
    })
}

/// Makes the directory for devices, for root alone: the container gets each by a mount.
pub fn make_devices_directory(directory: &Path) -> Result<(), Error> {
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::set_permissions(directory, std::fs::Permissions::from_mode(0o700)))
        .map_err(|error| Error::io("Failed to create container devices directory", &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_of_an_image_stay_in_the_image() {
        let temporary = tempfile::tempdir().unwrap();
        let rootfs = temporary.path().join("rootfs");
        std::fs::create_dir_all(rootfs.join("a")).unwrap();
        symlink("/etc", rootfs.join("absolute")).unwrap();
        symlink("../../../../etc", rootfs.join("a/relative")).unwrap();
        symlink("loop", rootfs.join("loop")).unwrap();
        let within = |path: &str| within(&rootfs, Path::new(path));
        assert_eq!(within("/absolute/x").unwrap(), rootfs.join("etc/x"));
        assert_eq!(within("/a/relative/../x").unwrap(), rootfs.join("x"));
        assert_eq!(within("/new/../../b").unwrap(), rootfs.join("b"));
        assert!(within("/loop/x").is_err());
    }
}
