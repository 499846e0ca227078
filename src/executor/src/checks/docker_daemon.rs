//! Tells a failure of `docker exec` from one of the check that it runs. The client's exit code does not.

use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};

/// Whether nothing listens on the daemon's socket. A daemon that shuts down closes it before it disconnects `docker run`.
pub fn is_down(path: &str) -> bool {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let connected = socket(AddressFamily::Unix, SockType::Stream, flags, None)
        .and_then(|socket| connect(socket.as_raw_fd(), &UnixAddr::new(path)?));
    matches!(connected, Err(Errno::ENOENT | Errno::ECONNREFUSED))
}
