//! Takes part in an election in ZooKeeper, and keeps the [`Lease`] of its winner up to date.
//!
//! Each attempt has a session of its own, which also writes the records. ZooKeeper therefore
//! refuses the writes of a leader whose session has expired.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use mesos_sdk::v1::{Permit, Permitting};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use zookeeper::client::{Error, Mode};
use zookeeper::session::{self, Refusal, Session};
use zookeeper::{SESSION_TIMEOUT, Url};

use super::place;
use super::records::Records;
use crate::mesos::Failure;
use crate::mesos::run::coalesced::Coalesced;
use crate::mesos::run::reporting::service_log::Log;
use crate::mesos::run::shared_cluster::SharedCluster;
use service_core::group::handover::{self, Contact, Handover, PROBE_INTERVAL, Standby};
use service_core::group::lease::{Lease, Position, position};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RESIGN_TIMEOUT: Duration = Duration::from_secs(2);
pub const ANY_VERSION: i32 = -1;

/// What the election knows of this process.
pub struct Candidate<'a> {
    pub cluster: &'a Rc<SharedCluster>,
    /// Whether another process is known to lead.
    pub standing_by: watch::Sender<bool>,
    /// Those of its definitions.
    pub hashes: Rc<RefCell<BTreeSet<String>>>,
}

/// This process's node among the members.
struct Candidacy {
    members: Session,
    name: String,
}

pub struct Leadership {
    candidacy: Candidacy,
    /// The parent of the records.
    pub services: Session,
    origin: Instant,
    lease: Mutex<Lease>,
    confirmation: Coalesced<bool>,
}

/// Returns when this process leads.
pub async fn campaign(url: &Url, candidate: &Candidate<'_>) -> Result<Leadership, Failure> {
    let mut reported = String::new();
    loop {
        let cause = match attempt(url, candidate).await {
            Ok(leadership) => return Ok(leadership),
            Err(Refusal::Final(cause)) => return Err(Failure::new(format!("--election: {cause}"))),
            Err(Refusal::Passing(cause)) => cause,
        };

        if candidate.standing_by.send_replace(false) || cause != reported {
            Log::default().line(&format!("Waiting for ZooKeeper: {cause}"));
            reported = cause;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn attempt(url: &Url, candidate: &Candidate<'_>) -> Result<Leadership, Refusal> {
    let (client, _) = session::connect(url, SESSION_TIMEOUT).await?;
    let limit = client.timeout();
    let [members, services] = place::FOLDERS.map(|name| Session {
        client: client.clone(),
        url: url.below(name),
    });
    within(limit, services.create_path()).await?;
    let candidacy = within(limit, Candidacy::join(members)).await?;

    let origin = tokio::select! {
        elected = candidacy.await_turn(limit, &candidate.standing_by) => elected?,
        never = candidacy.advertise(candidate) => match never {},
    };
    Ok(Leadership {
        candidacy,
        services,
        origin,
        lease: Mutex::new(Lease::new(Duration::ZERO, limit)),
        confirmation: Coalesced::default(),
    })
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let late = |_| Refusal::Passing("no response".to_owned());
    timeout(limit, request).await.map_err(late)?
}

/// A node that is missing may have been deleted just now, and the next attempt creates it.
pub fn refusal(path: &str, error: &Error) -> Refusal {
    if error.passes() || *error == Error::NoNode {
        Refusal::Passing(error.to_string())
    } else if *error == Error::NoAuth {
        Refusal::Final(format!(
            "ZooKeeper refuses '{path}': {error}. The node belongs to another login. \
             If you cannot use that one, give all processes of the group a new path"
        ))
    } else {
        Refusal::Final(format!("ZooKeeper refuses '{path}': {error}"))
    }
}

impl Candidacy {
    async fn join(members: Session) -> Result<Self, Refusal> {
        members.create_path().await?;

        // The numbers start again if the parent is deleted, so they alone identify no member.
        let parent = members.url.node();
        let prefix = format!("{parent}/{}-", uuid::Uuid::new_v4().simple());
        let mode = Mode::EphemeralSequential;
        let created = members.client.create(&prefix, b"", members.acls(), mode);
        let path = created.await.map_err(|error| refusal(parent, &error))?;

        let name = path[parent.len() + 1..].to_owned();
        Ok(Self { members, name })
    }

    fn path(&self) -> String {
        format!("{}/{}", self.members.url.node(), self.name)
    }

    /// Returns when the request was sent whose response has this member first.
    async fn await_turn(
        &self,
        limit: Duration,
        standing_by: &watch::Sender<bool>,
    ) -> Result<Instant, Refusal> {
        loop {
            let sent = Instant::now();
            match within(limit, self.position()).await? {
                Position::First => return Ok(sent),
                Position::Missing => return Err(Refusal::Passing("our node is gone".to_owned())),
                Position::Behind if standing_by.send_replace(true) => {}
                Position::Behind => {
                    Log::default().line("Standing by, because another process leads")
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// While this process reaches a master, its node has its hashes, for a leader that does not.
    async fn advertise(&self, candidate: &Candidate<'_>) -> Infallible {
        let mut written = Vec::new();
        loop {
            let data = match candidate.cluster.is_reachable().await {
                true => serde_json::to_vec(&*candidate.hashes.borrow()).unwrap_or_default(),
                false => Vec::new(),
            };
            let (client, path) = (&self.members.client, self.path());
            if data != written && client.set(&path, &data, ANY_VERSION).await.is_ok() {
                written = data;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Those that reach a master.
    async fn standbys(&self) -> Result<Vec<Standby>, Refusal> {
        let mut standbys = Vec::new();
        for member in self.members.children().await? {
            if member != self.name
                && let Some((data, _)) = self.members.get(&member).await?
                && let Ok(hashes) = serde_json::from_slice(&data)
            {
                standbys.push(Standby { member, hashes });
            }
        }
        Ok(standbys)
    }

    async fn position(&self) -> Result<Position, Refusal> {
        let (client, parent) = (&self.members.client, self.members.url.node());
        let listing = async {
            client.sync(parent).await?;
            client.children(parent).await
        };

        match listing.await {
            Ok(members) => Ok(position(&members, &self.name)),
            Err(Error::NoNode | Error::SessionExpired) => Ok(Position::Missing),
            Err(error) => Err(refusal(parent, &error)),
        }
    }
}

impl Leadership {
    fn lease(&self) -> MutexGuard<'_, Lease> {
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_valid(&self) -> bool {
        self.lease().is_valid(self.origin.elapsed())
    }

    pub fn check(&self) -> Result<(), Failure> {
        match self.is_valid() {
            true => Ok(()),
            false => Err(Failure::new("This process no longer leads")),
        }
    }

    /// Renews the lease until that fails, and returns the cause.
    pub async fn keep(&self) -> String {
        loop {
            let remaining = self.lease().remaining(self.origin.elapsed());
            if remaining.is_zero() {
                let limit = self.services.client.timeout();
                return format!("ZooKeeper has not confirmed it for {limit:?}");
            }

            let poll = async {
                sleep(POLL_INTERVAL).await;
                (self.origin.elapsed(), self.candidacy.position().await)
            };
            match timeout(remaining, poll).await {
                Ok((sent, Ok(Position::First))) => self.lease().renew(sent, self.origin.elapsed()),
                Ok((_, Ok(_))) => {
                    self.lease().end();
                    return "its session or its node in ZooKeeper is gone".to_owned();
                }
                Ok((_, Err(_))) | Err(_) => {}
            }
        }
    }

    /// Returns, with the cause, once a standby would serve the services better.
    pub async fn make_way(&self, candidate: &Candidate<'_>, records: &Records) -> String {
        let mut handover = Handover::default();
        loop {
            sleep(PROBE_INTERVAL).await;
            let contact = if candidate.cluster.is_reachable().await {
                Contact::Own
            } else if let Ok(standbys) = self.candidacy.standbys().await
                && handover::has_successor(&standbys, &records.all(), &candidate.hashes.borrow())
            {
                Contact::OnlyStandby
            } else {
                Contact::None
            };
            if handover.is_due(self.origin.elapsed(), contact) {
                return "it reaches no master, and a standby does".to_owned();
            }
        }
    }

    /// `url` is that of the election.
    pub async fn close_nodes(&self, url: &Url) {
        let group = Session {
            client: self.services.client.clone(),
            url: url.clone(),
        };
        place::close_nodes(&group, &self.candidacy.path()).await;
    }

    /// Asks ZooKeeper, because the clock of a suspended machine stands still. It is a write,
    /// because a server that has lost its quorum answers reads for a while.
    async fn confirm(&self) -> bool {
        let write = async {
            let (client, path) = (&self.services.client, self.candidacy.path());
            let writing = timeout(client.timeout(), client.set(&path, b"", ANY_VERSION));
            matches!(writing.await, Ok(Ok(())))
        };
        self.is_valid() && self.confirmation.get(write).await && self.is_valid()
    }

    /// Lets a standby take over without waiting for the session's end.
    pub async fn resign(&self) {
        self.lease().end();
        let path = self.candidacy.path();
        let _ = timeout(RESIGN_TIMEOUT, self.services.client.delete(&path, None)).await;
    }

    /// The master gives a framework to whoever subscribes last, so only the leader may subscribe.
    pub fn permit(self: &Arc<Self>) -> Box<dyn Permit> {
        Box::new(WhileLeading(self.clone()))
    }
}

struct WhileLeading(Arc<Leadership>);

impl Permit for WhileLeading {
    fn ask(&self) -> Permitting<'_> {
        Box::pin(self.0.confirm())
    }
}
