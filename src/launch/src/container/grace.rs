//! The launcher's wait for processes that outlive the container's command. All signals are blocked meanwhile.

use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::time::TimeSpec;

use crate::orphans::{self, EXIT_GRACE_PERIOD};

/// Returns when no process is left or their time is up. `status` is the command's wait status.
///
/// `killed`: an executor has sent SIGTERM, and sends SIGKILL to this process when the task's grace period ends.
pub fn wait_for_orphans(status: i32, killed: bool) {
    // A command that exited by itself may have output filters, which SIGTERM would cut short.
    if !killed || libc::WIFEXITED(status) {
        wait(EXIT_GRACE_PERIOD);
    }
    if killed {
        orphans::signal(&orphans::list(), Signal::SIGTERM);
        while !wait(Duration::from_secs(60)) {}
    }
}

/// Reaps children. Returns whether all have exited within `limit`.
fn wait(limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    loop {
        // SAFETY: no status is requested.
        match unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) } {
            -1 => return true,
            0 => {}
            _ if Instant::now() < deadline => continue,
            _ => return false,
        }
        let Some(remaining) = deadline.checked_duration_since(Instant::now()) else {
            return false;
        };
        let (signals, timeout) = (SigSet::from(Signal::SIGCHLD), TimeSpec::from(remaining));
        // SAFETY: both arguments are live locals, and no signal information is requested.
        unsafe { libc::sigtimedwait(signals.as_ref(), std::ptr::null_mut(), timeout.as_ref()) };
    }
}
