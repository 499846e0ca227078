//! Runs blocking calls, a bounded number for each [`Dependency`]. Further calls wait without a thread.
//!
//! [`Dependency::Local`] and [`Dependency::Kill`] use the runtime's pool of 512 threads, and together leave a quarter of it free.
//! Every other call gets a thread of its own, so that no number of hung dependencies can exhaust the pool.
//!
//! A `/files` download from a hung share occupies a thread.

use libprocess::threads::spawn_outside_pool;
use tokio::sync::oneshot;

pub use crate::concurrency::dependency::{Dependency, Service};
use crate::concurrency::queues::{self, Job};
use crate::error::{Error, ErrorKind};
use crate::host::program;

/// Concurrent calls for one [`Service::object`].
const PER_OBJECT: usize = 16;

/// How many calls run at a time.
fn bound(dependency: &Dependency) -> usize {
    match dependency {
        Dependency::Kill | Dependency::SlowKill => 128,
        Dependency::Local | Dependency::Logger | Dependency::Docker => 256,
        Dependency::FileSystems(_) => 64,
        Dependency::User(_) => 16,
        Dependency::Isolator(service) if service.starts_programs => program::MAX_TOTAL,
        Dependency::Isolator(_) => 512,
    }
}

/// Runs `work` on another thread, within the caller's job, which counts as queued until `dependency` has a free slot.
///
/// If the job is cancelled before that, the error has the kind [`ErrorKind::Cancelled`] and `work` does not run. Once `work` runs,
/// this returns only when `work` does. Dropping the future leaves `work` running, with its slot.
pub async fn run<T: Send + 'static>(
    dependency: Dependency,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    run_as("", dependency, work).await
}

/// As [`run`], with separate slots for each `operation`: a plugin that hangs when it attaches may still detach.
pub async fn run_as<T: Send + 'static>(
    operation: &str,
    dependency: Dependency,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let job = Job::current();
    let _waiting = job.wait_for(dependency.clone());
    let slot = tokio::select! {
        biased;
        () = queues::cancelled(), if !matches!(dependency, Dependency::Kill | Dependency::SlowKill) => {
            let message = format!("Container is being destroyed while waiting for {dependency}");
            return Err(Error::of_kind(ErrorKind::Cancelled, message));
        }
        slot = enter(&job, operation, &dependency) => slot,
    };
    let (sender, result) = oneshot::channel();
    // Boxed, so that the code for tasks and threads is not compiled again for each caller.
    let call: Box<dyn FnOnce() + Send> = Box::new(move || {
        let done = job.run_blocking(work);
        drop(slot);
        let _ = sender.send(done);
    });
    match dependency {
        Dependency::Local | Dependency::Kill => drop(tokio::task::spawn_blocking(call)),
        _ => spawn_outside_pool("dependency", call),
    }
    result
        .await
        .map_err(|_| format!("internal failure while waiting for {dependency}").into())
}

/// Waits for a slot, which is held until the result is dropped.
async fn enter(job: &Job, operation: &str, dependency: &Dependency) -> impl Send + use<> {
    let (lane, service) = match dependency {
        Dependency::Local | Dependency::Kill => (dependency.to_string(), None),
        Dependency::Logger | Dependency::Docker | Dependency::SlowKill | Dependency::User(_) => {
            (format!("{operation} {dependency}"), None)
        }
        Dependency::Isolator(service) => (format!("{operation} {dependency}"), Some(service)),
        Dependency::FileSystems(paths) => (
            format!("{operation} {}", queues::file_systems(paths).await),
            None,
        ),
    };
    let lanes = job.calls();
    queues::wait(async {
        let (mut of_object, mut recent) = (None, None);
        if let Some(object) = service.and_then(|service| service.object.as_ref()) {
            of_object = lanes
                .turn_among(PER_OBJECT, &format!("object {object} {lane}"))
                .await;
        }
        let total = lanes.turn_among(bound(dependency), &lane).await;
        if service.is_some_and(|service| service.starts_programs) {
            let turn = lanes
                .turn_among(program::MAX_RECENT, &format!("recent {lane}"))
                .await;
            recent = Some(program::hold_until_slow(turn));
        }
        (of_object, total, recent)
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::task::JoinHandle;

    use super::*;

    fn volume(name: &str) -> Dependency {
        Dependency::Isolator(Service {
            object: Some(name.to_owned()),
            ..Service::of("driver")
        })
    }

    /// Starts a call that blocks until the sender is dropped.
    async fn hang(
        job: Job,
        dependency: Dependency,
    ) -> (mpsc::Sender<()>, JoinHandle<Result<(), Error>>) {
        let ((release, released), (started, has_started)) = (mpsc::channel(), oneshot::channel());
        let call = tokio::spawn(job.run(run(dependency, move || {
            started.send(()).unwrap();
            released.recv().unwrap_err();
        })));
        has_started.await.unwrap();
        (release, call)
    }

    #[test]
    fn calls_beyond_the_bound_are_queued_and_delay_nothing_else() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(1)
            .build()
            .unwrap();
        runtime.block_on(Job::current().run(async {
            let mut hung = Vec::new();
            for _ in 0..PER_OBJECT {
                hung.push(hang(Job::shared(), volume("a")).await);
            }
            for other in [
                volume("b"),
                Dependency::Local,
                Dependency::Kill,
                Dependency::file_system("/a".as_ref()),
            ] {
                run(other, || ()).await.unwrap();
            }
            run_as("cleanup", volume("a"), || ()).await.unwrap();

            let job = Job::shared();
            let call = job.clone().run(run(volume("a"), || ()));
            let result = job.observe(call, |queued| {
                assert_eq!(job.waiting_for(), queued.then(|| volume("a")));
                job.cancel();
            });
            assert_eq!(result.await.unwrap_err().kind(), ErrorKind::Cancelled);

            hung.pop();
            run(volume("a"), || ()).await.unwrap();
        }));
    }

    #[tokio::test]
    async fn a_cancelled_job_finishes_its_running_call_and_can_still_kill() {
        let job = Job::current();
        let (release, call) = hang(job.clone(), Dependency::Logger).await;
        job.cancel();
        job.clone().run(run(Dependency::Kill, || ())).await.unwrap();
        assert_eq!(job.waiting_for(), Some(Dependency::Logger));
        drop(release);
        assert_eq!(call.await.unwrap(), Ok(()));
    }
}
