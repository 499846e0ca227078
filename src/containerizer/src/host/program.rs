//! The agent's side of [`launch::program`]: helper calls without a thread, and a bound on how many run at a time.
//!
//! A timeout excludes the time in a queue. If a program exits by itself, a daemon that it started
//! keeps running.

use std::ffi::OsStr;
use std::process::Command;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

pub use launch::curl;
use launch::program::Waiting;
pub use launch::program::{Call, Error, Output};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::concurrency::lanes::Lanes;
use crate::concurrency::queues;

/// Calls of one operation that are younger than [`SLOW`].
pub(crate) const MAX_RECENT: usize = 32;
/// All calls of one operation.
pub(crate) const MAX_TOTAL: usize = 256;
/// A call that takes longer is probably waiting for something, and may hang.
const SLOW: Duration = Duration::from_secs(1);
/// How often a call is checked if the runtime cannot watch its descriptors.
const FALLBACK_POLL: Duration = Duration::from_millis(20);

/// As [`launch::program::command`], with the limit of open files that the agent was started with.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = launch::program::command(program);
    libprocess::descriptors::as_given(&mut command);
    command
}

/// A call of such a [`command`].
pub fn call(program: impl AsRef<OsStr>) -> Call {
    command(program).into()
}

/// As [`Call::run`], without blocking. Dropping the future kills the program and what it started.
pub async fn run(call: Call) -> Result<Output, Error> {
    let mut waiting = Waiting::start(call)?;
    loop {
        if let Some(output) = waiting.step()? {
            return Ok(output);
        }
        let register = |(fd, write)| {
            let interest = if write {
                Interest::WRITABLE
            } else {
                Interest::READABLE
            };
            // SAFETY: `waiting` keeps the descriptor open until its next step, and `watched` is dropped before that.
            Some((
                unsafe { AsyncFd::register_with_interest(fd, interest) }.ok()?,
                write,
            ))
        };
        let Some(watched) = waiting
            .interests()
            .map(register)
            .collect::<Option<Vec<_>>>()
        else {
            tokio::time::sleep(FALLBACK_POLL).await;
            continue;
        };
        let ready = std::future::poll_fn(|context| {
            let any = watched.iter().any(|(fd, write)| match write {
                true => fd.poll_write_ready(context).is_ready(),
                false => fd.poll_read_ready(context).is_ready(),
            });
            if any { Poll::Ready(()) } else { Poll::Pending }
        });
        let _ = tokio::time::timeout(waiting.pause().unwrap_or(Duration::MAX), ready).await;
    }
}

/// Bounds the concurrent calls of one program. Each operation, such as `pull` or `stop`, is counted separately, and slow calls count
/// only toward a higher limit, so that they do not block the calls of other containers. Clones share the bound.
#[derive(Debug, Clone)]
pub struct Limiter {
    recent: Arc<Lanes>,
    total: Arc<Lanes>,
}

/// The permission for one call, until it is dropped.
struct Slot {
    _total: Option<OwnedSemaphorePermit>,
    _recent: oneshot::Sender<()>,
}

/// Holds `permit` until the result is dropped, but no longer than [`SLOW`].
pub(crate) fn hold_until_slow(permit: Option<OwnedSemaphorePermit>) -> oneshot::Sender<()> {
    let (sender, released) = oneshot::channel();
    tokio::spawn(async move {
        let _ = tokio::time::timeout(SLOW, released).await;
        drop(permit);
    });
    sender
}

impl Default for Limiter {
    fn default() -> Limiter {
        Limiter::new(MAX_RECENT, MAX_TOTAL)
    }
}

impl Limiter {
    fn new(recent: usize, total: usize) -> Limiter {
        Limiter {
            recent: Arc::new(Lanes::new(recent)),
            total: Arc::new(Lanes::new(total)),
        }
    }

    /// Waits for a slot. Meanwhile the caller's launch counts as queued.
    async fn enter(&self, operation: &str) -> Slot {
        let permits = async {
            (
                self.total.turn(operation).await,
                self.recent.turn(operation).await,
            )
        };
        let (total, recent) = queues::wait(permits).await;
        Slot {
            _total: total,
            _recent: hold_until_slow(recent),
        }
    }

    /// [`run`]s `call` when there is a slot. Its timeout starts only then.
    pub(crate) async fn run(&self, operation: &str, call: Call) -> Result<Output, Error> {
        let _slot = self.enter(operation).await;
        run(call).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_pending(future: impl Future) -> bool {
        tokio::time::timeout(Duration::ZERO, future).await.is_err()
    }

    #[tokio::test]
    async fn a_call_gets_its_input_and_one_that_hangs_times_out() {
        let input = vec![b'x'; 1 << 20];
        assert!(run(call("cat").input(input.clone())).await.unwrap().stdout == input);
        let hung = run(call("sleep")
            .args(["600"])
            .timeout(Duration::from_millis(10)))
        .await;
        assert!(matches!(hung, Err(Error::TimedOut(_))));
        assert!(matches!(
            run(call("yes")).await,
            Err(Error::TooMuchOutput(_))
        ));
    }

    #[tokio::test]
    async fn a_hung_call_counts_only_toward_the_total_of_its_operation() {
        let limiter = Limiter::new(1, 2);
        let hung = limiter.enter("pull").await;
        assert!(is_pending(limiter.enter("pull")).await);
        let _second = limiter.enter("pull").await;
        assert!(
            limiter
                .run("stop", call("true"))
                .await
                .unwrap()
                .status
                .success()
        );
        assert!(is_pending(limiter.total.turn("pull")).await);
        drop(hung);
        assert!(!is_pending(limiter.total.turn("pull")).await);
    }
}
