//! Lets many callers share one request, although each needs an answer that is newer than its question.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

const LONGEST_PAUSE: Duration = Duration::from_secs(1);

pub struct Coalesced<T>(Mutex<Option<Answer<T>>>);

struct Answer<T> {
    value: T,
    requested: Instant,
    next_request: Instant,
}

impl<T> Default for Coalesced<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Clone> Coalesced<T> {
    /// The result of a request that began after this call. `request` runs only if there is none.
    pub async fn get(&self, request: impl Future<Output = T>) -> T {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        match &*last {
            Some(answer) if answer.requested > asked => return answer.value.clone(),
            Some(answer) => sleep_until(answer.next_request).await,
            None => {}
        }

        let requested = Instant::now();
        let value = request.await;
        *last = Some(Answer {
            value: value.clone(),
            requested,
            // Hundreds of callers must not keep the server busy without a break.
            next_request: Instant::now() + requested.elapsed().min(LONGEST_PAUSE),
        });
        value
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
}
