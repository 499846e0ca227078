//! Notices a sandbox that takes no writes.
//!
//! A process that writes there can neither finish nor be killed. A failed check then says nothing
//! about the task, and SIGKILL does not end a task.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, mpsc};

use guards::sandbox_writer::{self, TEXT_PATIENCE};

/// A request for write access to the sandbox.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mark(Arc<AtomicBool>);

impl Mark {
    /// Asks the sandbox, and waits for it as long as for a line. The request has its own thread,
    /// because the executor's log can also wait for a stuck logger, which excuses nothing.
    pub fn request() -> Mark {
        let (mark, thread) = (Mark::default(), Arc::new(AtomicI32::new(0)));
        let (running, finished) = mpsc::channel::<()>();

        let (requested, own_id) = (mark.clone(), Arc::clone(&thread));
        let request = move || {
            let _running = running;
            own_id.store(nix::unistd::gettid().as_raw(), Ordering::Relaxed);
            requested.wait_for_sandbox();
        };
        // A service that starts a thread for each blocked request can have used up the limit.
        if std::thread::Builder::new().spawn(request).is_err() {
            return Mark::queue();
        }

        // The executor shares its CPU time with the task, so a busy task can delay the thread.
        while finished.recv_timeout(TEXT_PATIENCE) == Err(mpsc::RecvTimeoutError::Timeout)
            && waits_for_cpu(thread.load(Ordering::Relaxed))
        {}
        mark
    }

    /// As [`Mark::request`], but behind the executor's log lines.
    fn queue() -> Mark {
        let mark = Mark::default();
        let queued = mark.clone();
        sandbox_writer::run(0, TEXT_PATIENCE, move || queued.wait_for_sandbox());
        mark
    }

    /// Whether the sandbox has granted the request.
    pub fn is_written(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set_written(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// The sandbox is the working directory. Before the kernel finds that there is no such
    /// attribute, it waits for a thaw, and for the file's lock, which a write that hangs holds.
    fn wait_for_sandbox(&self) {
        for name in [c".", c"stdout", c"stderr"] {
            // SAFETY: both texts end with NUL.
            unsafe { libc::lremovexattr(name.as_ptr(), c"user.mesos.never-set".as_ptr()) };
        }
        self.set_written();
    }
}

/// Whether this thread of the executor is ready to run. One that has not started has the ID 0.
fn waits_for_cpu(thread: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/self/task/{thread}/stat"));
    let stat = stat.unwrap_or_default();
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    thread == 0 || fields.starts_with('R')
}

/// Whether the executor's log lines are still waiting to be written. Log one first.
pub(crate) fn log_is_behind() -> bool {
    !Mark::queue().is_written()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_that_sleeps_counts_as_blocked() {
        assert!(waits_for_cpu(0));
        assert!(waits_for_cpu(nix::unistd::gettid().as_raw()));

        let (tell, told) = mpsc::channel();
        let (_keep_blocked, blocked) = mpsc::channel::<()>();
        std::thread::spawn(move || {
            tell.send(nix::unistd::gettid().as_raw()).unwrap();
            blocked.recv()
        });
        let sleeper = told.recv().unwrap();
        while waits_for_cpu(sleeper) {
            std::thread::yield_now();
        }
    }
}
