//! Repeats cleanups that failed because of another program, so that its outage leaks nothing.

use std::time::Duration;

/// The pause doubles from one second up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// About an hour. After that, the agent's next start tries again.
const ATTEMPTS: u32 = 36;

/// Runs `attempt` in the background until it succeeds. `what` completes "Failed to".
pub(crate) fn in_background<F>(what: String, attempt: impl Fn() -> F + Send + 'static)
where
    F: Future<Output = Result<(), String>> + Send,
{
    tokio::spawn(async move {
        for number in 0..ATTEMPTS {
            tokio::time::sleep(Duration::from_secs(1 << number).min(LONGEST_PAUSE)).await;
            match attempt().await {
                Ok(()) => return tracing::info!("Managed to {what}"),
                Err(error) => tracing::warn!(
                    "Failed to {what} (retry {} of {ATTEMPTS}): {error}",
                    number + 1
                ),
            }
        }
    });
}
