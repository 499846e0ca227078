//! Ends the tasks of an executor that its agent no longer knows, for example after a change of `--work_dir`.
//!
//! The earlier agent started their processes, so they would outlive the executor, and no agent accepts a kill for them.
//! An executor that is not root can end only the processes of its own user.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use launch::warning;
use linux::process::{self, Stat, Watch};
use proto::mesos::ContainerId;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A process may fork between the search and the signal, so SIGKILL is repeated.
const KILL_ROUNDS: usize = 10;

/// Sends SIGTERM to the processes of these nested containers, and SIGKILL after `grace`. Blocks.
pub fn end(containers: &[&ContainerId], grace: Duration) {
    let mut processes = find(containers);
    signal(&processes, libc::SIGTERM);
    let began = Instant::now();
    while began.elapsed() < grace && !processes.iter().all(Watch::has_exited) {
        std::thread::sleep(POLL_INTERVAL);
    }
    for _ in 0..KILL_ROUNDS {
        signal(&processes, libc::SIGKILL);
        std::thread::sleep(POLL_INTERVAL);
        // Frees their descriptors for the search.
        processes.clear();
        processes = find(containers);
        if processes.is_empty() {
            return;
        }
    }
    let left: Vec<i32> = processes.iter().map(Watch::pid).collect();
    warning!("Failed to end the processes {left:?} of this executor's tasks");
}

fn signal(processes: &[Watch], signal: i32) {
    for process in processes {
        // Those that remain are reported at the end.
        let _ = process.signal(signal);
    }
}

/// The processes that carry the ID of a container, and their descendants, which may have cleared their environment.
fn find(containers: &[&ContainerId]) -> Vec<Watch> {
    let all = process::all().inspect_err(|error| warning!("Failed to list processes: {error}"));
    let mut others = all.unwrap_or_default();
    others.retain(|stat| !stat.zombie);
    let mut found: BTreeSet<i32> = others
        .iter()
        .map(|stat| stat.pid)
        .filter(|pid| is_in(*pid, containers))
        .collect();
    while let Some(index) = others
        .iter()
        .position(|stat: &Stat| found.contains(&stat.parent))
    {
        found.insert(others.swap_remove(index).pid);
    }
    found.into_iter().filter_map(Watch::open).collect()
}

/// A container's ID is a UUID. It is in the path of its cgroup with the Linux launcher, and of its sandbox unless it has an image.
fn is_in(pid: i32, containers: &[&ContainerId]) -> bool {
    let read = |file| {
        let bytes = std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let names_one = |path: &str| {
        path.split('/')
            .any(|part| containers.iter().any(|container| container.value == part))
    };
    read("cgroup").lines().any(names_one)
        || read("environ")
            .split('\0')
            .filter_map(|variable| variable.strip_prefix("MESOS_SANDBOX="))
            .any(names_one)
}
