//! Measures a MOUNT disk. It may be a share that hangs, and the statistics of other containers must not wait for it.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct MountDisk {
    directory: PathBuf,
    /// The measurement that has timed out. No other starts until it returns.
    overdue: Mutex<Option<Receiver<io::Result<u64>>>>,
}

impl MountDisk {
    pub fn new(directory: PathBuf) -> MountDisk {
        MountDisk {
            directory,
            overdue: Mutex::default(),
        }
    }

    /// `None` while the disk does not answer.
    pub fn used_bytes(&self) -> io::Result<Option<u64>> {
        let directory = self.directory.clone();
        self.measure(move || {
            let space = nix::sys::statvfs::statvfs(&directory)?;
            Ok(space.blocks().saturating_sub(space.blocks_free()) * space.fragment_size())
        })
    }

    fn measure(
        &self,
        work: impl FnOnce() -> io::Result<u64> + Send + 'static,
    ) -> io::Result<Option<u64>> {
        let mut overdue = self.overdue.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Err(TryRecvError::Empty)) = overdue.as_ref().map(Receiver::try_recv) {
            return Ok(None);
        }
        let (sender, receiver) = mpsc::channel();
        std::thread::Builder::new().spawn(move || sender.send(work()))?;
        let result = receiver.recv_timeout(TIMEOUT).ok();
        *overdue = result.is_none().then_some(receiver);
        result.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_hangs_is_asked_again_only_after_it_has_answered() {
        let (disk, (release, released)) = (MountDisk::new("/".into()), mpsc::channel());
        assert_eq!(
            disk.measure(move || released.recv().unwrap()).unwrap(),
            None
        );
        assert_eq!(disk.used_bytes().unwrap(), None);
        release.send(Ok(0)).unwrap();
        while disk.used_bytes().unwrap().is_none() {
            std::thread::yield_now();
        }
    }
}
