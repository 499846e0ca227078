//! The canary's decisions: scheduler events in, calls out. Every offer is answered at once.

use std::collections::BTreeMap;

use client::model::{Agent, AgentState, TaskState};
use serde_json::{Value, json};

use super::Verdict::{self, Failing, NotTested, Undecided};
use super::room::{NEEDS, has_room, is_full};
use super::{CanaryOptions, Finding, Results};

/// One agent that was broken all along must not count against the masters.
const MOST_ATTEMPTS: usize = 3;
/// Seconds for which an agent is refused: one that may have more to offer soon, and any other.
const BRIEFLY: u32 = 1;
const FOR_GOOD: u32 = 86400;
/// Apache's agent reports only that the executor has ended, so that cause is not certain.
const IF_ONLY_DOCKER: &str = ". If the agent has only the Docker containerizer, add --canary-docker \
    and --canary-image=IMAGE";

/// A call's type and its arguments.
type Call = (&'static str, Value);

/// Where a task must finish.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    EachAgent,
    AnyAgent,
}

/// A verdict and its evidence.
struct Judgement(Verdict, String);

impl Verdict {
    fn because(self, evidence: impl Into<String>) -> Judgement {
        Judgement(self, evidence.into())
    }
}

impl Judgement {
    fn on(self, agent_id: String, hostname: String) -> Finding {
        Finding {
            verdict: self.0,
            agent_id,
            hostname,
            evidence: self.1,
        }
    }
}

enum Stage {
    AwaitsOffer,
    NotOffered,
    Launched(TaskState),
    Finished,
    Judged(Judgement),
}

pub struct Trial<'a> {
    name: &'a str,
    options: &'a CanaryOptions,
    goal: Goal,
    /// With their host names, by ID.
    agents: BTreeMap<String, (String, Stage)>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// `None` if it does not fit.
fn task(name: &str, options: &CanaryOptions, offer: &Value) -> Option<Value> {
    let take = |(name, needed): &(&str, f64)| {
        let fits =
            |one: &&Value| one["name"] == *name && one["scalar"]["value"].as_f64() >= Some(*needed);
        let mut resource = offer["resources"].as_array()?.iter().find(fits)?.clone();
        resource["scalar"]["value"] = json!(needed);
        Some(resource)
    };
    let resources: Vec<_> = NEEDS.iter().map(take).collect::<Option<_>>()?;
    let mut task = json!({
        "name": name,
        "task_id": { "value": format!("canary-{}", text(&offer["id"]["value"])) },
        "agent_id": offer["agent_id"],
        "resources": resources,
        "command": { "value": options.canary_command },
    });
    if let Some(image) = &options.canary_image {
        task["container"] = if options.canary_docker {
            json!({ "type": "DOCKER", "docker": { "image": image } })
        } else {
            let image = json!({ "type": "DOCKER", "docker": { "name": image } });
            json!({ "type": "MESOS", "mesos": { "image": image } })
        };
    }
    Some(task)
}

impl<'a> Trial<'a> {
    pub fn new(name: &'a str, options: &'a CanaryOptions, goal: Goal, agents: &[Agent]) -> Self {
        let agents = agents.iter().map(|agent| {
            let stage = obstacle(options, agent).map_or(Stage::AwaitsOffer, Stage::Judged);
            (agent.id.clone(), (agent.hostname.clone(), stage))
        });
        Self {
            name,
            options,
            goal,
            agents: agents.collect(),
        }
    }

    fn count(&self, is_wanted: impl Fn(&Stage) -> bool) -> usize {
        self.agents
            .values()
            .filter(|(_, stage)| is_wanted(stage))
            .count()
    }

    /// How many more tasks may be launched.
    fn allowance(&self) -> usize {
        match self.goal {
            Goal::EachAgent => usize::MAX,
            Goal::AnyAgent => {
                let successes =
                    self.count(|stage| matches!(stage, Stage::Launched(_) | Stage::Finished));
                let failures = self.count(|stage| {
                    matches!(stage, Stage::Judged(Judgement(Undecided | Failing, _)))
                });
                usize::from(successes == 0 && failures < MOST_ATTEMPTS)
            }
        }
    }

    pub fn is_over(&self) -> bool {
        let launched = self.count(|stage| matches!(stage, Stage::Launched(_)));
        let waiting = self.count(|stage| matches!(stage, Stage::AwaitsOffer));
        launched == 0 && (waiting == 0 || self.allowance() == 0)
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
        let allowance = self.allowance();
        for offer in offers {
            let agent = self.agents.get_mut(text(&offer["agent_id"]["value"]));
            let seconds = match (agent, task(self.name, self.options, offer)) {
                (Some((_, stage @ Stage::AwaitsOffer)), Some(task))
                    if accepts.len() < allowance =>
                {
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
            let may_lack_containerizer = !self.options.canary_docker
                && matches!(stage, Stage::Launched(TaskState::Staging))
                && reason == "REASON_EXECUTOR_TERMINATED";
            let advice = if may_lack_containerizer {
                IF_ONLY_DOCKER
            } else {
                ""
            };

            *stage = match TaskState::from(state) {
                TaskState::Finished => Stage::Finished,
                _ if reason == "REASON_INVALID_OFFERS" => Stage::AwaitsOffer,
                TaskState::Error if status["source"] == "SOURCE_MASTER" => Stage::Judged(
                    Undecided.because(format!("The master rejected the task with {ending}")),
                ),
                state if state.is_active() => Stage::Launched(state),
                _ => Stage::Judged(Failing.because(format!(
                    "{ending}. See 'mesos task logs {} --stderr'{advice}",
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

    /// `agents` is the leader's list after the trial. `withheld` names the resources that are kept for guarantees.
    pub fn results(self, agents: &[Agent], withheld: &[&str]) -> Results {
        let mut results = Results::default();
        let agents: BTreeMap<_, _> = agents.iter().map(|agent| (&agent.id, agent)).collect();
        let has_launched = self.count(|stage| {
            matches!(
                stage,
                Stage::Launched(_) | Stage::Judged(Judgement(Undecided | Failing, _))
            )
        }) > 0;
        for (id, (hostname, stage)) in self.agents {
            let judgement = match stage {
                Stage::Finished => {
                    results.passed.insert(id);
                    continue;
                }
                // The launch elsewhere explains more.
                Stage::AwaitsOffer | Stage::NotOffered
                    if self.goal == Goal::AnyAgent && has_launched =>
                {
                    continue;
                }
                Stage::AwaitsOffer | Stage::NotOffered => {
                    not_offered(self.options, agents.get(&id).copied(), withheld)
                }
                Stage::Launched(state) => {
                    Undecided.because(format!("The task is still {state} after --canary-timeout"))
                }
                Stage::Judged(judgement) => judgement,
            };
            results.findings.push(judgement.on(id, hostname));
        }
        match self.goal {
            Goal::EachAgent => results,
            Goal::AnyAgent => about_masters(self.options, results),
        }
    }
}

/// One launch proves the masters. Without one, the gravest finding stands for all agents.
fn about_masters(options: &CanaryOptions, mut results: Results) -> Results {
    let findings = std::mem::take(&mut results.findings);
    if results.passed.is_empty() {
        let has_agents = !findings.is_empty();
        let gravest = findings.into_iter().max_by_key(|finding| finding.verdict);
        let mut finding = gravest
            .filter(|finding| finding.verdict > NotTested)
            .unwrap_or_else(|| {
                let text = if has_agents {
                    format!(
                        "No active agent has room for role '{}'",
                        options.canary_role
                    )
                } else {
                    "No agent is left to try: each is inactive, has not reregistered, or is listed \
                     separately"
                        .to_owned()
                };
                NotTested.because(text).on(String::new(), String::new())
            });
        finding
            .evidence
            .insert_str(0, "No launch has proven the masters. ");
        results.findings.push(finding);
    }
    results
}

/// Why the canary cannot run on an agent, if the leader's list shows that.
fn obstacle(options: &CanaryOptions, agent: &Agent) -> Option<Judgement> {
    let role = &options.canary_role;
    Some(match &agent.state {
        AgentState::Active if has_room(agent, role, &[]) => return None,
        AgentState::Active if is_full(agent) => NotTested.because("The agent is full"),
        AgentState::Active => NotTested.because(format!(
            "Too little can be offered to role '{role}': the free resources are reserved. Choose another --canary-role"
        )),
        state if state.is_away() => Undecided.because(format!("The agent is {state}")),
        state => NotTested.because(format!("The agent is {state}")),
    })
}

fn not_offered(options: &CanaryOptions, agent: Option<&Agent>, withheld: &[&str]) -> Judgement {
    let Some(agent) = agent else {
        return Undecided.because("The agent is no longer registered");
    };
    let remedy = if agent.offered_resources.nonzero().0.is_empty() {
        "check quotas and --whitelist"
    } else {
        "another framework holds its offer. Raise --canary-offer-wait, or set --offer_timeout on the masters"
    };
    obstacle(options, agent).unwrap_or_else(|| {
        if !has_room(agent, &options.canary_role, withheld) {
            return NotTested.because(
                "The free resources are kept for guarantees. Choose another --canary-role",
            );
        }
        Undecided.because(format!(
            "Too little was offered to role '{}' although the agent has room; {remedy}",
            options.canary_role
        ))
    })
}
