//! File access off the runtime's threads: a volume's file system may hang.

/// Runs `work` on a blocking thread. Callers hold a volume's lock or start a plugin, so each volume and plugin blocks few threads.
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
