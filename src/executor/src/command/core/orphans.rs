//! The time between the exit of the command and that of the task's last process.
//!
//! These events are methods because [`super::Input`] is a released, exhaustive enum.

use std::time::{Duration, Instant};

use launch::orphans::EXIT_GRACE_PERIOD;

use super::{CommandExecutor, Effect, Now, Phase};

/// How often SIGKILL is repeated while the status waits for processes that a disk blocks.
const KILL_INTERVAL: Duration = Duration::from_secs(10);

/// A command whose terminal status has not been sent yet.
#[derive(Debug)]
pub(super) struct Exited {
    at: Instant,
    wait_status: i32,
    detail: Option<String>,
    /// When the remaining processes last got SIGKILL.
    killed_at: Option<Instant>,
}

impl CommandExecutor {
    /// The command has exited, and other processes of the task may remain. `detail` is appended to the status message.
    pub(crate) fn command_exited(&mut self, now: Now, wait_status: i32, detail: Option<String>) {
        self.completion = None;
        self.exited = Some(Exited {
            at: now.instant,
            wait_status,
            detail,
            killed_at: None,
        });
    }

    /// Whether [`CommandExecutor::last_process_exited`] is awaited.
    pub(crate) fn waits_for_orphans(&self) -> bool {
        self.exited.is_some()
    }

    /// Whether the remaining processes have got SIGKILL.
    pub(crate) fn has_killed_orphans(&self) -> bool {
        self.exited
            .as_ref()
            .is_some_and(|exited| exited.killed_at.is_some())
    }

    /// No process of the task remains, or SIGKILL is about to end the last ones.
    pub(crate) fn last_process_exited(&mut self, now: Now) -> Vec<Effect> {
        self.report_exit(now);
        std::mem::take(&mut self.effects)
    }

    pub(super) fn orphans_deadline(&self) -> Option<Instant> {
        let exited = self.exited.as_ref()?;
        if let Some(killed_at) = exited.killed_at {
            return Some(killed_at + KILL_INTERVAL);
        }

        Some(match &self.kill {
            Some((kill, _)) => kill.escalation().unwrap_or(exited.at),
            None => exited.at + EXIT_GRACE_PERIOD,
        })
    }

    pub(super) fn kill_orphans(&mut self, now: Now) {
        let Phase::Running { pid } = self.phase else {
            return;
        };
        self.info(format!(
            "Sending SIGKILL to the processes that outlived the command (pid: {pid})"
        ));
        self.effects.push(Effect::Kill(pid));

        if let Some((kill, _)) = &mut self.kill {
            kill.escalate();
        }
        if let Some(exited) = &mut self.exited {
            exited.killed_at = Some(now.instant);
        }
    }

    fn report_exit(&mut self, now: Now) {
        if let Some(exited) = self.exited.take() {
            self.reaped(now, exited.wait_status, exited.detail);
        }
    }
}
