//! Ends the tasks of an executor that its agent no longer knows, for example after a change of `--work_dir`.
//!
//! The earlier agent started their processes, so they would outlive the executor, and no agent accepts a kill for them.

use std::time::{Duration, Instant};

use linux::process::Watch;
use proto::mesos::ContainerId;

use crate::processes;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends SIGTERM to the processes of these nested containers, and SIGKILL after `grace`. Blocks.
pub fn end(containers: &[&ContainerId], grace: Duration) {
    // A container's ID is a UUID. It is in the path of its cgroup with the Linux launcher, and otherwise of its sandbox.
    let names_one = |path: &str| {
        path.split('/')
            .any(|part| containers.iter().any(|container| container.value == part))
    };
    let in_cgroup = |pid| processes::read(pid, "cgroup").lines().any(names_one);
    let in_sandbox = |pid| {
        processes::read(pid, "environ")
            .split('\0')
            .filter_map(|variable| variable.strip_prefix("MESOS_SANDBOX="))
            .any(names_one)
    };
    // Reading an environment can block.
    let has_cgroups = !processes::find(in_cgroup).is_empty();
    let matches = |pid| {
        if has_cgroups {
            in_cgroup(pid)
        } else {
            in_sandbox(pid)
        }
    };
    let found = processes::find(matches);
    processes::signal(&found, libc::SIGTERM);
    let began = Instant::now();
    while began.elapsed() < grace && !found.iter().all(Watch::has_exited) {
        std::thread::sleep(POLL_INTERVAL);
    }
    // Some may have lost the parent by which they were found.
    let survivors: Vec<i32> = found
        .into_iter()
        .filter(|process| !process.has_exited())
        .map(|process| process.pid())
        .collect();
    processes::kill(|pid| survivors.contains(&pid) || matches(pid));
}
