//! Whether the flags of restarted daemons still allow the running work to be launched again.

use std::collections::{BTreeSet, HashMap};

use cli::mesos::cluster::Cluster;
use cli::mesos::output::counted;
use client::model::Agent;
use client::{Failure, Server};

use super::evidence::Evidence;
use super::finding::Verdict::{NotTested, Preexisting, Undecided};
use super::finding::{Finding, Object};
use crate::migrate::snapshot::launch_flags::{self, LaunchFlags};
use crate::migrate::snapshot::model::Snapshot;
use crate::migrate::snapshot::workload::{self, Refusal, Workload};

const REMEDY: &str = "Restore the flag, or take a new snapshot if that is intended";

async fn read_refusals(leader: &Server) -> Result<BTreeSet<Refusal>, Failure> {
    let acls = workload::acls(&leader.flags().await?)?;
    if acls.is_open() {
        return Ok(BTreeSet::new());
    }
    Ok(Workload::read(leader).await?.refusals(&acls))
}

pub async fn check_acls(leader: &Server, evidence: &Evidence<'_>) -> Vec<Finding> {
    match read_refusals(leader).await {
        Ok(refusals) => refusals
            .iter()
            .map(|refusal| describe(refusal, evidence))
            .collect(),
        Err(failure) => {
            let text = format!("The ACLs were not checked against the running tasks. {failure}");
            vec![NotTested.because(text).about(Object::Cluster, "acls")]
        }
    }
}

fn describe(refusal: &Refusal, evidence: &Evidence<'_>) -> Finding {
    let framework = evidence.now.frameworks.get(&refusal.framework_id);
    let name = framework.map_or(&refusal.framework_id, |framework| &framework.name);
    let cause = format!(
        "The leader's --acls deny {} for '{}' to framework {name}, so its tasks cannot be relaunched",
        refusal.action, refusal.object
    );
    let work = evidence.before.work.as_ref();
    let judgement = if work.is_some_and(|work| work.refusals.contains(refusal)) {
        Preexisting.because(cause)
    } else {
        Undecided.because(format!("{cause}. {REMEDY}"))
    };
    judgement.about(Object::Framework, &refusal.framework_id)
}

/// Compares the flags of restarted agents with the snapshot.
#[derive(Default)]
pub struct AgentFlags {
    /// By agent ID, the session in which nothing was missing. It is not asked again in that session.
    intact: HashMap<String, [i64; 2]>,
}

impl AgentFlags {
    pub async fn check(
        &mut self,
        cluster: &Cluster,
        before: &Snapshot,
        agents: &[Agent],
        changed: &BTreeSet<String>,
    ) -> Vec<Finding> {
        let recorded = |id: &str| {
            before
                .work
                .as_ref()
                .and_then(|work| work.launch_flags.get(id))
        };
        let restarted: Vec<&Agent> = agents
            .iter()
            .filter(|agent| changed.contains(&agent.id) && before.agents.contains_key(&agent.id))
            .filter(|agent| self.intact.get(&agent.id) != Some(&agent.session))
            .collect();
        let comparable = restarted
            .iter()
            .copied()
            .filter(|agent| recorded(&agent.id).is_some());
        let current = launch_flags::read(cluster, comparable.collect()).await;
        let mut findings = Vec::new();
        let mut unknown: usize = 0;
        for agent in restarted {
            let both = recorded(&agent.id).zip(current.get(&agent.id));
            match both.and_then(|(earlier, now)| losses(earlier, now)) {
                None => unknown += 1,
                Some(lost) if lost.is_empty() => {
                    self.intact.insert(agent.id.clone(), agent.session);
                }
                Some(lost) => {
                    let text = format!("Launches may fail: {}. {REMEDY}", lost.join("; "));
                    findings.push(
                        Undecided
                            .because(text)
                            .about(Object::Agent, &agent.id)
                            .on(&agent.id, &agent.hostname),
                    );
                }
            }
        }
        if unknown > 0 {
            let text = format!(
                "The flags of {} were not compared: /flags cannot be read, or the snapshot lacks them",
                counted(unknown, "restarted agent")
            );
            findings.push(NotTested.because(text).about(Object::Cluster, "flags"));
        }
        findings
    }
}

/// `None` if a flag cannot be compared.
fn losses(earlier: &LaunchFlags, now: &LaunchFlags) -> Option<Vec<String>> {
    let mut losses = Vec::new();
    for (flag, names) in earlier {
        let lost: Vec<&str> = names
            .difference(now.get(flag)?)
            .map(String::as_str)
            .collect();
        if !lost.is_empty() {
            losses.push(format!("--{flag} no longer has {}", lost.join(", ")));
        }
    }
    Some(losses)
}
