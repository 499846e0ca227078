//! How a container ends: killed, shut down, or by itself.

use std::time::Instant;

use docker::End;
use launch::log::Severity;
use launch::wait_status;
use proto::mesos::executor::event;
use proto::mesos::task_status::Reason;
use proto::mesos::{KillPolicy, TaskState};
use stout::Duration;

use super::{Cause, DockerExecutor, Effect, INSPECT_PATIENCE, Kill, OutageEffect, Phase};
use crate::clock::Now;
use crate::command::knows_killing;
use crate::docker::shell::PING_TIMEOUT;

/// How long after a `docker stop` that failed, or should have come back, the next one follows.
const KILL_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long `docker run` may take to notice that its container ended. Docker sometimes never tells it.
const NOTICE_PATIENCE: Duration = Duration::from_secs(60);
/// How long the last status may stay without acknowledgement.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// What is left of the agent's grace period to tell about the end.
const FAREWELL: Duration = Duration::from_secs(2);

impl Kill {
    /// A daemon that runs sends the stop signal at once, and then lets `docker stop` wait.
    pub(super) fn has_reached_daemon(&self, now: Now) -> bool {
        !self.direct && self.stopping_since.is_some_and(|since| now.instant >= since + PING_TIMEOUT)
    }
}

impl DockerExecutor {
    pub(super) fn grace_period(&self, asked: Option<&KillPolicy>) -> Duration {
        let own = self.task.as_ref().and_then(|task| task.kill_policy.as_ref());
        let period = [asked, own].into_iter().flatten().find_map(|policy| policy.grace_period.as_ref());
        period.map_or(self.shutdown_grace_period, |period| Duration::from_nanos(period.nanoseconds))
    }

    pub(super) fn kill_asked(&mut self, now: Now, asked: &event::Kill) {
        let task_id = &asked.task_id.value;
        let grace = self.grace_period(asked.kill_policy.as_ref());
        self.info(format!("Received killTask for task {task_id} with grace period of {grace}"));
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
        if self.phase == Phase::Idle {
            self.effects.push(Effect::Exit(0));
            return;
        }
        let grace = self.shutdown_grace_period.as_nanos() - FAREWELL.as_nanos();
        self.kill(now, Duration::from_nanos(grace.max(0)), Cause::Asked);
    }

    /// A repeated kill can only shorten the grace period. Workers take a second signal as the order to abandon their job.
    pub(super) fn kill(&mut self, now: Now, grace: Duration, cause: Cause) {
        if !matches!(self.phase, Phase::Starting | Phase::Running) {
            return;
        }
        self.completion = None;
        let new = Kill { cause, grace, end: None, begun: false, direct: false, stopping_since: None, is_signaled: false, again: None };
        let kill = self.kill.get_or_insert(new);
        kill.grace = kill.grace.min(grace);
        if kill.begun {
            let end = now.instant + grace.to_std();
            if kill.end.is_some_and(|earlier| end < earlier) {
                (kill.end, kill.again) = (Some(end), kill.again.map(|again| again.min(end)));
            }
            return;
        }
        if self.phase == Phase::Running {
            self.begin_kill(now);
        } else {
            self.inspect_by.get_or_insert(now.instant + INSPECT_PATIENCE.to_std());
        }
    }

    /// Docker knows the container, or should.
    pub(super) fn begin_kill(&mut self, now: Now) {
        let Some(mut kill) = self.kill else { return };
        if !kill.begun {
            kill.begun = true;
            if let Some(task) = self.task.clone()
                && kill.cause != Cause::TooLong
                && knows_killing(self.framework.as_ref())
            {
                let killing = self.session.status(&task, TaskState::TaskKilling);
                self.update(now, killing);
            }
            self.effects.push(Effect::StopChecks);
        }
        let end = *kill.end.get_or_insert(now.instant + kill.grace.to_std());
        let rest = end.saturating_duration_since(now.instant);
        if kill.is_signaled && !rest.is_zero() {
            self.kill = Some(Kill { again: Some(end), ..kill });
            return;
        }
        kill.again = Some(now.instant + rest + KILL_RETRY_INTERVAL.to_std());
        // A daemon can hang for one container and still respond to pings.
        kill.direct |= now.instant >= end + KILL_RETRY_INTERVAL.to_std();
        // A second `docker stop` would send the stop signal again before SIGKILL.
        kill.direct |= rest.is_zero() && kill.stopping_since.is_some();
        // The executor may be unable to signal the process, so Docker is asked again after the grace period.
        if !self.detached && (!kill.direct || rest.is_zero()) {
            kill.stopping_since = Some(now.instant);
            self.effects.push(Effect::Stop(Duration::from_nanos(i64::try_from(rest.as_nanos()).unwrap_or(i64::MAX))));
        }
        if self.detached || kill.direct {
            self.notice_by = self.notice_by.map(|at| at.min(now.instant + INSPECT_PATIENCE.to_std()));
            if rest.is_zero() {
                self.outage_effects.push(OutageEffect::SendKillSignal);
            } else {
                kill.again = Some(end);
                self.outage_effects.push(OutageEffect::SendStopSignal);
            }
        }
        self.kill = Some(kill);
    }

    /// The daemon or containerd has not responded since the kill began, so the task has had no signal and no grace period yet.
    pub(in crate::docker) fn daemon_hangs(&mut self, now: Now) -> Vec<Effect> {
        if let Some(kill) = self.kill.as_mut().filter(|kill| kill.begun && !kill.direct) {
            (kill.direct, kill.end) = (true, None);
            self.log(Severity::Warning, "The Docker daemon does not respond; signaling the container's process directly");
            self.begin_kill(now);
        }
        std::mem::take(&mut self.effects)
    }

    pub(super) fn not_stopped(&mut self, now: Now, why: &str) {
        let Some(kill) = self.kill.as_mut().filter(|_| self.phase == Phase::Running) else { return };
        kill.again = Some(now.instant + KILL_RETRY_INTERVAL.to_std());
        kill.stopping_since = kill.stopping_since.filter(|_| kill.has_reached_daemon(now));
        self.log(Severity::Error, format!("Failed to stop the container, retrying in {KILL_RETRY_INTERVAL}: {why}"));
    }

    pub(super) fn ended(&mut self, now: Now, wait_status: i32) {
        match self.phase {
            Phase::Starting => {
                self.ended = Some(wait_status);
                self.inspect_by.get_or_insert(now.instant + INSPECT_PATIENCE.to_std());
            }
            Phase::Running => self.run_ended(now, wait_status),
            Phase::Idle | Phase::Failing { .. } | Phase::Terminated => {}
        }
    }

    pub(super) fn process_ended(&mut self, now: Now) {
        if self.phase == Phase::Running {
            // The state of a killed task does not depend on its exit status.
            let patience = match self.kill {
                Some(_) if self.detached => Duration::ZERO,
                Some(kill) if kill.direct => INSPECT_PATIENCE,
                Some(_) | None => NOTICE_PATIENCE,
            };
            self.notice_by = Some(now.instant + patience.to_std());
        }
    }

    fn final_state(&self, succeeded: bool) -> (TaskState, Option<Reason>) {
        match self.kill {
            Some(Kill { cause: Cause::TooLong, .. }) => (TaskState::TaskFailed, Some(Reason::MaxCompletionTimeReached)),
            Some(kill) if kill.begun => (TaskState::TaskKilled, None),
            Some(_) | None if succeeded => (TaskState::TaskFinished, None),
            Some(_) | None => (TaskState::TaskFailed, None),
        }
    }

    pub(super) fn run_ended(&mut self, now: Now, wait_status: i32) {
        let (state, reason) = self.final_state(wait_status::succeeded(wait_status));
        if state == TaskState::TaskFailed && reason.is_none() {
            self.phase = Phase::Failing { wait_status };
            (self.completion, self.notice_by) = (None, None);
            self.explain_by = Some(now.instant + INSPECT_PATIENCE.to_std());
            self.effects.push(Effect::Explain);
            return;
        }
        self.terminated(now, state, reason, format!("Container {}", wait_status::describe(wait_status)));
    }

    /// Docker said why, or nobody waits for that any more.
    pub(super) fn explained(&mut self, now: Now, end: Option<&End>) {
        let Phase::Failing { wait_status } = self.phase else { return };
        let mut message = format!("Container {}", wait_status::describe(wait_status));
        // The OOM killer may have ended a child that the task survived.
        let killed = wait_status == wait_status::from_exit_code(128 + libc::SIGKILL);
        let end = end.map(|end| End { out_of_memory: end.out_of_memory && (killed || !end.started), ..end.clone() });
        if let Some(why) = end.as_ref().and_then(End::reason) {
            message = format!("{message}: {why}");
        }
        let reason = end.filter(|end| end.out_of_memory).map(|_| Reason::ContainerLimitationMemory);
        self.terminated(now, TaskState::TaskFailed, reason, message);
    }

    pub(super) fn terminated(&mut self, now: Now, state: TaskState, reason: Option<Reason>, message: String) {
        let Some(task) = self.task.clone() else { return };
        self.info(message.clone());
        self.phase = Phase::Terminated;
        (self.completion, self.inspect_by, self.explain_by, self.notice_by) = (None, None, None, None);
        self.effects.push(Effect::StopChecks);
        let mut last = self.session.status(&task, state);
        last.reason = reason.map(|reason| reason as i32);
        last.message = Some(message);
        if self.kill.take().is_some_and(|kill| kill.cause == Cause::Unhealthy) {
            last.healthy = Some(false);
        }
        self.last = Some(self.update(now, last));
        self.give_up = Some(now.instant + ACKNOWLEDGEMENT_TIMEOUT.to_std());
    }

    pub(super) fn timed_out(&mut self, now: Now) {
        let over = |at: Option<Instant>| at.is_some_and(|at| at <= now.instant);
        if let Some((_, limit)) = self.completion.filter(|(at, _)| over(Some(*at))) {
            let task_id = self.task.as_ref().map(|task| task.task_id.value.clone()).unwrap_or_default();
            self.info(format!("Killing task {task_id} which exceeded its maximum completion time of {limit}"));
            self.kill(now, Duration::ZERO, Cause::TooLong);
        }
        if over(self.inspect_by) {
            self.log(Severity::Warning, "Docker does not tell about the container");
            self.effects.push(Effect::StopInspecting);
            self.inspected(now, None);
        }
        if over(self.explain_by) {
            self.explained(now, None);
        }
        if self.kill.is_some_and(|kill| over(kill.again)) {
            self.log(Severity::Warning, "The container has not stopped yet");
            self.begin_kill(now);
        }
        if over(self.notice_by) {
            self.log(Severity::Warning, "The container's process has exited, but docker failed to notice it");
            let (state, reason) = self.final_state(false);
            self.terminated(now, state, reason, "Failed to get exit status of container".to_owned());
        }
        if over(self.give_up) && self.session.expects_agent(now) {
            self.give_up = Some(now.instant + ACKNOWLEDGEMENT_TIMEOUT.to_std());
        } else if over(self.give_up) {
            self.give_up = None;
            self.log(Severity::Error, "Did not receive ACK for the terminal status update from the agent");
            self.effects.push(Effect::Exit(0));
        }
    }
}
