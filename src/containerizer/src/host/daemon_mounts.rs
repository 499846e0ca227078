//! Whether the Docker daemon sees the mounts that the agent has made in a sandbox. Blocks.
//!
//! An agent in a container has its own mount namespace. Unless its work directory propagates mounts
//! to the host, Docker gives a task the empty directory beneath its volume.

use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use linux::mounts;
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, UnixAddr, sockopt};

use super::process;

const DAEMONS: [&str; 2] = ["dockerd", "podman"];
/// Before Linux 5.8, a mount table that changes while it is read can lack an entry.
const READINGS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sight {
    /// Also if nothing suggests otherwise.
    Sees,
    /// The mounts are proven not to reach the daemon.
    Misses,
    Unknown,
}

/// How mounts in the sandbox leave the agent's mount namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Propagation {
    Never,
    /// Perhaps only to the agent's own containers, because `filesystem/linux` makes it shared.
    Unknown,
    Shared,
}

/// The kernel reports 0 for a process outside this PID namespace. Does not wait for the daemon.
fn listener(path: &str) -> nix::Result<i32> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let stream = socket::socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
    socket::connect(stream.as_raw_fd(), &UnixAddr::new(path)?)?;
    Ok(socket::getsockopt(&stream, sockopt::PeerCredentials)?.pid())
}

/// `None` if the table cannot be read.
fn has_mount(pid: i32, suffix: &Path) -> Option<bool> {
    for _ in 0..READINGS {
        let table = mounts::parse(std::fs::read(format!("/proc/{pid}/mountinfo")).ok()?);
        if table.iter().any(|mount| mount.target.ends_with(suffix)) {
            return Some(true);
        }
    }
    Some(false)
}

fn is_daemon(pid: &i32) -> bool {
    let name = std::fs::read_to_string(format!("/proc/{pid}/comm"));
    name.is_ok_and(|name| DAEMONS.contains(&name.trim_end()))
}

/// For the mount at `path` in `sandbox`.
pub fn sight(docker_socket: &str, sandbox: &Path, path: &str, propagation: Propagation) -> Sight {
    // The host can reach the work directory through other links, but container IDs are unique.
    let suffix = PathBuf::from(sandbox.file_name().unwrap_or_default()).join(path);

    let pid = match (listener(docker_socket), propagation) {
        // The launch is about to fail with Docker's own error.
        (Err(_), _) => return Sight::Sees,
        // The agent has its own /proc then, and so its own mount namespace.
        (Ok(0), Propagation::Never) => return Sight::Misses,
        (Ok(0), Propagation::Unknown) => return Sight::Unknown,
        (Ok(0), Propagation::Shared) => return Sight::Sees,
        (Ok(pid), _) => pid,
    };
    if has_mount(pid, &suffix) != Some(false) {
        return Sight::Sees;
    }

    // The listener may be systemd or a proxy.
    let daemons = process::all().unwrap_or_default().into_keys();
    let daemons = daemons.filter(is_daemon);
    match daemons.filter_map(|pid| has_mount(pid, &suffix)).max() {
        Some(true) => Sight::Sees,
        Some(false) => Sight::Misses,
        None => Sight::Unknown,
    }
}
