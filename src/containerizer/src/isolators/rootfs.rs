//! What a container with a root file system of its own finds in it besides its image: processes, devices, its sandbox.
//!
//! Upstream: the part with `rootfs` of `src/slave/containerizer/mesos/isolators/filesystem/linux.cpp`,
//! `copyDeviceNode` in `src/linux/fs.cpp`.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use guards::Held;
pub use guards::within;
use libc::{MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY, MS_REC, MS_STRICTATIME};
use nix::sys::stat::{Mode, SFlag, mknod};
use proto::mesos::slave::container_file_operation::{Parameters, Symlink};
use proto::mesos::slave::{ContainerFileOperation, ContainerLaunchInfo, ContainerMountInfo, container_file_operation};

const NOTHING_SPECIAL: libc::c_ulong = MS_NOSUID | MS_NOEXEC | MS_NODEV;

/// Parts of `/proc` that are mounted again, read-only.
const READ_ONLY: [&str; 5] = ["bus", "fs", "irq", "sys", "sysrq-trigger"];

/// What tells too much about the machine.
const MASKED: [&str; 11] = [
    "/proc/acpi", "/proc/asound", "/proc/kcore", "/proc/keys", "/proc/key-users", "/proc/latency_stats",
    "/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/firmware",
];

const DEVICES: [&str; 6] = ["full", "null", "random", "tty", "urandom", "zero"];

const LINKS: [(&str, &str); 5] = [
    ("/proc/self/fd", "fd"), ("/proc/self/fd/0", "stdin"), ("/proc/self/fd/1", "stdout"), ("/proc/self/fd/2", "stderr"),
    ("pts/ptmx", "ptmx"),
];

fn mount(source: &str, target: &Path, kind: Option<&str>, options: Option<&str>, flags: libc::c_ulong) -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some(source.to_owned()),
        target: target.to_string_lossy().into_owned(),
        r#type: kind.map(str::to_owned),
        options: options.map(str::to_owned),
        flags: u32::try_from(flags).ok(),
    }
}

/// A bind mount.
pub fn bind(source: &Path, target: &Path, flags: libc::c_ulong) -> ContainerMountInfo {
    mount(&source.to_string_lossy(), target, None, None, MS_BIND | flags)
}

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
pub fn furnish(places: &Places<'_>, shared_memory: bool, privileged: bool) -> Result<ContainerLaunchInfo, String> {
    let rootfs = places.rootfs;
    let [proc, sys, dev] = ["/proc", "/sys", "/dev"].map(|path| within(rootfs, Path::new(path)));
    let (proc, sys, dev) = (proc?, sys?, dev?);
    let mut mounts = vec![bind(rootfs, rootfs, MS_REC), mount("proc", &proc, Some("proc"), None, NOTHING_SPECIAL)];
    mounts.extend(READ_ONLY.map(|name| bind(&proc.join(name), &proc.join(name), MS_RDONLY | NOTHING_SPECIAL)));
    mounts.push(mount("sysfs", &sys, Some("sysfs"), None, MS_RDONLY | NOTHING_SPECIAL));
    mounts.push(mount("tmpfs", &sys.join("fs/cgroup"), Some("tmpfs"), Some("mode=755"), NOTHING_SPECIAL));
    mounts.push(mount("tmpfs", &dev, Some("tmpfs"), Some("mode=755"), MS_NOSUID | MS_NOEXEC | MS_STRICTATIME));
    let options = Some("newinstance,ptmxmode=0666,mode=0620,gid=5");
    mounts.push(mount("devpts", &dev.join("pts"), Some("devpts"), options, MS_NOSUID | MS_NOEXEC));
    if shared_memory {
        let flags = MS_NOSUID | MS_NODEV | MS_STRICTATIME;
        mounts.push(mount("tmpfs", &dev.join("shm"), Some("tmpfs"), Some("mode=1777"), flags));
    }
    for name in DEVICES {
        copy_device(&Path::new("/dev").join(name), &places.devices.join(name))
            .map_err(|error| format!("Failed to prepare standard devices: Failed to import device '{name}': {}", stout::strerror(&error)))?;
        mounts.push(bind(&places.devices.join(name), &dev.join(name), 0));
    }
    let sandbox = within(rootfs, places.sandbox_directory)?;
    let inside = sandbox.strip_prefix(rootfs).unwrap_or(&sandbox);
    Held::trusted(rootfs).and_then(|image| image.make_directories(inside)).map_err(|error| {
        format!("Failed to create sandbox mount point at '{}': {}", sandbox.display(), stout::strerror(&error))
    })?;
    mounts.push(bind(places.sandbox, &sandbox, MS_REC));
    let masked = MASKED.iter().filter(|_| !privileged).filter_map(|path| {
        let (base, rest) = path.strip_prefix("/proc/").map(|rest| (&proc, rest)).or_else(|| Some((&sys, path.strip_prefix("/sys/")?)))?;
        Some(base.join(rest).to_string_lossy().into_owned())
    });
    Ok(ContainerLaunchInfo {
        masked_paths: masked.collect(),
        file_operations: LINKS.map(|(source, name)| link(source, &dev.join(name))).to_vec(),
        mounts,
        ..ContainerLaunchInfo::default()
    })
}

/// A link that is made when the container starts.
pub fn link(source: &str, target: &Path) -> ContainerFileOperation {
    let target = target.to_string_lossy().into_owned();
    ContainerFileOperation {
        operation: Some(container_file_operation::Operation::Symlink as i32),
        parameters: Some(Parameters::Symlink(Symlink { source: Some(source.to_owned()), target: Some(target) })),
    }
}

/// Makes the directory for devices, for root alone: the container gets each by a mount.
pub fn make_devices_directory(directory: &Path) -> Result<(), String> {
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::set_permissions(directory, std::fs::Permissions::from_mode(0o700)))
        .map_err(|error| format!("Failed to create container devices directory: {}", stout::strerror(&error)))
}

fn copy_device(source: &Path, target: &Path) -> std::io::Result<()> {
    let metadata = std::fs::metadata(source)?;
    let mode = metadata.mode();
    mknod(target, SFlag::from_bits_truncate(mode), Mode::from_bits_truncate(mode), metadata.rdev())?;
    std::fs::set_permissions(target, metadata.permissions())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_of_an_image_stay_in_the_image() {
        let rootfs = std::env::temp_dir().join(format!("mesos-within-{}", std::process::id()));
        std::fs::create_dir_all(rootfs.join("a")).unwrap();
        symlink("/etc", rootfs.join("absolute")).unwrap();
        symlink("../../../../etc", rootfs.join("a/relative")).unwrap();
        symlink("loop", rootfs.join("loop")).unwrap();
        let within = |path: &str| within(&rootfs, Path::new(path));
        assert_eq!(within("/absolute/x").unwrap(), rootfs.join("etc/x"));
        assert_eq!(within("/a/relative/../x").unwrap(), rootfs.join("x"));
        assert_eq!(within("/new/../../b").unwrap(), rootfs.join("b"));
        assert!(within("/loop/x").is_err());
        std::fs::remove_dir_all(rootfs).unwrap();
    }
}
