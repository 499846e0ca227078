//! A temporary socket that is slow to open. A later link has its own connection.

use std::time::Duration;

use libprocess::link::{Resend, SLOW_DIAL};

use super::{Deliver, Ends};
use crate::test_worlds::Words;
use crate::world::World;

/// Carries the messages that are sent without a link.
#[derive(Default)]
pub struct SlowSocket {
    dialed_at: Option<u64>,
    waiting: Vec<Held>,
}

struct Held {
    name: String,
    rule: Resend,
    deliver: Deliver,
}

impl SlowSocket {
    pub(super) fn hold(&mut self, name: String, rule: Resend, deliver: Deliver) {
        self.waiting.push(Held {
            name,
            rule,
            deliver,
        });
    }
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

    /// The socket for the next message, unless that takes another connection.
    pub(super) fn slow_socket_if_unlinked(&mut self, ends: Ends) -> Option<&mut SlowSocket> {
        let now = self.now;
        let connection = self.connection(ends.0, ends.1);
        let is_unlinked = connection.links.is_empty() && connection.sender.is_none();
        let socket = connection.slow_socket.as_mut().filter(|_| is_unlinked)?;

        socket.dialed_at.get_or_insert(now);
        Some(socket)
    }

    /// A new link sends the waiting messages first, or drops them after a slow dial. Pings stay
    /// behind, as with an older master, because agents must tolerate that.
    pub fn cancel_slow_socket(&mut self, ends: Ends) {
        let now = self.now;
        let Some(socket) = &mut self.connection(ends.0, ends.1).slow_socket else {
            return;
        };

        let age = Duration::from_nanos(now - socket.dialed_at.unwrap_or(now));
        let waiting = std::mem::take(&mut socket.waiting).into_iter();
        let (pings, others) = waiting.partition(|held| held.name.ends_with("PingSlaveMessage"));
        socket.waiting = pings;

        if age < SLOW_DIAL {
            for held in others {
                self.send_on_link(ends, held.name, held.rule, false, held.deliver);
            }
        }
    }

    fn open_slow_socket(&mut self, (from, to): Ends) {
        let socket = self.connection(from, to).slow_socket.take();
        let socket = socket.unwrap_or_default();

        // After a slow dial, a sender asks for the receiver's uptime.
        let is_successor = Some(self.process(to).since) > socket.dialed_at;
        if !self.is_reachable((from, to)) || (is_successor && !self.cluster.has("anonymous")) {
            return;
        }

        for Held { deliver, .. } in socket.waiting {
            if !self.connection(from, to).links.is_empty() {
                self.count("message overtaken by a link");
            }
            self.after(to, 0, move |world| deliver(world));
        }
    }
}
