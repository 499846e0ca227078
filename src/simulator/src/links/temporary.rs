//! A temporary socket that is slow to open. A later link has its own connection, and overtakes it.

use super::{Deliver, Ends};
use crate::test_worlds::Words;
use crate::world::World;

/// Carries the messages that are sent without a link.
#[derive(Default)]
pub struct SlowSocket {
    dialed_at: Option<u64>,
    waiting: Vec<Deliver>,
}

impl World {
    /// The step `slow-dial`.
    pub fn slow_dial(&mut self, step: &Words, (from, to): Ends) {
        let lasts = self.duration_of(step);
        if !self.process(from).up || self.connection(from, to).slow_socket.is_some() {
            return;
        }

        self.record_connection_fault(from, to, lasts);
        self.connection(from, to).slow_socket = Some(SlowSocket::default());
        self.after(from, lasts, move |world| world.open_slow_socket((from, to)));
    }

    /// Returns the message if it takes another connection.
    pub(super) fn hold_if_unlinked(&mut self, ends: Ends, deliver: Deliver) -> Option<Deliver> {
        let now = self.now;
        let connection = self.connection(ends.0, ends.1);
        let is_unlinked = connection.links.is_empty() && connection.sender.is_none();
        let Some(socket) = connection.slow_socket.as_mut().filter(|_| is_unlinked) else {
            return Some(deliver);
        };

        socket.dialed_at.get_or_insert(now);
        socket.waiting.push(deliver);
        None
    }

    fn open_slow_socket(&mut self, (from, to): Ends) {
        let socket = self.connection(from, to).slow_socket.take();
        let socket = socket.unwrap_or_default();

        // After a slow dial, a sender asks for the receiver's uptime.
        let is_successor = Some(self.process(to).since) > socket.dialed_at;
        if !self.is_reachable((from, to)) || (is_successor && !self.cluster.has("anonymous")) {
            return;
        }

        for deliver in socket.waiting {
            if !self.connection(from, to).links.is_empty() {
                self.count("message overtaken by a link");
            }
            self.after(to, 0, move |world| deliver(world));
        }
    }
}
