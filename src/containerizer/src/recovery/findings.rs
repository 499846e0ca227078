//! Describes the containers that recovery finds, for the core and for the steps.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use container_core::recovery::{Claim, Found, Process};

use crate::container::Container;
use crate::files::{checkpoint, paths};
use crate::host::process::{Handle, Leader, bears_name};

/// Who runs a container, and what its first process is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// This agent: the process leads the container.
    Mesos,
    /// Docker, for a task: the process is its docker executor.
    DockerTask,
    /// Docker, for an executor: the process is in the container.
    DockerExecutor,
}

/// A container that the agent's checkpoints list as not ended.
#[derive(Debug, Clone, PartialEq)]
pub struct Recoverable {
    /// Its id.
    pub container: String,
    /// Its first process, if one was started.
    pub forked_pid: Option<i32>,
    /// Its sandbox.
    pub directory: PathBuf,
    /// Who runs it.
    pub kind: Kind,
    /// What it has asked for. A Docker container has no other record of that.
    pub info: proto::mesos::ContainerInfo,
}

#[derive(Default)]
pub(super) struct Findings {
    pub found: Vec<Found>,
    /// The same containers, by ID.
    pub containers: BTreeMap<String, Container>,
}

impl Findings {
    /// Inspects the process with the checkpointed `pid`, and adds the container.
    pub fn add(
        &mut self,
        mut container: Container,
        pid: Option<i32>,
        claim: Claim,
        is_marked: bool,
    ) -> &mut Container {
        let id = container.id.to_string();
        container.checkpointed_pid = pid;
        container.process = pid
            .filter(|pid| may_run(*pid, &id))
            .and_then(|pid| Handle::open(pid).ok())
            .map(Arc::new);
        let process = match (pid, &container.process) {
            (None, _) => Process::NeverForked,
            (Some(_), None) => Process::Exited,
            (Some(_), Some(_)) => Process::Running,
        };
        self.found.push(Found {
            id: id.clone(),
            runtime: container.runtime(),
            claim,
            process,
            is_marked,
        });
        self.containers.entry(id).or_insert(container)
    }
}

/// If file times mislead, a running process can have the checkpointed ID of several executors.
/// It belongs to the one whose name it bears, and the others have exited.
pub(super) fn settle_shared_pids(runtime_dir: &Path, containers: &mut [Recoverable]) {
    let mut claims = BTreeMap::<i32, usize>::new();
    for pid in containers.iter().filter_map(|one| one.forked_pid) {
        *claims.entry(pid).or_default() += 1;
    }

    for Recoverable {
        container,
        forked_pid,
        ..
    } in containers
    {
        if let Some(pid) = *forked_pid
            && claims[&pid] > 1
            && may_run(pid, container)
            && !bears_name(pid, container)
            && forget_pid(runtime_dir, container, pid).is_ok()
        {
            tracing::warn!("Process {pid} no longer belongs to container {container}");
            *forked_pid = None;
        }
    }
}

/// The container's cleanup would kill the process that its runtime directory names.
fn forget_pid(runtime_dir: &Path, container: &str, pid: i32) -> std::io::Result<()> {
    let file = paths::container(runtime_dir, container).join(paths::PID);
    match checkpoint::read_pid(&file) {
        Ok(recorded) if recorded != Some(pid) => Ok(()),
        Ok(_) | Err(_) => std::fs::remove_file(file),
    }
}

/// The first process of a container leads its session, unlike most processes that get the same ID by chance.
pub(super) fn may_run(pid: i32, container: &str) -> bool {
    let leader = Leader::of(pid);
    match leader {
        Leader::Replaced => {
            tracing::warn!("Process {pid} no longer belongs to container {container}")
        }
        Leader::Unknown => tracing::warn!(
            "Cannot inspect process {pid} of container {container}; assuming that it runs"
        ),
        Leader::Running | Leader::Exited => {}
    }
    matches!(leader, Leader::Running | Leader::Unknown)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The process that runs `sleep` by way of this program, ended when the check is done.
    fn is_taken_over(program: &str, arguments: &[&str]) -> bool {
        let mut child = Command::new(program).args(arguments).spawn().unwrap();
        let pid = child.id() as i32;
        let running = || {
            std::fs::read(format!("/proc/{pid}/cmdline"))
                .unwrap()
                .starts_with(b"sleep")
        };
        while !running() {
            std::thread::yield_now();
        }
        let found = may_run(pid, "c");
        child.kill().unwrap();
        child.wait().unwrap();
        found
    }

    #[test]
    fn a_process_that_has_the_id_of_a_container_by_chance_is_not_taken_over() {
        assert!(is_taken_over("setsid", &["sleep", "1000"]));
        assert!(!is_taken_over("sleep", &["1000"]));
    }
}
