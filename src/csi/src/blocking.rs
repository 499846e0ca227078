//! File access off the runtime's threads: a volume's file system may hang.

use std::io;
use std::path::Path;

use containerizer::blocking::{Dependency, Service};

/// Runs `work` on a thread of its own, so that hung volumes cannot exhaust the runtime's pool. The caller holds the volume's lock.
pub(crate) async fn on_volume<T: Send + 'static>(
    path: &Path,
    work: fn(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let service = Service {
        detail: path.display().to_string(),
        ..Service::of("volume/csi")
    };
    let path = path.to_owned();
    let call = containerizer::blocking::run(Dependency::Isolator(service), move || work(&path));
    // In a task of its own, because a cancelled launch must still record the step that the plugin has taken.
    tokio::spawn(call).await?.map_err(io::Error::other)?
}

/// Runs `work`, which accesses the agent's own files, on the runtime's pool.
pub(crate) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and drops the caller too.
            Err(_) => std::future::pending().await,
        },
    }
}

/// As [`run`], for work on a copy of `value`.
pub(crate) async fn with<V, T>(value: &V, work: impl FnOnce(V::Owned) -> T + Send + 'static) -> T
where
    V: ToOwned<Owned: Send + 'static> + ?Sized,
    T: Send + 'static,
{
    let value = value.to_owned();
    run(move || work(value)).await
}
