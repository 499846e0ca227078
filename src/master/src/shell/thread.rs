//! The core's thread, and what happens when it panics or makes no progress.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;

use super::{Ended, Handle, Input, Inputs, Shell};

/// How often the loop is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// A probe that waits this long shows that the loop is far behind.
const FAR_BEHIND: Duration = Duration::from_secs(10);

/// The size of a main thread's stack.
const STACK: usize = 8 << 20;

thread_local! {
    /// The message and the place of this thread's last panic.
    static PANIC: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs `work`, and returns the message and the place of its panic if it has one.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    // Only a hook learns the place. It cannot log, because the panic may be in the logger.
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let _ = PANIC.try_with(|last| last.set(Some(panic.to_string().replace('\n', " "))));
        previous(panic);
    }));
    catch_unwind(AssertUnwindSafe(work))
        .map_err(|_| PANIC.take().unwrap_or_else(|| "panicked".to_owned()))
}

/// Ends the loop when it is dropped.
struct Stop(Inputs);

impl Drop for Stop {
    fn drop(&mut self) {
        let _ = self.0.try_send(Input::Failed(Ended::Stopped.to_string()));
    }
}

impl Shell {
    /// Starts the loop on a thread of its own. The future completes when the loop ends or has made no progress for
    /// `max_stall_time`. Dropping it ends the loop.
    pub fn start(
        self,
        max_stall_time: stout::Duration,
    ) -> std::io::Result<impl Future<Output = Ended> + use<>> {
        let (handle, stop) = (self.handle.clone(), Stop(self.handle.inputs().clone()));
        let (report, ended) = oneshot::channel();
        std::thread::Builder::new()
            .name("master-core".to_owned())
            .stack_size(STACK)
            .spawn(move || {
                // The state is freed only after the report, which takes long in a large cluster.
                let mut shell = self;
                let _ = report.send(catch_panic(|| shell.run()).unwrap_or_else(Ended::Panicked));
            })?;
        Ok(async move {
            let _stop = stop;
            tokio::select! {
                ended = ended => ended.unwrap_or(Ended::Stopped),
                () = stalled(&handle, max_stall_time.to_std()) => Ended::Stalled(max_stall_time),
            }
        })
    }
}

/// Completes when a probe has been unanswered for `limit`. It counts intervals, so a time in which the whole process was
/// suspended counts as one.
async fn stalled(handle: &Handle, limit: Duration) {
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let (probe, mut confirmed) = oneshot::channel();
        let _ = handle.inputs().try_send(Input::Probe(probe));
        let mut waited = Duration::ZERO;
        while tokio::time::timeout(PROBE_INTERVAL, &mut confirmed)
            .await
            .is_err()
        {
            waited += PROBE_INTERVAL;
            if waited >= FAR_BEHIND {
                handle.record_lag(waited);
            }
            if waited >= limit {
                return handle.shared.stalled.store(true, Ordering::Relaxed);
            }
        }
    }
}
