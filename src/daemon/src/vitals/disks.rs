//! Measures the file systems that a daemon uses.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::{Disk, Vitals};

/// Less than a master waits for the reply.
pub const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Directory {
    /// For operators, such as `--docker_store_dir`.
    pub purpose: String,
    pub path: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct OtherDisk {
    /// The first one on this file system.
    pub directory: Directory,
    pub usage: Disk,
}

/// Uses at most one thread, so that a hung file system costs nothing but its figures.
#[derive(Clone, Default)]
struct Meter(Arc<Mutex<()>>);

impl Meter {
    /// `None` if `read` does not return in time.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let reading = async {
            let guard = self.0.clone().lock_owned().await;
            let thread = tokio::task::spawn_blocking(move || {
                let _guard = guard;
                read()
            });
            thread.await.ok()
        };
        tokio::time::timeout(TIMEOUT, reading).await.ok()?
    }
}

/// A hung data disk must not hide the figures of the work directory.
#[derive(Clone, Default)]
pub(super) struct Meters {
    work_dir: Meter,
    others: Meter,
}

impl Meters {
    /// Adds all that is read from file systems. Returns in time, even if they hang.
    pub(super) async fn measure(
        &self,
        vitals: &mut Vitals,
        work_dir: Option<PathBuf>,
        other_agent_id: impl FnOnce() -> Option<String> + Send + 'static,
    ) {
        let directories = std::mem::take(&mut vitals.directories);
        let others = self.other_disks(directories, work_dir.clone());
        let own = self
            .work_dir
            .read(move || (work_dir.as_deref().and_then(Disk::of), other_agent_id()));
        let (own, others) = tokio::join!(own, others);

        vitals.work_dir_timed_out = own.is_none();
        (vitals.disk, vitals.other_agent_id) = own.unwrap_or_default();
        vitals.disks_timed_out = others.is_none();
        vitals.other_disks = others.unwrap_or_default();
    }

    async fn other_disks(
        &self,
        directories: Vec<Directory>,
        work_dir: Option<PathBuf>,
    ) -> Option<Vec<OtherDisk>> {
        if directories.is_empty() {
            return Some(Vec::new());
        }
        self.others
            .read(move || distinct_disks(directories, work_dir.as_deref()))
            .await
    }
}

fn distinct_disks(directories: Vec<Directory>, work_dir: Option<&Path>) -> Vec<OtherDisk> {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let mut seen: BTreeSet<u64> = work_dir.and_then(device).into_iter().collect();
    let mut disks = Vec::new();
    for directory in directories {
        let path = Path::new(&directory.path);
        if device(path).is_some_and(|device| seen.insert(device))
            && let Some(usage) = Disk::of(path)
        {
            disks.push(OtherDisk { directory, usage });
        }
    }
    disks
}
