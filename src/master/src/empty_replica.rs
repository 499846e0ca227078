//! Holds an empty replica back, and questions the other masters meanwhile. [`Standing`] decides.

use std::collections::BTreeSet;
use std::time::Duration;

use libprocess::{Node, Upid};
use tokio::task::JoinSet;
use zookeeper::QuorumRecord;

use crate::doctor::probe;
use crate::identity::standing::{Reply, Standing};
use crate::identity::{Identity, claim_of};
use crate::membership::Membership;
use crate::recorded_quorum::allows_new_registry;

/// The pause between rounds of questions doubles from the first to the last.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LAST_PAUSE: Duration = Duration::from_secs(5);
const PROCEDURE: &str =
    "see 'Several masters with a quorum of 1' in docs/operate/high-availability.md";

/// Completes once ZooKeeper lists the replica `own`, and it may vote.
pub async fn await_admission(
    node: &Node,
    own: &Upid,
    identity: &Identity,
    membership: &Membership,
    mut record: QuorumRecord,
) {
    let mut changes = membership.subscribe();
    let mut standing = Standing::Undecided;
    let mut pause = FIRST_PAUSE;
    let mut most_masters = 0;
    let mut was_alone = false;
    loop {
        let members = changes.borrow_and_update().clone();
        let quorum = members.quorum.unwrap_or(1);
        let masters = members.replicas.len();
        let mut others = members.replicas;
        let is_listed = others.remove(own);
        if is_listed && standing.has_room(quorum, others.len()) {
            // With a larger quorum, this replica cannot initialize a log alone.
            if quorum > 1 {
                return;
            }
            // During the read, a master may have joined or this one may have lost its session.
            let is_allowed = allows_new_registry(&mut record, membership).await;
            if is_allowed && matches!(changes.has_changed(), Ok(false)) {
                return;
            }
        } else if is_listed {
            if masters > most_masters {
                most_masters = masters;
                log_hold(quorum, masters);
            }
            if others.is_empty() && !was_alone {
                tracing::error!(
                    "The other masters are gone, but one of them may have the registry, so this empty one does not lead. \
                     Start that one or restore a backup; or restart this one to begin with an empty registry"
                );
            }
            was_alone = others.is_empty();
            if standing != Standing::Excluded {
                let questions: JoinSet<_> = others
                    .into_iter()
                    .map(|other| ask(node.clone(), other))
                    .collect();
                let replies = questions.join_all().await;
                standing = standing.after(quorum, members.is_first, &replies);
                identity.announce(standing);
                // During the round, a master may have joined or this one may have lost its session.
                let is_current = matches!(changes.has_changed(), Ok(false));
                // Nobody has led before the first replica, so no quorum is recorded.
                if is_current && standing.initializes(&replies) {
                    return log_initialization(masters);
                }
            }
        }
        pause = match tokio::time::timeout(pause, changes.changed()).await {
            Ok(_) => FIRST_PAUSE,
            Err(_) => LAST_PAUSE.min(pause * 2),
        };
    }
}

async fn ask(node: Node, replica: Upid) -> Reply {
    if let Some(claim) = claim_of(replica.address).await {
        return claim.empty.map_or(Reply::MayHaveRegistry, Reply::Empty);
    }
    // Apache Mesos answers only as a replica. Even an empty one is about to vote.
    let answers = probe::replicas(&node, &BTreeSet::from([replica])).await;
    if answers.is_empty() {
        Reply::Silent
    } else {
        Reply::MayHaveRegistry
    }
}

/// New replicas initialize only in an odd number, and a stopped master stays listed for a while.
fn advice(masters: usize) -> String {
    let quorum = masters / 2 + 1;
    if masters % 2 == 1 {
        return format!("{masters} masters need --quorum={quorum}");
    }
    format!(
        "{masters} masters are listed: stop one and wait for its ZooKeeper session to expire, or run {} with --quorum={quorum}",
        masters + 1
    )
}

fn log_hold(quorum: usize, masters: usize) {
    let procedure = if quorum == 1 {
        PROCEDURE
    } else {
        "see docs/operate/high-availability.md"
    };
    tracing::error!(
        "This master's replica is empty and --quorum={quorum} is too small for the masters it has seen, so it neither votes nor contends. \
         {}: {procedure}",
        advice(masters)
    );
}

fn log_initialization(masters: usize) {
    tracing::warn!(
        "All {masters} masters are new and have --quorum=1, so this one initializes the registry alone. The others keep no copy and cannot \
         take over. {}: {PROCEDURE}",
        advice(masters)
    );
}
