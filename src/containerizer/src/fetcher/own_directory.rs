//! The agent's subdirectory of `--fetcher_cache_dir`, which other agents and programs may use too.
//!
//! Its name is `agent-WORK-START`. `START` is random, so no two agents share files. `WORK` is a
//! checksum of the work directory's path, by which the next start finds what to delete. Agents in
//! different containers can have the same path, so each locks its subdirectory while it runs.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use guards::Held;

use crate::files::store_dir;

#[derive(Debug)]
pub struct OwnDirectory {
    path: PathBuf,
    work_dir: PathBuf,
    lock: Mutex<Option<File>>,
}

impl OwnDirectory {
    /// Deletes the subdirectories of this agent's earlier starts. Blocks.
    pub fn new(cache_dir: &Path, work_dir: &Path) -> OwnDirectory {
        let real = work_dir.canonicalize();
        let real = real.as_deref().unwrap_or(work_dir).as_os_str();
        let prefix = format!("agent-{:08x}-", crc32c::crc32c(real.as_encoded_bytes()));

        let entries = cache_dir.read_dir().into_iter().flatten().flatten();
        for name in entries.map(|entry| entry.file_name()) {
            let start = name.to_str().and_then(|name| name.strip_prefix(&prefix));
            if start.is_some_and(|start| uuid::Uuid::try_parse(start).is_ok())
                && let Err(error) = remove_unless_locked(cache_dir, name.as_ref())
            {
                let path = cache_dir.join(name);
                tracing::warn!(
                    "Could not clean fetcher cache directory '{}': {error}",
                    path.display()
                );
            }
        }

        OwnDirectory {
            path: cache_dir.join(format!("{prefix}{}", uuid::Uuid::new_v4().simple())),
            work_dir: work_dir.to_owned(),
            lock: Mutex::default(),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates and locks the directory. Call it before each use: a cleaner may have removed it, and
    /// another user may have made it again. Blocks.
    pub fn make(&self) -> io::Result<()> {
        store_dir::make(&self.path, &self.work_dir)?;
        let directory = open(&self.path)?;
        // Not every file system has locks.
        let _ = directory.try_lock_shared();
        *self.lock.lock().unwrap_or_else(PoisonError::into_inner) = Some(directory);
        Ok(())
    }
}

fn open(directory: &Path) -> io::Result<File> {
    let flags = libc::O_DIRECTORY | libc::O_NOFOLLOW;
    File::options()
        .read(true)
        .custom_flags(flags)
        .open(directory)
}

fn remove_unless_locked(cache_dir: &Path, name: &Path) -> io::Result<()> {
    match open(&cache_dir.join(name))?.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(()),
        Ok(()) | Err(TryLockError::Error(_)) => Held::trusted(cache_dir)?.remove_all(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_agent_with_the_same_work_directory_keeps_its_files() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let start = || OwnDirectory::new(&root.join("cache"), &root);

        let running = start();
        running.make().unwrap();
        assert_ne!(start().path(), running.path());
        assert!(running.path().exists());

        // A child that another test has forked may have a copy of the descriptor.
        let lock = running.lock.lock().unwrap().take();
        lock.unwrap().unlock().unwrap();
        start();
        assert!(!running.path().exists());
    }
}
