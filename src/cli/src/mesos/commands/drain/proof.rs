//! `agent undrain --canary`: a task must finish on each reactivated agent.
//!
//! Only a failed task deactivates an agent. One that could not be tested stays active, because it
//! is usually full of working replicas.

use std::time::Duration;

use super::batch::Results;
use super::rolling::{deactivate_one, within};
use super::warnings::ids;
use crate::mesos::canary::{Canary, Goal, Session, Verdict};
use crate::mesos::cluster::Cluster;
use crate::mesos::model::Agent;
use crate::mesos::output::{counted, escaped, note, shell_word};
use crate::mesos::{Failure, Kind};

pub const NAME: &str = "mesos-undrain-canary";

/// Call it before the reactivation. The canary then competes for the agents' first offers, before
/// other frameworks have filled them.
pub async fn subscribe(canary: &Canary<'_>) -> Result<Session, Failure> {
    canary.open().await.map_err(|failure| {
        let text = format!("The canary could not subscribe. {failure}");
        (Kind::WaitExpired.because(text)).and("No agent was reactivated")
    })
}

/// `agents` are in the order of `results`. `limit` is for each deactivation.
pub async fn run(
    cluster: &mut Cluster,
    (canary, session): (&Canary<'_>, Session),
    agents: &[&Agent],
    limit: Duration,
    results: &mut Results<'_>,
) -> Result<(), Failure> {
    let selected = ids(agents);
    let count = counted(agents.len(), "agent");
    note(&format!("Running the canary on {count}"));
    let is_selected = |agent: &Agent| selected.contains(&agent.id);
    let outcome = (canary
        .run(Some(session), Goal::EachAgent, is_selected)
        .await)
        .map_err(|failure| untested(agents, &format!("The canary could not run. {failure}")))?;

    let (mut failed, mut doubtful) = (Vec::new(), Vec::new());
    for (index, agent) in agents.iter().enumerate() {
        let name = &agent.hostname;
        match (outcome.findings.iter()).find(|finding| finding.agent_id == agent.id) {
            None if outcome.passed.contains(&agent.id) => {}
            None => doubtful.push(format!("{name} was not tested: it is not registered")),
            Some(finding) if finding.verdict == Verdict::Failing => {
                failed.push(format!("The canary failed on {name}: {}", finding.evidence));
                let request = async {
                    within(limit, deactivate_one(cluster, agent)).await?;
                    Ok("deactivated".to_owned())
                };
                let deactivation = results.record(index, request).await;
                deactivation.map_err(|failure| failure.and(&escaped(&failed.join(". "))))?;
            }
            Some(finding) => doubtful.push(format!("{name} was not tested: {}", finding.evidence)),
        }
    }

    if !failed.is_empty() {
        let failure = Failure::new(escaped(&[failed, doubtful].concat().join(". ")));
        return Err(failure.and("An agent on which the canary failed is deactivated again"));
    }
    if !doubtful.is_empty() {
        return Err(untested(agents, &doubtful.join(". ")));
    }
    note(&format!("The canary finished on {count}"));
    Ok(())
}

/// The command accepts an active agent only by its ID.
fn untested(agents: &[&Agent], cause: &str) -> Failure {
    let ids = Vec::from_iter(agents.iter().map(|agent| shell_word(&agent.id))).join(" ");
    Kind::WaitExpired
        .because(escaped(cause))
        .and(&escaped(&format!(
            "The agents stay active. To test them again, repeat the command with their IDs: {ids}"
        )))
}
