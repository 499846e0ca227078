//! Unpacks with `tar` or `unzip` into a sandbox that has volumes. These programs cannot spare only
//! the volumes' files, so they unpack into a directory of their own, whose content is then moved.

use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use super::volumes::{Place, Volumes};
use crate::program::Call;

/// `unpack` gets the directory to fill.
pub fn unpack(
    sandbox: &str,
    volumes: &Volumes,
    unpack: impl FnOnce(&str) -> Result<(), String>,
) -> Result<(), String> {
    let staging = format!("{sandbox}/.mesos-archive-{}", std::process::id());
    std::fs::create_dir(&staging).map_err(|error| stout::strerror(&error))?;

    let result = unpack(&staging).and_then(|()| merge(staging.as_ref(), sandbox.as_ref(), volumes));
    let _ = std::fs::remove_dir_all(&staging);
    result
}

fn merge(from: &Path, to: &Path, volumes: &Volumes) -> Result<(), String> {
    let failed = |error| stout::strerror(&error);
    for entry in from.read_dir().map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));

        let found = entry.metadata().map_err(failed)?;
        match volumes.place(&target) {
            _ if found.is_dir() && target.is_dir() => merge(&source, &target, volumes)?,
            Place::Sandbox => move_to(&source, &target)?,
            Place::Free if found.is_dir() => {
                let mode = found.mode() | libc::S_IRWXU;
                let made = DirBuilder::new().mode(mode).create(&target);
                made.map_err(failed)?;
                merge(&source, &target, volumes)?;
            }
            Place::Free => volumes.add(&target, |partial| move_to(&source, partial))?,
            Place::Taken => volumes.report_kept(&target),
        }
    }
    Ok(())
}

/// A volume can be on another file system.
fn move_to(source: &Path, target: &Path) -> Result<(), String> {
    let arguments = [OsStr::new("-fT"), source.as_ref(), target.as_ref()];
    let output = Call::new("mv").args(arguments).inherit_output().run();
    let output = output.map_err(|error| format!("Failed to execute 'mv': {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("mv {}", output.ending()))
}
