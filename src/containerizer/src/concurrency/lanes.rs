//! A bound on work of one kind, counted apart for each key: a server that stalls holds up only those who need it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One queue for each key that is in use.
#[derive(Debug)]
pub struct Lanes {
    width: usize,
    lanes: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

impl Lanes {
    /// Each key has `width` turns at a time.
    pub const fn new(width: usize) -> Lanes {
        Lanes {
            width,
            lanes: Mutex::new(BTreeMap::new()),
        }
    }

    /// Waits, without a thread, for a turn that lasts until the result is dropped.
    pub async fn turn(&self, key: &str) -> Option<OwnedSemaphorePermit> {
        self.turn_among(self.width, key).await
    }

    /// The same for a key that always has this `width` instead.
    pub async fn turn_among(&self, width: usize, key: &str) -> Option<OwnedSemaphorePermit> {
        let lane = {
            let mut lanes = self.lanes.lock().unwrap_or_else(PoisonError::into_inner);
            lanes.retain(|_, lane| Arc::strong_count(lane) > 1);
            Arc::clone(
                lanes
                    .entry(key.to_owned())
                    .or_insert_with(|| Arc::new(Semaphore::new(width.min(Semaphore::MAX_PERMITS)))),
            )
        };
        lane.acquire_owned().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn a_full_lane_holds_up_no_other() {
        let lanes = Lanes::new(2);
        let ask =
            |key| std::pin::pin!(lanes.turn(key)).poll(&mut Context::from_waker(Waker::noop()));
        let (first, second) = (ask("slow"), ask("slow"));
        assert!(first.is_ready() && second.is_ready());
        assert!(ask("slow").is_pending());
        assert!(ask("other").is_ready());
        drop(first);
        assert!(ask("slow").is_ready());
    }
}
