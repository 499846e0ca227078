//! Runs two futures until one has ended, and drops both. It needs no runtime.
//!
//! Each future is boxed at once. An `async fn` would hold it twice, as an argument and while it is
//! awaited, so each level of nesting would double the size, and overflow the stack.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use super::host::Clock;

/// `first` has priority: at the wake-up at which it ends, `second` takes no further step.
pub fn race<T>(
    first: impl Future<Output = T>,
    second: impl Future<Output = T>,
) -> impl Future<Output = T> {
    let (mut first, mut second) = (Box::pin(first), Box::pin(second));
    poll_fn(move |context| match first.as_mut().poll(context) {
        Poll::Pending => second.as_mut().poll(context),
        ready => ready,
    })
}

/// Runs `background` for as long as `work` lasts.
pub fn beside<T>(
    work: impl Future<Output = T>,
    background: impl Future<Output = !>,
) -> impl Future<Output = T> {
    let background = Box::pin(background);
    race(work, async { match background.await {} })
}

/// `None` if `work` has not ended in time.
pub fn within<T>(
    clock: &impl Clock,
    limit: Duration,
    work: impl Future<Output = T>,
) -> impl Future<Output = Option<T>> {
    // The time counts from here, also if the first step of `work` is slow.
    let deadline = clock.now().saturating_add(limit);
    let expiry = async move {
        clock.sleep(deadline.saturating_sub(clock.now())).await;
        None
    };
    let work = Box::pin(work);
    race(async { Some(work.await) }, expiry)
}
