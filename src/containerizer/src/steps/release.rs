//! The agent's end of a helper's control pipe: the byte that lets it go on, and a guard's refusal that comes back.

use std::io::{self, PipeReader, PipeWriter, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::time::Duration;

use launch::container::refusal;
use launch::wait_status;
use proto::mesos::slave::ContainerLaunchInfo;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::ContainerId;

/// How long a check or session waits for a helper to set up the task's mounts and root.
/// A mount can hang.
const SETUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The variable that tells a helper its end of the pipe.
pub const PIPE_VARIABLE: &str = "MESOS_CONTAINERIZER_PIPE_READ";

/// Dropping it ends a helper that waits.
pub struct Release {
    pipe: PipeWriter,
    may_be_refused: bool,
    /// Dropped when the helper answers or closes its end.
    setup: watch::Sender<()>,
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
                setup: watch::Sender::new(()),
            },
        ))
    }

    pub fn setup(&self) -> Setup {
        Setup(self.setup.subscribe())
    }

    /// Lets the helper go on. The pipe is closed once the command starts.
    pub fn send(mut self) -> io::Result<Refusal> {
        self.pipe.write_all(&[0])?;
        let answer = async move {
            let _setup = self.setup;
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

/// A helper's work on its container's mounts and root, which continues after the launch has returned.
#[derive(Debug, Clone)]
pub struct Setup(watch::Receiver<()>);

impl Setup {
    /// Returns whether the work is over.
    pub async fn wait(mut self) -> bool {
        tokio::time::timeout(SETUP_TIMEOUT, self.0.changed())
            .await
            .is_ok()
    }
}

/// Whether a helper that an earlier agent started still has its end of the pipe. Blocks.
pub fn is_setting_up(helper: i32) -> bool {
    let environment = std::fs::read(format!("/proc/{helper}/environ")).unwrap_or_default();
    let environment = String::from_utf8_lossy(&environment);
    let mut variables = environment
        .split('\0')
        .filter_map(|variable| variable.split_once('='));
    let Some((_, fd)) = variables.find(|(name, _)| *name == PIPE_VARIABLE) else {
        return false;
    };

    // After its setup, a helper opens no socket that could get the same number.
    let end = std::fs::read_link(format!("/proc/{helper}/fd/{fd}"));
    end.is_ok_and(|end| end.to_string_lossy().starts_with("socket:"))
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
