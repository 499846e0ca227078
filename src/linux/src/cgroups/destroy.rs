//! Ends everything in a cgroup and removes it.
//!
//! Upstream: `cgroups::destroy` and `TasksKiller` in `src/linux/cgroups.cpp`.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use cgroups_rs::freezer::{FreezerController, FreezerState};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpid};

use super::cgroup::{Cgroup, CgroupError, Version};

/// How long processes may take to freeze before they are killed as they are.
const FREEZE_PATIENCE: Duration = Duration::from_millis(500);

/// Why a cgroup is still there.
#[derive(Debug, thiserror::Error)]
pub enum DestroyError {
    /// A file cannot be used.
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    /// Processes that cannot be ended, such as those that wait for a broken disk.
    #[error("Timed out after {}: {left} processes are left in '{cgroup}'", .after.as_secs_f64())]
    Alive {
        /// How many.
        left: usize,
        /// Where.
        cgroup: String,
        /// How long they had.
        after: Duration,
    },
    /// The kernel says that it is in use.
    #[error("Failed to remove directory '{cgroup}': {}", stout::strerror(.source))]
    Remove {
        /// Which.
        cgroup: String,
        /// Why not.
        source: io::Error,
    },
}

/// Waits between two looks, longer each time.
struct Pause(Duration);

impl Pause {
    fn new() -> Pause {
        Pause(Duration::from_micros(250))
    }

    fn take(&mut self) {
        std::thread::sleep(self.0);
        self.0 = (self.0 * 2).min(Duration::from_millis(20));
    }
}

/// Kills every process in a cgroup and below, then removes it with all below. One that is not there is no error.
///
/// Processes can only be killed for certain where the hierarchy can freeze them (`freezer`, or version 2). In others
/// they must have ended before.
pub fn destroy(cgroup: &Cgroup, patience: Duration) -> Result<(), DestroyError> {
    let deadline = Instant::now() + patience;
    if !cgroup.exists() {
        return Ok(());
    }
    kill_all(cgroup, deadline, patience)?;
    for child in cgroup.descendants()? {
        remove(&cgroup.path().join(child), deadline)?;
    }
    remove(cgroup.path(), deadline)
}

/// All processes of the tree. Those of other process namespaces appear as 0.
fn processes(cgroup: &Cgroup) -> Result<Vec<i32>, CgroupError> {
    let cgroups = cgroup.descendants()?.into_iter().map(|child| cgroup.child(child)).chain([cgroup.clone()]);
    let mut all = Vec::new();
    for one in cgroups {
        match one.processes() {
            Ok(processes) => all.extend(processes),
            Err(_) if !one.exists() => {}
            Err(error) => return Err(error),
        }
    }
    let own = getpid().as_raw();
    all.retain(|pid| *pid > 0 && *pid != own);
    Ok(all)
}

fn kill_all(cgroup: &Cgroup, deadline: Instant, patience: Duration) -> Result<(), DestroyError> {
    let mut pause = Pause::new();
    loop {
        let left = processes(cgroup)?;
        if left.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let cgroup = cgroup.path().display().to_string();
            return Err(DestroyError::Alive { left: left.len(), cgroup, after: patience });
        }
        if cgroup.has("cgroup.kill") {
            cgroup.write("cgroup.kill", "1")?;
        } else if cgroup.has(freezer_file(cgroup)) {
            freeze(cgroup)?;
            signal_all(cgroup, &processes(cgroup)?)?;
            thaw(cgroup)?;
        } else {
            signal_all(cgroup, &left)?;
        }
        pause.take();
    }
}

fn signal_all(cgroup: &Cgroup, processes: &[i32]) -> Result<(), CgroupError> {
    for pid in processes {
        match kill(Pid::from_raw(*pid), Signal::SIGKILL) {
            // It ended already.
            Ok(()) | Err(nix::errno::Errno::ESRCH) => {}
            Err(errno) => return Err(cgroup.failed("kill the processes of", "", errno.into())),
        }
    }
    Ok(())
}

fn freezer_file(cgroup: &Cgroup) -> &'static str {
    cgroup.file("freezer.state", "cgroup.freeze")
}

/// Stops all processes, so that none can start another one unseen.
fn freeze(cgroup: &Cgroup) -> Result<(), CgroupError> {
    let deadline = Instant::now() + FREEZE_PATIENCE;
    let mut pause = Pause::new();
    let freezer = cgroup.controller(FreezerController::new);
    loop {
        cgroup.written(freezer_file(cgroup), freezer.freeze())?;
        let is_frozen = match cgroup.version() {
            Version::V1 => matches!(freezer.state(), Ok(FreezerState::Frozen)),
            // There, `cgroups-rs` reports what was requested.
            Version::V2 => cgroup.read_table("cgroup.events").is_ok_and(|events| events.get("frozen") == Some(1)),
        };
        if is_frozen || Instant::now() >= deadline {
            return Ok(());
        }
        pause.take();
    }
}

/// Killed processes end only when they run again. A container may have frozen cgroups below its own.
fn thaw(cgroup: &Cgroup) -> Result<(), CgroupError> {
    let thaw = |one: &Cgroup| one.written(freezer_file(one), one.controller(FreezerController::new).thaw());
    thaw(cgroup)?;
    for child in cgroup.descendants()? {
        let child = cgroup.child(child);
        if child.exists() {
            thaw(&child)?;
        }
    }
    Ok(())
}

/// The kernel may call a cgroup busy for a while after its last process ended.
fn remove(path: &Path, deadline: Instant) -> Result<(), DestroyError> {
    let mut pause = Pause::new();
    loop {
        match std::fs::remove_dir(path) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if error.raw_os_error() == Some(libc::EBUSY) && Instant::now() < deadline => pause.take(),
            Err(source) => return Err(DestroyError::Remove { cgroup: path.display().to_string(), source }),
        }
    }
}
