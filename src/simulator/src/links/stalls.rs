//! A model of TCP's retransmissions, and the checks, probes and replacements of a stalled link.

use std::rc::Rc;
use std::time::Duration;

use libprocess::link::{CHECK_INTERVAL, Check, Position, Replacement, Reply, Resend, Tcp};

use super::{Ends, Envelope, Firewall, Socket};
use crate::Tracing;
use crate::network::Link;
use crate::world::{MILLISECOND, Node, SECOND, World};

/// Each further one is twice as long.
const FIRST_TIMEOUT: u64 = 200 * MILLISECOND;

/// When the kernel gives up a forgotten connection. Shortened like the other timeouts.
const GIVE_UP: u64 = 60 * SECOND;

fn timeouts_within(duration: u64) -> u32 {
    (duration / FIRST_TIMEOUT + 1).ilog2()
}

impl World {
    pub fn lose_packet(&mut self, ends: Ends, socket: &Rc<Socket>) {
        if socket.lost_at.get().is_none() {
            socket.lost_at.set(Some(self.now));
            if socket.firewall.get() != Firewall::Passes {
                self.prolong_fault(ends);
            }
        }
        self.start_checks(ends, socket);
    }

    /// When the socket's packets pass again after a partition.
    pub fn recovers_at(&mut self, (from, to): Ends, socket: &Socket) -> u64 {
        let repaired = self.connection(from, to).blocked_until;
        match socket.lost_at.get() {
            Some(lost_at) if lost_at < repaired && self.cluster.has("backoff") => {
                lost_at + FIRST_TIMEOUT * ((2 << timeouts_within(repaired - lost_at)) - 1)
            }
            _ => repaired,
        }
    }

    fn tcp(&mut self, ends: Ends, socket: &Socket) -> Tcp {
        if socket.firewall.get() == Firewall::Passes && self.recovers_at(ends, socket) < self.now {
            socket.lost_at.set(None);
        }
        let lost_at = socket.lost_at.get();
        Tcp {
            timeouts: lost_at.map_or(0, |lost_at| timeouts_within(self.now - lost_at) as u8),
            is_pending: lost_at.is_some(),
        }
    }

    fn prolong_fault(&mut self, (from, to): Ends) {
        self.record_connection_fault(from, to, SECOND);
        self.calm_at = self.calm_at.max(self.now + SECOND);
    }

    /// A healthy link is not checked, which saves events.
    pub(super) fn start_checks(&mut self, ends: Ends, socket: &Rc<Socket>) {
        if let Some(open) = self.link_on(ends, socket).filter(|open| !open.is_checking) {
            open.is_checking = true;
            self.check_later(ends, socket.clone(), 0);
        }
    }

    /// `replaceable_for` is how long nothing has stood in the way of a replacement.
    fn check_later(&mut self, ends: Ends, socket: Rc<Socket>, replaceable_for: u64) {
        let interval = CHECK_INTERVAL.as_nanos() as u64;
        self.after(ends.0, interval, move |world| {
            world.check_link(ends, socket, replaceable_for + interval)
        });
    }

    fn check_link(&mut self, ends: Ends, socket: Rc<Socket>, replaceable_for: u64) {
        let (from, to) = ends;
        let now = self.now;
        let tcp = self.tcp(ends, &socket);
        let can_probe = self.can_probe(ends);
        let Some(open) = self.link_on(ends, &socket) else {
            return;
        };
        let check = open.link.check(Duration::from_nanos(now), tcp);
        open.is_checking = check != Check::Idle;
        let is_replaceable = tcp.is_pending && can_probe && open.link.position().is_some();
        if is_replaceable {
            self.check_stall(ends, replaceable_for);
        } else if tcp.is_pending && self.connection(from, to).blocked_until < now {
            self.prolong_fault(ends);
        }
        let is_overdue = socket
            .lost_at
            .get()
            .is_some_and(|lost_at| now > lost_at + GIVE_UP);
        if is_overdue && socket.firewall.get() != Firewall::Passes {
            self.prolong_fault(ends);
            return self.reset(from, to);
        }
        if let Check::Probe(position) = check {
            let delay = self.chance(from, to.slot(), 4 * self.latency);
            let stalled = socket.clone();
            self.after(from, delay, move |world| {
                world.end_probe(ends, &stalled, position)
            });
        }
        if check != Check::Idle {
            self.check_later(
                ends,
                socket,
                if is_replaceable { replaceable_for } else { 0 },
            );
        }
        self.write_waiting(ends);
    }

    fn can_probe(&mut self, (from, to): Ends) -> bool {
        let even_if_removed = self
            .open_link((from, to))
            .is_some_and(|open| open.link.probes_removed_peer());
        let connection = self.connection(from, to);
        let is_linked = connection
            .links
            .iter()
            .any(|link| matches!(link, Link::Process(_)));
        (is_linked || even_if_removed) && self.is_reachable((from, to))
    }

    /// Whether a new connection would be answered.
    pub(super) fn is_reachable(&mut self, (from, to): Ends) -> bool {
        let receiver = self.process(to).clone();
        let blocked_until = self.connection(from, to).blocked_until;
        receiver.up && blocked_until.max(receiver.paused_until) <= self.now
    }

    /// The new connection and its answer, provided that the receiver is reachable.
    pub(super) fn answer_probe(
        &mut self,
        ends: Ends,
        stalled: &Rc<Socket>,
        position: Option<Position>,
    ) -> (Rc<Socket>, Reply) {
        let fresh = self.accept_socket(ends.1, position.map(|position| (&**stalled, position)));
        // A new driver has another process ID.
        let accepted =
            fresh.accepted_by == stalled.accepted_by || !matches!(ends.1, Node::Framework(_));
        let reply = Reply {
            sent_at: Duration::from_nanos(self.now),
            position,
            greeting: self.greeting(ends.1, &fresh),
            accepted,
        };
        (fresh, reply)
    }

    fn end_probe(&mut self, ends: Ends, stalled: &Rc<Socket>, position: Option<Position>) {
        let now = Duration::from_nanos(self.now);
        let tcp = self.tcp(ends, stalled);
        let (fresh, reply) = self.answer_probe(ends, stalled, position);
        let reply = self.can_probe(ends).then_some(reply);
        let Some(sender) = self.sender(ends) else {
            return;
        };
        let queued = Resend::strictest(sender.waiting.iter().map(|envelope| envelope.rule));
        let Some(open) = self.link_on(ends, stalled) else {
            return;
        };
        open.trim_copies();
        match open.link.probed(now, tcp, reply, queued) {
            Ok(None) => {}
            Ok(Some(replacement)) => {
                self.check_replacement(ends, &fresh, position.is_some());
                self.replace_socket(ends, &fresh, &replacement);
            }
            Err(_) => self.meet_other_process(ends),
        }
    }

    pub(super) fn replace_socket(
        &mut self,
        ends: Ends,
        fresh: &Rc<Socket>,
        replacement: &Replacement,
    ) {
        let (from, to) = ends;
        self.count("replaced connection");
        self.note(Tracing::Summary, from, || {
            format!("replaces its connection to {to}")
        });
        let open = self.open_link(ends).expect("it has probed");
        let old = std::mem::replace(&mut open.socket, fresh.clone());
        open.is_checking = false;
        let mut decisions = replacement.messages.iter();
        open.copies
            .retain(|_| decisions.next().expect("one for each copy").1);
        let resent = Vec::from(open.copies.clone());
        if replacement.watch_old_socket && old.firewall.get() == Firewall::Passes {
            open.replaced.push(old.clone());
            self.retransmit_on_replaced(ends, old.clone(), resent.clone());
        }
        self.switch_socket(from, to, &old, fresh);
        for envelope in resent {
            self.write_to(ends, fresh, Some(envelope));
        }
        self.write_waiting(ends);
        if replacement.report_loss {
            for link in self.connection(from, to).links.clone() {
                if let Link::Process(pid) = link {
                    self.after(from, 0, move |world| world.link_broke(from, &pid));
                }
            }
        }
    }

    /// The old socket's messages arrive late, or a successor's machine resets it.
    fn retransmit_on_replaced(
        &mut self,
        ends: Ends,
        old: Rc<Socket>,
        envelopes: Vec<Rc<Envelope>>,
    ) {
        let due = self.recovers_at(ends, &old).max(self.now);
        self.calm_at = self.calm_at.max(due);
        self.after(Node::Outside, due - self.now, move |world| {
            let is_old = |socket: &Rc<Socket>| Rc::ptr_eq(socket, &old);
            if !world
                .open_link(ends)
                .is_some_and(|open| open.replaced.iter().any(is_old))
            {
                return;
            }
            if world.process(ends.1).life != old.accepted_by {
                return world.reset_stale(ends.0, ends.1);
            }
            for envelope in envelopes {
                let socket = old.clone();
                world.after(ends.1, 0, move |world| {
                    world.receive_on(ends, &socket, &envelope)
                });
            }
        });
    }
}
