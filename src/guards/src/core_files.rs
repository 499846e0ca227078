//! No core files of programs that hold credentials and the secrets of tasks.
//!
//! The process stops being dumpable when a fatal signal arrives. A resource limit would be inherited by tasks, and a process
//! that is never dumpable hides `/proc/PID` from monitoring.

use std::sync::OnceLock;

use nix::sys::signal::Signal::{
    self, SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP, SIGXCPU,
};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, raise, sigaction};

use crate::Guard;

const FATAL: [Signal; 9] = [
    SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP, SIGXCPU,
];

static BEFORE: OnceLock<Vec<(Signal, SigAction)>> = OnceLock::new();

extern "C" fn handle(number: libc::c_int, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    let _ = nix::sys::prctl::set_dumpable(false);
    let mut known = BEFORE.get().into_iter().flatten();
    let Some((signal, before)) = known.find(|(signal, _)| *signal as libc::c_int == number) else {
        return;
    };
    // SAFETY: puts back an action that was installed; the kernel gives a valid `info`.
    let of_kernel = unsafe {
        let _ = sigaction(*signal, before);
        (*info).si_code > 0
    };
    // A bad access happens again by itself, with the address by which the runtime recognizes a stack overflow.
    if !(of_kernel && matches!(signal, SIGSEGV | SIGBUS)) {
        let _ = raise(*signal);
    }
}

/// From here on a crash ends this process as before, without a core file. Programs that it starts are not affected.
pub fn leave_no_core_file() {
    let flags = SaFlags::SA_ONSTACK | SaFlags::SA_RESETHAND;
    let action = SigAction::new(SigHandler::SigAction(handle), flags, SigSet::empty());
    // SAFETY: the handler makes system calls only.
    let install = |signal| unsafe {
        let before = sigaction(signal, &action).ok()?;
        if matches!(before.handler(), SigHandler::SigIgn) {
            sigaction(signal, &before).ok()?;
        }
        Some((signal, before))
    };
    if Guard::CoreFiles.is_on() {
        BEFORE.get_or_init(|| FATAL.into_iter().filter_map(install).collect());
    }
}
