//! The replicas of the replicated log find each other: members without label below `<path>/log_replicas`, whose data
//! is their process id (upstream: `ZooKeeperNetwork` in src/log/network.hpp, `LogProcess` in src/log/log.cpp).

use std::collections::BTreeSet;
use std::time::Duration;

use libprocess::Upid;
use tokio::sync::mpsc;

use crate::group::{Group, GroupError};
use crate::membership::Members;
use crate::url::Url;

/// The parent of the members, below the place of election.
pub(crate) const NODE: &str = "log_replicas";

/// How long the data of all members may take before it is asked for again.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The replicas that are there.
pub struct ReplicaGroup {
    group: Group,
}

impl ReplicaGroup {
    /// The replicas of the masters that elect their leader at `election`.
    pub fn start(election: &Url, session_timeout: Duration) -> ReplicaGroup {
        ReplicaGroup { group: Group::start(election.below(NODE), session_timeout) }
    }

    /// The replicas that meet at this very place.
    pub fn at(place: Url, session_timeout: Duration) -> ReplicaGroup {
        ReplicaGroup { group: Group::start(place, session_timeout) }
    }

    /// Makes this replica known, and again whenever its membership is lost. Ends with an error only, when the group
    /// is over.
    pub async fn join(&self, replica: &Upid) -> GroupError {
        self.join_until(replica, |_| (), std::future::pending()).await
    }

    /// Like [`ReplicaGroup::join`], but withdraws the replica for good once `leave` completes.
    /// `is_first` is told whether the replica has the first membership that this group ever had.
    pub async fn join_until(&self, replica: &Upid, is_first: impl Fn(bool), leave: impl Future<Output = ()>) -> GroupError {
        let data = replica.to_string().into_bytes();
        let mut leave = std::pin::pin!(leave);
        loop {
            is_first(false);
            match self.group.join(data.clone(), None).await.inspect(|joined| is_first(joined.membership.sequence == 0)) {
                Ok(mut joined) => tokio::select! {
                    _ = joined.lost() => tracing::info!("Renewing replica group membership"),
                    () = &mut leave => match self.group.cancel(&joined.membership).await {
                        Ok(_) => std::future::pending().await,
                        Err(error) => return error,
                    },
                },
                Err(error) => return error,
            }
        }
    }

    /// Follows the replicas: every set of them, beginning with the first that is not empty. Members whose data is no
    /// process id are left out. Empty when the session is lost.
    pub fn watch(&self) -> mpsc::UnboundedReceiver<Result<BTreeSet<Upid>, GroupError>> {
        let (found, replicas) = mpsc::unbounded_channel();
        tokio::spawn(follow(self.group.clone(), found));
        replicas
    }
}

async fn follow(group: Group, found: mpsc::UnboundedSender<Result<BTreeSet<Upid>, GroupError>>) {
    let mut watch = group.watch();
    let mut last = BTreeSet::new();
    let mut members = match watch.recv().await {
        Some(members) => members,
        None => return,
    };
    loop {
        let known = match members {
            Ok(members) => members,
            Err(error) => return drop(found.send(Err(error))),
        };
        match tokio::time::timeout(READ_TIMEOUT, read(&group, &known)).await {
            Ok(Ok(replicas)) if last != replicas => {
                tracing::info!("ZooKeeper group PIDs: {replicas:?}");
                if found.send(Ok(replicas.clone())).is_err() {
                    return;
                }
                last = replicas;
            }
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return drop(found.send(Err(error))),
            Err(_) => {
                tracing::warn!("Failed to get data for ZK members within {} s", READ_TIMEOUT.as_secs());
                members = watch.try_recv().unwrap_or(Ok(known));
                continue;
            }
        }
        // The newest set is what counts.
        members = tokio::select! {
            next = watch.recv() => match next {
                Some(next) => next,
                None => return,
            },
            () = found.closed() => return,
        };
        while let Ok(newer) = watch.try_recv() {
            members = newer;
        }
    }
}

/// The process ids of all members that are still there.
async fn read(group: &Group, members: &Members) -> Result<BTreeSet<Upid>, GroupError> {
    let mut replicas = BTreeSet::new();
    for member in members {
        let Some(data) = group.data(member).await? else { continue };
        match std::str::from_utf8(&data).ok().and_then(|text| text.parse::<Upid>().ok()) {
            Some(replica) => drop(replicas.insert(replica)),
            None => tracing::warn!("The data of replica {} is not a libprocess PID", member.name()),
        }
    }
    Ok(replicas)
}
