//! The quorum in ZooKeeper: a leader records it, and an empty master with `--quorum=1` reads it.
//!
//! While all other masters are down, nothing else tells that master that the cluster has a
//! registry. The record only delays it. A missing, unreadable or unwritable record stops nobody.

use std::time::Duration;

use zookeeper::QuorumRecord;
use zookeeper::session::Refusal;

use crate::membership::Membership;

/// The pause after ZooKeeper was unavailable.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Records the quorum of a leader that has recovered the registry.
///
/// An election is too early: a new single master with too large a quorum is elected too, and must
/// be able to start again with `--quorum=1`.
pub async fn store(mut record: QuorumRecord, quorum: usize) {
    loop {
        match record.write(quorum).await {
            Ok(()) => return,
            Err(Refusal::Passing(_)) => tokio::time::sleep(RETRY_INTERVAL).await,
            Err(Refusal::Final(reason)) => {
                return tracing::warn!(
                    "This master cannot record --quorum={quorum} for new masters, and leads \
                     without that record. {reason}"
                );
            }
        }
    }
}

/// Whether an empty master with `--quorum=1` may create a registry. Logs each new obstacle once.
pub async fn allows_new_registry(record: &mut QuorumRecord, membership: &Membership) -> bool {
    let recorded = match record.read().await {
        Ok(recorded) => recorded.filter(|quorum| *quorum > 1),
        // The caller asks again. Without ZooKeeper, this master could not lead anyway.
        Err(Refusal::Passing(_)) => return false,
        Err(Refusal::Final(reason)) => {
            tracing::warn!("Ignoring the cluster's recorded quorum. {reason}");
            None
        }
    };

    let is_news = membership.send_if_modified(|members| {
        std::mem::replace(&mut members.recorded_quorum, recorded) != recorded
    });
    if let Some(quorum) = recorded
        && is_news
    {
        tracing::error!(
            "This master's replica is empty and it has --quorum=1, but ZooKeeper records \
             --quorum={quorum} for this cluster, so it waits instead of leading with an empty \
             registry. To join the cluster, restart this master with --quorum={quorum}, and start \
             the other masters or restore a backup. To give up the old registry and start afresh, \
             run 'mesos registry forget-quorum --master=URL' with the URL of --zk"
        );
    }
    recorded.is_none()
}
