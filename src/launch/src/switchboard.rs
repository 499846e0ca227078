//! The program `mesos-io-switchboard`: stands between a container and its log files, so that clients can attach to
//! the container's input and output, whichever agent runs at the time.
//!
//! It reads what the container writes, writes it to its own standard output and error, which are the sandbox's files,
//! and sends it to every client that is attached. Clients come through the agent, by HTTP over a socket in `/tmp`:
//!
//! * `ATTACH_CONTAINER_OUTPUT` is answered by an endless stream of `ProcessIO` records;
//! * `ATTACH_CONTAINER_INPUT` is a stream of such records, one client at a time, answered when it or the container ends;
//! * `/acknowledge_container_input_response`: the agent has that answer. Without it this program stays.
//!
//! It ends when the container has closed its output.
//!
//! Upstream: `src/slave/containerizer/mesos/io/{switchboard,switchboard_main}.cpp`.

mod client;
mod flags;
pub mod protocol;
mod server;
mod stdin;

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal};
use stout::flags::Source;

use crate::{environment, error};
use flags::SwitchboardFlags;
use server::{Output, Server};
use stdin::Stdin;

/// Runs the program; gives its exit status.
pub fn main(arguments: &[String]) -> i32 {
    let variables = environment::current();
    let read_file = &stout::flags::no_files;
    let source = Source { argv: arguments, environment: &variables, prefix: None, read_file };
    let (flags, loaded) = stout::flags::load(SwitchboardFlags::defaults(), &source);
    if flags.help {
        print!("{}", flags.usage(None));
        return 0;
    }
    let done = loaded.map_err(|error| flags.usage(Some(&error.to_string()))).and_then(|_| {
        let given = Given::check(&flags).map_err(|missing| flags.usage(Some(&format!("'--{missing}' is missing"))))?;
        given.serve(&flags)
    });
    match done {
        Ok(()) => 0,
        Err(text) => {
            error!("The io switchboard server failed: {text}");
            1
        }
    }
}

/// The flags that have no default.
struct Given<'a> {
    stdin: RawFd,
    stdout: (RawFd, RawFd),
    stderr: (RawFd, RawFd),
    socket: &'a str,
}

impl Given<'_> {
    fn check(flags: &SwitchboardFlags) -> Result<Given<'_>, &'static str> {
        Ok(Given {
            stdin: flags.stdin_to_fd.ok_or("stdin_to_fd")?,
            stdout: (flags.stdout_from_fd.ok_or("stdout_from_fd")?, flags.stdout_to_fd.ok_or("stdout_to_fd")?),
            stderr: (flags.stderr_from_fd.ok_or("stderr_from_fd")?, flags.stderr_to_fd.ok_or("stderr_to_fd")?),
            socket: flags.socket_address.as_deref().ok_or("socket_address")?,
        })
    }

    fn serve(&self, flags: &SwitchboardFlags) -> Result<(), String> {
        // With a terminal all three are one descriptor, which is also what the container's output comes from.
        let stdin = if flags.tty { duplicate(self.stdin)? } else { own(self.stdin) };
        let mut outputs = vec![Output::stdout(own(self.stdout.0), self.stdout.1)];
        if !flags.tty {
            outputs.push(Output::stderr(own(self.stderr.0), self.stderr.1));
        }
        if flags.wait_for_connection {
            outputs.iter_mut().for_each(Output::limit_log);
        }
        let unblock = termination_signals().map_err(|errno| errno.desc().to_owned())?;
        let stdin = Stdin::new(stdin, flags.tty).map_err(|errno| errno.desc().to_owned())?;
        Server::new(self.socket, stdin, outputs, unblock, flags)?.run()
    }
}

/// The agent hands these descriptors over.
fn own(fd: RawFd) -> OwnedFd {
    // SAFETY: the flags name descriptors that this program inherited for itself alone, each of them once.
    unsafe { OwnedFd::from_raw_fd(fd) }
}

fn duplicate(fd: RawFd) -> Result<OwnedFd, String> {
    // SAFETY: the result is a new descriptor that nobody else owns.
    unsafe {
        let copy = libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 3);
        Errno::result(copy).map(|fd| OwnedFd::from_raw_fd(fd)).map_err(|errno| errno.desc().to_owned())
    }
}

/// Tells through a descriptor that SIGTERM came.
fn termination_signals() -> nix::Result<OwnedFd> {
    let mut signals = SigSet::empty();
    signals.add(Signal::SIGTERM);
    signals.thread_block()?;
    // SAFETY: the set is a live local; the new descriptor is owned by nobody else.
    unsafe {
        let fd = libc::signalfd(-1, signals.as_ref(), libc::SFD_CLOEXEC | libc::SFD_NONBLOCK);
        Errno::result(fd).map(|fd| OwnedFd::from_raw_fd(fd))
    }
}

/// Reads a descriptor once, after `poll` said that there is something.
fn read(fd: &OwnedFd, buffer: &mut [u8]) -> nix::Result<usize> {
    // SAFETY: reads into a live buffer of that size.
    let length = unsafe { libc::read(fd.as_raw_fd(), buffer.as_mut_ptr().cast(), buffer.len()) };
    Errno::result(length).map(|length| usize::try_from(length).unwrap_or(0))
}

#[cfg(test)]
mod tests;
