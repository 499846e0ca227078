//! Taking an agent out of service and back: `agent drain`, `undrain`, `deactivate`, `reactivate` and `gone`.

mod arrival;
mod batch;
mod health;
mod observer;
mod obstacles;
mod probes;
mod proof;
mod rolling;
mod selection;
mod undrain;
mod warnings;

use std::num::NonZeroUsize;
use std::time::Duration;

pub use self::selection::Selection;
pub use self::undrain::Undrain;
use crate::mesos::client::{Scope, Write};
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::{Named as _, Prefix};
use crate::mesos::model::{Agent, AgentState, name_and_id};
use crate::mesos::output::plan::{Preview, Touched};
use crate::mesos::output::time;
use crate::mesos::output::{counted, note};
use crate::mesos::{Failure, Kind};

/// The wait between two looks at a draining agent doubles from the first to the second.
const INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));
const REMOVE: &str = "Remove";
const GONE: &str = "it can never register again, and its reservations and volumes are lost";
const STILL_DRAINING: &str = "The agent is still draining, and a drain cannot be cancelled: \
    'mesos agent undrain --wait' reactivates it when its tasks have ended";
/// The master's response after it has stored the reactivation of an unreachable or recovering agent.
const STORED_BUT_NOT_REGISTERED: &str = "Agent removed while processing the call";
const NOT_DEACTIVATED: &str = "Agent is not deactivated";
const NOT_DRAINED: &str = "Agent is still in the DRAINING state";

#[derive(clap::Args)]
pub struct Target {
    /// Host name, ID, or a unique prefix of either
    agent: String,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Clone, Copy, Default, clap::Args)]
pub struct Wait {
    /// Wait until the agents are drained, at most for this long each
    #[arg(long, value_name = "DURATION", require_equals = true, value_parser = time::duration)]
    wait: Option<Option<Duration>>,
}

#[derive(clap::Args)]
pub struct Drain {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    wait: Wait,
    /// Maximum grace period for each task
    #[arg(long, value_name = "DURATION", value_parser = time::duration)]
    max_grace_period: Option<Duration>,
    /// Mark each agent gone once it is drained
    #[arg(long)]
    mark_gone: bool,
    /// How many agents may be draining at a time
    #[arg(long, value_name = "N", default_value = "1")]
    max_parallel: NonZeroUsize,
    /// Let jobs finish, move replicas, and wait until services are healthy elsewhere, at most for
    /// this long at each step [default: 10m]
    #[arg(long, value_name = "DURATION", require_equals = true, num_args = 0..=1, default_missing_value = "10m", value_parser = time::duration)]
    wait_healthy: Option<Duration>,
    /// How long a replacement must stay healthy before it counts
    #[arg(long, value_name = "DURATION", requires = "wait_healthy", default_value = "10s", value_parser = time::duration)]
    min_healthy: Duration,
    /// Do not wait for this service, job or framework, or for SERVICE@FRAMEWORK; can be repeated
    #[arg(long, value_name = "NAME", requires = "wait_healthy")]
    ignore: Vec<String>,
}

impl Wait {
    fn option_without_value(self) -> Option<&'static str> {
        (self.wait == Some(None)).then_some("--wait")
    }
}

enum Undo {
    Possible,
    Impossible,
}

impl Target {
    /// The agent, if the change is to be made.
    async fn chosen(
        &self,
        cluster: &Cluster,
        verb: &str,
        effect: &str,
        undo: Undo,
    ) -> Result<Option<Agent>, Failure> {
        let candidates = cluster.agents_like(&self.agent).await?;
        let id = &self.preview.find(&candidates, &self.agent)?.id;
        // Only the warnings about lost replicas need the tasks of other agents.
        let scope = match undo {
            Undo::Possible => Scope::agent(id),
            Undo::Impossible => Scope::around_agent(id),
        };
        let snapshot = cluster.snapshot_of(scope).await?;
        let agent = Prefix::Refuse.find(&snapshot.agents, id)?;
        // The name of a reinstalled machine could mean its dead agent or its new one.
        let namesake = snapshot.agents.iter().find(|other| {
            other.state == AgentState::Unreachable
                && other.hostname == agent.hostname
                && other.id != agent.id
        });
        if let Some(dead) = namesake.filter(|_| verb == REMOVE && !agent.id.ends_with(&self.agent))
        {
            return Err(Kind::NotFound.because(format!(
                "'{}' names the {} agent {} and the unreachable agent {}: give the ID",
                self.agent, agent.state, agent.id, dead.id
            )));
        }
        let change = format!(
            "{verb} agent {}: {effect}.",
            name_and_id(&agent.hostname, &agent.id)
        );
        let mut touched = Touched::agents(&snapshot, &[agent]);
        if matches!(undo, Undo::Impossible) {
            touched.warnings = warnings::unguarded(&snapshot, &[agent]);
        }
        let proceed = match undo {
            Undo::Possible => self.preview.allows(&change, &touched, cluster.format)?,
            Undo::Impossible => self.preview.confirms(&change, &touched, cluster.format)?,
        };
        Ok(proceed.then(|| agent.clone()))
    }
}

fn report(cluster: &Cluster, agent: &Agent, state: &str) -> Result<(), Failure> {
    let name = name_and_id(&agent.hostname, &agent.id);
    cluster.format.done(&format!("Agent {name} is {state}."))
}

impl Drain {
    pub async fn run(self, cluster: &mut Cluster) -> Result<(), Failure> {
        let Some(target) = self
            .selection
            .single()
            .filter(|_| self.wait_healthy.is_none())
        else {
            return batch::drain(cluster, &self).await;
        };
        let afterwards = if self.mark_gone {
            GONE
        } else {
            "its resources are no longer offered"
        };
        let effect = format!("its tasks are killed; {afterwards}");
        let Some(agent) = target
            .chosen(cluster, "Drain", &effect, Undo::Impossible)
            .await?
        else {
            return Ok(());
        };
        cluster.master.write(self.call(&agent)).await?;
        let state = match self.wait.wait {
            Some(limit) => wait(cluster, &agent.id, limit).await?,
            None => AgentState::Draining,
        };
        report(cluster, &agent, state.as_str())
    }

    fn call<'a>(&self, agent: &'a Agent) -> Write<'a> {
        Write::DrainAgent {
            agent: &agent.id,
            mark_gone: self.mark_gone,
            max_grace_period: self.max_grace_period,
        }
    }
}

pub async fn deactivate(cluster: &Cluster, selection: &Selection) -> Result<(), Failure> {
    let Some(target) = selection.single() else {
        return batch::deactivate(cluster, selection).await;
    };
    let effect = "its resources are no longer offered; its tasks keep running";
    let Some(agent) = target
        .chosen(cluster, "Deactivate", effect, Undo::Possible)
        .await?
    else {
        return Ok(());
    };
    cluster
        .master
        .write(Write::DeactivateAgent(&agent.id))
        .await?;
    report(cluster, &agent, "deactivated")
}

pub async fn reactivate(
    cluster: &mut Cluster,
    selection: &Selection,
    patience: Wait,
) -> Result<(), Failure> {
    let Some(target) = selection.single() else {
        return batch::reactivate(cluster, selection, patience).await;
    };
    let Some(agent) = target
        .chosen(
            cluster,
            "Reactivate",
            "its resources are offered again",
            Undo::Possible,
        )
        .await?
    else {
        return Ok(());
    };
    if agent.state == AgentState::Active {
        return report(cluster, &agent, "already active");
    }
    if agent.state == AgentState::Draining {
        let limit = patience.wait.ok_or_else(|| Failure::new(STILL_DRAINING))?;
        wait(cluster, &agent.id, limit).await?;
    }
    let state = reactivate_when_drained(cluster, &agent, patience).await?;
    report(cluster, &agent, &state)
}

/// Only the master's refusal shows that an unreachable or recovering agent is still draining.
async fn reactivate_when_drained(
    cluster: &mut Cluster,
    agent: &Agent,
    patience: Wait,
) -> Result<String, Failure> {
    match send_reactivation(cluster, agent).await {
        Err(failure) if failure.is_refusal(NOT_DRAINED) && agent.state.is_away() => {
            let hint = format!(
                "{STILL_DRAINING}. It is {} and must return first",
                agent.state
            );
            let limit = patience.wait.ok_or_else(|| Failure::new(hint))?;
            if wait(cluster, &agent.id, limit).await? == AgentState::Gone {
                return Err(Failure::new("The drain has marked the agent gone"));
            }
            send_reactivation(cluster, agent).await
        }
        outcome => outcome,
    }
}

/// Returns the agent's new state.
async fn send_reactivation(cluster: &Cluster, agent: &Agent) -> Result<String, Failure> {
    let Err(failure) = cluster
        .master
        .write(Write::ReactivateAgent(&agent.id))
        .await
    else {
        return Ok("reactivated".to_owned());
    };
    if failure.is_refusal(STORED_BUT_NOT_REGISTERED) {
        let name = name_and_id(&agent.hostname, &agent.id);
        note(&format!(
            "Agent {name} is not registered. Its resources are offered if it returns."
        ));
        Ok("reactivated".to_owned())
    } else if failure.is_refusal(NOT_DEACTIVATED) && agent.state.is_away() {
        Ok(format!("{}, but not deactivated", agent.state))
    } else {
        Err(failure)
    }
}

pub async fn gone(cluster: &Cluster, target: &Target) -> Result<(), Failure> {
    let effect = format!("its tasks end, {GONE}");
    let Some(agent) = target
        .chosen(cluster, REMOVE, &effect, Undo::Impossible)
        .await?
    else {
        return Ok(());
    };
    cluster
        .master
        .write(Write::MarkAgentGone(&agent.id))
        .await?;
    report(cluster, &agent, "gone")
}

enum Progress {
    /// `drained` or `gone`.
    Reached(AgentState),
    WaitingFor(String),
}

/// Returns the state that the agent has reached. Outlasts a change of leader.
async fn wait(
    cluster: &mut Cluster,
    id: &str,
    limit: Option<Duration>,
) -> Result<AgentState, Failure> {
    let polling = async {
        let (mut interval, mut said) = (INTERVALS.0, String::new());
        loop {
            tokio::time::sleep(interval).await;
            interval = INTERVALS.1.min(interval * 2);
            match progress(cluster, id).await {
                Ok(Progress::Reached(state)) => return Ok(state),
                Ok(Progress::WaitingFor(what)) if what == said => {}
                Ok(Progress::WaitingFor(what)) => {
                    note(&format!("Waiting for {what}"));
                    said = what;
                }
                Err(failure) => cluster.recover(failure).await?,
            }
        }
    };
    let limit = limit.unwrap_or(time::LONGEST);
    let late = |_| {
        Kind::WaitExpired.because(format!(
            "The agent is not drained after {limit:?}; it is still draining. 'mesos agent show' lists its remaining tasks"
        ))
    };
    tokio::time::timeout(limit, polling).await.map_err(late)?
}

async fn state_of(cluster: &Cluster, id: &str) -> Result<AgentState, Failure> {
    let mut agents = cluster.master.admitted_agents(Some(id)).await?;
    if agents.is_empty() {
        agents = cluster.master.removed_agents().await?;
    }
    let state = agents
        .iter()
        .find(|agent| agent.id == id)
        .map(|agent| agent.state.clone());
    Ok(state.unwrap_or_else(|| "removed".into()))
}

async fn progress(cluster: &Cluster, id: &str) -> Result<Progress, Failure> {
    let state = state_of(cluster, id).await?;
    let what = match state {
        AgentState::Drained | AgentState::Gone => return Ok(Progress::Reached(state)),
        AgentState::Recovering | AgentState::Unreachable => format!("the agent, which is {state}"),
        AgentState::Draining => {
            let mut tasks = cluster.master.tasks_in(Scope::agent(id)).await?;
            tasks.retain(|task| task.slave_id == id && task.is_current());
            let some: Vec<_> = tasks.iter().take(3).map(|task| task.id()).collect();
            let more = if tasks.len() > some.len() {
                ", ..."
            } else {
                ""
            };
            match tasks.len() {
                0 => "frameworks to acknowledge the last status updates".to_owned(),
                count => format!("{}: {}{more}", counted(count, "task"), some.join(", ")),
            }
        }
        _ => {
            return Err(Failure::new(format!(
                "The agent is no longer draining: it is {state}"
            )));
        }
    };
    Ok(Progress::WaitingFor(what))
}
