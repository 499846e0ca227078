//! Processes that outlive a command. A subreaper adopts them, so each is its child or a descendant of one.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

use crate::net::relay;
use crate::process_tree::{self, Process, Tree};

/// How long they may run after the command has exited by itself, for example to flush its output.
pub const EXIT_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The children of this process, including zombies. Reads no file if there is no child.
fn children() -> io::Result<Vec<i32>> {
    let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    if waitid(Id::All, peek) == Err(nix::errno::Errno::ECHILD) {
        return Ok(Vec::new());
    }
    linux::process::children(Pid::this().as_raw())
}

/// Every child is an orphan, except for TLS relays.
fn is_orphan(child: i32) -> bool {
    match Process::read(child) {
        Ok(child) => child.is_some_and(|child| !child.command.contains(relay::PROGRAM)),
        Err(_) => true,
    }
}

/// The orphans that can be found, for signals. The agent kills the others when it destroys the container.
pub fn list() -> Vec<i32> {
    let mut orphans = children().unwrap_or_default();
    orphans.retain(|child| is_orphan(*child));
    orphans
}

/// Whether it is certain that none is left.
pub fn are_gone() -> bool {
    children().is_ok_and(|children| !children.into_iter().any(is_orphan))
}

/// The IDs of all processes in `trees`.
pub fn pids(trees: &[Tree]) -> BTreeSet<i32> {
    trees
        .iter()
        .flat_map(|tree| pids(&tree.children).into_iter().chain([tree.process.pid]))
        .collect()
}

/// Signals the process trees of `orphans`. Orphans that share a session are signalled once.
pub fn signal(orphans: &[i32], signal: Signal) {
    // The agent kills whatever is missed here when it destroys the container.
    let _ = process_tree::signal_all(orphans, signal);
}
