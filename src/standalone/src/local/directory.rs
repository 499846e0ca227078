//! The work directory of a local cluster, and the state that earlier runs left in it.
//!
//! A run resumes the previous cluster. If that fails, the program restarts itself with less of the old state:
//!
//! ```text
//! resume --(fails)--> new agent IDs --(fails)--> old state moved aside --(fails)--> old state moved back, exit 1
//! ```

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::unistd::{geteuid, mkdtemp};

use super::LocalError;

/// Tells the restarted program what was tried: [`NEW_AGENTS`], or the directory that holds the old state.
const ATTEMPT: &str = "_MESOS_LOCAL_ATTEMPT";
const NEW_AGENTS: &str = "new-agents";

const STATE: [&str; 2] = ["master", "agents"];
const AGENT_ID: &str = "meta/slaves/latest";

/// A cluster that was just stopped may hold the lock a moment longer.
const LOCK_ATTEMPTS: u32 = 60;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// `mesos/work` in the temporary directory. If another user owns that, `mesos-UID/work`.
pub fn default() -> String {
    let (temporary, user) = (std::env::temp_dir(), geteuid().as_raw());
    let is_foreign = |path: &Path| {
        path.symlink_metadata()
            .is_ok_and(|found| found.uid() != user)
    };
    let usual = ["mesos".to_owned(), format!("mesos-{user}")];
    let names = usual
        .into_iter()
        .chain((1..=u32::MAX).map(|number| format!("mesos-{user}-{number}")));
    let mut paths = names.map(|name| temporary.join(name).join("work"));
    let own = paths.find(|path| !path.ancestors().take(2).any(is_foreign));
    own.unwrap_or_default().to_string_lossy().into_owned()
}

/// The port that the agent in this directory had, if it is free; otherwise 0. An agent keeps its ID only on the same port.
pub fn agent_port(work_dir: &str, runtime_dir: &str, ip: Option<&str>) -> u16 {
    let found = agent::recovery::inspect(work_dir, runtime_dir).ok();
    let port = found.and_then(|state| u16::try_from(state.slave?.info.port()).ok());
    let ip = ip
        .and_then(|ip| ip.parse().ok())
        .unwrap_or(Ipv4Addr::UNSPECIFIED);
    port.filter(|port| TcpListener::bind((ip, *port)).is_ok())
        .unwrap_or(0)
}

/// A cgroup name that is the same in every run with this agent directory: the FNV-1a hash of its path.
pub fn cgroups_root(directory: &str) -> String {
    let path = fs::canonicalize(directory).unwrap_or_else(|_| directory.into());
    let mut hash: u32 = 0x811c_9dc5;
    for byte in path.as_os_str().as_encoded_bytes() {
        hash = (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    }
    format!("mesos-local-{hash:08x}")
}

/// A work directory that no other cluster uses while this process lives.
pub struct Directory {
    path: PathBuf,
    had_state: bool,
}

impl Directory {
    pub fn lock(name: &str) -> Result<Self, LocalError> {
        let path = PathBuf::from(name);
        let opened = fs::create_dir_all(&path).and_then(|()| File::open(&path));
        let lock = opened
            .map_err(|error| LocalError::Directory(name.to_owned(), stout::strerror(&error)))?;
        for _ in 0..LOCK_ATTEMPTS {
            // A file system without locks is used all the same.
            if !matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
                let had_state = STATE.iter().any(|part| path.join(part).exists());
                // The master's port and its log stay open until the process has ended. A successor
                // that got the lock earlier would fail, or move the cluster's state aside.
                std::mem::forget(lock);
                return Ok(Self { path, had_state });
            }
            std::thread::sleep(LOCK_PAUSE);
        }
        Err(LocalError::InUse(name.to_owned()))
    }

    /// Replaces this process by the next attempt. Returns only if there is none.
    pub fn retry(&self, failure: &LocalError) -> io::Result<()> {
        let (attempt, remedy) = match std::env::var_os(ATTEMPT) {
            None if !self.had_state => return Ok(()),
            Some(aside) if aside != NEW_AGENTS => return self.move_back(aside.as_ref()),
            None if matches!(failure, LocalError::AgentStart(_)) => {
                for agent in fs::read_dir(self.path.join("agents"))? {
                    // If the link stays, the next attempt fails and moves it aside.
                    let _ = fs::remove_file(agent?.path().join("work").join(AGENT_ID));
                }
                (PathBuf::from(NEW_AGENTS), "with new agent IDs".to_owned())
            }
            _ => {
                let aside = mkdtemp(&self.path.join("previous-XXXXXX"))?;
                move_state(&self.path, &aside)?;
                let remedy = format!("empty; the old state is in '{}'", aside.display());
                (aside, remedy)
            }
        };
        let cause = failure.to_string();
        let cause = cause.lines().next().unwrap_or_default();
        logging::flush();
        logging::errln!("Cannot resume the previous cluster ({cause}). Starting {remedy}");
        let mut command = Command::new(std::env::current_exe()?);
        Err(command
            .args(std::env::args_os().skip(1))
            .env(ATTEMPT, attempt)
            .exec())
    }

    /// The old state was not the cause of the failure.
    fn move_back(&self, aside: &Path) -> io::Result<()> {
        if self.had_state || aside.parent() != Some(&self.path) {
            return Ok(());
        }
        let failed = mkdtemp(&aside.join("failed-XXXXXX"))?;
        move_state(&self.path, &failed)?;
        move_state(aside, &self.path)?;
        logging::errln!(
            "An empty cluster also fails to start. The old state was moved back to '{}'",
            self.path.display()
        );
        fs::remove_dir_all(aside)
    }
}

fn move_state(from: &Path, to: &Path) -> io::Result<()> {
    let mut present = STATE.iter().filter(|part| from.join(part).exists());
    present.try_for_each(|part| fs::rename(from.join(part), to.join(part)))
}
