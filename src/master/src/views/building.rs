//! Where views are built: on threads of their own, and only as many at a time as there are processors, so that however
//! many ask, the bodies that are being built stay few. Who asks for what somebody else waits for gets the same body
//! (upstream: src/master/http.cpp `Master::Http::deferBatchedRequest`, whose requests run on libprocess's workers).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use libprocess::http::Parts;
use master_core::State;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinError;

static TURNS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, std::num::NonZero::get)));

/// Plenty of bytes for a body that shows all agents and tasks: one that has to grow is copied each time, and room that is not
/// written to takes no memory.
pub fn room(state: &State) -> usize {
    let tasks: usize = state.frameworks.values().map(|framework| framework.tasks.len()).sum();
    state.agents.len() * 4096 + tasks * 1024
}

/// Builds something when it is its turn.
pub async fn build<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    build_in(&TURNS, work).await
}

async fn build_in<T: Send + 'static>(
    turns: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    // Nobody closes it.
    let turn = turns.acquire().await.ok();
    tokio::task::spawn_blocking(move || {
        let result = work();
        drop(turn);
        result
    })
    .await
}

type Answer = watch::Receiver<Option<Result<Parts, String>>>;

/// The bodies that wait for their turn, by what they are of.
#[derive(Clone, Default)]
pub struct Bodies {
    waiting: Arc<Mutex<BTreeMap<String, Answer>>>,
    shared: Arc<AtomicU64>,
}

impl Bodies {
    fn waiting(&self) -> MutexGuard<'_, BTreeMap<String, Answer>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many got the body of another request.
    pub fn shared(&self) -> u64 {
        self.shared.load(Ordering::Relaxed)
    }

    /// The body that `work` makes when it is its turn, or that an equal request makes which waits already. Equal `what`
    /// must mean equal bodies; `work` reads the state when it runs, so that a body is never older than its request.
    pub async fn body(&self, what: String, work: impl FnOnce() -> Bytes + Send + 'static) -> Result<Bytes, String> {
        self.parts(what, || work().into()).await.map(|parts| parts.to_bytes())
    }

    /// The same for a body in parts.
    pub async fn parts(&self, what: String, work: impl FnOnce() -> Parts + Send + 'static) -> Result<Parts, String> {
        self.body_in(&TURNS, what, work).await
    }

    async fn body_in(
        &self,
        turns: &'static Semaphore,
        what: String,
        work: impl FnOnce() -> Parts + Send + 'static,
    ) -> Result<Parts, String> {
        let mut answer = self.ask(turns, what, work);
        match answer.wait_for(Option::is_some).await {
            Ok(body) => body.clone().unwrap_or_else(|| Ok(Parts::default())),
            Err(error) => Err(error.to_string()),
        }
    }

    fn ask(&self, turns: &'static Semaphore, what: String, work: impl FnOnce() -> Parts + Send + 'static) -> Answer {
        let mut waiting = self.waiting();
        if let Some(answer) = waiting.get(&what) {
            self.shared.fetch_add(1, Ordering::Relaxed);
            return answer.clone();
        }
        let (made, answer) = watch::channel(None);
        waiting.insert(what.clone(), answer.clone());
        let bodies = self.clone();
        // A task of its own: who asked first may give up before the others.
        tokio::spawn(async move {
            let turn = turns.acquire().await.ok();
            drop(bodies.waiting().remove(&what));
            if made.is_closed() {
                return;
            }
            let body = tokio::task::spawn_blocking(work).await;
            drop(turn);
            made.send_replace(Some(body.map_err(|error| error.to_string())));
        });
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn no_more_are_built_at_once_than_there_are_turns() {
        static TURNS: Semaphore = Semaphore::const_new(2);
        static NOW: AtomicUsize = AtomicUsize::new(0);
        static MOST: AtomicUsize = AtomicUsize::new(0);
        let all: Vec<_> = (0..20)
            .map(|number| {
                tokio::spawn(build_in(&TURNS, move || {
                    MOST.fetch_max(NOW.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                    std::thread::yield_now();
                    NOW.fetch_sub(1, Ordering::SeqCst);
                    number
                }))
            })
            .collect();
        for (number, built) in all.into_iter().enumerate() {
            assert_eq!(built.await.ok().and_then(Result::ok), Some(number));
        }
        assert!(MOST.load(Ordering::SeqCst) <= 2);
    }

    #[tokio::test]
    async fn equal_requests_that_wait_get_one_body_and_later_ones_a_new_one() {
        static TURNS: Semaphore = Semaphore::const_new(1);
        let (bodies, built) = (Bodies::default(), Arc::new(AtomicUsize::new(0)));
        let ask = |what: &str| {
            let (bodies, built, what) = (bodies.clone(), built.clone(), what.to_owned());
            async move {
                let work = move || Bytes::from((built.fetch_add(1, Ordering::SeqCst) + 1).to_string()).into();
                bodies.body_in(&TURNS, what, work).await.unwrap().to_bytes()
            }
        };
        let turn = TURNS.acquire().await.unwrap();
        let (first, second, other) = (tokio::spawn(ask("a")), tokio::spawn(ask("a")), tokio::spawn(ask("b")));
        while bodies.waiting().len() < 2 || bodies.shared() < 1 {
            tokio::task::yield_now().await;
        }
        drop(turn);
        assert_eq!(first.await.unwrap(), second.await.unwrap());
        other.await.unwrap();
        assert_eq!((ask("a").await, bodies.shared()), (Bytes::from("3"), 1));
    }

    #[tokio::test]
    async fn a_body_that_nobody_waits_for_any_more_is_not_built() {
        static TURNS: Semaphore = Semaphore::const_new(1);
        let bodies = Bodies::default();
        let turn = TURNS.acquire().await.unwrap();
        drop(bodies.ask(&TURNS, "a".to_owned(), || panic!("built for nobody")));
        drop(turn);
        while !bodies.waiting().is_empty() {
            tokio::task::yield_now().await;
        }
        let next = bodies.body_in(&TURNS, "a".to_owned(), || Bytes::from("new").into()).await.map(|parts| parts.to_bytes());
        assert_eq!((next, bodies.shared()), (Ok(Bytes::from("new")), 0));
    }
}
