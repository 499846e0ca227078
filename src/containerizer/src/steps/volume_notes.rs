//! Tells a container in its `stderr` of each volume that it does not get as it asked.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::Resource;
use proto::mesos::slave::ContainerConfig;

use crate::ContainerId;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::error::Error;
use crate::files::sandbox;
use crate::isolators::filesystem_posix::{persistence_id, volume_path};
use crate::placement::{asked_path, contents};

/// A launch waits no longer for a note.
const NOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// Completes the warning about a volume that a container lacks.
pub fn save_first(warning: String) -> String {
    format!("{warning}. Save that data before the task ends.")
}

/// For a volume that is mounted in an image. A task that used to find its image's files at that
/// path fails now, and this note tells its owner why.
pub async fn note_if_empty(work_dir: &Path, volume: &Resource) -> Option<String> {
    let directory = volume_path(work_dir, volume)?;

    // The call has slots of its own for each file system, so a disk that hangs delays no other.
    let dependency = Dependency::file_system(&directory);
    let look = blocking::run_as("look", dependency, move || contents::has_files(&directory));
    let found = tokio::time::timeout(NOTE_TIMEOUT, look).await;

    matches!(found, Ok(Ok(Ok(false)))).then(|| {
        format!(
            "Persistent volume '{}' is empty. It is mounted at '{}', and hides any files that the \
             image has there.",
            persistence_id(volume).escape_debug(),
            asked_path(volume).escape_debug()
        )
    })
}

/// The container starts even if its disk is full.
pub async fn tell_new(config: &Arc<ContainerConfig>, notes: Vec<String>) -> Result<(), Error> {
    if notes.is_empty() {
        return Ok(());
    }

    let config = Arc::clone(config);
    let write = move || {
        for note in notes {
            tracing::warn!("In the sandbox '{}': {note}", config.directory);
            let output = sandbox::open(Path::new(&config.directory), config.user.as_deref());
            if let Ok(mut output) = output {
                let _ = writeln!(output.stderr, "Mesos: {note}");
            }
        }
    };
    blocking::run(Dependency::Local, write).await
}

/// The executor's new tasks do not wait for a sandbox that hangs.
pub async fn tell_executor(container: &Container, notes: Vec<String>) {
    if let Some(sandbox) = container.sandbox.clone().filter(|_| !notes.is_empty()) {
        let id = container.id.clone();
        let write = blocking::run(Dependency::Local, move || tell(&id, &sandbox, notes));
        let _ = tokio::time::timeout(NOTE_TIMEOUT, write).await;
    }
}

/// For a running container, whose tasks a failure must not end. Blocks.
pub fn tell(id: &ContainerId, directory: &Path, notes: impl IntoIterator<Item = String>) {
    for note in notes {
        tracing::warn!("Container {id}: {note}");
        let stderr = sandbox::hold(directory).and_then(|one| one.append("stderr", 0o644));
        if let Ok(mut stderr) = stderr {
            let _ = writeln!(stderr, "Mesos: {note}");
        }
    }
}
