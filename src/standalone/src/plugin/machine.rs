//! This machine: whether an agent's containers may be running, and removing what a test has created.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cli::mesos::{Failure, Kind};
use containerizer::process::{self, Stat};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{Pid, getpid, getsid, mkdtemp};

/// Agents, and the programs that run in containers while their agent is stopped.
const AGENT_PROGRAMS: [&str; 7] = [
    "mesos-agent",
    "mesos-slave",
    "mesos-local",
    "mesos-containerizer",
    "mesos-executor",
    "mesos-default-executor",
    "mesos-docker-executor",
];

/// The time in which the watchdog removes a program's socket and kills its group.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// A process in uninterruptible sleep must not keep the test from ending.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

fn program_name(pid: i32) -> std::io::Result<String> {
    let command = std::fs::read(format!("/proc/{pid}/cmdline"))?;
    let path = String::from_utf8_lossy(command.split(|byte| *byte == 0).next().unwrap_or_default());
    let name = path.rsplit('/').next().unwrap_or_default();
    // The prefix is libtool's, in a build directory of Apache Mesos.
    Ok(name.strip_prefix("lt-").unwrap_or(name).to_owned())
}

/// Fails unless it is certain that no agent and none of its containers is visible here.
pub(super) fn refuse_beside_agent() -> Result<(), Failure> {
    let agent = |pid: i32| {
        let name = program_name(pid).ok()?;
        AGENT_PROGRAMS
            .contains(&&*name)
            .then(|| format!("{name} is running on this machine (pid {pid})"))
    };
    let cause = match (process::all(), program_name(1)) {
        (Ok(all), Ok(_)) => all.into_keys().find_map(agent),
        _ => Some("/proc hides other users' processes, so an agent may be running".to_owned()),
    };
    cause.map_or(Ok(()), |cause| {
        Err(Kind::NotConfirmed.because(format!(
            "Refusing to test an isolator: {cause}. The test calls Recover, which tells the isolator to release the state of \
             all real containers. Test on a machine without an agent, or pass --force if this module shares no state with it"
        )))
    })
}

/// The processes that the test has started, directly or not.
#[derive(Debug)]
pub(super) struct Descendants {
    /// Children that a shell left to this process, such as the reader of `> >(tee log)`.
    inherited: BTreeSet<i32>,
}

fn children() -> impl Iterator<Item = Stat> {
    let all = process::all().unwrap_or_default();
    all.into_values()
        .filter(|stat| stat.parent == getpid().as_raw())
}

impl Descendants {
    /// From now on, orphans become children of this process.
    pub(super) fn adopt() -> Self {
        // Without it, the watchdog still kills the program's process group.
        let _ = nix::sys::prctl::set_child_subreaper(true);
        Self {
            inherited: children().map(|stat| stat.pid).collect(),
        }
    }

    /// Also those that have called `setsid`, which outlive a daemon.
    pub(super) async fn kill(self) {
        let (began, session) = (Instant::now(), getsid(None).map_or(0, Pid::as_raw));
        while began.elapsed() < KILL_TIMEOUT {
            let left = children().filter(|stat| !self.inherited.contains(&stat.pid));
            let left: Vec<Stat> = left.collect();
            if left.is_empty() {
                return;
            }
            for stat in left {
                let pid = Pid::from_raw(stat.pid);
                if stat.session != session || began.elapsed() >= GRACE_PERIOD {
                    let _ = kill(pid, Signal::SIGKILL);
                }
                let _ = waitpid(pid, Some(WaitPidFlag::WNOHANG));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// A temporary directory for the work directory, sandboxes and checkpoints. Dropping it removes it.
#[derive(Debug)]
pub(super) struct Scratch(PathBuf);

impl Scratch {
    pub(super) fn new() -> Result<Self, Failure> {
        let parent = std::path::absolute(std::env::temp_dir())?;
        let failed = |error: std::io::Error| {
            Failure::of_file(&parent, &error).and("Set TMPDIR to a writable directory")
        };
        let path = mkdtemp(&parent.join("mesos-plugin-test-XXXXXX"))
            .map_err(|errno| failed(errno.into()))?;
        let scratch = Self(path);
        // As an agent's work directory, so that a plug-in that changes its user reaches the sandboxes.
        std::fs::set_permissions(&scratch.0, std::fs::Permissions::from_mode(0o755))
            .map_err(failed)?;
        Ok(scratch)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = containerizer::remove_directory(&self.0) {
            cli::mesos::output::note(&format!(
                "Warning: failed to remove {}",
                Failure::of_file(&self.0, &error)
            ));
        }
    }
}
