//! How a task ends: killed, shut down, or by itself.

use launch::log::Severity;
use launch::wait_status;
use proto::mesos::executor::event;
use proto::mesos::task_status::Reason;
use proto::mesos::TaskState;
use stout::Duration;

use super::{Cause, CommandExecutor, Effect, Now, Phase};
use crate::command::kill::Kill;
use crate::command::status;

/// How long the last status may stay without acknowledgement.
pub(super) const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The same after a shutdown, when the agent may not care any more.
const ACKNOWLEDGEMENT_TIMEOUT_IN_SHUTDOWN: Duration = Duration::from_secs(1);

impl CommandExecutor {
    pub(super) fn kill_asked(&mut self, now: Now, asked: &event::Kill) {
        self.completion = None;
        let own = self.task.as_ref().and_then(|task| task.kill_policy.as_ref());
        let policies = [asked.kill_policy.as_ref(), own];
        let period = policies.into_iter().flatten().find_map(|policy| policy.grace_period.as_ref());
        let grace = period.map_or(Duration::from_secs(3), |period| Duration::from_nanos(period.nanoseconds));
        let task_id = &asked.task_id.value;
        self.info(format!("Received kill for task {task_id} with grace period of {grace}"));
        match &self.task {
            Some(task) if task.task_id != asked.task_id => {
                self.log(Severity::Warning, format!("Ignoring kill for unknown task {task_id}"));
            }
            Some(_) => self.kill(now, grace, Cause::Asked),
            None => {
                let text = "Terminating because kill task message has been received before the task has been launched";
                self.log(Severity::Error, text);
                self.effects.push(Effect::Exit(1));
            }
        }
    }

    pub(super) fn shut_down(&mut self, now: Now) {
        self.info("Shutting down");
        self.session.shut_down();
        self.give_up = self.give_up.map(|at| at.min(now.instant + ACKNOWLEDGEMENT_TIMEOUT_IN_SHUTDOWN.to_std()));
        if self.phase == Phase::Idle {
            self.effects.push(Effect::Exit(0));
            return;
        }
        // Some time is left to tell about the end before the agent destroys the container.
        let grace = self.config.shutdown_grace_period.as_nanos() - Duration::from_secs(2).as_nanos();
        // A period that is too short for that is all the task's.
        let grace = if grace < 0 { self.config.shutdown_grace_period } else { Duration::from_nanos(grace) };
        self.kill(now, grace, Cause::Asked);
    }

    pub(super) fn kill(&mut self, now: Now, grace: Duration, cause: Cause) {
        let Phase::Running { pid } = self.phase else { return };
        if let Some((kill, _)) = &mut self.kill {
            if let Some(remaining) = kill.shorten(now.instant, grace) {
                self.info(format!("Rescheduling escalation to SIGKILL in {remaining} from now"));
            }
            return;
        }
        // The command has exited by itself, and its own status is about to be sent.
        if self.exited.is_some() {
            return;
        }
        if let Some(task) = self.task.clone()
            && cause != Cause::TooLong
            && status::knows_killing(self.framework.as_ref())
        {
            let killing = self.session.status(&task, TaskState::TaskKilling);
            self.update(now, killing);
        }
        self.effects.push(Effect::StopChecks);
        self.info(format!("Sending SIGTERM to process tree at pid {pid}"));
        self.effects.push(Effect::Terminate(pid));
        self.kill = Some((Kill::new(now.instant, grace), cause));
    }

    /// Finding all processes may have taken long, which is not the task's time.
    pub(super) fn terminating(&mut self, now: Now) {
        let Some((kill, _)) = &mut self.kill else { return };
        let grace = kill.begin(now.instant);
        self.info(format!("Scheduling escalation to SIGKILL in {grace} from now"));
    }

    pub(super) fn reaped(&mut self, now: Now, wait_status: i32, refusal: Option<String>) {
        let Phase::Running { pid } = self.phase else { return };
        let (state, reason) = match &self.kill {
            Some((_, Cause::TooLong)) => (TaskState::TaskFailed, Some(Reason::MaxCompletionTimeReached)),
            Some(_) => (TaskState::TaskKilled, None),
            None if wait_status::succeeded(wait_status) => (TaskState::TaskFinished, None),
            None => (TaskState::TaskFailed, None),
        };
        let mut message = format!("Command {}", wait_status::describe(wait_status));
        message.extend(refusal.map(|why| format!(": {why}")));
        self.info(format!("{message} (pid: {pid})"));
        self.terminated(now, state, reason, message);
    }

    pub(super) fn terminated(&mut self, now: Now, state: TaskState, reason: Option<Reason>, message: String) {
        let Some(task) = self.task.clone() else { return };
        self.phase = Phase::Terminated;
        self.completion = None;
        self.effects.push(Effect::StopChecks);
        let mut status = self.session.status(&task, state);
        status.reason = reason.map(|reason| reason as i32);
        status.message = Some(message);
        if let Some((_, Cause::Unhealthy)) = self.kill.take() {
            status.healthy = Some(false);
        }
        self.update(now, status);
        let patience = if self.session.is_shutting_down() { ACKNOWLEDGEMENT_TIMEOUT_IN_SHUTDOWN } else { ACKNOWLEDGEMENT_TIMEOUT };
        self.give_up = Some(now.instant + patience.to_std());
    }
}
