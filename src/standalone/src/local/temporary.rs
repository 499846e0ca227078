//! `--temporary`: a cluster that belongs to another process, such as a scheduler with the master `local`.

use std::io;
use std::path::Path;
use std::time::Duration;

use nix::unistd::{Pid, getppid, mkdtemp};
use tokio::sync::oneshot;

use super::LocalError;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns when standard input ends or `parent` exits. A fork of the parent may keep the input open.
pub async fn owner_gone(parent: Pid) {
    let (open, closed) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(open);
    });
    let orphaned = async {
        while getppid() == parent {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        _ = closed => {}
        () = orphaned => {}
    }
}

/// A new directory, which tasks of other users can traverse.
pub fn create_directory() -> Result<String, LocalError> {
    use std::os::unix::fs::PermissionsExt;
    let template = std::env::temp_dir().join("mesos-local-XXXXXX");
    let created = mkdtemp(&template)
        .map_err(io::Error::from)
        .and_then(|path| {
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o711))?;
            path.canonicalize()
        });
    let path = created.map_err(|error| {
        LocalError::Directory(template.display().to_string(), stout::strerror(&error))
    })?;
    Ok(path.to_string_lossy().into_owned())
}

/// Keeps a directory with mounts, which may be volumes of the host.
pub fn remove_directory(path: &str) {
    let name = Path::new(path)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let removed = std::fs::read("/proc/self/mountinfo").and_then(|mounts| {
        if String::from_utf8_lossy(&mounts).contains(&*name) {
            return Err(io::Error::other("it contains a mount"));
        }
        std::fs::remove_dir_all(path)
    });
    if let Err(error) = removed {
        tracing::warn!("Failed to remove '{path}': {error}");
    }
}
