//! `agent undrain`. With `--wait-healthy`, it waits for the agents, reactivates them, tests them
//! with the canary, and waits for the replicas that only they can hold.

use std::time::Duration;

use outcomes::drain::Settings;

use super::arrival::{self, NEW_ID};
use super::batch::{self, Results, unless_interrupted};
use super::health::Health;
use super::rolling::within;
use super::warnings::ids;
use super::{NOT_DEACTIVATED, STORED_BUT_NOT_REGISTERED, Selection, Wait, proof};
use crate::mesos::Failure;
use crate::mesos::canary::{Canary, CanaryOptions};
use crate::mesos::client::Write;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState, name_and_id};
use crate::mesos::output::{counted, escaped, note, time};

#[derive(clap::Args)]
pub struct Undrain {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    wait: Wait,
    /// First wait until each agent is back with its ID and passes doctor's checks, and afterwards
    /// for the replicas that only it can hold, at most for this long at each step [default: 10m]
    #[arg(long, value_name = "DURATION", require_equals = true, num_args = 0..=1)]
    #[arg(default_missing_value = "10m", value_parser = time::duration)]
    wait_healthy: Option<Duration>,
    /// How long a replica must stay healthy before it counts
    #[arg(long, value_name = "DURATION", requires = "wait_healthy")]
    #[arg(default_value = "10s", value_parser = time::duration)]
    min_healthy: Duration,
    /// Do not wait for this service or framework, or for SERVICE@FRAMEWORK; can be repeated
    #[arg(long, value_name = "NAME", requires = "wait_healthy")]
    ignore: Vec<String>,
    /// Run a small task on each agent after its reactivation, and deactivate the agent again if
    /// the task fails
    #[arg(long, requires = "wait_healthy")]
    canary: bool,
    #[command(flatten)]
    canary_options: Box<CanaryOptions>,
}

impl Undrain {
    pub async fn run(self, cluster: &mut Cluster) -> Result<(), Failure> {
        let Some(limit) = self.wait_healthy else {
            return super::reactivate(cluster, &self.selection, self.wait).await;
        };
        if self.selection.names().is_empty() {
            return Err(Failure::new(
                "--wait-healthy needs the agents' names, because --attribute would leave out an \
                 agent that has not returned",
            ));
        }

        let snapshot = cluster.snapshot().await?;
        let agents = (self.selection).among(&snapshot.agents, Some("--wait-healthy"))?;
        let effect = " when they are back: their resources are offered again";
        let (change, touched) = batch::preview(&snapshot, &agents, "Reactivate", effect);
        if !(self.selection.preview).allows(&change, &touched, cluster.format)? {
            return Ok(());
        }

        let mut results = Results::new(&agents, cluster.format);
        let all = self.bring_back(cluster, limit, &snapshot, &agents, &mut results);
        let outcome = unless_interrupted(all).await;
        results.finish(outcome)
    }

    async fn bring_back(
        &self,
        cluster: &mut Cluster,
        limit: Duration,
        snapshot: &Snapshot,
        agents: &[&Agent],
        results: &mut Results<'_>,
    ) -> Result<(), Failure> {
        let connection = cluster.settings.clone();
        let new_canary = || Canary::new(proof::NAME, &self.canary_options, &connection);
        let canary = self.canary.then(new_canary).transpose()?;

        let mut arrived = Vec::new();
        for agent in agents {
            if let (AgentState::Draining, Some(limit)) = (&agent.state, self.wait.wait) {
                super::wait(cluster, &agent.id, limit).await?;
            }
            let agent = arrival::wait(cluster, agent, snapshot, limit).await?;
            self.require_drained_id(&agent, snapshot)?;
            arrived.push(agent);
        }

        let selected = ids(agents);
        let settings = Settings {
            selected: selected.clone(),
            ignored: self.ignore.clone(),
            min_healthy_seconds: self.min_healthy.as_secs_f64(),
            job_seconds: limit.as_secs_f64(),
            ..Settings::default()
        };
        let mut health = Health::of_undrain(limit, snapshot, settings);
        health.expect_returns(cluster, &selected).await?;

        let mut subscribed = None;
        if let Some(canary) = &canary {
            subscribed = Some((canary, proof::subscribe(canary).await?));
        }
        for (index, agent) in arrived.iter().enumerate() {
            if !agent.deactivated {
                results.set(index, "already active")?;
                continue;
            }
            let request = async {
                within(limit, reactivate(cluster, agent)).await?;
                Ok("reactivated".to_owned())
            };
            results.record(index, request).await?;
        }

        if let Some(subscribed) = subscribed {
            proof::run(cluster, subscribed, agents, limit, results).await?;
        }
        health.returned(cluster, &selected).await?;
        let count = counted(agents.len(), "agent");
        note(&format!("Undrained {count}; no replica is outstanding"));
        Ok(())
    }

    /// The master forgets an agent when a new one registers at its address. The host name then
    /// leads to an agent that was never drained, and nothing else shows the change.
    fn require_drained_id(&self, agent: &Agent, snapshot: &Snapshot) -> Result<(), Failure> {
        if agent.deactivated || self.selection.names().contains(&agent.id) {
            return Ok(());
        }

        let mut removed =
            (snapshot.agents.iter()).filter(|one| one.state == AgentState::Unreachable);
        let former = removed.find(|one| one.hostname == agent.hostname && one.id != agent.id);
        let former = former.map(|one| format!(", in place of {}", one.id));
        let text = format!(
            "Agent {} is not drained, so it may have returned with a new ID{}",
            name_and_id(&agent.hostname, &agent.id),
            former.unwrap_or_default()
        );
        Err(Failure::new(escaped(&text))
            .and(NEW_ID)
            .and("If this is the ID that you drained, name the agent by that ID"))
    }
}

/// If the leader fails during the call, the next leader shows whether it was applied.
async fn reactivate(cluster: &mut Cluster, agent: &Agent) -> Result<(), Failure> {
    loop {
        match (cluster.master.write(Write::ReactivateAgent(&agent.id))).await {
            Ok(()) => return Ok(()),
            // The wait that follows fails unless the agent becomes active.
            Err(failure) if failure.is_refusal(NOT_DEACTIVATED) => return Ok(()),
            Err(failure) if failure.is_refusal(STORED_BUT_NOT_REGISTERED) => return Ok(()),
            Err(failure) => cluster.recover(failure).await?,
        }
    }
}
