//! The file systems that a daemon uses besides that of its work directory.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::Disk;

/// Less than a master waits for the reply.
const TIMEOUT: Duration = Duration::from_secs(1);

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

/// Uses at most one thread, so that a hung volume costs nothing but these figures.
#[derive(Clone, Default)]
pub(super) struct Meter(Arc<Mutex<()>>);

impl Meter {
    /// `None` if a file system does not respond in time.
    pub(super) async fn measure(
        &self,
        directories: Vec<Directory>,
        work_dir: Option<PathBuf>,
    ) -> Option<Vec<OtherDisk>> {
        if directories.is_empty() {
            return Some(Vec::new());
        }
        let measuring = async {
            let guard = self.0.clone().lock_owned().await;
            let measure = move || {
                let _guard = guard;
                distinct_disks(directories, work_dir.as_deref())
            };
            tokio::task::spawn_blocking(measure).await.ok()
        };
        tokio::time::timeout(TIMEOUT, measuring).await.ok()?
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
