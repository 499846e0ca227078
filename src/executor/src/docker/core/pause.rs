//! Tells the framework that checks are paused, because the task's `healthy` is then out of date.

use launch::log::Severity;

use super::{DockerExecutor, Effect};
use crate::checks::Pause;
use crate::clock::Now;

impl DockerExecutor {
    /// `message` says which checks cannot run, and why. `None` if all can.
    pub(in crate::docker) fn checks_paused(
        &mut self,
        now: Now,
        message: Option<String>,
    ) -> Vec<Effect> {
        // The checks of a container that has ended are over, and neither paused nor resumed.
        if self.notice_by.is_none()
            && let Some(text) = self.pause.change(message)
            && let Some(mut status) = self.status_while_running()
        {
            self.log(Severity::Warning, text.clone());
            status.healthy = self.healthy;
            status.check_status = self.check.or(status.check_status);
            if let Some(status) = Pause::announce(text, status) {
                self.update(now, status);
            }
        }
        std::mem::take(&mut self.effects)
    }
}
