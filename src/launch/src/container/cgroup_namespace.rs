//! The cgroup namespace of a container with an image, in which `/proc/self/cgroup` agrees with `/sys/fs/cgroup`.
//!
//! The root of a namespace is the cgroup of the process that makes it, so it is made here and not when the agent forks.

use std::fs::File;

use nix::sched::{CloneFlags, setns, unshare};
use proto::mesos::slave::ContainerLaunchInfo;

/// Makes the namespace that `info` asks for, or joins that of the process whose mount namespace is entered.
///
/// Linux has cgroup namespaces since 4.6. Without one the container still runs, with the same limits and mounts.
pub fn enter(info: &ContainerLaunchInfo, mount_target: Option<i32>) {
    let kind = CloneFlags::from_bits_retain(libc::CLONE_NEWCGROUP);
    if info.clone_namespaces.contains(&libc::CLONE_NEWCGROUP) {
        if let Err(errno) = unshare(kind) {
            errln!(
                "Running without a cgroup namespace, so Java may not detect the container's limits: {}",
                errno.desc()
            );
        }
    } else if let Some(Ok(namespace)) =
        mount_target.map(|pid| File::open(format!("/proc/{pid}/ns/cgroup")))
    {
        // The output of a session belongs to its command.
        let _ = setns(namespace, kind);
    }
}
