//! A mount program can outlive the agent that started it. If it finished after the next agent's unmount, the volume would stay
//! mounted. So it inherits a lock on the container's record of volumes, as its standard input, and the cleanup waits for that lock.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

/// How long a mount may take, and how long one attempt of a cleanup waits for it.
pub const TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);

/// Dropping it releases the lock, whoever has inherited it.
pub struct MountLock(Option<Flock<File>>);

impl MountLock {
    /// On a file system without locks, the mount proceeds without one.
    pub fn acquire(record: &Path) -> MountLock {
        MountLock(File::open(record).ok().and_then(|mut file| {
            file.seek(SeekFrom::End(0)).ok()?;
            Flock::lock(file, FlockArg::LockSharedNonblock).ok()
        }))
    }

    /// An empty input that holds the lock.
    pub fn stdin(&self) -> Stdio {
        self.0
            .as_ref()
            .and_then(|file| file.try_clone().ok())
            .map_or_else(Stdio::null, Stdio::from)
    }
}

/// Blocks while a program of an earlier agent is mounting a volume of this record. Returns false after [`TIMEOUT`].
pub fn wait(record: &Path) -> bool {
    let is_held = |file| {
        matches!(
            Flock::lock(file, FlockArg::LockExclusiveNonblock),
            Err((_, Errno::EWOULDBLOCK))
        )
    };
    let began = Instant::now();
    while File::open(record).is_ok_and(is_held) {
        if began.elapsed() > TIMEOUT {
            return false;
        }
        std::thread::sleep(POLL);
    }
    true
}
