//! From the cause of a container's end to its removal: descendants, processes, cleanup, reports.

use super::{Cause, Container, Descendants, Output, Reported, State};
use crate::protocol::{Effect, GRACE_PERIOD, LaunchFailure, Owner, REPORT_TIMEOUT, Termination};
use crate::step::{Runtime, Step};

#[derive(Debug, Default)]
pub(super) struct Ending {
    pub cause: Option<Cause>,
    pub termination: Termination,
    /// Somebody asked for the end, even if that was not its first cause.
    is_requested: bool,
    /// A restarted agent would end the container too.
    pub is_durable: bool,
    /// The grace period is over.
    is_overdue: bool,
    /// The report has waited for [`REPORT_TIMEOUT`].
    is_report_due: bool,
    /// [`Effect::Lingers`] was emitted.
    pub lingers: bool,
    early_kill_started: bool,
    early_kill_succeeded: bool,
    pub skips_cleanup: bool,
}

impl Container {
    /// Begins the end, unless it has begun.
    pub(crate) fn end(&mut self, cause: Cause, out: &mut Output) {
        self.ending.is_requested |= cause == Cause::Destroyed;
        if self.ending.cause.is_some() {
            return;
        }
        self.ending.cause = Some(cause);
        self.ending.is_durable = matches!(
            cause,
            Cause::Exited | Cause::FoundExited | Cause::NeverForked
        );
        out.effects.push(Effect::StartGracePeriod(self.key.clone()));
        self.state = match self.state {
            State::Launching(step) => {
                out.effects.push(Effect::Cancel(self.key.clone()));
                State::Cancelling(step)
            }
            _ => State::Stopping,
        };
    }

    pub(crate) fn limited(&mut self, termination: Termination, out: &mut Output) {
        if self.cause().is_none() {
            self.ending.termination = termination;
            self.end(Cause::Limited, out);
        }
    }

    pub(crate) fn killed(&mut self, found: Termination, out: &mut Output) {
        self.complete_termination(found);
        self.step_done(Step::Kill, Ok(()), out);
    }

    pub(crate) fn killed_early(&mut self, found: Termination, out: &mut Output) {
        self.complete_termination(found);
        self.ending.early_kill_succeeded = true;
        self.step_done(Step::KillEarly, Ok(()), out);
    }

    fn complete_termination(&mut self, found: Termination) {
        if self.cause() == Some(Cause::Limited) {
            self.ending.termination.status = found.status;
        } else {
            self.ending.termination = found;
        }
        if self.runtime == Runtime::Docker && self.launch_error.is_some() {
            self.ending
                .termination
                .message
                .clone_from(&self.launch_error);
        }
    }

    pub(crate) fn grace_period_over(&mut self, out: &mut Output) {
        self.ending.is_overdue = true;
        let remaining = REPORT_TIMEOUT.saturating_sub(GRACE_PERIOD);
        out.effects
            .push(Effect::StartReportTimer(self.key.clone(), remaining));
    }

    pub(crate) fn report_due(&mut self) {
        self.ending.is_overdue = true;
        self.ending.is_report_due = true;
    }

    pub(super) fn linger(&mut self, out: &mut Output) {
        if !self.ending.lingers {
            self.ending.lingers = true;
            out.effects.push(Effect::Lingers(self.key.clone()));
        }
    }

    /// Whether its command does not run. Its descendants' cleanups may still hang.
    pub(crate) fn is_stopped(&self) -> bool {
        self.ending.early_kill_succeeded || !self.may_run()
    }

    pub(super) fn advance_ending(
        &mut self,
        descendants: Descendants,
        is_held: bool,
        out: &mut Output,
    ) {
        let must_wait = descendants != Descendants::None || is_held;
        match self.state {
            // The record comes first, because an agent that dies during the kill can leave the processes frozen.
            State::Stopping
                if must_wait || self.is_in(Step::RecordKill) || self.is_in(Step::KillEarly) =>
            {
                self.kill_early_if_overdue(out);
            }
            State::Stopping => {
                self.state = State::Killing;
                self.run(Step::Kill, out);
            }
            State::Killed if self.steps.is_empty() && self.ending.skips_cleanup => {
                self.state = State::Gone
            }
            State::Killed if self.steps.is_empty() => {
                self.state = State::CleaningUp;
                self.run(Step::CleanUp, out);
            }
            _ => {}
        }
        if self.state == State::Gone {
            let error = self
                .launch_error
                .take()
                .unwrap_or_else(|| self.destroyed_during(Step::Provision));
            self.report_end(LaunchFailure::Failed(error), out);
            out.effects.push(Effect::Forget(self.key.clone()));
        } else if self.is_stopped()
            && descendants != Descendants::MayRun
            && self.has_waited_enough()
        {
            self.linger(out);
            self.advance_updates(out);
            self.report_end(LaunchFailure::Abandoned(self.launch_error.clone()), out);
        }
    }

    /// A blocked call cannot be interrupted safely, but a task whose command does not run can end without it.
    fn has_waited_enough(&self) -> bool {
        let is_killed_launch = self.reported == Reported::Nothing && self.ending.is_requested;
        // It may be a launch that the restart interrupted, whose cleanup waits for the earlier agent's call.
        let was_found_ended = self.cause().is_some_and(Cause::is_from_recovery);
        // After a restart, executors of earlier releases take a WAIT without an answer for a running container.
        let is_due = self.ending.is_overdue || was_found_ended && self.key.id.contains('.');
        self.ending.is_report_due || (is_killed_launch || was_found_ended) && is_due
    }

    fn kill_early_if_overdue(&mut self, out: &mut Output) {
        if self.ending.is_overdue && self.may_run() && !self.ending.early_kill_started {
            self.ending.early_kill_started = true;
            self.run(Step::KillEarly, out);
        }
    }

    /// `failure` applies if the launch has not been answered.
    fn report_end(&mut self, failure: LaunchFailure, out: &mut Output) {
        let agent_expects_exit = match std::mem::replace(&mut self.reported, Reported::End) {
            Reported::End => return,
            Reported::Launch => true,
            Reported::Nothing => {
                out.effects
                    .push(Effect::Launched(self.key.clone(), self.owner, Err(failure)));
                self.ending.is_requested
            }
        };
        let termination = Box::new(self.ending.termination.clone());
        out.effects
            .push(Effect::Ended(self.key.clone(), termination.clone()));
        if self.owner == Owner::Agent && agent_expects_exit {
            let termination = (self.cause() != Some(Cause::NeverForked)).then_some(termination);
            out.effects
                .push(Effect::ExecutorExited(self.key.id.clone(), termination));
        }
    }
}
