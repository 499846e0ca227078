//! Containers of other agents on this machine. With a runtime directory, a root cgroup or a docker daemon in common they
//! look like orphans, but their sandboxes lie in another work directory.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use proto::mesos::slave::ContainerConfig;

use crate::{Config, checkpoint, paths, process};

/// What the first process of a container is started with, by Apache Mesos too.
const RUNTIME_VARIABLE: &str = "MESOS_CONTAINERIZER_RUNTIME_DIRECTORY=";

pub(crate) struct Neighbours<'a> {
    config: &'a Config,
    /// Directories that processes of the machine work in or were launched for.
    in_use: OnceCell<io::Result<BTreeSet<PathBuf>>>,
}

/// Tasks can make directories of any name, but not as the agent's user.
fn is_an_agents(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| {
        found.uid() == nix::unistd::geteuid().as_raw() && found.mode() & 0o002 == 0
    })
}

fn sandbox_in(runtime: &Path) -> Option<PathBuf> {
    let file =
        Some(runtime.join(paths::CONFIG)).filter(|file| is_an_agents(file) && file.is_file())?;
    Some(
        checkpoint::read_message::<ContainerConfig>(&file)
            .ok()??
            .directory
            .into(),
    )
}

fn in_use() -> io::Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for stat in process::all()?
        .values()
        .filter(|stat| stat.session == stat.pid)
    {
        found.extend(std::fs::read_link(format!("/proc/{}/cwd", stat.pid)));
        let variables = match std::fs::read(format!("/proc/{}/environ", stat.pid)) {
            Err(error) if linux::process::is_out_of_sight(&error) => continue,
            read => read?,
        };
        let variables = String::from_utf8_lossy(&variables);
        let runtime = variables
            .split('\0')
            .find_map(|variable| variable.strip_prefix(RUNTIME_VARIABLE));
        found.extend(runtime.and_then(|runtime| sandbox_in(Path::new(runtime))));
    }
    Ok(found)
}

impl<'a> Neighbours<'a> {
    pub(crate) fn new(config: &'a Config) -> Self {
        Self {
            config,
            in_use: OnceCell::new(),
        }
    }

    /// Whether this container is another agent's, or may be; the log says so. Blocks.
    pub(crate) fn own(&self, container: &str) -> bool {
        let root = container.split('.').next().unwrap_or(container);
        let sandbox = match sandbox_in(&paths::container(&self.config.runtime_dir, root)) {
            Some(sandbox) => Some(sandbox),
            None => match self.in_use.get_or_init(in_use) {
                Ok(in_use) => in_use.iter().find(|path| path.ends_with(root)).cloned(),
                Err(error) => {
                    tracing::warn!(
                        "Leaving container {container} alone: failed to inspect processes, so it may be another agent's: {}",
                        stout::strerror(error)
                    );
                    return true;
                }
            },
        };
        let Some(sandbox) = sandbox.filter(|sandbox| self.is_elsewhere(sandbox)) else {
            return false;
        };
        tracing::warn!(
            "Leaving container {container} alone: its sandbox '{}' is another agent's. Give each agent of a machine its own \
             --runtime_dir and --cgroups_root; if that agent is gone for good, start it once with --recover=cleanup",
            sandbox.display()
        );
        true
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
