//! Finds and kills processes that the agent or Docker has started for this executor.
//!
//! They are not its descendants, so a unique ID in their cgroup or environment identifies them. An executor that is
//! not root can end only the processes of its own user.

use std::collections::BTreeSet;
use std::time::Duration;

use launch::warning;
use linux::process::{self, Stat, Watch};

/// A process may fork between the search and the signal, so the search is repeated.
const KILL_ROUNDS: usize = 10;
const KILL_INTERVAL: Duration = Duration::from_millis(20);

/// A file in `/proc/PID`; empty if it cannot be read.
pub fn read(pid: i32, file: &str) -> String {
    let bytes = std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Whether a process was started with this `NAME=value`. Can block while that process is stuck on a hung file system.
pub fn has_variable(pid: i32, variable: &str) -> bool {
    read(pid, "environ").split('\0').any(|one| one == variable)
}

/// The processes that match and their descendants, which may have cleared their environment. The oldest is first.
pub fn find(matches: impl Fn(i32) -> bool) -> Vec<Watch> {
    let all = process::all().inspect_err(|error| warning!("Failed to list processes: {error}"));
    let mut candidates = all.unwrap_or_default();
    let own = std::process::id().cast_signed();
    let since = candidates
        .iter()
        .find(|stat| stat.pid == own)
        .map_or(0, |stat| stat.start_ticks);
    candidates.retain(|stat| !stat.zombie && stat.pid != own && stat.start_ticks >= since);
    // Parents come before their children.
    candidates.sort_by_key(|stat| (stat.start_ticks, stat.pid));
    let mut found = BTreeSet::new();
    candidates.retain(|&Stat { pid, parent, .. }| {
        (found.contains(&parent) || matches(pid)) && found.insert(pid)
    });
    candidates
        .iter()
        .filter_map(|stat| Watch::open(stat.pid))
        .collect()
}

/// Skips processes that this user may not signal.
pub fn signal(processes: &[Watch], signal: i32) {
    for process in processes {
        let _ = process.signal(signal);
    }
}

/// Sends SIGKILL to what [`find`] finds. Blocks briefly.
pub fn kill(matches: impl Fn(i32) -> bool) {
    let mut pids = Vec::new();
    for _ in 0..KILL_ROUNDS {
        let found = find(&matches);
        if found.is_empty() {
            return;
        }
        signal(&found, libc::SIGKILL);
        pids = found.iter().map(Watch::pid).collect();
        std::thread::sleep(KILL_INTERVAL);
    }
    warning!("The processes {pids:?} have not ended after SIGKILL");
}
