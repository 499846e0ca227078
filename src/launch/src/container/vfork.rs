//! Starting a command without a copy of this process: the child borrows its memory until it is the new program.
//!
//! Not `posix_spawn`: that leaves two signals ignored in the child, and begins with `clone3`, which the seccomp profiles
//! written for Apache Mesos do not allow.

use std::ffi::{CStr, CString};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sched::{CloneFlags, clone};
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use nix::unistd::Pid;

use super::command::pointers;

/// Enough for a few system calls.
const STACK: usize = 16 * 1024;

/// Starts `path` with no signal blocked or ignored, as the leader of a `session` if wanted. After `None` there is no child.
pub fn spawn(
    path: &CStr,
    arguments: &[CString],
    environment: &[CString],
    session: bool,
) -> Option<Pid> {
    let (arguments, environment) = (pointers(arguments), pointers(environment));
    let failed = AtomicBool::new(false);
    let child = || {
        // SAFETY: only system calls, on locals of the parent, which waits meanwhile.
        unsafe {
            for signal in Signal::iterator() {
                libc::signal(signal as libc::c_int, libc::SIG_DFL);
            }
            if (!session || libc::setsid() >= 0) && SigSet::empty().thread_set_mask().is_ok() {
                libc::execve(path.as_ptr(), arguments.as_ptr(), environment.as_ptr());
            }
            failed.store(true, Ordering::SeqCst);
            libc::_exit(1)
        }
    };
    // No handler of this program may run in the child.
    let mask = SigSet::all()
        .thread_swap_mask(SigmaskHow::SIG_SETMASK)
        .ok()?;
    let flags = CloneFlags::CLONE_VM | CloneFlags::CLONE_VFORK;
    // SAFETY: the child has its own stack, and has ended or is another program when `clone` returns.
    let cloned = unsafe { clone(Box::new(child), &mut [0; STACK], flags, Some(libc::SIGCHLD)) };
    let _ = mask.thread_set_mask();
    let pid = cloned.ok()?;
    if failed.load(Ordering::SeqCst) {
        let _ = nix::sys::wait::waitpid(pid, None);
        return None;
    }
    Some(pid)
}
