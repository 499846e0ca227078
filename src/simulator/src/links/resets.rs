//! The end of a link's connection: resets, keepalive probes, and the attempt to resume.

use std::rc::Rc;
use std::time::Duration;

use libprocess::link::{CONNECT_TIMEOUT, PROBE_TIMEOUT, Position};

use super::{Ends, Socket};
use crate::network::Link;
use crate::world::{Node, SECOND, World};

/// The silence after which a master probes an accepted connection. Shortened like other timeouts.
const KEEPALIVE: u64 = 6 * SECOND;

/// A link's one attempt to continue its session.
#[derive(Clone, Copy)]
pub(super) struct Resumption {
    position: Position,
    /// What happens if it fails.
    give_up: fn(&mut World, Node, Node),
}

impl World {
    /// The step `reset`. It is a fault only if it breaks the link.
    pub fn inject_reset(&mut self, from: Node, to: Node, breaks: bool) {
        self.count("reset");
        if breaks {
            self.break_by_reset(from, to);
        } else {
            self.end_connection((from, to), Self::break_by_reset);
        }
    }

    fn break_by_reset(&mut self, from: Node, to: Node) {
        self.record_connection_fault(from, to, 0);
        self.reset(from, to);
    }

    /// The step `flush-nat`. The sender's next packet restores the gateway's entry. But if the
    /// master's keepalive probe comes first, the gateway resets the master's end.
    pub fn flush_nat(&mut self, ends: Ends) {
        let Some(socket) = self.open_link(ends).map(|open| open.socket.clone()) else {
            return;
        };

        let used_at = socket.answered_at.get();
        let delay = KEEPALIVE - (self.now - used_at) % KEEPALIVE;
        self.after(ends.1, delay, move |world| {
            let is_idle = socket.answered_at.get() == used_at;
            if is_idle && !world.ending && world.is_in_use(ends, &socket) {
                world.count("reset of a keepalive probe");
                world.connection(ends.0, ends.1).plan_reset(0, false);
            }
        });
    }

    /// The sender sees its connection end, and cannot know why.
    pub fn end_connection(&mut self, ends: Ends, give_up: fn(&mut World, Node, Node)) {
        let (from, to) = ends;
        let now = Duration::from_nanos(self.now);
        let Some(open) = self.open_link(ends) else {
            return give_up(self, from, to);
        };
        if open.resumption.is_some() {
            return;
        }
        let Some(position) = open.link.interrupt(now) else {
            self.check_failed_resumption(ends);
            return give_up(self, from, to);
        };

        open.resumption = Some(Resumption { position, give_up });
        let old = open.socket.clone();
        self.drop_packets(from, to, &old);

        let delay = self.time_to_probe(ends);
        self.calm_at = self.calm_at.max(self.now + delay);
        self.after(from, delay, move |world| {
            let open = world.open_link(ends);
            if open.is_some_and(|open| Rc::ptr_eq(&open.socket, &old))
                && let Some(failed) = world.finish_resumption(ends)
            {
                (failed.give_up)(world, from, to);
            }
        });
    }

    fn time_to_probe(&mut self, (from, to): Ends) -> u64 {
        if self.connection(from, to).blocked_until > self.now {
            return CONNECT_TIMEOUT.as_nanos() as u64;
        }

        let paused_until = self.process(to).paused_until;
        let pause = paused_until.saturating_sub(self.now);
        self.latency + pause.min(PROBE_TIMEOUT.as_nanos() as u64)
    }

    /// Returns the resumption if it has failed.
    fn finish_resumption(&mut self, ends: Ends) -> Option<Resumption> {
        let open = self.open_link(ends)?;
        let resumption = open.resumption.take()?;
        let old = open.socket.clone();

        let (fresh, reply) = self.answer_probe(ends, &old, Some(resumption.position));
        let reply = self.is_reachable(ends).then_some(reply);
        let now = Duration::from_nanos(self.now);
        let open = self.open_link(ends)?;
        open.trim_copies();
        let Ok(replacement) = open.link.resume(now, reply) else {
            self.check_failed_resumption(ends);
            return Some(resumption);
        };

        self.count("resumed session");
        self.check_replacement(ends, &fresh, true);
        self.replace_socket(ends, &fresh, &replacement);
        None
    }

    /// A master checks its own link to the sender before it reads a session's first registration.
    pub(super) fn await_predecessor(&mut self, (peer, master): Ends, socket: &Socket) {
        let ends = (master, peer);
        if !socket.may_be_successor.replace(false) {
            return;
        }
        if self.finish_resumption(ends).is_none() && !self.finds_successor(ends) {
            return self.check_registration(ends);
        }

        // Unlike other exits, these must not wait for the next event.
        self.count("exit before a registration");
        for link in std::mem::take(&mut self.connection(master, peer).links) {
            match (link, master) {
                (Link::Process(pid), _) => self.link_broke(master, &pid),
                (Link::Session(pid) | Link::Released(pid), Node::Master(number)) => {
                    self.masters[number].authenticator.forget(&pid);
                }
                _ => {}
            }
        }
        self.record_lost_messages(peer);
        self.reset_stale(master, peer);
    }

    fn finds_successor(&mut self, ends: Ends) -> bool {
        let Some(old) = self.open_link(ends).map(|open| open.socket.clone()) else {
            return false;
        };

        let (_, reply) = self.answer_probe(ends, &old, None);
        self.is_reachable(ends)
            && self
                .open_link(ends)
                .is_some_and(|open| open.link.knows_peer() && open.link.verify_peer(reply).is_err())
    }
}
