//! The invariants of links. They use the simulator's own record of messages and processes, not the links' numbers.

use std::cell::Cell;
use std::rc::Rc;

use libprocess::link::Failure;

use super::{Ends, Envelope, Firewall, Socket};
use crate::world::{MILLISECOND, Node, SECOND, World};

const DISCONNECTION: &str = "another process at a peer's address is a disconnection";
const NO_INHERITANCE: &str = "no process gets its predecessor's messages";
const ONCE: &str = "no message takes effect twice or out of order";
const NO_LOSS: &str = "an unbroken link loses no message";
const SURVIVAL: &str = "no partition or pause breaks a link";
const RESUMPTION: &str = "no reset breaks a link between processes that can connect";
const PATIENCE: &str = "a link outlasts a short refusal, and a master's silence";
const RECOVERY: &str = "a link works within 5 seconds of a repair";

/// What docs/reference/connections.md allows to arrive twice at a peer without a session.
const REPEATABLE: [&str; 10] = [
    "PingSlaveMessage",
    "PongSlaveMessage",
    "StatusUpdateMessage",
    "StatusUpdateAcknowledgementMessage",
    "RescindResourceOfferMessage",
    "ResourceOffersMessage",
    "LostSlaveMessage",
    "FrameworkErrorMessage",
    "UpdateSlaveMessage",
    "UpdateOperationStatusMessage",
];

/// What one link has delivered.
#[derive(Default)]
pub(super) struct Deliveries {
    /// The life of the first receiver.
    receiver: Cell<Option<u64>>,
    last_serial: Cell<u64>,
    /// The last message that was written before a replacement without a session.
    in_doubt_through: Cell<u64>,
    /// The time of the last registration over this link.
    pub(super) renewed_at: Cell<u64>,
}

impl World {
    pub(super) fn check_delivery(
        &mut self,
        (from, to): Ends,
        socket: &Socket,
        envelope: &Envelope,
    ) {
        let Envelope {
            name,
            serial,
            deliveries,
            ..
        } = envelope;
        let detail = || format!("{name} from {from} to {to}");
        let receiver = self.process(to).clone();
        let is_successor = match deliveries.receiver.replace(Some(receiver.life)) {
            Some(life) => life != receiver.life,
            // At first contact, a sender cannot notice a restart within a second and a round trip.
            None => receiver.since > envelope.queued_at + SECOND + (self.now - socket.opened_at),
        };
        if is_successor && !self.cluster.has("anonymous") {
            self.violate(NO_INHERITANCE, detail());
        }
        let last = deliveries.last_serial.get();
        let in_doubt_through = deliveries.in_doubt_through.get();
        let may_repeat =
            *serial <= in_doubt_through && REPEATABLE.iter().any(|kind| name.ends_with(kind));
        if *serial <= last && !may_repeat {
            self.violate(ONCE, detail());
        }
        if *serial > last.max(in_doubt_through) + 1 {
            self.violate(NO_LOSS, format!("before {}", detail()));
        }
        deliveries.last_serial.set(last.max(*serial));
    }

    pub(super) fn check_replacement(&mut self, ends: Ends, fresh: &Socket, has_session: bool) {
        let sender = self.sender(ends).expect("it has probed");
        let deliveries = &sender.deliveries;
        if !has_session {
            deliveries
                .in_doubt_through
                .set(sender.queued - sender.waiting.len() as u64);
        }
        let is_successor = deliveries
            .receiver
            .get()
            .is_some_and(|life| life != fresh.accepted_by);
        if !has_session {
            self.record_lost_messages(ends.0);
            self.record_lost_messages(ends.1);
            self.record_lost_link(ends.0, ends.1);
        }
        if is_successor && self.cluster.has("anonymous") {
            self.require_late_break(ends);
        } else if is_successor {
            self.report_kept_link(ends);
        }
    }

    /// An anonymous successor's machine resets the old socket at its next retransmission. That must break the link, unless
    /// there was a registration since that socket's last answer: the sender cannot tell whether it was the successor's.
    fn require_late_break(&mut self, ends: Ends) {
        let deliveries = self.sender(ends).expect("it has probed").deliveries.clone();
        let old = self.open_link(ends).expect("it has probed").socket.clone();
        // An agent or a driver learns of a new master from ZooKeeper.
        if old.firewall.get() != Firewall::Passes || !matches!(ends.0, Node::Master(_)) {
            return;
        }
        let delay = self.recovers_at(ends, &old).saturating_sub(self.now) + SECOND;
        self.after(ends.0, delay, move |world| {
            let is_kept = world
                .sender(ends)
                .is_some_and(|sender| Rc::ptr_eq(&sender.deliveries, &deliveries));
            if is_kept && deliveries.renewed_at.get() < old.answered_at.get() {
                world.report_kept_link(ends);
            }
        });
    }

    fn report_kept_link(&mut self, (from, to): Ends) {
        self.violate(DISCONNECTION, format!("{from} keeps its link to {to}"));
    }

    /// Called when a link breaks itself, which ends tasks without checkpointing.
    pub(super) fn check_break(&mut self, ends: Ends) {
        let started_at = self.process(ends.1).since;
        if self
            .sender(ends)
            .is_some_and(|sender| started_at < sender.dialed_at)
        {
            self.violate(SURVIVAL, format!("{} gives up {}", ends.0, ends.1));
        }
    }

    /// Whether the receiver is still the process that greeted the link. `None` if the sender cannot
    /// find that out.
    fn has_same_receiver(&mut self, ends: Ends) -> Option<bool> {
        let life = self.process(ends.1).life;
        let open = self.open_link(ends).filter(|open| open.was_greeted)?;
        let is_same = open.socket.accepted_by == life;
        self.is_reachable(ends).then_some(is_same)
    }

    pub(super) fn check_failed_resumption(&mut self, ends: Ends) {
        if self.has_same_receiver(ends) == Some(true) {
            self.violate(RESUMPTION, format!("{} gives up {}", ends.0, ends.1));
        }
    }

    /// Called when a link stops its attempts to resume.
    pub(super) fn check_last_attempt(&mut self, (from, to): Ends, failure: Failure, lasted: u64) {
        let awaits_master = failure == Failure::Silence && matches!(to, Node::Master(_));
        if lasted < 700 * MILLISECOND || awaits_master {
            self.violate(PATIENCE, format!("{from} gives up {to}"));
        }
    }

    /// Called when a master will answer a registration on the link that it has.
    pub(super) fn check_registration(&mut self, ends: Ends) {
        if self.has_same_receiver(ends) == Some(false) {
            self.report_kept_link(ends);
        }
    }

    pub(super) fn check_stall(&mut self, (from, to): Ends, replaceable_for: u64) {
        if replaceable_for > 5 * SECOND + 4 * self.latency {
            self.violate(RECOVERY, format!("from {from} to {to}"));
        }
    }
}
