//! An agent's ID, for when the agent requires a password to tell it.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use procfs::net::TcpState;
use procfs::process::{FDTarget, Process};

use crate::preflight::executors;
use crate::preflight::settings::Settings;

/// The ID of the agent that `work_dir` holds. The error is a directory that cannot be read.
pub fn in_work_dir(work_dir: &str) -> io::Result<Option<String>> {
    match std::fs::read_link(Path::new(work_dir).join("meta/slaves/latest")) {
        Ok(path) => Ok(path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The process of the agent that listens at this `ip:port`.
pub fn listener(address: &str) -> Option<u32> {
    let socket = listening_socket(address.parse().ok()?)?;
    let mut agents = executors::agents().into_iter();
    agents.find(|pid| has_socket(*pid, socket))
}

/// The ID in the work directory of that agent.
pub fn of_listener(address: &str) -> Option<String> {
    let pid = listener(address)?;
    let work_dir = Settings::of_process(pid).ok()?.flag("work_dir")?;
    in_work_dir(&executors::as_seen_by(pid, &work_dir)).ok()?
}

/// Its inode.
fn listening_socket(address: SocketAddr) -> Option<u64> {
    let mut sockets = procfs::net::tcp().ok()?.into_iter();
    let listener = sockets.find(|socket| {
        let bound = socket.local_address;
        socket.state == TcpState::Listen
            && bound.port() == address.port()
            && (bound.ip() == address.ip() || bound.ip().is_unspecified())
    });
    Some(listener?.inode)
}

fn has_socket(pid: u32, inode: u64) -> bool {
    let process = pid.try_into().ok().and_then(|pid| Process::new(pid).ok());
    let descriptors = process.and_then(|process| process.fd().ok());

    let mut descriptors = descriptors.into_iter().flatten().flatten();
    descriptors.any(|one| matches!(one.target, FDTarget::Socket(found) if found == inode))
}
