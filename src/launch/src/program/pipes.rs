//! The caller's ends of a program's standard streams. No operation blocks.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::process::Stdio;

use nix::fcntl::{FcntlArg, OFlag, fcntl};

/// The largest capacity that an unprivileged program can give a pipe by default. One read takes no more.
const PIPE_CAPACITY: u64 = 1 << 20;

fn nonblocking(pipe: Option<impl Into<OwnedFd>>) -> Option<File> {
    let pipe = pipe?.into();
    // Cannot fail for an open pipe.
    let _ = fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK));
    Some(pipe.into())
}

/// Writes a program's input, and then closes the pipe.
pub(super) struct Feeder {
    pipe: Option<File>,
    bytes: Vec<u8>,
    written: usize,
}

impl Feeder {
    pub(super) fn new(pipe: Option<impl Into<OwnedFd>>, bytes: Vec<u8>) -> Feeder {
        let mut feeder = Feeder {
            pipe: nonblocking(pipe),
            bytes,
            written: 0,
        };
        feeder.write();
        feeder
    }

    pub(super) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    pub(super) fn write(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        while self.written < self.bytes.len() {
            match pipe.write(&self.bytes[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // A program that does not read its input explains why itself.
                Err(_) => break,
            }
        }
        self.close();
    }

    pub(super) fn close(&mut self) {
        self.pipe = None;
    }
}

/// Collects one output of a program up to a limit, and discards the rest.
pub(super) struct Collector {
    pipe: Option<File>,
    bytes: Vec<u8>,
    limit: usize,
    exceeded: bool,
}

impl Collector {
    pub(super) fn new(pipe: Option<impl Into<OwnedFd>>, limit: usize) -> Collector {
        Collector {
            pipe: nonblocking(pipe),
            bytes: Vec::new(),
            limit,
            exceeded: false,
        }
    }

    /// `None` after the end of the stream.
    pub(super) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    /// The limit, if the program printed more.
    pub(super) fn exceeded_limit(&self) -> Option<usize> {
        self.exceeded.then_some(self.limit)
    }

    pub(super) fn read(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        let is_open = match pipe.take(PIPE_CAPACITY).read_to_end(&mut self.bytes) {
            Ok(count) => count as u64 == PIPE_CAPACITY,
            Err(error) => error.kind() == io::ErrorKind::WouldBlock,
        };
        self.exceeded |= self.bytes.len() > self.limit;
        self.bytes.truncate(self.limit);
        self.pipe.take_if(|_| !is_open);
    }

    /// What was collected. A daemon that still has the pipe would get SIGPIPE if it were closed, so it is passed to a `cat`,
    /// which also outlives a restart of the caller and exits when the daemon does.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        if let Some(pipe) = self.pipe.take() {
            let _ = fcntl(&pipe, FcntlArg::F_SETFL(OFlag::empty()));
            let mut shell = super::command("/bin/sh");
            shell
                .args(["-c", "exec 3<&0; trap '' HUP; cat <&3 &"])
                .current_dir("/");
            shell
                .env_clear()
                .env("PATH", crate::environment::DEFAULT_PATH);
            let _ = shell
                .stdin(pipe)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status();
        }
        std::mem::take(&mut self.bytes)
    }
}
