//! How a guard's refusal or a failed mount gets from `mesos-containerizer launch` into a task's status.
//!
//! A parent that wants to know makes the control pipe a pair of sockets. The helper answers on it if either stops the
//! launch, and closes it before the command starts, so no task can write there. The programs of Apache Mesos work at either end.
//! The closed pipe also tells the parent that the task's mounts and root are set up.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;

use nix::sys::socket::{MsgFlags, recv, send};

/// Bytes of an answer. Its end names the guard.
const LONGEST: usize = 4096;

/// Why no check or session can enter a task whose helper has not closed the pipe.
pub const NOT_SET_UP: &str = "the task's mounts and root are not set up yet";

/// A control pipe on which the helper can answer: its end, and the parent's.
pub fn pipe() -> io::Result<(PipeReader, PipeWriter)> {
    let (helper, parent) = UnixStream::pair()?;
    Ok((OwnedFd::from(helper).into(), OwnedFd::from(parent).into()))
}

/// Tells the parent of a failure.
pub(super) fn report(control: &impl AsRawFd, failure: &str) {
    let end = &failure.as_bytes()[failure.len().saturating_sub(LONGEST)..];
    // It fails on a plain pipe, and when the parent is gone; standard error has the text, too.
    let _ = send(
        control.as_raw_fd(),
        end,
        MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL,
    );
}

/// What the helper has answered. Does not wait.
pub fn read(control: &impl AsRawFd) -> Option<String> {
    let mut text = [0; LONGEST];
    let length = recv(control.as_raw_fd(), &mut text, MsgFlags::MSG_DONTWAIT).ok()?;
    (length > 0).then(|| String::from_utf8_lossy(&text[..length]).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_refusal_keeps_its_guard() {
        let (helper, parent) = pipe().unwrap();
        assert_eq!(read(&parent), None);
        report(
            &helper,
            &guards::Guard::SandboxLinks.refusal("ü".repeat(1 << 20)),
        );
        assert!(
            read(&parent)
                .unwrap()
                .contains("--disabled_guards=sandbox_links")
        );
    }
}
