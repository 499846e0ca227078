//! The canary's decisions: scheduler events in, calls out. Every offer is answered at once.

use std::collections::BTreeMap;

use cli::mesos::migrate::CanaryOptions;
use client::model::{Agent, AgentState, Amounts, TaskState};
use serde_json::{Value, json};

use super::{NAME, Results};
use crate::migrate::verify::finding::Verdict::{Failing, NotTested, Undecided};
use crate::migrate::verify::finding::{Judgement, Object};

const NEEDS: [(&str, f64); 2] = [("cpus", 0.1), ("mem", 32.0)];
/// Seconds for which an agent is refused: one that may have more to offer soon, and any other.
const BRIEFLY: u32 = 1;
const FOR_GOOD: u32 = 86400;

/// A call's type and its arguments.
type Call = (&'static str, Value);

enum Stage {
    AwaitsOffer,
    NotOffered,
    Launched(TaskState),
    Finished,
    Judged(Judgement),
}

pub struct Trial<'a> {
    options: &'a CanaryOptions,
    /// With their host names, by ID.
    agents: BTreeMap<String, (String, Stage)>,
}

fn is_full(agent: &Agent) -> bool {
    NEEDS.iter().any(|(name, needed)| {
        let of = |amounts: &Amounts| amounts.0.get(*name).and_then(Value::as_f64).unwrap_or(0.0);
        ((of(&agent.resources) - of(&agent.used_resources)) * 1000.0).round() < needed * 1000.0
    })
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// `None` if it does not fit.
fn task(options: &CanaryOptions, offer: &Value) -> Option<Value> {
    let take = |(name, needed): &(&str, f64)| {
        let fits =
            |one: &&Value| one["name"] == *name && one["scalar"]["value"].as_f64() >= Some(*needed);
        let mut resource = offer["resources"].as_array()?.iter().find(fits)?.clone();
        resource["scalar"]["value"] = json!(needed);
        Some(resource)
    };
    let resources: Vec<_> = NEEDS.iter().map(take).collect::<Option<_>>()?;
    let mut task = json!({
        "name": NAME, "task_id": { "value": format!("canary-{}", text(&offer["id"]["value"])) }, "agent_id": offer["agent_id"],
        "resources": resources, "command": { "value": options.canary_command },
    });
    if let Some(image) = &options.canary_image {
        task["container"] = if options.canary_docker {
            json!({ "type": "DOCKER", "docker": { "image": image } })
        } else {
            json!({ "type": "MESOS", "mesos": { "image": { "type": "DOCKER", "docker": { "name": image } } } })
        };
    }
    Some(task)
}

impl<'a> Trial<'a> {
    pub fn new(options: &'a CanaryOptions, agents: &[Agent]) -> Self {
        let agents = agents.iter().map(|agent| {
            let stage = match &agent.state {
                AgentState::Active if is_full(agent) => {
                    Stage::Judged(NotTested.because("The agent is full"))
                }
                AgentState::Active => Stage::AwaitsOffer,
                state if state.is_away() => {
                    Stage::Judged(Undecided.because(format!("The agent is {state}")))
                }
                state => Stage::Judged(NotTested.because(format!("The agent is {state}"))),
            };
            (agent.id.clone(), (agent.hostname.clone(), stage))
        });
        Self {
            options,
            agents: agents.collect(),
        }
    }

    pub fn is_over(&self) -> bool {
        (self.agents.values()).all(|(_, stage)| {
            matches!(
                stage,
                Stage::NotOffered | Stage::Finished | Stage::Judged(_)
            )
        })
    }

    pub fn handle(&mut self, event: &Value) -> Vec<Call> {
        match event["offers"]["offers"].as_array() {
            Some(offers) => self.answer(offers),
            None => self
                .update(&event["update"]["status"])
                .into_iter()
                .collect(),
        }
    }

    fn answer(&mut self, offers: &[Value]) -> Vec<Call> {
        let (mut declined, mut accepts) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for offer in offers {
            let agent = self.agents.get_mut(text(&offer["agent_id"]["value"]));
            let seconds = match (agent, task(self.options, offer)) {
                (Some((_, stage @ Stage::AwaitsOffer)), Some(task)) => {
                    *stage = Stage::Launched(TaskState::Staging);
                    let launch = json!({ "type": "LAUNCH", "launch": { "task_infos": [task] } });
                    accepts.push((
                        "ACCEPT",
                        json!({ "offer_ids": [offer["id"]], "operations": [launch] }),
                    ));
                    continue;
                }
                // The master may yet drop a launch whose offer it has rescinded.
                (Some((_, Stage::AwaitsOffer | Stage::Launched(TaskState::Staging))), _) => BRIEFLY,
                _ => FOR_GOOD,
            };
            declined.entry(seconds).or_default().push(&offer["id"]);
        }
        let decline = |(seconds, ids)| {
            (
                "DECLINE",
                json!({ "offer_ids": ids, "filters": { "refuse_seconds": seconds } }),
            )
        };
        declined.into_iter().map(decline).chain(accepts).collect()
    }

    fn update(&mut self, status: &Value) -> Option<Call> {
        if let (_, stage @ Stage::Launched(_)) =
            self.agents.get_mut(text(&status["agent_id"]["value"]))?
        {
            let [state, reason, message] =
                ["state", "reason", "message"].map(|name| text(&status[name]));
            let ending = outcomes::brief(&format!(
                "{}: {message}",
                [state, reason].join(" ").trim_end()
            ));
            *stage = match TaskState::from(state) {
                TaskState::Finished => Stage::Finished,
                _ if reason == "REASON_INVALID_OFFERS" => Stage::AwaitsOffer,
                TaskState::Error if status["source"] == "SOURCE_MASTER" => Stage::Judged(
                    Undecided.because(format!("The master rejected the task with {ending}")),
                ),
                state if state.is_active() => Stage::Launched(state),
                _ => Stage::Judged(Failing.because(format!(
                    "{ending}. See 'mesos task logs {} --stderr'",
                    text(&status["task_id"]["value"])
                ))),
            };
        }
        let uuid = status.get("uuid")?;
        Some((
            "ACKNOWLEDGE",
            json!({ "agent_id": status["agent_id"], "task_id": status["task_id"], "uuid": uuid }),
        ))
    }

    /// Gives up on the agents that have not been offered.
    pub fn stop_launching(&mut self) {
        for (_, stage) in self.agents.values_mut() {
            if matches!(stage, Stage::AwaitsOffer) {
                *stage = Stage::NotOffered;
            }
        }
    }

    /// `agents` is the leader's list after the trial.
    pub fn results(self, agents: &[Agent]) -> Results {
        let mut results = Results::default();
        for (id, (hostname, stage)) in self.agents {
            let judgement = match stage {
                Stage::Finished => {
                    results.passed.insert(id);
                    continue;
                }
                Stage::AwaitsOffer | Stage::NotOffered => {
                    not_offered(self.options, agents.iter().find(|agent| agent.id == id))
                }
                Stage::Launched(state) => {
                    Undecided.because(format!("The task is still {state} after --canary-timeout"))
                }
                Stage::Judged(judgement) => judgement,
            };
            results
                .findings
                .push(judgement.about(Object::Canary, NAME).on(&id, &hostname));
        }
        results
    }
}

fn not_offered(options: &CanaryOptions, agent: Option<&Agent>) -> Judgement {
    let is_taken = |agent: &Agent| {
        is_full(agent)
            || !agent.reserved_resources_full.is_empty()
            || !agent.offered_resources.nonzero().0.is_empty()
    };
    let text = format!("Too little was offered to role '{}'", options.canary_role);
    if agent.is_some_and(is_taken) {
        NotTested.because(format!(
            "{text}: resources are used, reserved or offered to others"
        ))
    } else {
        Undecided.because(format!(
            "{text} although the agent has room; check quotas and --whitelist"
        ))
    }
}
