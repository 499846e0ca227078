//! Takes part in an election, and keeps the [`Lease`] of its winner up to date.
//!
//! Each attempt has a [`Candidacy`] of its own.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::baton::Baton;
use super::coalesced::Coalesced;
use super::host::{Candidacy, Clock as _, Setback};
use super::races::{beside, within};
use super::records::Records;
use super::{Deposition, Error, GroupEvent, Host};
use crate::group::handover::{self, Contact, Handover, PROBE_INTERVAL, Standby};
use crate::group::lease::{Lease, Position};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RESIGN_TIMEOUT: Duration = Duration::from_secs(2);

/// What the election knows of this process.
pub struct Candidate<'a, H> {
    host: &'a H,
    /// Those of its definitions.
    hashes: Rc<RefCell<BTreeSet<String>>>,
    /// Whether another process is known to lead.
    is_standby: Cell<bool>,
    became_standby: Baton,
}

pub struct Leadership<C> {
    pub(super) candidacy: C,
    lease: Mutex<Lease>,
    confirmation: Coalesced<bool>,
}

impl<'a, H: Host> Candidate<'a, H> {
    pub fn new(host: &'a H, hashes: Rc<RefCell<BTreeSet<String>>>) -> Self {
        Self {
            host,
            hashes,
            is_standby: Cell::new(false),
            became_standby: Baton::default(),
        }
    }

    /// Returns when this process leads.
    pub async fn campaign(
        &self,
        join: &impl AsyncFn() -> Result<H::Candidacy, Setback>,
    ) -> Result<Leadership<H::Candidacy>, Error> {
        let mut reported = String::new();
        loop {
            let cause = match async { self.attempt(join().await?).await }.await {
                Ok(leadership) => return Ok(leadership),
                Err(Setback::Final(cause)) => return Err(Error::Election(cause)),
                Err(Setback::Passing(cause)) => cause,
            };

            if self.is_standby.replace(false) || cause != reported {
                self.host.note_group(GroupEvent::AwaitsZooKeeper(&cause));
                reported = cause;
            }
            self.host.sleep(POLL_INTERVAL).await;
        }
    }

    async fn attempt(&self, candidacy: H::Candidacy) -> Result<Leadership<H::Candidacy>, Setback> {
        let sent = beside(self.await_turn(&candidacy), self.advertise(&candidacy)).await?;
        Ok(Leadership {
            lease: Mutex::new(Lease::new(sent, candidacy.session_timeout())),
            candidacy,
            confirmation: Coalesced::default(),
        })
    }

    /// Returns when the request was sent whose response has this member first.
    async fn await_turn(&self, candidacy: &H::Candidacy) -> Result<Duration, Setback> {
        let passing = |cause: &str| Err(Setback::Passing(cause.to_owned()));
        loop {
            let sent = candidacy.now();
            let asking = within(candidacy, candidacy.session_timeout(), candidacy.position());
            match asking.await.transpose()? {
                None => return passing("no response"),
                Some(Position::First) => return Ok(sent),
                Some(Position::Missing) => return passing("our node is gone"),
                Some(Position::Behind) if self.is_standby.replace(true) => {}
                Some(Position::Behind) => {
                    self.became_standby.give();
                    self.host.note_group(GroupEvent::StandsBy);
                }
            }
            self.host.sleep(POLL_INTERVAL).await;
        }
    }

    /// While this process reaches a master, its node has its hashes, for a leader that does not.
    async fn advertise(&self, candidacy: &H::Candidacy) -> ! {
        let mut written = Vec::new();
        loop {
            let data = match self.host.is_reachable().await {
                true => serde_json::to_vec(&*self.hashes.borrow()).unwrap_or_default(),
                false => Vec::new(),
            };
            if data != written && candidacy.write_own_node(&data).await {
                written = data;
            }
            self.host.sleep(PROBE_INTERVAL).await;
        }
    }

    /// Returns once another process is known to lead.
    pub async fn await_other_leader(&self) {
        while !self.is_standby.get() {
            self.became_standby.take().await;
        }
    }

    /// Returns once a standby would serve the services better than this leader.
    pub async fn make_way(&self, candidacy: &H::Candidacy, records: &Records<H::Candidacy>) {
        let mut handover = Handover::default();
        loop {
            self.host.sleep(PROBE_INTERVAL).await;
            let contact = if self.host.is_reachable().await {
                Contact::Own
            } else if let Ok(standbys) = standbys(candidacy).await
                && handover::has_successor(&standbys, &records.all(), &self.hashes.borrow())
            {
                Contact::OnlyStandby
            } else {
                Contact::None
            };
            if handover.is_due(self.host.now(), contact) {
                return;
            }
        }
    }
}

/// Those that reach a master.
async fn standbys(candidacy: &impl Candidacy) -> Result<Vec<Standby>, Setback> {
    let members = candidacy.other_members().await?.into_iter();
    let standbys = members.filter_map(|(member, data)| {
        let hashes = serde_json::from_slice(&data).ok()?;
        Some(Standby { member, hashes })
    });
    Ok(standbys.collect())
}

impl<C: Candidacy> Leadership<C> {
    fn locked_lease(&self) -> MutexGuard<'_, Lease> {
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn lease(&self) -> Lease {
        *self.locked_lease()
    }

    pub(super) fn is_valid(&self) -> bool {
        self.lease().is_valid(self.candidacy.now())
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        self.is_valid().then_some(()).ok_or(Error::Deposed)
    }

    /// Renews the lease until that fails.
    pub(super) async fn keep<Failure>(&self) -> Deposition<Failure> {
        let candidacy = &self.candidacy;
        loop {
            let remaining = self.lease().remaining(candidacy.now());
            if remaining.is_zero() {
                return Deposition::Unconfirmed(candidacy.session_timeout());
            }

            let poll = async {
                candidacy.sleep(POLL_INTERVAL).await;
                (candidacy.now(), candidacy.position().await)
            };
            match within(candidacy, remaining, poll).await {
                Some((sent, Ok(Position::First))) => {
                    self.locked_lease().renew(sent, candidacy.now());
                }
                Some((_, Ok(_))) => {
                    self.locked_lease().end();
                    return Deposition::NodeIsGone;
                }
                Some((_, Err(_))) | None => {}
            }
        }
    }

    /// Asks ZooKeeper, because the clock of a suspended machine stands still. It is a write,
    /// because a server that has lost its quorum answers reads for a while.
    pub async fn confirm(&self) -> bool {
        let candidacy = &self.candidacy;
        let write = async {
            let limit = candidacy.session_timeout();
            within(candidacy, limit, candidacy.write_own_node(b"")).await == Some(true)
        };
        self.is_valid() && self.confirmation.get(candidacy, write).await && self.is_valid()
    }

    /// Lets a standby take over without waiting for the session's end.
    pub(super) async fn resign(&self) {
        self.locked_lease().end();
        let candidacy = &self.candidacy;
        within(candidacy, RESIGN_TIMEOUT, candidacy.delete_own_node()).await;
    }
}
