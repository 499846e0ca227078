//! Notices a sandbox that takes no writes.
//!
//! A process that writes to such a sandbox can neither finish nor be killed. The timeout of a check
//! then says nothing about the task, and SIGKILL does not end a task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use guards::sandbox_writer::{self, TEXT_PATIENCE};

/// Whether the executor's log lines are still waiting to be written. Log one first.
pub(crate) fn log_is_behind() -> bool {
    let is_written = Arc::new(AtomicBool::new(false));
    let mark = Arc::clone(&is_written);
    sandbox_writer::run(0, TEXT_PATIENCE, move || {
        mark.store(true, Ordering::Relaxed);
    });
    !is_written.load(Ordering::Relaxed)
}
