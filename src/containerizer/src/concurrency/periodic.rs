//! Work that an isolator repeats on a thread of its own.

use std::sync::Arc;
use std::time::Duration;

/// An interval of zero must not occupy a CPU.
const SHORTEST: Duration = Duration::from_millis(10);

/// Calls `work` after each `interval`, until the last owner has dropped `state`.
pub(crate) fn repeat<T: Send + Sync + 'static>(
    name: &str,
    interval: Duration,
    state: &Arc<T>,
    work: fn(&T),
) -> Result<(), String> {
    let state = Arc::downgrade(state);
    let run = move || {
        loop {
            std::thread::sleep(interval.max(SHORTEST));
            let Some(state) = state.upgrade() else { return };
            work(&state);
        }
    };
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned
        .map(drop)
        .map_err(|error| format!("Failed to start a thread: {}", stout::strerror(&error)))
}
