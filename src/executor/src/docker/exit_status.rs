//! The exit status of a container from the kernel, for when Docker does not report it.
//!
//! Docker cannot while it is down, and may never if containerd was. Since Linux 6.15, a pidfd keeps its process's status.

use std::time::{Duration, Instant};

use launch::wait_status;
use linux::process::Watch;

/// Docker's own report is preferred for this long, because the rest of the task's output comes with it.
const DOCKER_TIMEOUT: Duration = Duration::from_secs(20);

/// The first version of `struct pidfd_info`.
#[derive(Default)]
#[repr(C)]
struct PidfdInfo {
    mask: u64,
    cgroup: u64,
    ids: [u32; 11],
    wait_status: i32,
}

const PIDFD_INFO_EXIT: u64 = 1 << 3;

/// The first process of a container, after its exit.
pub struct Exited {
    process: Watch,
    /// When to stop waiting for Docker.
    pub deadline: Instant,
}

impl Exited {
    pub fn new(now: Instant, process: Watch) -> Exited {
        Exited {
            process,
            deadline: now + DOCKER_TIMEOUT,
        }
    }

    /// The wait status that `docker run` would have. `None` on an older kernel.
    pub fn status(&self) -> Option<i32> {
        let pidfd = self.process.descriptor()?;
        let get_info = libc::_IOWR::<PidfdInfo>(0xFF, 11);
        let mut info = PidfdInfo {
            mask: PIDFD_INFO_EXIT,
            ..PidfdInfo::default()
        };
        // SAFETY: the descriptor is open, and the request contains the size of the structure.
        let result = unsafe { libc::ioctl(pidfd, get_info, &raw mut info) };
        if result != 0 || info.mask & PIDFD_INFO_EXIT == 0 {
            return None;
        }
        if libc::WIFSIGNALED(info.wait_status) {
            return Some(wait_status::from_exit_code(
                128 + libc::WTERMSIG(info.wait_status),
            ));
        }
        Some(info.wait_status)
    }
}
