//! Takes processes out of the agent's service, because systemd kills all of a service's processes when it stops.
//!
//! The Linux launcher gives containers cgroups of their own. This is for the others that must outlive the agent: executors
//! of the POSIX launcher and of Docker, loggers and I/O switchboards.
//!
//! Upstream: `systemd::mesos::extendLifetime` in `src/linux/systemd.cpp`.

use linux::cgroups::{Cgroup, CgroupError, Hierarchies};

use crate::Config;

/// The cgroup that Apache Mesos uses for the same purpose.
const SLICE: &str = "mesos_executors.slice";

/// Lets a child of the agent survive a restart of the service. Does nothing without systemd or root. Blocks.
pub fn detach(config: &Config, pid: i32) {
    if !config.systemd || !nix::unistd::geteuid().is_root() {
        return;
    }
    for hierarchy in Hierarchies::at(&config.cgroups.hierarchy).of_systemd() {
        let slice = hierarchy.cgroup(SLICE);
        // systemd may remove the cgroup while it is empty.
        if let Err(error) = enter(&slice, pid).or_else(|_| enter(&slice, pid)) {
            tracing::warn!(
                "Process {pid} survives a restart of the agent's service only with KillMode=process: {error}"
            );
        }
    }
}

fn enter(slice: &Cgroup, pid: i32) -> Result<(), CgroupError> {
    slice.create()?;
    slice.home().add(pid)
}
