//! Runs the computations of a node's handshakes outside its network thread, oldest handshake first.
//!
//! In a storm of connections, the first ones are therefore established early, and do not share the CPU with all the others until
//! every one of them times out.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::metrics::lock;
use crate::pauses::Pauses;

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Queue {
    /// By rank, with a unique number.
    jobs: BTreeMap<(Instant, u64), Job>,
    submitted: u64,
    /// Tasks that are running jobs.
    tasks: usize,
}

/// See the module's documentation.
pub(super) struct Workers {
    pub(super) runtime: Handle,
    /// The times in which a handshake waited for this node and not for its peer.
    pub(super) pauses: Pauses,
    max_tasks: usize,
    queue: Mutex<Queue>,
}

impl Workers {
    /// Uses at most half of the runtime's threads, so that requests are still served.
    pub(super) fn new(runtime: Handle) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let max_tasks = (runtime.metrics().num_workers() / 2).clamp(1, cores);
        Self {
            runtime,
            pauses: Pauses::default(),
            max_tasks,
            queue: Mutex::default(),
        }
    }

    /// Queues `work` behind all jobs of an earlier rank. It is skipped if the returned future is dropped before its turn.
    pub(super) fn submit<T, F>(
        self: &Arc<Self>,
        rank: Instant,
        work: F,
    ) -> impl Future<Output = io::Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let job = move || {
            if !sender.is_closed() {
                let _ = sender.send(work());
            }
        };
        let mut queue = lock(&self.queue);
        queue.submitted += 1;
        let key = (rank, queue.submitted);
        queue.jobs.insert(key, Box::new(job));
        if queue.tasks < self.max_tasks {
            queue.tasks += 1;
            drop(queue);
            self.runtime.spawn(Arc::clone(self).run_jobs());
        }
        async { result.await.map_err(io::Error::other) }
    }

    async fn run_jobs(self: Arc<Self>) {
        while let Some(job) = self.next_job() {
            // A panic fails only its own handshake.
            let _ = catch_unwind(AssertUnwindSafe(job));
            if !lock(&self.queue).jobs.is_empty() {
                tokio::task::yield_now().await;
            }
        }
    }

    /// The calling task must end if there is none.
    fn next_job(&self) -> Option<Job> {
        let mut queue = lock(&self.queue);
        let job = queue.jobs.pop_first().map(|(_, job)| job);
        queue.tasks -= usize::from(job.is_none());
        job
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn jobs_run_by_rank_and_abandoned_ones_are_skipped() {
        let (workers, start) = (Arc::new(Workers::new(Handle::current())), Instant::now());
        let order = Arc::new(Mutex::new(Vec::new()));
        let [last, abandoned, _first, _second] = [9, 3, 1, 2].map(|rank| {
            let order = Arc::clone(&order);
            workers.submit(start + Duration::from_secs(rank), move || {
                lock(&order).push(rank)
            })
        });
        drop(abandoned);
        last.await.unwrap();
        assert_eq!(*lock(&order), [1, 2, 9]);
    }

    #[tokio::test]
    async fn a_job_that_panics_does_not_stop_later_ones() {
        let workers = Arc::new(Workers::new(Handle::current()));
        let failed: io::Result<()> = workers
            .submit(Instant::now(), || panic!("on purpose"))
            .await;
        assert!(failed.is_err());
        assert_eq!(workers.submit(Instant::now(), || 1).await.unwrap(), 1);
    }
}
