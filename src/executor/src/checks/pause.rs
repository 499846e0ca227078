//! Tells the framework that checks are paused, because the task's `healthy` is then out of date.

use std::time::Duration;

use proto::mesos::TaskStatus;

/// A shorter pause of checks, as in a quick restart of Docker, causes no status update.
pub(super) const NOTABLE_PAUSE: Duration = Duration::from_secs(10);

const RESUMED: &str = "The task's checks run again";

/// The message of a task's statuses while its checks are paused.
#[derive(Debug, Default)]
pub(crate) struct Pause(Option<String>);

impl Pause {
    pub fn message(&self) -> Option<String> {
        self.0.clone()
    }

    /// `message` says which checks cannot run, and why. `None` if all can. Returns a text to log
    /// and to [`announce`](Pause::announce) if a pause has begun or ended.
    pub fn change(&mut self, message: Option<String>) -> Option<String> {
        if message.is_some() == self.0.is_some() {
            return None;
        }
        self.0 = message;
        Some(self.message().unwrap_or_else(|| RESUMED.to_owned()))
    }

    /// The status that adds `text` to the task's `current` one.
    ///
    /// Marathon counts each status with `healthy=false` as a failure, and a status without the
    /// field would hide that the task is sick. So a sick task keeps its last status.
    pub fn announce(text: String, current: TaskStatus) -> Option<TaskStatus> {
        (current.healthy != Some(false)).then_some(TaskStatus {
            message: Some(text),
            reason: None,
            ..current
        })
    }
}
