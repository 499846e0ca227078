//! The masters that ZooKeeper lists.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use libprocess::Upid;
use proto::mesos::MasterInfo;
use state_store::Log;
use tokio::sync::watch;
use zookeeper::{Group, GroupError, ReplicaGroup};

/// The default session timeout, so that the entry of a killed predecessor at this address expires too.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub struct Members {
    /// `None` without a replicated log.
    pub quorum: Option<usize>,
    pub replicas: BTreeSet<Upid>,
    /// This replica was the first that ZooKeeper ever listed on this path, and has been listed ever since.
    pub is_first: bool,
    pub candidates: Vec<MasterInfo>,
    /// Candidates that have left since the ensemble was last complete, the latest first.
    pub departed: Vec<MasterInfo>,
    /// Why this master neither votes nor contends yet.
    pub held: Option<Hold>,
    /// The larger quorum in ZooKeeper that keeps this empty master from leading alone.
    pub recorded_quorum: Option<usize>,
    /// The servers of `--zk`.
    pub zookeeper: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The replica is empty: see `empty_replica.rs`.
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
    let set_first = |is_first| membership.send_modify(|members| members.is_first = is_first);
    tokio::select! {
        error = group.join_until(log.replica(), set_first, refused) => error,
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
