//! The masters that ZooKeeper lists, and when an empty replica may join them.
//!
//! With more than 2 x quorum - 1 replicas, two quorums need not overlap. An empty replica with too small a quorum would initialize a
//! log of its own and later lead with an empty registry, so it neither votes nor contends until the numbers fit.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use libprocess::{Node, Upid};
use proto::mesos::MasterInfo;
use state_store::Log;
use tokio::sync::watch;
use zookeeper::{Group, GroupError, ReplicaGroup};

use crate::doctor::probe;

/// The default session timeout, so that the entry of a killed predecessor at this address expires too.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub struct Members {
    /// `None` without a replicated log.
    pub quorum: Option<usize>,
    pub replicas: BTreeSet<Upid>,
    pub candidates: Vec<MasterInfo>,
    /// Candidates that have left since the ensemble was last complete, the latest first.
    pub departed: Vec<MasterInfo>,
    /// Why this master neither votes nor contends yet.
    pub held: Option<Hold>,
    /// The servers of `--zk`.
    pub zookeeper: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The replica is empty: see [`await_room`].
    Empty,
    /// The master compares the ID of its registry with those of the others.
    Identity,
    /// The others have another registry: see [`withdraw`].
    Foreign,
}

impl Members {
    /// The servers of ZooKeeper, if the master has no list of members from them. It is on such a list itself.
    pub fn silent_zookeeper(&self) -> Option<&str> {
        let unlisted = self.replicas.is_empty() && self.candidates.is_empty();
        self.zookeeper.as_deref().filter(|_| unlisted)
    }

    fn set_candidates(&mut self, candidates: Vec<MasterInfo>) {
        let earlier = std::mem::replace(&mut self.candidates, candidates);
        self.departed.splice(..0, earlier);
        self.departed.retain(|left| {
            self.candidates
                .iter()
                .all(|present| present.pid != left.pid)
        });
        self.departed.truncate(
            self.quorum
                .map_or(0, ensemble)
                .saturating_sub(self.candidates.len()),
        );
    }
}

pub type Membership = watch::Sender<Members>;

/// The most masters that a quorum allows.
pub fn ensemble(quorum: usize) -> usize {
    quorum.saturating_mul(2).saturating_sub(1)
}

pub async fn follow_candidates(group: Group, membership: &Membership) -> Infallible {
    let mut changes = group.watch();
    while let Some(Ok(members)) = changes.recv().await {
        let candidates = zookeeper::candidates::read(&group, &members).await;
        membership.send_modify(|members| members.set_candidates(candidates));
    }
    // The detector reports the group's failure.
    std::future::pending().await
}

/// Announces this replica and follows the others until the group fails.
pub async fn replicate(log: &Log, group: &ReplicaGroup, membership: &Membership) -> GroupError {
    let mut changes = group.watch();
    let follow = async {
        while let Some(found) = changes.recv().await {
            let replicas = match found {
                Ok(replicas) => replicas,
                Err(error) => return error,
            };
            let (count, quorum) = (replicas.len(), membership.borrow().quorum.unwrap_or(1));
            if count > ensemble(quorum) {
                tracing::warn!(
                    "ZooKeeper lists {count} masters, but --quorum={quorum} allows {}: the registry can be lost. \
                     Stop the surplus masters, and any with another cluster's --zk. Only if all belong to this cluster, set --quorum={} on all",
                    ensemble(quorum),
                    count / 2 + 1
                );
            }
            log.set_peers(replicas.clone());
            membership.send_modify(|members| members.replicas = replicas);
        }
        std::future::pending().await
    };
    let refused = async {
        let is_refused = |members: &Members| members.held == Some(Hold::Foreign);
        let _ = membership.subscribe().wait_for(is_refused).await;
    };
    tokio::select! {
        error = group.join_until(log.replica(), refused) => error,
        error = follow => error,
    }
}

/// Removes this replica from ZooKeeper before the master exits. Otherwise its entry would lead to the master that is restarted
/// here with the right `--zk`, and a starting master of the other cluster would see a foreign ID and exit.
pub async fn withdraw(own: &Upid, membership: &Membership) {
    membership.send_modify(|members| members.held = Some(Hold::Foreign));
    let mut changes = membership.subscribe();
    let unlisted = changes.wait_for(|members| !members.replicas.contains(own));
    if tokio::time::timeout(WITHDRAW_TIMEOUT, unlisted)
        .await
        .is_err()
    {
        tracing::warn!(
            "ZooKeeper still lists this master. Wait for --zk_session_timeout before you start it again"
        );
    }
}

/// Completes once ZooKeeper lists an empty replica among no more masters than the quorum allows.
pub async fn await_room(node: &Node, own: &Upid, membership: &Membership) {
    let mut changes = membership.subscribe();
    let mut saw_larger_cluster = false;
    loop {
        let Members {
            quorum,
            mut replicas,
            ..
        } = changes.borrow_and_update().clone();
        let quorum = quorum.unwrap_or(1);
        if replicas.remove(own) {
            // An outage of the other masters must not make a wrong quorum look right.
            if replicas.len() < ensemble(quorum)
                && (!saw_larger_cluster || replicas.len() >= quorum)
            {
                return;
            }
            tracing::error!(
                "This master's replica is empty and --quorum={quorum} is too small for the masters it has seen, \
                 so it neither votes nor contends. Restart it with the --quorum of the other masters"
            );
            if replicas.len() > ensemble(quorum) && !saw_larger_cluster {
                saw_larger_cluster =
                    probe::replicas(node, &replicas).await.len() > ensemble(quorum);
            }
        }
        // `membership` is the sender, so this cannot fail.
        let _ = changes.changed().await;
    }
}
