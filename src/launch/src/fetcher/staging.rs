//! Unpacks with `tar` or `unzip` into a sandbox that has volumes. These programs cannot send a
//! volume's files to the stage, so they unpack into a directory of their own, which is then sorted.

use std::path::Path;

use super::volumes::Volumes;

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

        let is_directory = entry.file_type().map_err(failed)?.is_dir();
        if is_directory && (target.is_dir() || volumes.for_file(&target).map_err(failed)?.is_dir())
        {
            merge(&source, &target, volumes)?;
            continue;
        }

        let place = volumes.for_entry(&target);
        let made = place.parent().map_or(Ok(()), std::fs::create_dir_all);
        if is_directory {
            // It replaces a file or a link of an earlier URI.
            let _ = std::fs::remove_file(&place);
        }
        made.and_then(|()| std::fs::rename(&source, &place))
            .map_err(failed)?;
    }
    Ok(())
}
