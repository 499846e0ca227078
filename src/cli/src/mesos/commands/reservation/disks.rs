//! What `mesos volume create` and `grow` share: one agent's reserved disk in the master's list.

use std::time::{Duration, Instant};

use proto::mesos::Resource;
use tokio::time::sleep;

use super::Reserved;
use crate::mesos::cluster::Cluster;
use crate::mesos::model::{Agent, rounded};
use crate::mesos::{Failure, Kind};

/// How long the master gets to list the result of a call that it has accepted.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The master refuses a call if it has just offered the disk again.
pub const ATTEMPTS: usize = 4;

pub fn megabytes(disk: &Resource) -> f64 {
    rounded(disk.scalar.map_or(0.0, |scalar| scalar.value))
}

pub fn is_conflict(failure: &Failure) -> bool {
    let refusal = failure.refusal.as_ref();
    refusal.is_some_and(|refusal| refusal.status == 409)
}

/// A disconnected agent could not confirm a change.
pub fn check_connected(agent: &Agent) -> Result<(), Failure> {
    if agent.is_away() {
        let text = format!("Agent {} is disconnected", agent.hostname);
        return Err(Kind::Unreachable.because(text));
    }
    Ok(())
}

pub async fn reservations(cluster: &Cluster, agent: &str) -> Result<Vec<Reserved>, Failure> {
    let agents = cluster.master.admitted_agents(Some(agent)).await?;
    let own = agents.iter().filter(|one| one.id == agent);
    Ok(own.flat_map(super::of).collect())
}

/// Returns whether `is_listed` has become true in time.
pub async fn wait_until(
    is_listed: impl AsyncFn() -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    let started = Instant::now();
    loop {
        // Only a reading that began after the deadline shows that the time is over.
        let is_last = started.elapsed() >= LIST_TIMEOUT;
        let is_done = is_listed().await?;
        if is_done || is_last {
            return Ok(is_done);
        }
        sleep(POLL_INTERVAL).await;
    }
}
