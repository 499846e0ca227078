//! Copies the output of an executor in a Docker container to its sandbox again after a restart.
//!
//! The `docker run` that did so was a child of the agent, and dies with the agent's container. This
//! needs nothing from the executor, whose image can be of any release. A logger's processes cannot
//! be restored, so only the default logger gets this.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use docker::{Listed, container_id, parse_list};

use super::findings::{Kind, Recoverable};
use crate::docker::executor::EXECUTOR;
use crate::docker::{Settings, cli};
use crate::files::sandbox;
use crate::host::{process, systemd};
use crate::{Containerizer, Error, Logger};

const LOGS: [&str; 2] = ["stdout", "stderr"];
/// Between two attempts, while the Docker daemon is down.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

struct Sandbox {
    directory: PathBuf,
    kind: Kind,
    copied_until: SystemTime,
}

/// The sandboxes of the recovered containers, by container ID.
#[derive(Default)]
pub(super) struct Logs(BTreeMap<String, Sandbox>);

/// The time of the last write. The lines around it can be copied twice.
fn last_write(directory: &Path) -> Option<SystemTime> {
    let held = sandbox::hold(directory).ok()?;
    let written = |name| held.find(name).ok()?.metadata().ok()?.modified().ok();
    LOGS.into_iter().filter_map(written).max()
}

/// The arguments of the Docker clients that copy some container's output. Blocks.
fn arguments_of_clients() -> BTreeSet<String> {
    let mut arguments = BTreeSet::new();
    for pid in process::all().unwrap_or_default().into_keys() {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line);
        let words = Vec::from_iter(line.split('\0'));

        let copies = |three: &[&str]| matches!(three, ["-H", _, "run" | "logs" | "attach"]);
        if words.windows(3).any(copies) {
            arguments.extend(words.into_iter().map(str::to_owned));
        }
    }
    arguments
}

impl Logs {
    /// Must run before the agent writes its own notes to these sandboxes.
    pub(super) async fn find(containerizer: &Containerizer, executors: &[Recoverable]) -> Logs {
        if !matches!(containerizer.config().logger, Logger::Sandbox) {
            return Logs::default();
        }

        let executors = executors.to_vec();
        let read = move || {
            let found = executors.into_iter().filter_map(|one| {
                let sandbox = Sandbox {
                    copied_until: last_write(&one.directory)?,
                    directory: one.directory,
                    kind: one.kind,
                };
                Some((one.container, sandbox))
            });
            Logs(found.collect())
        };
        containerizer.on_thread(read).await.unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `listed` has Docker's containers.
    pub(super) async fn resume(mut self, containerizer: Containerizer, listed: String) {
        let mut wanted = Vec::new();
        for Listed { name, may_run } in parse_list(&listed) {
            let of_task = name.strip_suffix(EXECUTOR);
            let Some(id) = container_id(of_task.unwrap_or(name)) else {
                continue;
            };

            // The last words of a task that ended without its agent are copied too.
            let is_custom = |one: &Sandbox| one.kind == Kind::DockerExecutor;
            if of_task.is_some() || (may_run && self.0.get(id).is_some_and(is_custom)) {
                wanted.extend(self.0.remove_entry(id).map(|one| (name.to_owned(), one)));
            }
        }
        if wanted.is_empty() {
            return;
        }

        // On a plain host, the earlier agent's clients still run.
        let Ok(served) = containerizer.on_thread(arguments_of_clients).await else {
            return;
        };
        for (name, (id, sandbox)) in wanted {
            if !served.contains(&name) {
                tokio::spawn(copy(containerizer.clone(), id, name, sandbox));
            }
        }
    }
}

/// Ends with the container.
async fn copy(containerizer: Containerizer, id: String, name: String, mut sandbox: Sandbox) {
    let Some(settings) = containerizer.config().docker.clone() else {
        return;
    };
    tracing::info!("Copying the output of container {name} to its sandbox again");

    loop {
        match follow(&containerizer, &settings, &name, &sandbox).await {
            Ok(true) => sandbox.copied_until = SystemTime::now(),
            Ok(false) => {}
            Err(error) => {
                return tracing::warn!("Only 'docker logs {name}' has its output now: {error}");
            }
        }

        tokio::time::sleep(RETRY_INTERVAL).await;
        if containerizer.driver.container(&id).is_none() {
            return;
        }
    }
}

/// Returns when the client ends, or `false` at once if the daemon does not answer.
async fn follow(
    containerizer: &Containerizer,
    settings: &Settings,
    name: &str,
    sandbox: &Sandbox,
) -> Result<bool, Error> {
    let docker = &settings.docker;
    let inspected = cli::ask(settings, &docker.inspect(name)).await;
    if !inspected.is_ok_and(|output| output.result.is_ok()) {
        return Ok(false);
    }

    let Ok(probe) = cli::ask(settings, &docker.probe_logs(name)).await else {
        return Ok(false);
    };
    let since = sandbox.copied_until.duration_since(UNIX_EPOCH);
    let words = match probe.result {
        Ok(()) => docker.follow_logs(name, since.unwrap_or_default()),
        // Its log driver cannot be read.
        Err(_) => docker.attach(name),
    };

    let (this, directory) = (containerizer.clone(), sandbox.directory.clone());
    let start = move || {
        let output = sandbox::open(&directory, None)?;
        let mut command = cli::command(&words);
        command.stdout(output.stdout).stderr(output.stderr);

        systemd::detach_before_exec(this.config(), &mut command);
        cli::Running::start(&mut command, &words)
    };
    containerizer.on_thread(start).await??.wait().await;
    Ok(true)
}
