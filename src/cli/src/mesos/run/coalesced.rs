//! Lets many callers share one request, although each needs an answer that is newer than its question.

use std::sync::{Arc, OnceLock, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

const LONGEST_PAUSE: Duration = Duration::from_secs(1);

pub struct Coalesced<T> {
    /// For the answer to the request that has not begun yet. Only its callers own an answer,
    /// because the lists of a large cluster would otherwise stay in an idle process.
    next_answer: std::sync::Mutex<Weak<OnceLock<T>>>,
    /// The earliest time for the next request. It is locked during a request.
    next_request: Mutex<Option<Instant>>,
}

impl<T> Default for Coalesced<T> {
    fn default() -> Self {
        Self {
            next_answer: Default::default(),
            next_request: Mutex::default(),
        }
    }
}

impl<T: Clone> Coalesced<T> {
    /// The result of a request that began after this call. `request` runs only if there is none.
    pub async fn get(&self, request: impl Future<Output = T>) -> T {
        let answer = self.join_next();
        let mut next_request = self.next_request.lock().await;
        if let Some(value) = answer.get() {
            return value.clone();
        }
        if let Some(time) = *next_request {
            sleep_until(time).await;
        }

        // Whoever asks from now on needs a later request.
        *self.next_answer() = Weak::new();
        let requested = Instant::now();
        let value = request.await;
        // Hundreds of callers must not keep the server busy without a break.
        *next_request = Some(Instant::now() + requested.elapsed().min(LONGEST_PAUSE));
        answer.get_or_init(|| value).clone()
    }

    fn join_next(&self) -> Arc<OnceLock<T>> {
        let mut next = self.next_answer();
        let answer = next.upgrade().unwrap_or_default();
        *next = Arc::downgrade(&answer);
        answer
    }

    fn next_answer(&self) -> std::sync::MutexGuard<'_, Weak<OnceLock<T>>> {
        let locked = self.next_answer.lock();
        locked.unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn callers_share_the_next_request_and_never_the_running_one() {
        let (shared, count) = (Coalesced::default(), Cell::new(0));
        let get = || {
            shared.get(async {
                tokio::task::yield_now().await;
                count.replace(count.get() + 1)
            })
        };

        assert_eq!(tokio::join!(get(), get(), get()), (0, 1, 1));
        assert_eq!(get().await, 2);
    }

    #[tokio::test]
    async fn an_answer_is_dropped_with_its_last_caller() {
        let shared = Coalesced::default();
        let answer = shared.get(async { Arc::new(()) }).await;
        assert_eq!(Arc::strong_count(&answer), 1);
    }
}
