//! One agent for a work directory: a second one would take over the executors of the first.

use std::fs::{File, TryLockError};
use std::time::Duration;

/// An agent that was just killed, or a child of it that is not yet a program of its own, holds the lock a moment longer.
const ATTEMPTS: u32 = 40;
const PAUSE: Duration = Duration::from_millis(50);

/// Locks the directory itself, which needs no room on the disk, for as long as the result lives.
pub(crate) async fn take(work_dir: &str) -> Result<File, String> {
    let directory = File::open(work_dir).map_err(|error| {
        format!(
            "Failed to open agent work directory '{work_dir}': {}",
            stout::strerror(&error)
        )
    })?;
    for _ in 0..ATTEMPTS {
        match directory.try_lock() {
            Ok(()) => return Ok(directory),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(PAUSE).await,
            Err(TryLockError::Error(error)) => {
                tracing::warn!(
                    "Failed to lock '{work_dir}', so a second agent there would not be noticed: {error}"
                );
                return Ok(directory);
            }
        }
    }
    Err(format!(
        "Another agent is running in the work directory '{work_dir}': stop it, or give this one its own --work_dir"
    ))
}
