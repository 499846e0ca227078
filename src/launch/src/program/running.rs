//! The process of a call and its pipes.

use std::os::fd::BorrowedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use super::pipes::{Collector, Feeder};
use super::{Call, Error, MAX_QUOTE, Output};
use crate::process_tree;

/// A program whose caller reaps it and keeps its deadline, as the executors' loops do. Dropping it before its exit kills it
/// and what it started.
pub struct Running {
    pid: i32,
    stdin: Feeder,
    stdout: Collector,
    stderr: Collector,
    /// Whether it has exited or was killed.
    over: bool,
}

impl Running {
    /// Starts the program.
    pub fn start(mut call: Call) -> Result<Running, Error> {
        let mut child = call.command.spawn().map_err(Error::Start)?;
        Ok(Running {
            pid: child.id().cast_signed(),
            stdin: Feeder::new(child.stdin.take(), call.input),
            stdout: Collector::new(child.stdout.take(), call.max_stdout),
            stderr: Collector::new(child.stderr.take(), MAX_QUOTE),
            over: false,
        })
    }

    pub(super) fn pid(&self) -> i32 {
        self.pid
    }

    /// The open pipes, each with whether it is written to. Call [`Running::transfer`] when one is ready.
    pub fn pipes(&self) -> impl Iterator<Item = (BorrowedFd<'_>, bool)> {
        let outputs =
            [&self.stdout, &self.stderr].map(|output| Some((output.descriptor()?, false)));
        outputs
            .into_iter()
            .chain([self.stdin.descriptor().map(|fd| (fd, true))])
            .flatten()
    }

    /// Writes input and reads output without blocking. Kills a program that prints too much.
    pub fn transfer(&mut self) {
        self.stdin.write();
        self.stdout.read();
        self.stderr.read();
        if self.stdout.exceeded_limit().is_some() {
            self.kill();
        }
    }

    /// Reports that the child `pid` has exited. Returns whether it is this program.
    pub fn has_exited(&mut self, pid: i32) -> bool {
        if pid == self.pid {
            self.over = true;
            self.stdin.close();
        }
        pid == self.pid
    }

    /// The result, once the program has exited with the wait status `status`.
    pub fn output(&mut self, status: i32) -> Result<Output, Error> {
        self.transfer();
        self.check_output()?;
        Ok(Output {
            status: ExitStatus::from_raw(status),
            stdout: self.stdout.finish(),
            stderr: String::from_utf8_lossy(&self.stderr.finish()).into_owned(),
        })
    }

    pub(super) fn check_output(&self) -> Result<(), Error> {
        self.stdout
            .exceeded_limit()
            .map_or(Ok(()), |limit| Err(Error::TooMuchOutput(limit)))
    }

    pub(super) fn kill(&mut self) {
        if !std::mem::replace(&mut self.over, true) {
            let _ = process_tree::signal(self.pid, Signal::SIGKILL);
            // These also work without a free descriptor.
            let _ = killpg(Pid::from_raw(self.pid), Signal::SIGKILL);
            let _ = kill(Pid::from_raw(self.pid), Signal::SIGKILL);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
    }
}
