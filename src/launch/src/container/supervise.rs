//! The life of a launcher after its container started: signals go on to the container, its end is written
//! down, and what it left behind is killed. Before that, a signal is the container's end, unless it is one that ends
//! nobody, as when the container's terminal changes its size.
//!
//! Upstream leaves processes behind when they have a session of their own, as the tasks of a killed command
//! executor have, and the launcher of the agent does not track containers by control groups.
//!
//! Upstream: the signal handlers, `exitWithStatus` and the wait loop in
//! `src/slave/containerizer/mesos/launch.cpp`.

use std::os::fd::{IntoRawFd, RawFd};
use std::sync::atomic::{AtomicI32, Ordering};

use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, sigaction, sigprocmask};
use nix::unistd::{ForkResult, Pid, fork};

use super::command::Executable;
use super::flags::LaunchFlags;
use super::{Failure, grace, sender};
use crate::{orphans, wait_status};

/// The exit code, with `--report_nothing_left`, of a launcher that was the last process of its container.
pub const NOTHING_LEFT: i32 = 100;

/// Where the exit status goes; -1 before it is open or when nobody asked for it.
static STATUS_FD: AtomicI32 = AtomicI32::new(-1);
/// The container's process; 0 before it started.
static CONTAINER: AtomicI32 = AtomicI32::new(0);

/// Opens the file that gets the exit status.
pub fn open_status_file(path: &str) -> Result<(), Failure> {
    use std::os::unix::fs::OpenOptionsExt;
    // Not truncated: the agent may already wait on a file that is there.
    let opened = std::fs::OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path);
    let what = || format!("Failed to open file for writing the container status '{path}'");
    let file = opened.map_err(|error| Failure::io(what(), &error))?;
    let fd: RawFd = file.into_raw_fd();
    STATUS_FD.store(fd, Ordering::SeqCst);
    Ok(())
}

/// Whether this launcher stays as the container's parent, to write its status.
pub fn stays() -> bool {
    STATUS_FD.load(Ordering::SeqCst) >= 0
}

/// Starts the command, or else forks the process that becomes it. A signal that comes meanwhile waits until both know what they are.
pub fn fork_container(executable: &Executable) -> Result<ForkResult, Errno> {
    let (mut all, mut before) = (SigSet::all(), SigSet::empty());
    all.remove(Signal::SIGCHLD);
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&all), Some(&mut before))?;
    let forked = match executable.spawn(false) {
        Some(child) => Ok(ForkResult::Parent { child }),
        // SAFETY: this program has one thread.
        None => unsafe { fork() },
    };
    match forked {
        Ok(ForkResult::Parent { child }) => CONTAINER.store(child.as_raw(), Ordering::SeqCst),
        Ok(ForkResult::Child) => {
            // This process keeps the status file until the command takes its place. When that cannot start, 256 is written
            // here and by the parent: frameworks know the wait status 256256, that is 233, as the one of a missing program.
            for signal in Signal::iterator().filter(is_taken) {
                // SAFETY: no handler is installed.
                let _ = unsafe { sigaction(signal, &SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty())) };
            }
        }
        Err(_) => {}
    }
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&before), None)?;
    forked
}

/// Writes the status if somebody asked for it. Async-signal-safe: no allocation, no locks.
fn write_status(status: i32) {
    let fd = STATUS_FD.swap(-1, Ordering::SeqCst);
    if fd < 0 {
        return;
    }
    let mut digits = [0u8; 12];
    let mut start = digits.len();
    let mut rest = status.unsigned_abs();
    loop {
        start -= 1;
        if let Some(digit) = digits.get_mut(start) {
            *digit = b'0' + (rest % 10) as u8;
        }
        rest /= 10;
        if rest == 0 || start == 0 {
            break;
        }
    }
    let text = digits.get(start..).unwrap_or_default();
    // SAFETY: the buffer lives here, the descriptor is ours and not used after this.
    unsafe {
        libc::write(fd, text.as_ptr().cast(), text.len());
        libc::close(fd);
    }
}

/// Ends this launcher without a container: `code` is its exit status and the container's.
pub fn exit(code: i32) -> ! {
    write_status(wait_status::from_exit_code(code));
    // SAFETY: ends the process; nothing is left to clean up.
    unsafe { libc::_exit(code) }
}

extern "C" fn handle(signal: libc::c_int) {
    let container = CONTAINER.load(Ordering::SeqCst);
    // SAFETY: `kill` and `_exit` may be called in signal handlers, errno is kept.
    unsafe {
        if container > 0 {
            let errno = *libc::__errno_location();
            libc::kill(container, signal);
            *libc::__errno_location() = errno;
        } else if !matches!(signal, libc::SIGWINCH | libc::SIGCONT | libc::SIGURG) {
            write_status(wait_status::from_signal(signal));
            die_of(signal);
        }
    }
}

/// Ends this process as the signal would have without a handler, so that whoever waits for it knows.
fn die_of(signal: libc::c_int) -> ! {
    // SAFETY: all of these may be called in signal handlers; the set is a live local.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, signal);
        libc::signal(signal, libc::SIG_DFL);
        libc::sigprocmask(libc::SIG_UNBLOCK, &set, std::ptr::null_mut());
        libc::raise(signal);
        // The first process of a namespace, and signals that do not end.
        libc::_exit(1)
    }
}

fn is_taken(signal: &Signal) -> bool {
    !matches!(signal, Signal::SIGKILL | Signal::SIGSTOP | Signal::SIGCHLD)
}

/// From here on signals end up at the container. They are back to normal after `exec`.
pub fn install_signal_handlers() -> Result<(), Failure> {
    let action = SigAction::new(SigHandler::Handler(handle), SaFlags::empty(), SigSet::empty());
    for signal in Signal::iterator().filter(is_taken) {
        // SAFETY: the handler does only what is allowed in one.
        unsafe { sigaction(signal, &action) }
            .map_err(|errno| Failure::errno(format!("Failed to install signal handlers: {signal}"), errno))?;
    }
    // An executor blocks SIGCHLD for itself.
    SigSet::empty().thread_set_mask().map_err(|errno| Failure::errno("Failed to unblock signals", errno))
}

/// From here on processes whose parent in the container ends become children of this one.
pub fn adopt_orphans() {
    // SAFETY: takes integers only. Where the kernel cannot do it, orphans stay with init, as in upstream.
    unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) };
}

/// Whether all processes of the container's session are descendants of this one.
fn has_all() -> bool {
    nix::sys::prctl::get_child_subreaper() == Ok(true) && nix::unistd::getsid(None) == Ok(Pid::this())
}

/// Kills what is left of the container. Returns whether there was something.
fn kill_orphans() -> bool {
    // SAFETY: asks about children without waiting.
    let alone = unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) } < 0;
    if alone {
        return false;
    }
    let own = nix::unistd::getpid().as_raw();
    orphans::signal(&linux::process::children(own).unwrap_or_default(), Signal::SIGKILL);
    true
}

/// Forwards signals to the container and reaps children until it ends. Returns its wait status, and who is killing it.
fn forward_signals(container: Pid, flags: &LaunchFlags) -> (i32, Option<grace::Kill>) {
    let signals: SigSet = Signal::iterator().filter(is_taken).chain([Signal::SIGCHLD]).collect();
    let _ = signals.thread_block();
    let mut kill = None;
    loop {
        let mut status = 0;
        // SAFETY: `status` is a live local.
        match unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) } {
            -1 => {
                errln!("Failed to os::waitpid(): {}", Errno::last().desc());
                exit(1);
            }
            0 => {
                if let Some(received) = sender::wait_for_signal(&signals, None).filter(|received| is_taken(&received.signal)) {
                    kill = kill.max(received.kill(flags));
                    let _ = nix::sys::signal::kill(container, received.signal);
                }
            }
            pid if pid == container.as_raw() && !libc::WIFSTOPPED(status) => return (status, kill),
            _ => {}
        }
    }
}

/// Waits for the container, reaping whatever else ends, writes its status down and ends this process.
pub fn wait_for(container: Pid, flags: &LaunchFlags) -> ! {
    let (status, kill) = forward_signals(container, flags);
    write_status(status);
    if flags.wait_for_orphans {
        grace::wait_for_orphans(status, kill, flags);
    }
    let code = if !kill_orphans() && flags.report_nothing_left && has_all() { NOTHING_LEFT } else { 0 };
    // SAFETY: ends the process.
    unsafe { libc::_exit(code) }
}
