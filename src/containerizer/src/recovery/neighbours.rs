//! Containers of other agents on this machine. With a runtime directory, a root cgroup or a Docker daemon in common they
//! look like orphans, but their sandboxes lie in another work directory.
//!
//! So do this agent's own containers after a change of `--work_dir`. They end only with proof that no other agent has them:
//! they were launched from this agent's address and network namespace, and nobody has locked their work directory.
//!
//! If Apache Mesos launched such a container, its executor must also use the host's network.

use std::cell::OnceCell;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use proto::mesos::slave::ContainerConfig;

use crate::Config;
use crate::files::origin::{ENDPOINT, Origin};
use crate::files::{checkpoint, paths};
use crate::host::process;

/// What the first process of a container is started with, by Apache Mesos too.
const RUNTIME_VARIABLE: &str = "MESOS_CONTAINERIZER_RUNTIME_DIRECTORY";

/// Whose a container is that the agent's checkpoints do not list.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// Nothing points to another work directory.
    Own,
    /// This agent's, from before a change of `--work_dir`.
    Predecessor { work_dir: PathBuf },
    /// Another agent's, or it may be.
    Neighbour,
}

/// What a runtime directory or a process says about a container.
struct Trace {
    sandbox: PathBuf,
    origin: Option<Origin>,
}

pub(super) struct Neighbours<'a> {
    config: &'a Config,
    /// Of all session leaders of the machine.
    traces: OnceCell<io::Result<Vec<Trace>>>,
}

/// Tasks can make directories of any name, but not as the agent's user.
fn is_an_agents(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| {
        found.uid() == nix::unistd::geteuid().as_raw() && found.mode() & 0o002 == 0
    })
}

fn trace_in(runtime: &Path) -> Option<Trace> {
    let file =
        Some(runtime.join(paths::CONFIG)).filter(|file| is_an_agents(file) && file.is_file())?;
    let config: ContainerConfig = checkpoint::read_message(&file).ok()??;
    Some(Trace {
        sandbox: config.directory.into(),
        origin: Origin::read(runtime),
    })
}

fn traces_of_processes() -> io::Result<Vec<Trace>> {
    let mut found = Vec::new();
    for stat in process::all()?
        .values()
        .filter(|stat| stat.session == stat.pid)
    {
        let variables = match std::fs::read(format!("/proc/{}/environ", stat.pid)) {
            Err(error) if linux::process::is_out_of_sight(&error) => Vec::new(),
            read => read?,
        };
        let variables = String::from_utf8_lossy(&variables);
        let value = |name| {
            variables
                .split('\0')
                .find_map(|one| one.strip_prefix(name)?.strip_prefix('='))
        };
        if let Ok(sandbox) = std::fs::read_link(format!("/proc/{}/cwd", stat.pid)) {
            let origin =
                value(ENDPOINT).and_then(|address| Origin::seen_from(stat.pid, address.to_owned()));
            found.push(Trace { sandbox, origin });
        }
        found.extend(value(RUNTIME_VARIABLE).and_then(|runtime| trace_in(Path::new(runtime))));
    }
    Ok(found)
}

/// A sandbox is `containers/ID` or `slaves/ID/frameworks/ID/executors/ID/runs/ID` in its work directory.
fn work_dir_of(sandbox: &Path) -> Option<&Path> {
    [(1, "containers"), (7, "slaves")]
        .into_iter()
        .find_map(|(depth, name)| {
            sandbox
                .ancestors()
                .nth(depth)
                .filter(|top| top.ends_with(name))?
                .parent()
        })
}

/// An agent that starts there at this moment retries its own lock.
fn is_unlocked(work_dir: &Path) -> bool {
    std::fs::File::open(work_dir).is_ok_and(|directory| directory.try_lock_shared().is_ok())
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(config: &'a Config) -> Self {
        Self {
            config,
            traces: OnceCell::new(),
        }
    }

    /// Of a top-level container. Logs why, unless it is the agent's own. Blocks.
    pub(super) fn ownership(&self, container: &str) -> Ownership {
        let recorded = trace_in(&paths::container(&self.config.runtime_dir, container));
        let traces: Vec<&Trace> = match &recorded {
            Some(trace) => vec![trace],
            None => match self.traces.get_or_init(traces_of_processes) {
                Ok(traces) => traces
                    .iter()
                    .filter(|trace| trace.sandbox.ends_with(container))
                    .collect(),
                Err(error) => {
                    tracing::warn!(
                        "Leaving container {container} alone: failed to inspect processes, so it may be another agent's: {}",
                        stout::strerror(error)
                    );
                    return Ownership::Neighbour;
                }
            },
        };
        let Some(sandbox) = traces
            .iter()
            .map(|trace| &trace.sandbox)
            .find(|sandbox| self.is_elsewhere(sandbox))
        else {
            return Ownership::Own;
        };
        if self.was_launched_from_here(&traces)
            && let Some(work_dir) = work_dir_of(sandbox).filter(|work_dir| is_unlocked(work_dir))
        {
            tracing::warn!(
                "Ending container {container}: an agent at this address launched it with the work directory '{}', which is no longer in use",
                work_dir.display()
            );
            return Ownership::Predecessor {
                work_dir: work_dir.to_owned(),
            };
        }
        tracing::warn!(
            "Leaving container {container} alone: its sandbox '{}' is another agent's. Give each agent of a machine its own \
             --runtime_dir and --cgroups_root; if that agent is gone for good, start it once with --recover=cleanup",
            sandbox.display()
        );
        Ownership::Neighbour
    }

    /// Any process can claim an origin, so all must agree.
    fn was_launched_from_here(&self, traces: &[&Trace]) -> bool {
        let here = Origin::here(self.config.agent_address.clone());
        let mut origins = traces
            .iter()
            .filter_map(|trace| trace.origin.as_ref())
            .peekable();
        origins.peek().is_some() && origins.all(|origin| Some(origin) == here.as_ref())
    }

    fn is_elsewhere(&self, sandbox: &Path) -> bool {
        let identity = |path: &Path| path.metadata().ok().map(|found| (found.dev(), found.ino()));
        // Either may be a link to another disk.
        let own = [&self.config.work_dir, &self.config.work_dir.join("slaves")]
            .map(|path| identity(path));
        sandbox.is_dir()
            && sandbox.parent().is_some_and(is_an_agents)
            && !sandbox
                .ancestors()
                .any(|directory| own.contains(&identity(directory)))
    }
}
