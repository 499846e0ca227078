//! Downloads of layers, which pulls share. A pull fails only by its own download: if another's fails or stalls, it starts one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use proto::docker::spec::ImageReference;

use crate::host::{Access, Host};
use crate::index;
use crate::registry::Repository;
use crate::shared::{Shared, WeakMap};
use crate::staging::Staging;

/// How long a pull waits for another's download that has stalled, or that uses another registry, which may be slower.
const MAX_WAIT: Duration = Duration::from_secs(3);
/// A download has stalled if it receives fewer bytes in that time.
const MIN_PROGRESS: u64 = 64 << 10;
/// How many downloads of others a pull tries for one layer.
const MAX_JOINS: usize = 2;

/// Dropping it cancels the download and deletes the file.
pub struct Download {
    work: Shared<()>,
    pub file: PathBuf,
    staging: Arc<Staging>,
    /// The image, with its secret, for which it was started.
    owner: ImageReference,
    registry: String,
    stalled: AtomicBool,
    /// Set while the file is hashed, and so does not grow.
    verifying: Arc<AtomicBool>,
}

/// By digest.
#[derive(Default)]
pub struct Downloads(WeakMap<Download>);

impl Downloads {
    /// Returns a verified download.
    pub async fn get(
        &self,
        repository: &Repository,
        digest: &str,
    ) -> Result<Arc<Download>, String> {
        let pull = &repository.pull;
        let staging = Staging::create(&pull.context.host, &pull.context.settings.store_dir).await?;
        let mut joins = 0;
        loop {
            let suitable = |other: &Download| {
                joins < MAX_JOINS
                    && (joins == 0 || other.registry == repository.registry)
                    && other.is_healthy()
                    && index::may_share(&other.owner, &pull.reference)
            };
            let download = self.0.find_or_insert(digest, suitable, || {
                Download::start(repository, digest, &staging)
            });
            if Arc::ptr_eq(&download.staging, &staging) {
                return download.work.result().await.map(|()| download);
            }
            tracing::info!(
                "Image '{}' shares a download of layer '{digest}'",
                pull.name
            );
            let succeeded = tokio::select! {
                result = download.work.result() => result.is_ok(),
                () = download.until_too_slow(pull.host(), &repository.registry) => false,
            };
            if succeeded {
                return Ok(download);
            }
            joins += 1;
        }
    }
}

impl Download {
    fn start(repository: &Repository, digest: &str, staging: &Arc<Staging>) -> Download {
        let (file, pull) = (staging.path.join("blob"), &repository.pull);
        let (mut source, digest, target) = (repository.clone(), digest.to_owned(), file.clone());
        let verifying = Arc::new(AtomicBool::new(false));
        Download {
            verifying: Arc::clone(&verifying),
            work: Shared::start(pull.host(), async move {
                source.blob(&digest, &target, &verifying).await
            }),
            file,
            staging: Arc::clone(staging),
            owner: pull.reference.clone(),
            registry: repository.registry.clone(),
            stalled: AtomicBool::new(false),
        }
    }

    fn is_healthy(&self) -> bool {
        if self.work.is_running() {
            !self.stalled.load(Ordering::Relaxed)
        } else {
            !self.work.has_failed()
        }
    }

    /// Completes when a pull from `registry` should stop waiting.
    async fn until_too_slow(&self, host: &dyn Host, registry: &str) {
        let size = |file: &Path| file.metadata().map_or(0, |file| file.len());
        let mut before = 0;
        loop {
            tokio::time::sleep(MAX_WAIT).await;
            if self.verifying.load(Ordering::Relaxed) {
                continue;
            }
            let now = host
                .access(Access::Brief, &self.file, size)
                .await
                .unwrap_or(0);
            if now < before + MIN_PROGRESS {
                return self.stalled.store(true, Ordering::Relaxed);
            }
            if registry != self.registry {
                return;
            }
            before = now;
        }
    }
}
