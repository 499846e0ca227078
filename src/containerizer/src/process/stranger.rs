//! Whether a process id from a file has gone to somebody else since.

use std::path::Path;
use std::time::{Duration, SystemTime};

use linux::process::{Stat, is_out_of_sight, ticks_per_second, uptime};

/// Times of files and of processes are no finer than this.
const SLACK: Duration = Duration::from_millis(100);

/// When the machine was started, by the present clock.
pub fn boot_time() -> Option<SystemTime> {
    SystemTime::now().checked_sub(uptime().ok()?)
}

/// Whether a process was started for this container, or for one with the same root. It may have been if its files cannot be read now.
pub fn bears_name(pid: i32, container: &str) -> bool {
    let root = container.split('.').next().unwrap_or(container);
    ["environ", "cmdline", "cgroup"].into_iter().any(|part| {
        match std::fs::read(format!("/proc/{pid}/{part}")) {
            Ok(text) => String::from_utf8_lossy(&text).contains(root),
            Err(error) => !is_out_of_sight(&error),
        }
    })
}

/// Whether `pid` leads a session as a container's first process does, but began after `file` named it.
///
/// The clock may have been set forward meanwhile, so a process that bears the container's name is never a stranger.
pub fn is_stranger(pid: i32, file: &Path, container: &str) -> bool {
    let is_younger = || {
        let stat = Stat::read(pid).ok()?.filter(|stat| stat.session == pid)?;
        let started = boot_time()?
            + Duration::from_secs_f64(stat.start_ticks as f64 / ticks_per_second() as f64);
        Some(started > file.metadata().ok()?.modified().ok()? + SLACK)
    };
    let stranger = is_younger() == Some(true) && !bears_name(pid, container);
    if stranger {
        tracing::warn!(
            "Process {pid} is younger than '{}': it is not that of container {container}",
            file.display()
        );
    }
    stranger
}
