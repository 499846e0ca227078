//! The agent's end of a helper's control pipe: the byte that lets it go on, and a guard's refusal that comes back.

use std::io::{self, PipeReader, PipeWriter, Write};
use std::os::fd::{AsRawFd, RawFd};

use launch::container::refusal;
use launch::wait_status;
use proto::mesos::slave::ContainerLaunchInfo;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::task::JoinHandle;

use crate::ContainerId;

/// Dropping it ends a helper that waits.
pub struct Release {
    pipe: PipeWriter,
    may_be_refused: bool,
}

impl Release {
    /// With the helper's end. Only a helper that walks through directories of tasks is listened to.
    pub fn new(id: &ContainerId, info: &ContainerLaunchInfo) -> io::Result<(PipeReader, Release)> {
        let may_be_refused =
            id.parent.is_some() || !info.mounts.is_empty() || !info.file_operations.is_empty();
        let (helper, pipe) = if may_be_refused {
            refusal::pipe()
        } else {
            io::pipe()
        }?;
        Ok((
            helper,
            Release {
                pipe,
                may_be_refused,
            },
        ))
    }

    /// Lets the helper go on. The pipe is closed once the command starts.
    pub fn send(mut self) -> io::Result<Refusal> {
        self.pipe.write_all(&[0])?;
        let answer = async move {
            // SAFETY: the descriptor stays open and the same for as long as the `AsyncFd` owns it.
            let pipe =
                unsafe { AsyncFd::register_with_interest(self.pipe, Interest::READABLE) }.ok()?;
            let _ready = pipe.readable().await.ok()?;
            refusal::read(&pipe)
        };
        Ok(Refusal(self.may_be_refused.then(|| tokio::spawn(answer))))
    }
}

impl AsRawFd for Release {
    fn as_raw_fd(&self) -> RawFd {
        self.pipe.as_raw_fd()
    }
}

/// The answer that a released helper may give.
#[derive(Default)]
pub struct Refusal(Option<JoinHandle<Option<String>>>);

impl Refusal {
    /// Of a container whose processes are gone, and that has this wait status.
    pub async fn message(self, status: Option<i32>) -> Option<String> {
        self.0
            .filter(|_| status == Some(wait_status::from_exit_code(1)))?
            .await
            .ok()?
    }
}
