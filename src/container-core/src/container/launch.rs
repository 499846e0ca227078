//! From admission to the start of the command.

use super::{Cause, Container, Output, Reported, State};
use crate::protocol::Effect;
use crate::step::{Runtime, Step};

impl Container {
    pub(super) fn start_launch(&mut self, out: &mut Output) {
        let is_nested = self.runtime == Runtime::Mesos && self.key.id.contains('.');
        self.enter(
            if is_nested {
                Step::Sandbox
            } else {
                Step::Provision
            },
            out,
        );
    }

    fn enter(&mut self, step: Step, out: &mut Output) {
        self.state = State::Launching(step);
        self.run(step, out);
    }

    pub(super) fn launch_step_done(
        &mut self,
        step: Step,
        result: Result<(), String>,
        out: &mut Output,
    ) {
        let is_cancelled = self.state == State::Cancelling(step);
        match (result, self.runtime.after(step)) {
            (Ok(()), Some(next)) if !is_cancelled => self.enter(next, out),
            (Ok(()), Some(_)) => self.fail_launch(self.destroyed_during(step), out),
            (Ok(()), None) => {
                self.reported = Reported::Launch;
                out.effects
                    .push(Effect::Launched(self.key.clone(), self.owner, Ok(())));
                if is_cancelled {
                    self.state = State::Stopping;
                } else {
                    self.state = State::Running;
                    out.effects.push(Effect::Watch(self.key.clone()));
                }
            }
            (Err(error), _) => {
                // As in 1.11.0, a container without a sandbox was never there, and leaves no termination.
                self.ending.skips_cleanup = step == Step::Sandbox && !is_cancelled;
                self.fail_launch(error, out);
            }
        }
    }

    fn fail_launch(&mut self, error: String, out: &mut Output) {
        self.launch_error = Some(error);
        self.state = State::Stopping;
        self.end(Cause::LaunchFailed, out);
    }

    /// The error of a launch that was destroyed. Clients of 1.11.0 know these texts.
    pub(super) fn destroyed_during(&self, step: Step) -> String {
        match (self.runtime, step) {
            (Runtime::Mesos, _) => {
                format!("Container is being destroyed during {}", step.activity())
            }
            (Runtime::Docker, Step::Prepare) => {
                "Container destroyed while mounting volumes".to_owned()
            }
            (Runtime::Docker, Step::Pull) => "Container destroyed while pulling image".to_owned(),
            (Runtime::Docker, _) => "Container destroyed while fetching".to_owned(),
        }
    }
}
