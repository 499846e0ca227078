//! Reads a cluster's state from its masters.

use cli::mesos::cluster::Cluster;
use cli::mesos::time;
use client::{Failure, Kind, Observed, Read, Server};

use super::model::Snapshot;
use super::sighting::Sightings;
use super::{masters, record};

/// The cluster at one moment.
pub struct SnapshotReading {
    pub state: Snapshot,
    /// The ended tasks that the leader remembers.
    pub ended: Sightings,
    pub observed: Observed,
}

pub fn now_ms() -> u64 {
    (time::now() * 1000.0) as u64
}

pub fn principal(master: &Server) -> Option<String> {
    master
        .access
        .credential
        .clone()
        .map(|(principal, _)| principal)
}

/// `earlier` is the snapshot that the result will be compared with, if any.
pub async fn observe(
    cluster: &Cluster,
    earlier: Option<&Snapshot>,
) -> Result<SnapshotReading, Failure> {
    let leader = &cluster.master;
    let mut state = Snapshot {
        taken_ms: now_ms(),
        principal: principal(leader),
        term: record::term(&leader.query(Read::GetMaster).await?),
        ..Snapshot::default()
    };
    // First, because a probe takes seconds, in which the tasks would change.
    let votes = masters::record(cluster, earlier, &mut state).await?;
    let mut observed = leader.observe().await?;
    match votes.transpose() {
        Ok(quorum) => observed.quorum = quorum,
        Err(gap) => observed.gaps.push(gap),
    }
    let ended =
        record::state(&observed.state, &mut state).map_err(|error| leader.malformed(error))?;
    // The difference of these counters includes everything that happened between the two states.
    if let Some([first, last]) = &observed.metrics {
        record::counters(if earlier.is_some() { last } else { first }, &mut state);
    }
    state.quotas = record::quotas(&leader.query(Read::GetQuota).await?);
    state.weights = record::weights(&leader.query(Read::GetWeights).await?);
    state.maintenance = record::windows(&leader.query(Read::GetMaintenanceSchedule).await?);
    state.down_machines = record::down_machines(&leader.query(Read::GetMaintenanceStatus).await?);
    if record::term(&leader.query(Read::GetMaster).await?) != state.term {
        return Err(
            Kind::Unreachable.because("The leading master changed while its state was read")
        );
    }
    Ok(SnapshotReading {
        state,
        ended,
        observed,
    })
}
