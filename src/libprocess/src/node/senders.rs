//! Whether a message can be from the node that it names as its sender.
//!
//! A sender names itself in a header. Demanding that all come from the address that they name would lock out hosts with several
//! addresses and those behind NAT. So a node is held to its address once it has sent from there:
//!
//! ```text
//! unchecked --(a message from the address it names)--> checked --(no link to it, and silent for a minute)--> unchecked
//! ```
//!
//! A reply to a [challenge](super::challenges) also makes a node checked, and adds its source to those that the node may use.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use guards::Guard;

use super::{NodeInner, Verification, lock};
use crate::message::Message;
use crate::upid::{Address, Upid};

/// How long a node without a link stays checked: longer than a restart takes.
const LINGER: Duration = Duration::from_secs(60);

/// Warnings in that time; strangers can cause any number.
const WARNINGS: usize = 100;

/// Unchecked nodes that are warned of.
const UNCHECKED: usize = 1000;

/// Verified sources that are remembered for a node.
const SOURCES: usize = 16;

impl Address {
    /// Whether a connection from `source` is one of this address's host. All of the loopback network connects from 127.0.0.1.
    pub fn sends_from(self, source: IpAddr) -> bool {
        let source = source.to_canonical();
        source == self.ip || (self.ip.is_loopback() && source == Ipv4Addr::LOCALHOST)
    }
}

struct Checked {
    heard: Instant,
    /// Its link broke after that: a later link may be to another program.
    exited: bool,
    /// The scheduler driver whose link broke. Its successor has another ID, and may use the address from another host.
    exited_driver: Option<String>,
    /// Verified sources, oldest first.
    sources: Vec<IpAddr>,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Genuine,
    Unchecked,
    Forged,
}

#[derive(Default)]
pub(super) struct Senders {
    checked: HashMap<Address, Checked>,
    unchecked: HashSet<Address>,
    refused: HashSet<(Address, IpAddr)>,
    swept: Option<Instant>,
}

impl Senders {
    pub(super) fn exited(&mut self, process: &Upid) {
        if let Some(checked) = self.checked.get_mut(&process.address) {
            checked.exited = true;
            if process.id.starts_with("scheduler") {
                checked.exited_driver = Some(process.id.clone());
            }
        }
    }

    /// Notes a message that is certainly the node's own. Returns whether its source is new.
    pub(super) fn verify(&mut self, now: Instant, node: Address, source: IpAddr) -> bool {
        let new = Checked {
            heard: now,
            exited: false,
            exited_driver: None,
            sources: Vec::new(),
        };
        let checked = self.checked.entry(node).or_insert(new);
        (checked.heard, checked.exited, checked.exited_driver) = (now, false, None);
        let is_new = !node.sends_from(source) && !checked.sources.contains(&source);
        if is_new {
            if checked.sources.len() == SOURCES {
                checked.sources.remove(0);
            }
            checked.sources.push(source);
        }
        is_new
    }

    fn judge(
        &mut self,
        now: Instant,
        from: &Upid,
        source: IpAddr,
        linked: impl Fn(Address) -> bool,
    ) -> Verdict {
        let holds = |address, checked: &Checked| {
            now - checked.heard < LINGER || (!checked.exited && linked(address))
        };
        if self.swept.is_none_or(|swept| now - swept >= LINGER) {
            self.checked
                .retain(|address, checked| holds(*address, checked));
            self.refused.clear();
            self.swept = Some(now);
        }
        let named = from.address;
        let checked = self.checked.get(&named);
        if named.sends_from(source)
            || checked.is_some_and(|checked| checked.sources.contains(&source))
        {
            self.verify(now, named, source);
            return Verdict::Genuine;
        }
        match checked.filter(|checked| holds(named, checked)) {
            Some(Checked {
                exited_driver: Some(id),
                ..
            }) if *id != from.id => Verdict::Unchecked,
            Some(_) => Verdict::Forged,
            None => {
                self.checked.remove(&named);
                Verdict::Unchecked
            }
        }
    }
}

impl NodeInner {
    /// The sender of a message does not read the response, so the log has to tell.
    pub(crate) fn warn_of_refusal(
        &self,
        named: Address,
        source: IpAddr,
        text: impl std::fmt::Display,
    ) {
        let refused = &mut lock(&self.senders).refused;
        if refused.len() < WARNINGS && refused.insert((named, source)) {
            tracing::warn!("{text}");
        }
    }

    fn warn_of_unchecked(&self, from: &Upid, source: IpAddr) {
        let unchecked = &mut lock(&self.senders).unchecked;
        // Executors in bridged networks are like that.
        if !from.id.starts_with("executor")
            && unchecked.len() < UNCHECKED
            && unchecked.insert(from.address)
        {
            tracing::warn!(
                "{from} sends from {source}, not from its own address: unless that source is verified, its messages cannot be told from forged ones"
            );
        }
    }

    /// The reason why a message is not delivered now. Only daemons, which have a delegate, refuse: a driver has no flag for it.
    pub(crate) fn check_sender(
        self: &Arc<Self>,
        message: &Message,
        source: IpAddr,
    ) -> Result<(), String> {
        if self.config.delegate.is_none()
            || !Guard::MessageSenders.is_on()
            || message.name == crate::outbound::PROBE
            || self.accept_reply(message, source)
        {
            return Ok(());
        }
        let (from, claim) = (&message.from, (message.from.address, source));
        let linked = |address| self.outbound.is_linked(address);
        let verdict = lock(&self.senders).judge(Instant::now(), from, source, linked);
        if verdict == Verdict::Genuine {
            return Ok(());
        }
        let verification = self
            .verification
            .get()
            .map_or(Verification::Impossible, |rule| rule(message));
        let outcome = match (verdict, verification) {
            (_, Verification::Unnecessary) => return Ok(()),
            (Verdict::Forged, Verification::Impossible) => "",
            (
                Verdict::Forged,
                Verification::OnConflict(challenge) | Verification::Attempted(challenge),
            )
            | (_, Verification::Required(challenge)) => {
                self.challenge(claim, challenge, Some(message));
                "; it is dropped unless the advertised address confirms that source"
            }
            (_, verification) => {
                self.warn_of_unchecked(from, source);
                if let Verification::Attempted(challenge) = verification
                    && linked(from.address)
                {
                    self.challenge(claim, challenge, None);
                }
                return Ok(());
            }
        };
        let text = Guard::MessageSenders.refusal(format_args!(
            "Message from {from} was sent from IP {source}{outcome}"
        ));
        self.warn_of_refusal(from.address, source, &text);
        Err(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: Address = Address {
        ip: Ipv4Addr::new(10, 0, 0, 1),
        port: 5050,
    };
    const OWN: IpAddr = IpAddr::V4(PEER.ip);
    const OTHER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

    fn peer(id: &str) -> Upid {
        Upid::new(id, PEER)
    }

    #[test]
    fn a_stranger_who_speaks_first_is_shut_out_once_the_node_itself_speaks() {
        let (mut senders, now) = (Senders::default(), Instant::now());
        let verdicts = [OTHER, OWN, OTHER]
            .map(|source| senders.judge(now, &peer("master"), source, |_| false));
        assert_eq!(
            verdicts,
            [Verdict::Unchecked, Verdict::Genuine, Verdict::Forged]
        );
    }

    #[test]
    fn a_silent_node_is_checked_until_its_link_breaks_and_may_then_come_back_from_elsewhere() {
        let (mut senders, now) = (Senders::default(), Instant::now());
        senders.judge(now, &peer("master"), OWN, |_| false);
        assert_eq!(
            senders.judge(now + LINGER * 9, &peer("master"), OTHER, |_| true),
            Verdict::Forged
        );
        senders.exited(&peer("master"));
        assert_eq!(
            senders.judge(now + LINGER * 9, &peer("master"), OTHER, |_| true),
            Verdict::Unchecked
        );
        assert!(senders.checked.is_empty());
    }
}
