//! The kernel's view of a TCP connection, and the options that end one.

use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::libc;
use rustix::net::sockopt;
use tokio::net::TcpStream;

/// The start of `struct tcp_info`, unchanged since Linux 2.6.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Progress {
    _states: [u8; 2],
    retransmits: u8,
    probes: u8,
    backoff: u8,
    _options: [u8; 3],
    _timeouts_and_sizes: [u32; 4],
    unacked: u32,
}

impl Progress {
    /// If the kernel does not tell, the connection appears healthy.
    pub(crate) fn of(socket: &TcpStream) -> Self {
        let (mut progress, mut length) = (Self::default(), size_of::<Self>() as libc::socklen_t);
        // SAFETY: the kernel writes at most `length` bytes, and all fields are integers.
        unsafe {
            libc::getsockopt(
                socket.as_raw_fd(),
                libc::IPPROTO_TCP,
                libc::TCP_INFO,
                (&raw mut progress).cast(),
                &raw mut length,
            );
        }
        progress
    }

    /// Consecutive retransmissions without an acknowledgement. The kernel of a paused or busy peer still acknowledges.
    pub(crate) fn timeouts(self) -> u8 {
        self.retransmits.max(self.probes)
    }

    /// Whether the kernel has data that it will try to deliver.
    pub(crate) fn is_pending(self) -> bool {
        self.unacked > 0 || self.backoff > 0 || self.probes > 0
    }
}

/// Makes the kernel discard the socket's queue when it is closed.
pub(crate) fn reset_on_close(socket: &TcpStream) {
    let _ = sockopt::set_socket_linger(socket, Some(Duration::ZERO));
}

/// Probes the connection after `idle_seconds` of silence. It ends if the peer has forgotten it, or does not respond for 20
/// minutes, which is longer than the kernel retransmits data.
pub(crate) fn keep_alive(socket: &TcpStream, idle_seconds: u32) {
    let _ = sockopt::set_tcp_keepidle(socket, Duration::from_secs(idle_seconds.into()))
        .and_then(|()| sockopt::set_tcp_keepintvl(socket, Duration::from_secs(15)))
        .and_then(|()| sockopt::set_tcp_keepcnt(socket, 80))
        .and_then(|()| sockopt::set_socket_keepalive(socket, true));
}
