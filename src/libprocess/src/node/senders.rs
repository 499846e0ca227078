//! Whether a message can be from the node that it names as its sender.
//!
//! A sender names itself in a header. Demanding that all come from the address that they name would lock out hosts with several
//! addresses and those behind NAT. So a node is held to its address once it has sent from there:
//!
//! ```text
//! unchecked --(a message from the address it names)--> checked --(no link to it, and silent for a minute)--> unchecked
//! ```

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use guards::Guard;

use super::{NodeInner, lock};
use crate::upid::{Address, Upid};

/// How long a node without a link stays checked: longer than a restart takes.
const LINGER: Duration = Duration::from_secs(60);

/// Warnings in that time; strangers can cause any number.
const WARNINGS: usize = 100;

/// Unchecked nodes that are warned of.
const UNCHECKED: usize = 1000;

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
    pub(super) fn exited(&mut self, address: Address) {
        self.checked
            .entry(address)
            .and_modify(|checked| checked.exited = true);
    }

    fn judge(
        &mut self,
        now: Instant,
        named: Address,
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
        if named.sends_from(source) {
            self.checked.insert(
                named,
                Checked {
                    heard: now,
                    exited: false,
                },
            );
            Verdict::Genuine
        } else if self
            .checked
            .get(&named)
            .is_some_and(|checked| holds(named, checked))
        {
            Verdict::Forged
        } else {
            self.checked.remove(&named);
            Verdict::Unchecked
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

    /// The text of a refusal. Only daemons, which have a delegate, refuse: a driver has no flag for it.
    pub(crate) fn check_sender(&self, from: &Upid, source: IpAddr) -> Result<(), String> {
        if self.config.delegate.is_none() || !Guard::MessageSenders.is_on() {
            return Ok(());
        }
        let (named, mut senders) = (from.address, lock(&self.senders));
        match senders.judge(Instant::now(), named, source, |address| {
            self.outbound.is_linked(address)
        }) {
            Verdict::Genuine => {}
            Verdict::Unchecked => {
                // Executors in bridged networks are like that.
                if !from.id.starts_with("executor")
                    && senders.unchecked.len() < UNCHECKED
                    && senders.unchecked.insert(named)
                {
                    tracing::warn!(
                        "{from} sends from {source}, not from its own address: its messages cannot be told from forged ones"
                    );
                }
            }
            Verdict::Forged => {
                let text = Guard::MessageSenders.refusal(format_args!(
                    "Message from {from} was sent from IP {source}"
                ));
                drop(senders);
                self.warn_of_refusal(named, source, &text);
                return Err(text);
            }
        }
        Ok(())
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

    #[test]
    fn a_stranger_who_speaks_first_is_shut_out_once_the_node_itself_speaks() {
        let (mut senders, now) = (Senders::default(), Instant::now());
        let verdicts =
            [OTHER, OWN, OTHER].map(|source| senders.judge(now, PEER, source, |_| false));
        assert_eq!(
            verdicts,
            [Verdict::Unchecked, Verdict::Genuine, Verdict::Forged]
        );
    }

    #[test]
    fn a_silent_node_is_checked_until_its_link_breaks_and_may_then_come_back_from_elsewhere() {
        let (mut senders, now) = (Senders::default(), Instant::now());
        senders.judge(now, PEER, OWN, |_| false);
        assert_eq!(
            senders.judge(now + LINGER * 9, PEER, OTHER, |_| true),
            Verdict::Forged
        );
        senders.exited(PEER);
        assert_eq!(
            senders.judge(now + LINGER * 9, PEER, OTHER, |_| true),
            Verdict::Unchecked
        );
        assert!(senders.checked.is_empty());
    }
}
