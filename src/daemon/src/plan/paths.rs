//! Predicts whether a daemon can create its files and directories, without creating them.

use std::path::Path;

use logging::LoggingError;
use nix::errno::Errno;
use nix::unistd::{AccessFlags, access};
use stout::flags::LoggingFlags;

use super::PlanError;

/// Why a directory cannot be made that is not there yet.
pub fn cannot_make(path: &Path) -> Option<String> {
    let path = std::path::absolute(path).ok()?;
    let there = path.ancestors().find(|ancestor| ancestor.exists())?;
    if !there.is_dir() {
        return Some("Not a directory".to_owned());
    }
    if there == path {
        return None;
    }
    access(there, AccessFlags::W_OK | AccessFlags::X_OK)
        .err()
        .map(|error| error.desc().to_owned())
}

/// Checks `--log_dir`.
pub fn check_log_dir(flags: &LoggingFlags) -> Result<(), PlanError> {
    let Some(directory) = flags.log_dir.clone() else {
        return Ok(());
    };
    match cannot_make(directory.as_ref()) {
        Some(reason) => Err(PlanError::file(
            LoggingError::Directory { directory, reason }.to_string(),
        )),
        None => Ok(()),
    }
}

/// Checks `--audit_log`. It may be in `--log_dir`, which is created first.
pub fn check_audit_log(path: &str, flags: &LoggingFlags) -> Result<(), PlanError> {
    let log_dir = flags
        .log_dir
        .as_ref()
        .and_then(|directory| std::path::absolute(directory).ok());
    let is_created = |directory: &Path| {
        log_dir
            .as_ref()
            .is_some_and(|log_dir| log_dir.starts_with(directory))
    };
    can_append(path.as_ref(), is_created)
        .map_err(|error| PlanError::file(crate::requests::audit_failure(path, &error.into())))
}

fn can_append(path: &Path, is_created: impl Fn(&Path) -> bool) -> Result<(), Errno> {
    let path = std::path::absolute(path).map_err(|_| Errno::ENOENT)?;
    if path.is_dir() || is_created(&path) {
        return Err(Errno::EISDIR);
    }
    match (access(&path, AccessFlags::W_OK), path.parent()) {
        (Err(Errno::ENOENT), Some(parent)) if !parent.exists() && is_created(parent) => Ok(()),
        (Err(Errno::ENOENT), Some(parent)) => access(parent, AccessFlags::W_OK | AccessFlags::X_OK),
        (result, _) => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_below_a_file_cannot_be_made() {
        assert_eq!(
            cannot_make(Path::new("/proc/self/status/x")),
            Some("Not a directory".to_owned())
        );
        assert_eq!(cannot_make(&std::env::temp_dir()), None);
    }

    #[test]
    fn an_audit_log_needs_a_directory_that_exists_or_is_created_for_the_log() {
        let temporary = tempfile::tempdir().unwrap();
        let missing = temporary.path().join("missing");
        let path = missing.join("audit").display().to_string();
        let error = check_audit_log(&path, &LoggingFlags::defaults()).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("Failed to open --audit_log '{path}': No such file or directory")
        );
        let flags = LoggingFlags {
            log_dir: Some(missing.display().to_string()),
            ..LoggingFlags::defaults()
        };
        assert_eq!(check_audit_log(&path, &flags), Ok(()));
        assert!(!missing.exists());
    }
}
