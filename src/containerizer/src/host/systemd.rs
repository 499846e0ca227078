//! Takes processes out of the agent's service, because systemd kills all of a service's processes when it stops.
//!
//! The Linux launcher gives containers cgroups of their own. This is for the others that must outlive the agent: executors
//! of the POSIX launcher and of Docker, loggers and I/O switchboards.
//!
//! Moving a process does not move its children, and can take longer than a program needs to start one. A process that
//! does not wait for the agent therefore moves itself before `exec`. The agent then repeats the move, to log a failure.
//!
//! Upstream: `systemd::mesos::extendLifetime` in `src/linux/systemd.cpp`.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;

use linux::cgroups::{Cgroup, CgroupError, Hierarchies};

use crate::Config;
use crate::host::spawn;

/// The cgroup that Apache Mesos uses for the same purpose.
const SLICE: &str = "mesos_executors.slice";

/// Starts a program that, with all its descendants, survives a restart of the service. Blocks.
pub fn spawn_detached(config: &Config, command: &spawn::Command<'_>) -> io::Result<i32> {
    let pid = spawn::spawn_joining(command, &open_slices(config))?;
    detach(config, pid);
    Ok(pid)
}

/// Makes the process of `command` leave the service before `exec`. Call [`detach`] when it has started.
pub fn detach_before_exec(config: &Config, command: &mut std::process::Command) {
    let slices = open_slices(config);
    if !slices.is_empty() {
        let join = move || {
            spawn::join(&slices);
            Ok(())
        };
        // SAFETY: `join` only makes system calls.
        unsafe { command.pre_exec(join) };
    }
}

/// Lets a child of the agent, and the children that it starts from now on, survive a restart of the service. Blocks.
pub fn detach(config: &Config, pid: i32) {
    for slice in slices(config) {
        // systemd may remove the cgroup while it is empty.
        if let Err(error) = enter(&slice, pid).or_else(|_| enter(&slice, pid)) {
            tracing::warn!(
                "Process {pid} survives a restart of the agent's service only with KillMode=process: {error}"
            );
        }
    }
}

/// None without systemd or root.
fn slices(config: &Config) -> Vec<Cgroup> {
    if !config.systemd || !nix::unistd::geteuid().is_root() {
        return Vec::new();
    }
    let hierarchies = Hierarchies::at(&config.cgroups.hierarchy).of_systemd();
    hierarchies
        .iter()
        .map(|hierarchy| hierarchy.cgroup(SLICE))
        .collect()
}

/// The `cgroup.procs` files of the slices that can be opened.
fn open_slices(config: &Config) -> Vec<File> {
    let open = |slice: Cgroup| {
        slice.create().ok()?;
        let processes = slice.home().path().join("cgroup.procs");
        File::options().write(true).open(processes).ok()
    };
    slices(config).into_iter().filter_map(open).collect()
}

fn enter(slice: &Cgroup, pid: i32) -> Result<(), CgroupError> {
    slice.create()?;
    slice.home().add(pid)
}
