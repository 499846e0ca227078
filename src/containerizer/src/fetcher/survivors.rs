//! Ends the fetches of an earlier agent. Their launches cannot continue, but they belong to no
//! container, and would go on writing to volumes that other tasks get.

use std::path::{Path, PathBuf};
use std::time::Duration;

use proto::mesos::fetcher::FetcherInfo;

use crate::host::process;

/// `None` unless the process is a fetcher, ours or that of Apache Mesos.
fn sandbox_of(pid: i32) -> Option<PathBuf> {
    if std::fs::read(format!("/proc/{pid}/comm")).ok()? != b"mesos-fetcher\n" {
        return None;
    }

    let environment = std::fs::read(format!("/proc/{pid}/environ")).ok()?;
    let mut variables = environment.split(|byte| *byte == 0);
    let json = variables.find_map(|variable| variable.strip_prefix(b"MESOS_FETCHER_INFO="))?;
    let info: FetcherInfo = proto::json::from_str(json).ok()?;
    Some(info.sandbox_directory.into())
}

/// An agent in another container may use the same path for another directory.
fn is_ours(pid: i32, work_dir: &Path) -> bool {
    sandbox_of(pid).is_some_and(|sandbox| {
        let outermost = crate::files::sandbox::split(&sandbox).0;
        // `slaves/ID/frameworks/ID/executors/ID/runs/ID`
        outermost.ancestors().nth(8) == Some(work_dir) && outermost.exists()
    })
}

/// Must precede this agent's first launch. Blocks.
pub fn kill(work_dir: &Path) {
    let pids = linux::process::pids().unwrap_or_default();
    for pid in pids.into_iter().filter(|pid| is_ours(*pid, work_dir)) {
        tracing::info!("Killing the fetcher {pid}, which an earlier agent started");
        // Recovery does not wait for the exit, which a hung file system can delay.
        let _ = process::kill_helper(pid, Duration::ZERO);
    }
}
