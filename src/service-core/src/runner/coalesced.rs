//! Lets many callers share one request, although each needs an answer that is newer than its question.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use super::baton::Baton;
use super::host::Clock;

const LONGEST_PAUSE: Duration = Duration::from_secs(1);

pub struct Coalesced<T> {
    next: Mutex<Next<T>>,
    /// Only the caller that has it makes a request.
    turn: Baton,
}

/// The request that has not begun yet.
struct Next<T> {
    /// Only its callers own an answer, because the lists of a large cluster would otherwise stay
    /// in an idle process.
    answer: Weak<OnceLock<T>>,
    earliest: Duration,
}

/// Ends a caller's turn, also if that caller is canceled.
struct Turn<'a>(&'a Baton);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.give();
    }
}

impl<T> Default for Coalesced<T> {
    fn default() -> Self {
        let turn = Baton::default();
        turn.give();
        let next = Mutex::new(Next {
            answer: Weak::new(),
            earliest: Duration::ZERO,
        });
        Self { next, turn }
    }
}

impl<T: Clone> Coalesced<T> {
    /// The result of a request that began after this call. `request` runs only if there is none.
    pub fn get(
        &self,
        clock: &impl Clock,
        request: impl Future<Output = T>,
    ) -> impl Future<Output = T> {
        // A request's future is large, and every future above this one would contain it.
        self.share(clock, Box::pin(request))
    }

    async fn share(&self, clock: &impl Clock, request: impl Future<Output = T>) -> T {
        let answer = self.join_next();
        self.turn.take().await;
        let _turn = Turn(&self.turn);
        if let Some(value) = answer.get() {
            return value.clone();
        }
        let pause = self.next().earliest.saturating_sub(clock.now());
        if !pause.is_zero() {
            clock.sleep(pause).await;
        }

        // Whoever asks from now on needs a later request.
        self.next().answer = Weak::new();
        let requested = clock.now();
        let value = request.await;
        // Hundreds of callers must not keep the server busy without a break.
        let answered = clock.now();
        self.next().earliest = answered + (answered - requested).min(LONGEST_PAUSE);
        answer.get_or_init(|| value).clone()
    }

    fn join_next(&self) -> Arc<OnceLock<T>> {
        let mut next = self.next();
        let answer = next.answer.upgrade().unwrap_or_default();
        next.answer = Arc::downgrade(&answer);
        answer
    }

    fn next(&self) -> MutexGuard<'_, Next<T>> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, poll_fn};
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    struct Stopped;

    impl Clock for Stopped {
        fn now(&self) -> Duration {
            Duration::ZERO
        }

        async fn sleep(&self, _: Duration) {
            pending().await
        }
    }

    fn poll<F: Future>(future: &mut Pin<Box<F>>) -> Poll<F::Output> {
        let mut context = Context::from_waker(Waker::noop());
        future.as_mut().poll(&mut context)
    }

    #[test]
    fn callers_share_the_next_request_and_never_the_running_one() {
        let (shared, count, is_slow) = (Coalesced::default(), Cell::new(0), Cell::new(true));
        let request = |_: &mut Context<'_>| match is_slow.get() {
            true => Poll::Pending,
            false => Poll::Ready(count.replace(count.get() + 1)),
        };
        let get = || Box::pin(shared.get(&Stopped, poll_fn(request)));

        let mut callers = [get(), get(), get()];
        assert_eq!(callers.each_mut().map(poll), [Poll::Pending; 3]);
        is_slow.set(false);
        assert_eq!(callers.each_mut().map(poll), [0, 1, 1].map(Poll::Ready));
        assert_eq!(poll(&mut get()), Poll::Ready(2));
    }

    #[test]
    fn a_canceled_request_holds_nobody_up() {
        let shared = Coalesced::default();
        let mut first = Box::pin(shared.get(&Stopped, pending()));
        let mut second = Box::pin(shared.get(&Stopped, async { 2 }));
        assert_eq!([poll(&mut first), poll(&mut second)], [Poll::Pending; 2]);
        drop(first);
        assert_eq!(poll(&mut second), Poll::Ready(2));
    }

    #[test]
    fn an_answer_is_dropped_with_its_last_caller() {
        let shared = Coalesced::default();
        let answer = poll(&mut Box::pin(shared.get(&Stopped, async { Arc::new(()) })));
        assert_eq!(answer.map(|one| Arc::strong_count(&one)), Poll::Ready(1));
    }
}
