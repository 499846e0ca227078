//! `--image_gc_config`: container images that nobody uses go when their disk is nearly full.
//!
//! Upstream: `Slave::checkImageDiskUsage` in `src/slave/slave.cpp`.

use std::path::PathBuf;
use std::time::Duration;

use containerizer::{Containerizer, detect};
use proto::mesos::internal::ImageGcConfig;

/// Looks at the disk of `store` for ever.
pub async fn run(config: ImageGcConfig, store: PathBuf, containerizer: Containerizer) {
    let interval = u64::try_from(config.image_disk_watch_interval.nanoseconds).unwrap_or(0);
    // Not even one second is left between two looks otherwise.
    let interval = Duration::from_nanos(interval).max(Duration::from_secs(1));
    loop {
        tokio::time::sleep(interval).await;
        let path = store.clone();
        let Some(usage) = tokio::task::spawn_blocking(move || detect::disk_usage(&path)).await.ok().flatten() else {
            tracing::error!("Failed to get image store disk usage");
            continue;
        };
        tracing::info!("Current docker image store disk usage: {:.2}%.", 100.0 * usage);
        if !is_short(config.image_disk_headroom, usage) {
            continue;
        }
        let threshold = 100.0 * (1.0 - config.image_disk_headroom);
        tracing::info!("Image store disk usage exceeds the threshold '{threshold}%'. Container Image GC is triggered.");
        if let Err(error) = containerizer.prune_images(config.excluded_images.clone()).await {
            tracing::error!("Failed to remove container images: {error}");
        }
    }
}

/// Whether less of a disk is free than should be. Both are shares of the whole.
fn is_short(headroom: f64, usage: f64) -> bool {
    headroom + usage > 1.0
}

#[cfg(test)]
mod tests {
    use super::is_short;

    #[test]
    fn images_go_when_less_of_the_disk_is_free_than_should_be() {
        assert!(is_short(0.1, 0.95));
        assert!(!is_short(0.1, 0.85));
        assert!(!is_short(0.25, 0.75));
    }
}
