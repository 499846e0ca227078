//! Waiting asynchronously for the exit of a process, whoever started it.

use std::io;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use linux::process::Watch;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::signal::unix::{SignalKind, signal};

/// Without a pidfd the process is polled. The interval doubles, so that an expected exit is seen soon.
const FIRST_POLL: Duration = Duration::from_millis(2);
const LONGEST_POLL: Duration = Duration::from_millis(500);

/// A process that can be waited for.
#[derive(Debug)]
pub struct Handle {
    /// Declared first: it must be dropped before `watch` closes the descriptor.
    pidfd: Option<AsyncFd<RawFd>>,
    watch: Arc<Watch>,
}

impl Handle {
    /// Fails, with ESRCH, only if there is no such process.
    pub fn open(pid: i32) -> io::Result<Handle> {
        let watch = Arc::new(Watch::open(pid).ok_or(nix::errno::Errno::ESRCH)?);
        // SAFETY: `watch` keeps the descriptor open for as long as the `AsyncFd` exists.
        let register = |fd| unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE) }.ok();
        Ok(Handle {
            pidfd: watch.descriptor().and_then(register),
            watch,
        })
    }

    /// The process ID. After the exit of a process that is not a child, see [`Watch::pid_unless_reused`].
    pub fn pid(&self) -> i32 {
        self.watch.pid()
    }

    /// For signalling the process.
    pub fn watch(&self) -> &Arc<Watch> {
        &self.watch
    }

    /// Completes when the process is known to have exited. A child remains a zombie until [`Handle::reap`].
    pub async fn ended(&self) {
        if let Some(pidfd) = &self.pidfd
            && pidfd.readable().await.is_ok()
        {
            return;
        }
        // Subscribes before the first check, so that no exit falls between the two.
        let mut exits = self
            .watch
            .is_child()
            .then(|| signal(SignalKind::child()).ok())
            .flatten();
        let mut interval = if exits.is_some() {
            LONGEST_POLL
        } else {
            FIRST_POLL
        };
        while !self.watch.has_exited() {
            match &mut exits {
                Some(exits) => drop(tokio::time::timeout(interval, exits.recv()).await),
                None => tokio::time::sleep(interval).await,
            }
            interval = (interval * 2).min(LONGEST_POLL);
        }
    }

    /// Whether it is a child that has exited with `code`. Does not reap it.
    pub fn has_exited_with(&self, code: i32) -> bool {
        self.watch.peek() == Some(launch::wait_status::from_exit_code(code))
    }

    /// Reaps a child that has exited and returns its wait status; `None` for another program's child.
    pub fn reap(&self) -> Option<i32> {
        self.watch.reap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_exit_of_a_child_is_seen_with_and_without_a_pidfd() {
        for with_pidfd in [true, false] {
            let mut child = std::process::Command::new("sh")
                .args(["-c", "exit 7"])
                .spawn()
                .unwrap();
            let mut handle = Handle::open(child.id().cast_signed()).unwrap();
            handle.pidfd.take_if(|_| !with_pidfd);
            handle.ended().await;
            assert!(handle.has_exited_with(7));
            assert_eq!([handle.reap(), handle.reap()], [Some(7 << 8), None]);
            assert!(child.wait().is_err());
        }
    }
}
