//! Whether a process id from a file has gone to somebody else since.

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use linux::process::{Stat, is_out_of_sight, ticks_per_second, uptime};

use super::{Leader, Table};

/// Times of files and of processes are no finer than this.
const SLACK: Duration = Duration::from_millis(100);

/// When the machine was started, by the present clock.
pub fn boot_time() -> Option<SystemTime> {
    SystemTime::now().checked_sub(uptime().ok()?)
}

/// For each of some files of a process, whether it names this container or one with the same root.
fn mentions(pid: i32, container: &str) -> impl Iterator<Item = io::Result<bool>> {
    let root = container.split('.').next().unwrap_or(container);
    ["environ", "cmdline", "cgroup"]
        .into_iter()
        .map(move |part| {
            let text = std::fs::read(format!("/proc/{pid}/{part}"))?;
            Ok(String::from_utf8_lossy(&text).contains(root))
        })
}

/// Whether a process was started for this container, or for one with the same root. It may have been if its files cannot be read now.
pub fn bears_name(pid: i32, container: &str) -> bool {
    mentions(pid, container).any(|found| found.unwrap_or_else(|error| !is_out_of_sight(&error)))
}

/// Whether a process certainly is the container's. One that cleared its environment usually still works or writes in the sandbox.
fn belongs_to(pid: i32, container: &str) -> bool {
    let root = container.split('.').next().unwrap_or(container);
    let is_in_sandbox = |link: &str| {
        std::fs::read_link(format!("/proc/{pid}/{link}"))
            .is_ok_and(|path| path.iter().any(|name| name == root))
    };
    mentions(pid, container).any(|found| found.unwrap_or(false))
        || ["cwd", "fd/1", "fd/2"].into_iter().any(is_in_sandbox)
}

/// Whether the container's first process `pid` has exited, and left processes in its session or process group.
///
/// While no agent ran, the ID may have gone to a daemon whose own first process has exited too. An ID is not reused
/// while it has a member, so one member that is the container's proves that all are.
pub fn has_leftovers(pid: i32, container: &str) -> bool {
    if Leader::of(pid) != Leader::Exited {
        return false;
    }
    let members = Table::fresh()
        .map(|table| table.members(pid))
        .unwrap_or_default();
    let proven = members.iter().any(|member| belongs_to(*member, container));
    if !proven && !members.is_empty() {
        tracing::warn!(
            "Leaving processes {members:?} alone: nothing shows that session {pid} is still that of container {container}"
        );
    }
    proven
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
            "Process {pid} is newer than '{}', so it does not belong to container {container}",
            file.display()
        );
    }
    stranger
}
