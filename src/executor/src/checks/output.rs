//! Copies what the commands of a check print to the executor's log.
//!
//! A command that wrote to the sandbox itself would fail on a full disk and wait on a frozen one,
//! although its task is healthy. All commands of a check share one pipe, which stays open. So
//! nobody waits for its end, and a command's background child can go on printing.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::sync::Arc;

use guards::sandbox_writer::{self, TEXT_PATIENCE};
use nix::fcntl::{FcntlArg, OFlag, fcntl};

use crate::net::Interest;

/// The default capacity of a pipe. One copy takes no more, so a flood cannot keep the executor.
const MAX_COPY: u64 = 64 << 10;

/// Both ends of the pipe.
#[derive(Clone)]
pub struct Output {
    reader: Arc<File>,
    writer: Arc<File>,
}

impl Output {
    pub fn new() -> io::Result<Output> {
        let (reader, writer) = io::pipe()?;
        fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let ends = [OwnedFd::from(reader), OwnedFd::from(writer)];
        let [reader, writer] = ends.map(|end| Arc::new(File::from(end)));

        // A command with another user than the executor's may open `/dev/stderr`. If a security
        // policy refuses that, the descriptors still work, so it must not fail the check.
        let _ = writer.set_permissions(Permissions::from_mode(0o622));
        Ok(Output { reader, writer })
    }

    /// A standard output or error for a command.
    pub fn stream(&self) -> io::Result<Stdio> {
        self.writer.try_clone().map(Stdio::from)
    }

    pub fn interest(&self) -> Interest {
        Interest {
            fd: self.reader.as_raw_fd(),
            write: false,
        }
    }

    /// Copies what has been printed so far.
    pub fn copy(&self) {
        let mut bytes = Vec::new();
        // The error says that the pipe is empty now.
        let _ = (&*self.reader).take(MAX_COPY).read_to_end(&mut bytes);
        if !bytes.is_empty() {
            let length = bytes.len();
            let write = move || drop(io::stderr().write_all(&bytes));
            sandbox_writer::run(length, TEXT_PATIENCE, write);
        }
    }
}
