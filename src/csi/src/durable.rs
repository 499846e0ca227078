//! Checkpoints of volumes and their providers. Each is synced, and has a copy beside it that is read when it is damaged.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerizer::checkpoint::{self, ReadError};
use prost::{Message, Name};

/// Between attempts to write to a disk that takes nothing.
const RETRY: Duration = Duration::from_millis(500);

fn copy_of(path: &Path) -> PathBuf {
    path.with_extension("state.copy")
}

/// Replaces a checkpoint.
pub async fn write(path: &Path, message: &impl Message) -> io::Result<()> {
    let (path, content) = (path.to_owned(), checkpoint::record(message));
    let write = move || {
        checkpoint::write_synced(&copy_of(&path), &content)?;
        checkpoint::write_synced(&path, &content)?;
        path.parent().map_or(Ok(()), checkpoint::sync_name)
    };
    crate::blocking::run(write).await
}

/// As [`write()`], for what has happened and must not be lost: waits until the disk takes it.
pub async fn write_when_possible(path: &Path, message: &impl Message) {
    let Err(error) = write(path, message).await else {
        return;
    };
    tracing::warn!(
        "Failed to checkpoint '{}': {}; retrying until it can be written",
        path.display(),
        stout::strerror(&error)
    );
    while write(path, message).await.is_err() {
        tokio::time::sleep(RETRY).await;
    }
    tracing::info!("Checkpointed '{}' after all", path.display());
}

/// `None` if there is no checkpoint; an error if its copy is of no use either. Blocks.
pub fn read<M: Message + Name + Default>(path: &Path) -> Result<Option<M>, ReadError> {
    checkpoint::read_sound(path).or_else(|error| {
        let Ok(Some(copy)) = checkpoint::read_sound(&copy_of(path)) else {
            return Err(error);
        };
        checkpoint::report_damage(path, &error, "its copy is used");
        // For an agent of Apache Mesos, which knows no copy. Otherwise the next change mends it.
        let _ = checkpoint::write_synced(path, &checkpoint::record(&copy));
        Ok(Some(copy))
    })
}
