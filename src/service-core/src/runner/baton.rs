//! A token that waiting futures take in the order of their arrival. It needs no runtime.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

/// At first, nobody can take it.
#[derive(Default)]
pub struct Baton(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    is_given: bool,
    last_number: u64,
    waiting: BTreeMap<u64, Waker>,
}

/// Leaves the queue when it is dropped, so a canceled future holds nobody up.
struct Place<'a>(&'a Baton, u64);

impl Baton {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// It stays until it is taken. Giving it twice is the same as giving it once.
    pub fn give(&self) {
        let mut queue = self.queue();
        queue.is_given = true;
        queue.wake_first();
    }

    /// Safe to cancel.
    pub async fn take(&self) {
        let place = Place(self, self.queue().next_number());
        poll_fn(|context| {
            let mut queue = self.queue();
            queue.waiting.insert(place.1, context.waker().clone());
            let is_first = queue.waiting.keys().next() == Some(&place.1);
            match is_first && std::mem::take(&mut queue.is_given) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }
}

impl Queue {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn wake_first(&self) {
        if self.is_given
            && let Some(first) = self.waiting.values().next()
        {
            first.wake_by_ref();
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue();
        queue.waiting.remove(&self.1);
        queue.wake_first();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Context, Wake};

    use super::*;

    #[derive(Default)]
    struct Flag(AtomicBool);

    impl Wake for Flag {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[test]
    fn giving_it_wakes_the_one_who_waits() {
        let (baton, flag) = (Baton::default(), Arc::new(Flag::default()));
        let waker = Waker::from(flag.clone());
        let mut context = Context::from_waker(&waker);
        let mut waiting = Box::pin(baton.take());
        assert!(waiting.as_mut().poll(&mut context).is_pending());

        baton.give();
        assert!(flag.0.load(Ordering::Relaxed));
    }

    #[test]
    fn it_goes_to_the_first_and_wakes_the_second_if_that_is_canceled() {
        let (baton, flag) = (Baton::default(), Arc::new(Flag::default()));
        let waker = Waker::from(flag.clone());
        let mut context = Context::from_waker(&waker);
        let [mut first, mut second] = [(); 2].map(|()| Box::pin(baton.take()));
        let mut unobserved = Context::from_waker(Waker::noop());
        assert!(first.as_mut().poll(&mut unobserved).is_pending());

        baton.give();
        assert!(second.as_mut().poll(&mut context).is_pending());
        drop(first);
        assert!(flag.0.load(Ordering::Relaxed));
        assert!(second.as_mut().poll(&mut context).is_ready());
        let mut third = Box::pin(baton.take());
        assert!(third.as_mut().poll(&mut context).is_pending());
    }
}
