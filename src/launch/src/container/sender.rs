//! Finds out who sent a signal to the launcher.
//!
//! An executor kills a task through the agent, and follows SIGTERM with SIGKILL. Nothing follows a SIGTERM from anyone else, such
//! as a script's `kill 0`. The signal carries no mark, because an older agent may have taken over the container.

use linux::process::{self, Stat};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Pid, getsid};

/// Stands for any process outside this PID namespace.
const OUTSIDE: i32 = 0;

/// Waits for one of these blocked signals. Returns it with its sender's process ID, or `None` if interrupted.
pub fn wait_for_signal(signals: &SigSet) -> Option<(Signal, i32)> {
    // SAFETY: zero is valid for every field of the structure, and both arguments outlive the call.
    let (number, sender) = unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        let number = libc::sigwaitinfo(signals.as_ref(), &raw mut info);
        (number, info.si_pid())
    };
    Some((Signal::try_from(number).ok()?, sender))
}

/// True if in doubt, so that no kill loses its grace period. `first_agent` has started this process.
pub fn may_be_agent(sender: i32, first_agent: Option<i32>) -> bool {
    let parent = Pid::parent().as_raw();
    if sender == OUTSIDE {
        true
    } else if parent == OUTSIDE || Some(parent) == first_agent {
        sender == parent
    } else {
        // The agent has restarted. The order matters: a sender that exits meanwhile fails the second test.
        !is_in_container(sender) && !process::is_free(sender)
    }
}

fn is_in_container(pid: i32) -> bool {
    let launcher = Pid::this();
    let parent_of = |pid: &i32| Some(Stat::read(*pid).ok()??.parent);
    let mut ancestors = std::iter::successors(Some(pid), parent_of);
    getsid(Some(Pid::from_raw(pid))) == Ok(launcher)
        || ancestors.any(|ancestor| ancestor == launcher.as_raw())
}
