//! Requests to signal or destroy a container.

use std::ops::RangeInclusive;

use super::{Cause, Container, Output, State};
use crate::protocol::{Effect, Reply, Ticket};
use crate::step::{Runtime, Step};

/// Tests whether the container is running.
const PROBE: i32 = 0;
const SIGKILL: i32 = 9;
/// Other numbers only test for the process, or are invalid.
const SIGNALS: RangeInclusive<i32> = 1..=64;

impl Container {
    pub(crate) fn kill(&mut self, ticket: Ticket, signal: i32, out: &mut Output) {
        if self.runtime == Runtime::Docker {
            return out.effects.push(Effect::Reply(
                ticket,
                Reply::Failed("Unsupported".to_owned()),
            ));
        }
        if signal == PROBE && self.state != State::Running {
            let error = "Unable to send signal to container: it is not running".to_owned();
            return out
                .effects
                .push(Effect::Reply(ticket, Reply::Failed(error)));
        }
        // SIGKILL is not sent directly: the posix launcher finds a container's daemons only while its first process is alive.
        if signal != SIGKILL && self.cause().is_none() {
            let is_only_a_signal = self.may_run() || !SIGNALS.contains(&signal);
            let (key, ticket) = (self.key.clone(), is_only_a_signal.then_some(ticket));
            out.effects.push(Effect::Signal {
                key,
                signal,
                ticket,
            });
            if is_only_a_signal {
                return;
            }
        }
        self.kills.push(ticket);
        self.destroy(out);
    }

    /// Ends the container, so that a restarted agent would continue to.
    pub(crate) fn destroy(&mut self, out: &mut Output) {
        self.end(Cause::Destroyed, out);
        if self.runtime == Runtime::Mesos
            && self.would_survive_restart()
            && !self.is_in(Step::RecordKill)
        {
            self.run(Step::RecordKill, out);
        }
    }

    fn would_survive_restart(&self) -> bool {
        self.may_run() && !self.ending.is_durable
    }

    /// If the record cannot be written, the answer waits until the processes are gone.
    pub(super) fn answer_kills(&mut self, out: &mut Output) {
        if !self.would_survive_restart() {
            out.effects.extend(
                self.kills
                    .drain(..)
                    .map(|ticket| Effect::Reply(ticket, Reply::Done)),
            );
        }
    }
}
