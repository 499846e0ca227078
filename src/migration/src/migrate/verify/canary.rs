//! The gate's canary runs on each changed agent, or on any agent after a change of masters.
//!
//! Without the canary, the gate only infers that new masters and reregistered agents can launch
//! tasks. Trouble from before the snapshot is listed as unrelated, but the canary must still
//! finish.

use std::collections::BTreeSet;

use cli::mesos::canary::{self, Canary, Goal};
use cli::mesos::output::{counted, note};
use client::Failure;
use client::model::{Agent, AgentState};

use super::daemons::Changed;
use super::finding::Verdict::{Failing, NotTested, Undecided};
use super::finding::{Finding, Object};

pub const NAME: &str = "mesos-migrate-canary";

#[derive(Default)]
pub struct Results {
    /// The IDs of the agents on which the task finished.
    pub passed: BTreeSet<String>,
    pub findings: Vec<Finding>,
}

impl Results {
    fn add(&mut self, more: canary::Results) {
        self.passed.extend(more.passed);
        for one in more.findings {
            let verdict = match one.verdict {
                canary::Verdict::NotTested => NotTested,
                canary::Verdict::Undecided => Undecided,
                canary::Verdict::Failing => Failing,
            };
            let finding = verdict.because(one.evidence).about(Object::Canary, NAME);
            self.findings.push(finding.on(&one.agent_id, &one.hostname));
        }
    }
}

pub async fn run(canary: &Canary<'_>, changed: &Changed) -> Results {
    let judgement = if changed.agents.is_empty() && !changed.masters {
        NotTested.because("No agent is known to have restarted or joined since the snapshot")
    } else {
        match try_run(canary, changed).await {
            Ok(results) => return results,
            Err(failure) => Undecided.because(failure.to_string()),
        }
    };
    Results {
        findings: vec![judgement.about(Object::Canary, NAME)],
        ..Results::default()
    }
}

async fn try_run(canary: &Canary<'_>, changed: &Changed) -> Result<Results, Failure> {
    let has_changed = |agent: &Agent| changed.agents.contains(&agent.id);
    let mut results = Results::default();
    if !changed.agents.is_empty() {
        let count = counted(changed.agents.len(), "agent");
        note(&format!("Running the canary on {count}"));
        results.add(canary.run(None, Goal::EachAgent, has_changed).await?);
    }

    // A launch on a changed agent has tested the masters too.
    let is_untested = results.passed.is_empty()
        && (results.findings.iter()).all(|finding| finding.verdict == NotTested);
    if changed.masters && is_untested {
        note("Running the canary on any agent, because the masters have changed");
        let is_other = |agent: &Agent| agent.state == AgentState::Active && !has_changed(agent);
        results.add(canary.run(None, Goal::AnyAgent, is_other).await?);
    }
    Ok(results)
}
