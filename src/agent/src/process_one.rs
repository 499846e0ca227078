//! An agent that is process 1, as in a container without an init, inherits what its tasks leave behind. It cannot wait
//! for just any child without taking exit statuses from those who wait for theirs, so it forks: process 1 only collects
//! children and passes signals on, and its child is the agent.

use std::process::ExitCode;

use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork};

const SIGNALS: [Signal; 7] = [
    Signal::SIGCHLD,
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];

/// `None` in the process that is to be the agent; in process 1, how that one ended. Must come before any thread.
pub(crate) fn split_off() -> Option<ExitCode> {
    if std::process::id() != 1 {
        return None;
    }
    let signals: SigSet = SIGNALS.into_iter().collect();
    let before = signals.thread_swap_mask(SigmaskHow::SIG_BLOCK).ok()?;
    // SAFETY: there is one thread, so the child may do anything.
    match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => return Some(collect_children(&signals, child)),
        Ok(ForkResult::Child) => {}
        Err(error) => logging::errln!(
            "Processes that tasks leave behind will not be collected: failed to fork: {error}"
        ),
    }
    let _ = before.thread_set_mask();
    None
}

fn collect_children(signals: &SigSet, agent: Pid) -> ExitCode {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == agent => return ExitCode::from(code as u8),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == agent => {
                return ExitCode::from(128 + signal as u8);
            }
            Err(nix::Error::ECHILD) => return ExitCode::FAILURE,
            Ok(WaitStatus::StillAlive) => {
                if let Some(signal) = signals
                    .wait()
                    .ok()
                    .filter(|signal| *signal != Signal::SIGCHLD)
                {
                    let _ = kill(agent, signal);
                }
            }
            Ok(_) | Err(_) => {}
        }
    }
}
