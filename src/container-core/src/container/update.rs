//! Resource updates run one at a time. An older update that ran last would take back a GPU that the master has already
//! offered, or revoke one that a new task needs.

use super::{Container, Output, State};
use crate::protocol::{Effect, Reply, Ticket};
use crate::step::{Runtime, Step};

#[derive(Debug, Default)]
pub(super) struct Updates {
    /// Answered by the current step.
    running: Vec<Ticket>,
    /// Answered by the next step.
    queued: Vec<Ticket>,
}

impl Container {
    pub(crate) fn update(&mut self, ticket: Ticket) {
        self.updates.queued.push(ticket);
    }

    /// The failure of an update does not matter to a container that is ending.
    pub(super) fn update_done(&mut self, result: Result<(), String>, out: &mut Output) {
        let error = result.err().filter(|_| self.cause().is_none());
        let reply = error.map_or(Reply::Done, Reply::Failed);
        out.effects.extend(
            self.updates
                .running
                .drain(..)
                .map(|ticket| Effect::Reply(ticket, reply.clone())),
        );
    }

    /// Whether it has acquired no resources yet.
    fn is_unprepared(&self) -> bool {
        match self.state {
            State::Admitted => true,
            State::Launching(step) | State::Cancelling(step) => {
                matches!(
                    (self.runtime, step),
                    (_, Step::Sandbox | Step::Provision | Step::Pull)
                        | (Runtime::Docker, Step::Fetch)
                )
            }
            _ => false,
        }
    }

    /// An update would have nothing to change yet. Docker creates the cgroups during [`Step::Fork`], and the executor can
    /// register and ask for its tasks before that step has found them.
    fn is_creating_cgroups(&self) -> bool {
        self.is_in(Step::Prepare) || (self.runtime == Runtime::Docker && self.is_in(Step::Fork))
    }

    /// A task's terminal status waits for the answer, so that its resources are free when the master offers them.
    /// An ending container therefore still applies updates, or answers them after its cleanup or once it lingers.
    pub(super) fn advance_updates(&mut self, out: &mut Output) {
        if self.is_unprepared() || self.ending.lingers || self.state == State::Gone {
            let all = self
                .updates
                .running
                .drain(..)
                .chain(self.updates.queued.drain(..));
            out.effects
                .extend(all.map(|ticket| Effect::Reply(ticket, Reply::Done)));
        } else if !self.updates.queued.is_empty()
            && !self.is_in(Step::Update)
            && !self.is_creating_cgroups()
            && self.state != State::CleaningUp
        {
            self.updates.running = std::mem::take(&mut self.updates.queued);
            self.run(Step::Update, out);
        }
    }
}
