//! Waiting for a call: its timeout, its exit and the end of its output.

use std::os::fd::{AsRawFd, RawFd};
use std::time::{Duration, Instant};

use linux::process::Watch;
use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

use super::{Call, Error, Output, Running};

/// How long output may arrive after the program's exit, as it does from a `tee` in a wrapper script.
const LINGER: Duration = Duration::from_secs(1);
/// Without a pidfd (Linux 5.3) the exit is polled, at a tenth of the time since the last event and within these bounds.
const SHORTEST_POLL: Duration = Duration::from_millis(1);
const LONGEST_POLL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
enum Phase {
    Running,
    /// It has timed out and got SIGTERM.
    Terminating,
    /// It was reaped with this wait status, and its pipes may still be open.
    Exited(i32),
}

/// A call in progress. Call [`Waiting::step`] whenever one of the [`Waiting::interests`] is ready or [`Waiting::pause`] has passed.
pub struct Waiting {
    running: Running,
    watch: Watch,
    pidfd: Option<RawFd>,
    phase: Phase,
    /// The end of the phase.
    deadline: Option<Instant>,
    /// When the program started or last closed a pipe.
    last_event: Instant,
    timeout: Duration,
    grace_period: Duration,
}

fn no_child() -> Error {
    Error::Wait(Errno::ECHILD.into())
}

impl Waiting {
    /// Starts the program, and then its timeout.
    pub fn start(call: Call) -> Result<Waiting, Error> {
        let (timeout, grace_period) = (call.timeout, call.grace_period);
        let mut running = Running::start(call)?;
        let Some(watch) = Watch::open(running.pid()) else {
            running.has_exited(running.pid());
            return Err(no_child());
        };
        let now = Instant::now();
        Ok(Waiting {
            running,
            pidfd: watch.descriptor(),
            watch,
            phase: Phase::Running,
            deadline: timeout.and_then(|timeout| now.checked_add(timeout)),
            last_event: now,
            timeout: timeout.unwrap_or_default(),
            grace_period,
        })
    }

    #[cfg(test)]
    pub(super) fn without_pidfd(mut self) -> Waiting {
        self.pidfd = None;
        self
    }

    /// Descriptors that stay open until the next step, each with whether it is written to.
    pub fn interests(&self) -> impl Iterator<Item = (RawFd, bool)> {
        let pipes = self
            .running
            .pipes()
            .map(|(fd, write)| (fd.as_raw_fd(), write));
        pipes.chain(
            self.pidfd
                .filter(|_| !self.is_reaped())
                .map(|fd| (fd, false)),
        )
    }

    /// The longest time until the next step.
    pub fn pause(&self) -> Option<Duration> {
        let poll = (self.pidfd.is_none() && !self.is_reaped())
            .then(|| (self.last_event.elapsed() / 10).clamp(SHORTEST_POLL, LONGEST_POLL));
        let left = self
            .deadline
            .map(|at| at.saturating_duration_since(Instant::now()));
        poll.into_iter().chain(left).min()
    }

    fn is_reaped(&self) -> bool {
        matches!(self.phase, Phase::Exited(_))
    }

    fn enter(&mut self, phase: Phase, duration: Duration) {
        (self.phase, self.deadline) = (phase, Instant::now().checked_add(duration));
    }

    /// Does what is possible without blocking. Returns the output when the call is complete.
    pub fn step(&mut self) -> Result<Option<Output>, Error> {
        let (pid, open) = (self.running.pid(), self.running.pipes().count());
        if matches!(self.phase, Phase::Running) && self.watch.has_exited() {
            self.running.has_exited(pid);
            self.enter(
                Phase::Exited(self.watch.reap().ok_or_else(no_child)?),
                LINGER,
            );
        }
        self.running.transfer();
        self.running.check_output()?;
        let (now, still_open) = (Instant::now(), self.running.pipes().count());
        if still_open < open {
            self.last_event = now;
        }
        let expired = self.deadline.is_some_and(|at| at <= now);
        match self.phase {
            Phase::Exited(status) if expired || still_open == 0 => {
                return self.running.output(status).map(Some);
            }
            Phase::Running if expired && !self.grace_period.is_zero() => {
                let _ = killpg(Pid::from_raw(pid), Signal::SIGTERM);
                self.enter(Phase::Terminating, self.grace_period);
            }
            Phase::Running | Phase::Terminating if expired => {
                return Err(Error::TimedOut(self.timeout));
            }
            Phase::Terminating if self.watch.has_exited() => {
                return Err(Error::TimedOut(self.timeout));
            }
            Phase::Running | Phase::Terminating | Phase::Exited(_) => {}
        }
        Ok(None)
    }

    /// Blocks until the call is complete.
    pub(crate) fn block(mut self) -> Result<Output, Error> {
        loop {
            if let Some(output) = self.step()? {
                return Ok(output);
            }
            if self.deadline.is_none() && self.running.pipes().next().is_none() {
                let _ = waitid(
                    Id::Pid(Pid::from_raw(self.running.pid())),
                    WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT,
                );
                continue;
            }
            let entry = |(fd, write)| libc::pollfd {
                fd,
                events: if write { libc::POLLOUT } else { libc::POLLIN },
                revents: 0,
            };
            let mut entries: Vec<libc::pollfd> = self.interests().map(entry).collect();
            let milliseconds = self.pause().map_or(-1, |pause| {
                i32::try_from(pause.as_micros().div_ceil(1000)).unwrap_or(i32::MAX)
            });
            // SAFETY: the pointer and the length are those of `entries`. After an error the next step checks everything.
            unsafe {
                libc::poll(
                    entries.as_mut_ptr(),
                    entries.len() as libc::nfds_t,
                    milliseconds,
                )
            };
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.running.kill();
        if self.watch.has_exited() {
            self.watch.reap();
            return;
        }
        // A process on a mount that does not answer may never exit, so the caller does not wait.
        let pid = Pid::from_raw(self.running.pid());
        let reap = move || while waitid(Id::Pid(pid), WaitPidFlag::WEXITED) == Err(Errno::EINTR) {};
        let _ = std::thread::Builder::new()
            .name("reaper".to_owned())
            .spawn(reap);
    }
}
