//! The ID of the registry, which keeps a master out of another cluster's replicated log.
//!
//! Paxos assumes that all replicas hold the same log. A replica of another log votes, and is overwritten or overwrites the others. So the
//! replicas of a log share a random ID, and a starting master compares its own with those of the masters that ZooKeeper lists.
//! It is listed before it reads the list, so of two masters that start at once, at least one sees the other.
//!
//! [`rules`] decides, and [`file`] stores the ID. An empty replica has no ID, and serves its [`standing`] instead.

mod file;
mod rules;
pub mod standing;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libprocess::http::client::Connection;
use libprocess::http::{Endpoint, Method, Response, Router};
use libprocess::{Address, Node, Upid};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::file::IdFile;
pub use self::rules::Claim;
use self::rules::{Joining, Naming, RegistryId, Replies};
use self::standing::Standing;
use crate::membership::{Members, Membership};

const PROCESS: &str = "replica";
const PATH: &str = "/identity";
/// A master that does not reply within this time proves nothing.
const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_REPLY_BYTES: usize = 4096;
/// The pause between rounds of questions doubles from the first to the last.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LAST_PAUSE: Duration = Duration::from_secs(60);

/// Proof that ZooKeeper lists a master of another cluster.
#[derive(Debug, thiserror::Error)]
#[error(
    "The registry in '{}' belongs to another cluster than the master at {other}, which uses the same ZooKeeper path (registry ID {own} here, \
     {theirs} there). This master has not voted, and both registries are unchanged. Keep both: this one may be the cluster's, if the \
     other master started with an empty work directory. Check --zk, --quorum and --work_dir on both masters, and stop the wrong \
     one. See \"A master with another cluster's ZooKeeper path\" in docs/operate/high-availability.md",
    directory.display()
)]
pub struct ForeignCluster {
    directory: PathBuf,
    other: Address,
    own: RegistryId,
    theirs: RegistryId,
}

/// This master's part in the agreement on the ID.
pub struct Identity {
    address: Address,
    file: IdFile,
    claim: watch::Sender<Claim>,
}

impl Identity {
    /// Reads the ID in the directory of a replica, and serves it to the other masters.
    pub fn open(node: &Node, directory: PathBuf, replica_is_empty: bool) -> Self {
        let file = IdFile::new(directory);
        // Damage to the file costs the check, never the master.
        let id = file.load(replica_is_empty).unwrap_or_else(|error| {
            tracing::warn!(
                "Ignoring the registry ID in '{}': {error}",
                file.path().display()
            );
            None
        });
        let (claim, served) = watch::channel(Claim {
            id,
            admitted: false,
            empty: replica_is_empty.then_some(Standing::Undecided),
        });
        let endpoint = Endpoint::new(move |_| {
            let json = serde_json::to_vec(&*served.borrow()).unwrap_or_default();
            async move { Response::json(json, None) }
        });
        let help =
            "The ID of this master's registry, which starting masters compare with their own.";
        node.route(
            PROCESS,
            Arc::new(Router::new().route(PATH, endpoint.help(help))),
        );
        Self {
            address: node.address(),
            file,
            claim,
        }
    }

    /// Completes when no listed master is known to have another registry. Without an ID there is nothing to compare.
    pub async fn check(
        &self,
        replica: &Upid,
        membership: &Membership,
    ) -> Result<(), ForeignCluster> {
        let Some(own) = self.claim.borrow().id else {
            return Ok(());
        };
        loop {
            let members = listed(replica, &mut membership.subscribe()).await;
            match rules::joining(own, &self.ask(&members.replicas).await) {
                Joining::Join => return Ok(()),
                Joining::Wait => tokio::time::sleep(FIRST_PAUSE).await,
                Joining::Refuse { other, theirs } => {
                    let directory = self.file.directory().to_owned();
                    return Err(ForeignCluster {
                        directory,
                        other,
                        own,
                        theirs,
                    });
                }
            }
        }
    }

    /// Tells other masters that this one takes part in the log.
    pub fn admit(&self) {
        self.claim.send_modify(|claim| {
            claim.admitted = true;
            claim.empty = None;
        });
    }

    /// Tells other masters what this empty replica will do.
    pub fn announce(&self, standing: Standing) {
        self.claim.send_modify(|claim| claim.empty = Some(standing));
    }

    /// Completes when the replica, which must vote by now, has an ID on disk.
    pub async fn obtain(&self, replica: &Upid, membership: &Membership) {
        let (mut changes, mut pause) = (membership.subscribe(), FIRST_PAUSE);
        while self.claim.borrow().id.is_none() {
            let members = listed(replica, &mut changes).await;
            let replies = self.ask(&members.replicas).await;
            let id = match rules::naming(self.address, members.quorum.unwrap_or(1), &replies) {
                Naming::Adopt(id) => Some(id),
                Naming::Create => Some(RegistryId::random()),
                Naming::Wait => None,
            };
            if let Some(id) = id {
                self.store(id).await;
            }
            pause = match tokio::time::timeout(pause, changes.changed()).await {
                Ok(_) => FIRST_PAUSE,
                Err(_) => LAST_PAUSE.min(pause * 2),
            };
        }
    }

    /// Other masters see an ID only once it is on disk.
    async fn store(&self, id: RegistryId) {
        let file = self.file.clone();
        let stored = tokio::task::spawn_blocking(move || file.store(id)).await;
        match stored.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => self.claim.send_modify(|claim| claim.id = Some(id)),
            Err(error) => {
                tracing::warn!("Failed to write '{}': {error}", self.file.path().display())
            }
        }
    }

    async fn ask(&self, replicas: &BTreeSet<Upid>) -> Replies {
        let others: BTreeSet<_> = replicas
            .iter()
            .map(|replica| replica.address)
            .filter(|address| *address != self.address)
            .collect();
        let ask = |address| async move { (address, claim_of(address).await) };
        let questions: JoinSet<_> = others.into_iter().map(ask).collect();
        BTreeMap::from_iter(questions.join_all().await)
    }
}

/// The members, once ZooKeeper lists this replica among them.
async fn listed(replica: &Upid, changes: &mut watch::Receiver<Members>) -> Members {
    let members = changes
        .wait_for(|members| members.replicas.contains(replica))
        .await;
    members.map(|members| members.clone()).unwrap_or_default()
}

/// Apache Mesos responds with 404.
pub async fn claim_of(master: Address) -> Option<Claim> {
    tokio::time::timeout(TIMEOUT, request_claim(master))
        .await
        .ok()?
}

async fn request_claim(master: Address) -> Option<Claim> {
    let connection = Connection::connect(&master.to_string()).await.ok()?;
    let path = format!("/{PROCESS}{PATH}");
    let mut response = connection
        .request(Method::GET, &path, Default::default(), "")
        .await
        .ok()?;
    let body = response.read_all(MAX_REPLY_BYTES).await.ok()?;
    serde_json::from_slice(&body)
        .ok()
        .filter(|_| response.status.is_success())
}
