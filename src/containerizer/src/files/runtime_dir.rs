//! Reads and writes what a container's runtime directory says about its life cycle. `paths` names the files. Everything blocks.

use std::path::{Path, PathBuf};

use guards::Held;
use nix::fcntl::{FallocateFlags, fallocate};
use proto::mesos::slave::{ContainerConfig, ContainerTermination};

use crate::files::removal::unless_missing;
use crate::files::{checkpoint, paths};
use crate::host::process::{self, Leader};
use crate::{ContainerId, Error};

/// A container's directory below the agent's `--runtime_dir`.
pub fn of(runtime_dir: &Path, id: &ContainerId) -> PathBuf {
    paths::container(runtime_dir, &id.to_string())
}

/// What a container was launched with, if that is known.
pub fn launched_with(runtime_dir: &Path, id: &ContainerId) -> Option<ContainerConfig> {
    checkpoint::read_message(&of(runtime_dir, id).join(paths::CONFIG)).ok()?
}

/// The ID of the container's first process, unless a newer session leader has it.
pub fn pid(runtime_dir: &Path, id: &str) -> Option<i32> {
    let path = paths::container(runtime_dir, id).join(paths::PID);
    checkpoint::read_pid(&path)
        .ok()?
        .filter(|pid| !process::is_stranger(*pid, &path, id))
}

/// As [`pid`], if that process certainly runs.
pub fn running_pid(runtime_dir: &Path, id: &str) -> Option<i32> {
    pid(runtime_dir, id).filter(|pid| Leader::of(*pid) == Leader::Running)
}

/// Allocates space for the exit status, so that the helper can write it after the file system has filled up. The file stays empty.
pub fn reserve_status(directory: &Path) {
    const LONGEST_STATUS: libc::off_t = 32;
    if let Ok(file) =
        Held::trusted(directory).and_then(|directory| directory.append(paths::STATUS, 0o600))
    {
        // Not every file system supports it.
        let _ = fallocate(
            &file,
            FallocateFlags::FALLOC_FL_KEEP_SIZE,
            0,
            LONGEST_STATUS,
        );
    }
}

/// What the helper wrote. Without that it was killed, unless there is no runtime directory at all.
pub fn exit_status(runtime_dir: &Path, id: &ContainerId, reaped: Option<i32>) -> Option<i32> {
    let directory = of(runtime_dir, id);
    if !directory.exists() {
        return reaped;
    }
    match checkpoint::read_number(&directory.join(paths::STATUS)) {
        Ok(status) => status.or(Some(libc::SIGKILL)),
        Err(error) => {
            tracing::warn!("Failed to get status of container {id}: {error}");
            reaped
        }
    }
}

/// Uses the marker of sessions, which Apache Mesos and earlier releases honor too. It need not survive a reboot.
pub fn record_kill(directory: &Path) -> Result<(), Error> {
    Ok(checkpoint::write(
        &directory.join(paths::DESTROY_ON_RECOVERY),
        b"",
    )?)
}

/// What [`record_termination`] wrote.
pub fn termination(runtime_dir: &Path, id: &ContainerId) -> Option<ContainerTermination> {
    checkpoint::read_message(&of(runtime_dir, id).join(paths::TERMINATION)).ok()?
}

/// How a container ended that has been cleaned up. If its termination is damaged or found no space, the exit status is left.
pub fn outcome(
    runtime_dir: &Path,
    id: &ContainerId,
) -> std::io::Result<Option<ContainerTermination>> {
    let directory = of(runtime_dir, id);
    let is_damaged = match checkpoint::read_message(&directory.join(paths::TERMINATION)) {
        Ok(Some(termination)) => return Ok(Some(termination)),
        Err(checkpoint::ReadError::Io(error)) => return Err(error),
        Ok(None) => false,
        Err(_) => true,
    };
    let status = checkpoint::read_number(&directory.join(paths::STATUS))
        .ok()
        .flatten();
    Ok(
        (is_damaged || status.is_some()).then(|| ContainerTermination {
            status,
            ..ContainerTermination::default()
        }),
    )
}

/// For later calls of WAIT.
pub fn record_termination(directory: &Path, termination: &ContainerTermination) {
    let path = directory.join(paths::TERMINATION);
    if let Err(error) = checkpoint::write_message(&path, termination) {
        let (path, error) = (path.display(), stout::strerror(&error));
        tracing::error!(
            "Failed to checkpoint nested container's termination state to '{path}': {error}"
        );
    }
}

/// Removes what would make a restarted agent mistake a nested container for an earlier one with its ID.
pub fn forget_earlier_use(directory: &Path) -> Result<(), Error> {
    if !directory.exists() {
        return Ok(());
    }
    [
        paths::PID,
        paths::STATUS,
        paths::DESTROY_ON_RECOVERY,
        paths::TERMINATION,
    ]
    .into_iter()
    .try_for_each(|name| unless_missing(std::fs::remove_file(directory.join(name))))
    .and_then(|()| unless_missing(std::fs::remove_dir_all(directory.join(paths::SWITCHBOARD))))
    .map_err(|error| {
        Error::io(
            "Failed to remove the files of an earlier container with this ID",
            &error,
        )
    })
}

/// Removes a top-level container's directory, with those of its nested containers.
pub fn remove(directory: &Path, id: &ContainerId) {
    if let Err(error) = unless_missing(std::fs::remove_dir_all(directory)) {
        tracing::warn!(
            "Failed to remove the runtime directory for container {id}: {}",
            stout::strerror(&error)
        );
    }
}
