//! DEL for a container whose network namespace is gone, as after a reboot.
//!
//! The specification allows a DEL without a namespace, but `host-device` then keeps its address and `sbr` fails. Each plugin
//! therefore gets an empty namespace first, and none if it fails there. A plugin may fail both ways forever.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, unshare};

/// How long a DEL is retried once the addresses are free. What other plugins set up does not normally survive a reboot.
const RETRY_PERIOD: Duration = Duration::from_secs(10);
/// The same while an address may be leased. It ends before the [retries](crate::concurrency::retries) do.
const RETRY_PERIOD_WITH_ADDRESS: Duration = Duration::from_secs(55 * 60);

/// A network namespace that ends with this value or with the agent.
pub struct EmptyNamespace(File);

impl EmptyNamespace {
    pub fn new() -> io::Result<EmptyNamespace> {
        // On a thread of its own, which never has to return to the agent's network.
        let thread = std::thread::Builder::new().spawn(|| {
            unshare(CloneFlags::CLONE_NEWNET)?;
            File::open(format!("/proc/self/task/{}/ns/net", nix::unistd::gettid()))
        })?;
        let opened = thread
            .join()
            .map_err(|_| io::Error::other("the thread panicked"))?;
        opened.map(EmptyNamespace)
    }

    /// The path for other processes.
    pub fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()).into()
    }
}

/// When each DEL first failed, by the directory of its interface.
#[derive(Debug, Default)]
pub struct Failures(Mutex<HashMap<PathBuf, Instant>>);

impl Failures {
    fn lock(&self) -> MutexGuard<'_, HashMap<PathBuf, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a failure, and returns whether to try again.
    pub fn allows_retry(&self, interface: &Path, holds_address: bool) -> bool {
        let first = *self
            .lock()
            .entry(interface.to_owned())
            .or_insert_with(Instant::now);
        let period = if holds_address {
            RETRY_PERIOD_WITH_ADDRESS
        } else {
            RETRY_PERIOD
        };
        first.elapsed() < period
    }

    pub fn forget(&self, interface: &Path) {
        self.lock().remove(interface);
    }
}
