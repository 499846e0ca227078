//! `/proc`, `/sys` and `/dev` of a container that has its own root file system.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use libc::{MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY, MS_REC, MS_STRICTATIME};
use nix::sys::stat::{Mode, SFlag, mknod};
use proto::mesos::slave::container_file_operation::{Operation, Parameters, Symlink};
use proto::mesos::slave::{ContainerFileOperation, ContainerMountInfo};

const NOTHING_SPECIAL: libc::c_ulong = MS_NOSUID | MS_NOEXEC | MS_NODEV;

/// Parts of `/proc` that are mounted again, read-only.
const READ_ONLY: [&str; 5] = ["bus", "fs", "irq", "sys", "sysrq-trigger"];

/// The devices of every container.
pub const DEVICES: [&str; 6] = ["full", "null", "random", "tty", "urandom", "zero"];

const LINKS: [(&str, &str); 5] = [
    ("/proc/self/fd", "fd"),
    ("/proc/self/fd/0", "stdin"),
    ("/proc/self/fd/1", "stdout"),
    ("/proc/self/fd/2", "stderr"),
    ("pts/ptmx", "ptmx"),
];

/// A new file system of type `kind`.
fn mount(
    kind: &str,
    target: &Path,
    options: Option<&str>,
    flags: libc::c_ulong,
) -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some(kind.to_owned()),
        target: target.to_string_lossy().into_owned(),
        r#type: Some(kind.to_owned()),
        options: options.map(str::to_owned),
        flags: u32::try_from(flags).ok(),
    }
}

/// A bind mount.
pub fn bind(source: &Path, target: &Path, flags: libc::c_ulong) -> ContainerMountInfo {
    ContainerMountInfo {
        source: Some(source.to_string_lossy().into_owned()),
        target: target.to_string_lossy().into_owned(),
        flags: u32::try_from(MS_BIND | flags).ok(),
        ..ContainerMountInfo::default()
    }
}

/// Mounts `rootfs` on itself, then the kernel's file systems at three paths inside it, which must contain no links.
/// `shared_memory` adds `/dev/shm`.
pub fn mounts(
    rootfs: &Path,
    [proc, sys, dev]: [&Path; 3],
    shared_memory: bool,
) -> Vec<ContainerMountInfo> {
    let mut mounts = vec![
        bind(rootfs, rootfs, MS_REC),
        mount("proc", proc, None, NOTHING_SPECIAL),
    ];
    mounts.extend(READ_ONLY.map(|name| {
        bind(
            &proc.join(name),
            &proc.join(name),
            MS_RDONLY | NOTHING_SPECIAL,
        )
    }));
    mounts.push(mount("sysfs", sys, None, MS_RDONLY | NOTHING_SPECIAL));
    mounts.push(mount(
        "tmpfs",
        &sys.join("fs/cgroup"),
        Some("mode=755"),
        NOTHING_SPECIAL,
    ));
    mounts.push(mount(
        "tmpfs",
        dev,
        Some("mode=755"),
        MS_NOSUID | MS_NOEXEC | MS_STRICTATIME,
    ));
    let options = Some("newinstance,ptmxmode=0666,mode=0620,gid=5");
    mounts.push(mount(
        "devpts",
        &dev.join("pts"),
        options,
        MS_NOSUID | MS_NOEXEC,
    ));
    if shared_memory {
        let flags = MS_NOSUID | MS_NODEV | MS_STRICTATIME;
        mounts.push(mount("tmpfs", &dev.join("shm"), Some("mode=1777"), flags));
    }
    mounts
}

/// The usual links in the directory `dev`.
pub fn device_links(dev: &Path) -> Vec<ContainerFileOperation> {
    LINKS
        .map(|(source, name)| link(source, &dev.join(name)))
        .to_vec()
}

/// A link that is made when the container starts.
pub fn link(source: &str, target: &Path) -> ContainerFileOperation {
    let target = target.to_string_lossy().into_owned();
    ContainerFileOperation {
        operation: Some(Operation::Symlink as i32),
        parameters: Some(Parameters::Symlink(Symlink {
            source: Some(source.to_owned()),
            target: Some(target),
        })),
    }
}

/// Creates a device node with the numbers and permissions of `source`.
pub fn copy_device(source: &Path, target: &Path) -> std::io::Result<()> {
    let metadata = std::fs::metadata(source)?;
    let mode = metadata.mode();
    mknod(
        target,
        SFlag::from_bits_truncate(mode),
        Mode::from_bits_truncate(mode),
        metadata.rdev(),
    )?;
    std::fs::set_permissions(target, metadata.permissions())
}
