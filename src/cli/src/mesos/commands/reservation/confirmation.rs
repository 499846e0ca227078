//! Waits until an agent has carried out a change of its reservations or volumes.
//!
//! The master lists the result as soon as it accepts the call, and lists the operation as pending
//! until the agent reports its end. An operator cannot read that report, and if the agent has
//! dropped the operation, the master corrects its list only when the agent reregisters. So one of
//! these must confirm the change, once nothing is pending:
//!
//! * The master's metrics, if all operations of this type that ended meanwhile have finished.
//! * The master's list, if the agent has reregistered meanwhile.
//! * The agent's own list. It comes last, because a workstation may not reach the agent.

use std::time::Duration;

use proto::mesos::offer::operation::Type;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::Reserved;
use crate::mesos::client::Read;
use crate::mesos::cluster::Cluster;
use crate::mesos::model::Agent;
use crate::mesos::output::note;
use crate::mesos::{Failure, Kind};

/// Longer than an agent waits for a busy volume, and than the master waits for a dead agent.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(180);
/// The wait between two readings doubles from the first to the second.
const INTERVALS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
const OTHER_ENDS: [&str; 3] = ["dropped", "error", "failed"];

const CHECK: &str = "The change may still be made. Check with 'mesos reservation list' later";

/// What the leader shows at one moment.
struct ReservationReading {
    agent: Agent,
    /// `None` if the metrics are hidden, or lack these counters.
    ends: Option<Ends>,
}

/// How many operations of one type have ended under this leader.
#[derive(Clone, Copy)]
struct Ends {
    finished: u64,
    others: u64,
}

impl ReservationReading {
    fn has_reregistered_since(&self, earlier: &Self) -> bool {
        let times = |agent: &Agent| (agent.registered_time, agent.reregistered_time);
        times(&self.agent) != times(&earlier.agent)
    }

    fn has_only_finished_since(&self, earlier: &Self) -> bool {
        let Some((now, then)) = self.ends.zip(earlier.ends) else {
            return false;
        };

        // After a reregistration, the counters may be those of another leader.
        !self.has_reregistered_since(earlier)
            && now.finished > then.finished
            && now.others == then.others
    }
}

pub struct Confirmation {
    cluster: Cluster,
    operation: Type,
    /// From before the operation ended.
    before: ReservationReading,
}

impl Confirmation {
    /// Call it before the change is sent.
    pub async fn prepare(cluster: &Cluster, agent: &str, operation: Type) -> Result<Self, Failure> {
        let absent = || Kind::Unreachable.because(format!("Agent {agent} is not registered"));
        let before = read(cluster, agent, operation).await?;
        Ok(Self {
            cluster: cluster.clone(),
            operation,
            before: (before.filter(|one| !one.agent.pid.is_empty())).ok_or_else(absent)?,
        })
    }

    /// Whether the master waits for the agent to report an operator's operation of this type.
    pub async fn is_pending(&self) -> Result<bool, Failure> {
        let response: Value = match self.cluster.master.query(Read::GetOperations).await {
            // Masters before 1.5 do not know the call.
            Err(failure) if failure.kind == Kind::Other && !failure.is_transient() => Value::Null,
            response => response?,
        };

        let operations = response["get_operations"]["operations"].as_array();
        Ok(operations.into_iter().flatten().any(|one| {
            one["agent_id"]["value"] == self.before.agent.id.as_str()
                && one["framework_id"].is_null()
                && one["info"]["type"] == self.operation.as_str_name()
                && one["latest_status"]["state"] == "OPERATION_PENDING"
        }))
    }

    /// `is_done` says whether an agent's reservations show the change. Outlasts a change of leader,
    /// and returns the cluster with the latest one.
    pub async fn wait(mut self, is_done: impl Fn(&[Reserved]) -> bool) -> Result<Cluster, Failure> {
        let name = self.before.agent.hostname.clone();
        let polling = async {
            let (mut interval, mut has_noted) = (INTERVALS.0, false);
            loop {
                sleep(interval).await;
                match self.check(&is_done).await {
                    Ok(Some(outcome)) => return outcome,
                    Ok(None) => {}
                    Err(failure) => self.cluster.outlast(failure).await?,
                }

                if interval == INTERVALS.1 && !std::mem::replace(&mut has_noted, true) {
                    note(&format!("Waiting for agent {name} to make the change"));
                }
                interval = INTERVALS.1.min(interval * 2);
            }
        };

        let outcome = timeout(CONFIRMATION_TIMEOUT, polling).await;
        outcome.unwrap_or_else(|_| {
            let limit = humantime::format_duration(CONFIRMATION_TIMEOUT);
            let text = format!("Agent {name} has not confirmed the change within {limit}");
            Err(Kind::WaitExpired.because(text).and(CHECK))
        })?;
        Ok(self.cluster)
    }

    /// Returns the outcome once it is known. An error is that of a request to the master.
    async fn check(
        &mut self,
        is_done: impl Fn(&[Reserved]) -> bool,
    ) -> Result<Option<Result<(), Failure>>, Failure> {
        let Agent { id, hostname, .. } = self.before.agent.clone();
        let is_pending = self.is_pending().await?;
        let Some(now) = read(&self.cluster, &id, self.operation).await? else {
            let text = format!("Agent {hostname} was lost before it confirmed the change");
            return Ok(Some(Err(Kind::Unreachable.because(text).and(CHECK))));
        };

        // A new leader learns of pending operations from the agent.
        if now.agent.pid.is_empty() {
            return Ok(None);
        }
        if is_pending {
            if self.misses_pings().await? {
                let text = format!("Agent {hostname} does not respond to the master");
                return Ok(Some(Err(Kind::Unreachable.because(text).and(CHECK))));
            }
            // A reregistration before the operation's end confirms nothing.
            if now.has_reregistered_since(&self.before) && self.is_pending().await? {
                self.before = now;
            }
            return Ok(None);
        }

        if now.has_only_finished_since(&self.before) {
            return Ok(Some(Ok(())));
        }
        if !is_done(&super::of(&now.agent)) {
            let failure = Failure::new(format!("Agent {hostname} has not made the change"));
            return Ok(Some(Err(failure.and(
                "It has restarted or lost the request, or a process still uses the volume. The \
                 agent's log has the cause. Remove the cause, and run the command again",
            ))));
        }
        if now.has_reregistered_since(&self.before) {
            // The agent may have reached a new leader only after the first question.
            return Ok((!self.is_pending().await?).then_some(Ok(())));
        }
        Ok(self.ask_agent(now, is_done).await)
    }

    /// A disconnected agent does not count, because it is usually restarting.
    async fn misses_pings(&self) -> Result<bool, Failure> {
        let silent = self.cluster.master.silent_agents().await?;
        Ok((silent.iter().flatten()).any(|one| one.connected && one.id == self.before.agent.id))
    }

    /// An agent that lacks the change makes the master correct its list, which ends the wait.
    async fn ask_agent(
        &self,
        now: ReservationReading,
        is_done: impl Fn(&[Reserved]) -> bool,
    ) -> Option<Result<(), Failure>> {
        let server = self.cluster.agent(&now.agent).with_password_on_demand();
        match server.agent_report().await {
            Ok(report) if report.id == now.agent.id => {
                let own = Agent {
                    reserved_resources_full: report.reserved_resources_full,
                    ..now.agent
                };
                is_done(&super::of(&own)).then_some(Ok(()))
            }
            Err(failure) if now.ends.is_none() => Some(Err(Kind::WaitExpired.because(format!(
                "The master has accepted the change, but only its /metrics/snapshot or the \
                 agent's /state can confirm it. {failure}"
            )))),
            _ => None,
        }
    }
}

/// `None` if the agent is unreachable or gone.
async fn read(
    cluster: &Cluster,
    id: &str,
    operation: Type,
) -> Result<Option<ReservationReading>, Failure> {
    let mut agents = cluster.master.admitted_agents(Some(id)).await?;
    agents.retain(|agent| agent.id == id);

    let metrics = match cluster.master.metrics().await {
        Err(failure) if failure.kind == Kind::Unreachable => return Err(failure),
        metrics => metrics.unwrap_or_default(),
    };
    let prefix = format!(
        "master/operations/{}",
        operation.as_str_name().to_lowercase()
    );
    let count = |state: &str| metrics.count(&format!("{prefix}/{state}"));
    let ends = count("finished").map(|finished| Ends {
        finished,
        others: OTHER_ENDS.into_iter().filter_map(count).sum(),
    });
    Ok(agents.pop().map(|agent| ReservationReading { agent, ends }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(reregistered_time: f64, ends: Option<(u64, u64)>) -> ReservationReading {
        ReservationReading {
            agent: Agent {
                reregistered_time,
                ..Agent::default()
            },
            ends: ends.map(|(finished, others)| Ends { finished, others }),
        }
    }

    #[test]
    fn the_metrics_confirm_a_change_only_if_no_operation_was_dropped_under_the_same_leader() {
        let before = reading(0.0, Some((4, 1)));
        assert!(reading(0.0, Some((5, 1))).has_only_finished_since(&before));

        for (reregistered_time, ends) in [
            (0.0, Some((4, 1))),
            (0.0, Some((5, 2))),
            (0.0, None),
            (7.0, Some((5, 1))),
        ] {
            assert!(!reading(reregistered_time, ends).has_only_finished_since(&before));
        }
    }
}
