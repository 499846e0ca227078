//! How much one HTTP scheduler may have waiting for the core, so that it cannot use up the budget of all requests.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bytes of one scheduler's calls. A larger call waits until it is the only one.
const ALLOWANCE: usize = 1 << 20;

/// The memory that a call takes besides its body.
const OVERHEAD: usize = 2048;

#[derive(Default)]
struct Table {
    by_stream: HashMap<String, Arc<Semaphore>>,
    /// Unused entries are removed when there are more entries than this.
    sweep_at: usize,
}

/// The allowances of the schedulers that have calls waiting.
#[derive(Default)]
pub struct Allowances(Mutex<Table>);

impl Allowances {
    /// Waits until the scheduler may add a call of this length. Its calls pass in the order in which they are first polled.
    pub(super) async fn take(
        &self,
        stream_id: Option<&str>,
        length: usize,
    ) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(ALLOWANCE.min(length + OVERHEAD)).ok()?;
        self.of(stream_id?).acquire_many_owned(bytes).await.ok()
    }

    fn of(&self, stream_id: &str) -> Arc<Semaphore> {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(allowance) = table.by_stream.get(stream_id) {
            return allowance.clone();
        }
        if table.by_stream.len() > table.sweep_at {
            table
                .by_stream
                .retain(|_, allowance| Arc::strong_count(allowance) > 1);
            table.sweep_at = 2 * table.by_stream.len() + 16;
        }
        let allowance = Arc::new(Semaphore::new(ALLOWANCE));
        table
            .by_stream
            .insert(stream_id.to_owned(), allowance.clone());
        allowance
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn a_scheduler_that_has_used_its_allowance_holds_up_only_itself() {
        let allowances = Allowances::default();
        let take = |stream, length| {
            pin!(allowances.take(Some(stream), length))
                .poll(&mut Context::from_waker(Waker::noop()))
        };
        let large = take("flood", 9 * ALLOWANCE);
        assert!(matches!(large, Poll::Ready(Some(_))));
        assert!(take("flood", 1).is_pending() && take("quiet", 1).is_ready());
        drop(large);
        assert!(take("flood", 1).is_ready());
    }
}
