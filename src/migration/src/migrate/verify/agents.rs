//! Whether each agent of the snapshot is back.

use std::collections::HashMap;

use super::evidence::Evidence;
use super::finding::Verdict::{Expected, Lost, Waiting};
use super::finding::{Finding, Judgement, Object};
use crate::migrate::snapshot::model::{Agent, AgentState};

pub fn check(evidence: &Evidence<'_>) -> Vec<Finding> {
    let newcomers: HashMap<&str, &str> = (evidence.now.agents.iter())
        .filter(|(id, agent)| !agent.pid.is_empty() && !evidence.before.agents.contains_key(*id))
        .map(|(id, agent)| (agent.pid.as_str(), id.as_str()))
        .collect();
    let judge = |(id, before): (&String, &Agent)| {
        let successor = newcomers.get(before.pid.as_str()).copied();
        let judgement = absence(evidence, id, successor)
            .map(|absence| match before.state {
                AgentState::Active | AgentState::Deactivated => absence,
                AgentState::Disconnected | AgentState::Recovering => {
                    Expected.because("It was already disconnected at the snapshot")
                }
            })
            .or_else(|| recovery(evidence, id))?;
        Some(judgement.about(Object::Agent, id).on(id, &before.hostname))
    };
    evidence.before.agents.iter().filter_map(judge).collect()
}

fn absence(evidence: &Evidence<'_>, id: &str, successor: Option<&str>) -> Option<Judgement> {
    let witness = evidence.witnesses.get(id);
    let state = evidence.now.agents.get(id).map(|agent| agent.state);
    Some(match (state, successor) {
        (Some(AgentState::Active), _) => return None,
        (_, Some(successor)) => Lost.because(format!(
            "Its address has registered with the new ID {successor}"
        )),
        (Some(AgentState::Deactivated), _) => match witness {
            Some(witness) if !witness.registered => Waiting.because("It is disconnected"),
            None if evidence.now.disconnected_deactivated
                > evidence.before.disconnected_deactivated =>
            {
                Waiting.because("It does not answer, and a deactivated agent has disconnected")
            }
            _ => return None,
        },
        (Some(AgentState::Recovering), _) => {
            Waiting.because("It has not reregistered with the new leader")
        }
        (Some(_), _) => Waiting.because("It is disconnected"),
        (None, _)
            if witness.is_some_and(|witness| {
                witness.state.as_ref().is_some_and(|state| state.id == id)
            }) =>
        {
            Waiting.because("It is running, but the master does not list it")
        }
        (None, _) => Lost.because("The master has removed it, or marked it unreachable or gone"),
    })
}

/// An agent reregisters while it still destroys the executors that did not reconnect, and lists their tasks as running.
fn recovery(evidence: &Evidence<'_>, id: &str) -> Option<Judgement> {
    let witness = evidence.witnesses.get(id)?;
    (witness.restarted && witness.is_terminating_executors)
        .then(|| Waiting.because("It has restarted, and is still terminating executors"))
}
