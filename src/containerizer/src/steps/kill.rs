//! Kills the processes of a Mesos container, and reads its exit status.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use container_core::Cause;
use launch::container::NOTHING_LEFT;

use crate::ContainerId;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::container::id::log_step;
use crate::error::{Error, with_async_retries};
use crate::files::runtime_dir;
use crate::host::launcher::Launcher;
use crate::host::process::{Handle, has_leftovers};

/// Processes that take longer to exit are awaited in another queue, so that they do not delay other kills.
const QUICK: Duration = Duration::from_secs(1);
/// Between two attempts to kill an orphan.
const ORPHAN_PAUSE: Duration = Duration::from_secs(30);

/// Returns the wait status of the command, and whether all processes are gone.
pub async fn run(
    launcher: &Arc<Launcher>,
    runtime: &Path,
    container: &Arc<Container>,
    cause: Cause,
) -> (Option<i32>, Result<(), Error>) {
    let id = &container.id;
    match (cause, &container.process) {
        (Cause::Orphaned, _) => tracing::info!("Cleaning up orphan container {id}"),
        (Cause::FoundExited | Cause::NeverForked, _) | (Cause::LaunchFailed, Some(_)) => {}
        (_, None) => return (None, Ok(())),
        (_, Some(_)) => {
            log_step!(id, container = %id, "Destroying container {id} in RUNNING state")
        }
    }
    let result = loop {
        let Err(error) = processes(launcher, runtime, container).await else {
            break Ok(());
        };
        tracing::error!("Failed to kill all processes in container {id}: {error}");
        // No task's status waits for such an orphan, so its cleanup can wait for its processes.
        if cause != Cause::Orphaned || id.parent.is_some() {
            break Err(error);
        }
        tokio::time::sleep(ORPHAN_PAUSE).await;
    };
    let reaped = match &container.process {
        Some(process) if result.is_ok() => reap(Arc::clone(process)).await,
        // The first process of a PID namespace cannot exit before the others have.
        Some(process) => {
            let _ = process.watch().signal(libc::SIGKILL);
            tokio::spawn(reap(Arc::clone(process)));
            None
        }
        None => None,
    };
    (runtime_dir::exit_status(runtime, id, reaped), result)
}

async fn reap(process: Arc<Handle>) -> Option<i32> {
    process.ended().await;
    let nothing_left = process.has_exited_with(NOTHING_LEFT);
    process
        .reap()
        .map(|status| if nothing_left { 0 } else { status })
}

/// Returns when all processes are gone, or at the launcher's timeout.
pub async fn processes(
    launcher: &Arc<Launcher>,
    runtime: &Path,
    container: &Arc<Container>,
) -> Result<(), Error> {
    let attempt = |dependency, limit| {
        let (launcher, runtime, container) = (
            Arc::clone(launcher),
            runtime.to_owned(),
            Arc::clone(container),
        );
        let destroy = move || {
            let pid = session_leader(&runtime, &container);
            // A cgroup can be destroyed without the process ID.
            launcher.destroy(&container.id, pid.as_ref().ok().copied().flatten(), limit)?;
            pid.map(drop)
                .map_err(|error| Error::io("Failed to inspect the first process", &error))
        };
        async { blocking::run(dependency, destroy).await? }
    };
    match with_async_retries(|| attempt(Dependency::Kill, Some(QUICK))).await {
        Ok(()) => Ok(()),
        Err(_) => with_async_retries(|| attempt(Dependency::SlowKill, None)).await,
    }
}

/// Removes the cgroup of a container whose processes outlasted [`processes`].
pub async fn survivors(launcher: &Arc<Launcher>, id: &ContainerId) -> Result<(), Error> {
    let (launcher, id) = (Arc::clone(launcher), id.clone());
    blocking::run(Dependency::SlowKill, move || {
        launcher.destroy(&id, None, Some(QUICK))
    })
    .await?
}

/// The process whose session and descendants are to be killed, if there may be any. Blocks.
fn session_leader(runtime: &Path, container: &Container) -> std::io::Result<Option<i32>> {
    match &container.process {
        // Looking for the processes of a session means reading all of `/proc`.
        Some(process) if process.has_exited_with(NOTHING_LEFT) => Ok(None),
        Some(process) => process.watch().pid_unless_reused(),
        None => {
            // Its tasks are reported as ended, so it must not run on if only the agent's checkpoints have lost it.
            let id = container.id.to_string();
            let alive = runtime_dir::running_pid(runtime, &id);
            Ok(alive.or_else(|| {
                container
                    .checkpointed_pid
                    .filter(|pid| has_leftovers(*pid, &id))
            }))
        }
    }
}
