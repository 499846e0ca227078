//! The canary: a short-lived framework that runs one small task on each changed agent, or on any agent after a change of masters.
//!
//! [`trial`] decides, and [`session`] talks to the leader. The framework has no failover timeout, so the leader removes it
//! and its tasks even if this program is killed.
//!
//! Without the canary, the gate only infers that new masters and reregistered agents can launch
//! tasks. Trouble from before the snapshot is listed as unrelated, but the canary must still
//! finish.

mod room;
mod session;
mod trial;

use std::collections::BTreeSet;
use std::time::Duration;

use cli::mesos::migrate::CanaryOptions;
use cli::mesos::output::{counted, note};
use cli::mesos::settings::Settings;
use client::model::AgentState;
use client::{Failure, Kind, Server};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::daemons::Changed;
use super::finding::Verdict::{NotTested, Undecided};
use super::finding::{Finding, Object};
use session::Session;
use trial::{Goal, Trial};

pub const NAME: &str = "mesos-migrate-canary";
/// Long enough for an election.
const CLEANUP_WAIT: Duration = Duration::from_secs(60);

pub struct Canary<'a> {
    options: &'a CanaryOptions,
    settings: &'a Settings,
    credential: Option<(String, String)>,
}

#[derive(Default)]
pub struct Results {
    /// The IDs of the agents on which the task finished.
    pub passed: BTreeSet<String>,
    pub findings: Vec<Finding>,
}

impl<'a> Canary<'a> {
    pub fn new(options: &'a CanaryOptions, settings: &'a Settings) -> Result<Self, Failure> {
        Ok(Self {
            options,
            settings,
            credential: options.credential()?,
        })
    }

    pub async fn run(&self, changed: &Changed) -> Results {
        let judgement = if changed.agents.is_empty() && !changed.masters {
            NotTested.because("No agent is known to have restarted or joined since the snapshot")
        } else {
            match self.try_run(changed).await {
                Ok(results) => return results,
                Err(failure) => Undecided.because(failure.to_string()),
            }
        };
        Results {
            findings: vec![judgement.about(Object::Canary, NAME)],
            ..Results::default()
        }
    }

    async fn try_run(&self, changed: &Changed) -> Result<Results, Failure> {
        let mut results = Results::default();
        if !changed.agents.is_empty() {
            note(&format!(
                "Running the canary on {}",
                counted(changed.agents.len(), "agent")
            ));
            results = self.run_trial(Goal::EachAgent, changed).await?;
        }
        // A launch on a changed agent has tested the masters too.
        let is_untested = results.passed.is_empty()
            && results
                .findings
                .iter()
                .all(|finding| finding.verdict == NotTested);
        if changed.masters && is_untested {
            note("Running the canary on any agent, because the masters have changed");
            let more = self.run_trial(Goal::AnyAgent, changed).await?;
            results.passed = more.passed;
            results.findings.extend(more.findings);
        }
        Ok(results)
    }

    async fn run_trial(&self, goal: Goal, changed: &Changed) -> Result<Results, Failure> {
        let master = self.settings.master().await?;
        let mut agents = master.admitted_agents(None).await?;
        agents.retain(|agent| match goal {
            Goal::EachAgent => changed.agents.contains(&agent.id),
            Goal::AnyAgent => {
                agent.state == AgentState::Active && !changed.agents.contains(&agent.id)
            }
        });
        let mut trial = Trial::new(self.options, goal, &agents);
        let mut withheld = Vec::new();
        if !trial.is_over() {
            let mut session = self.subscribe(master.clone(), None).await?;
            let outcome = self.drive(&mut session, &mut trial).await;
            if session.tear_down().await.is_err() {
                self.remove(&session.framework_id).await;
            }
            outcome?;
            agents = master.admitted_agents(None).await?;
            // Without the quotas, an agent that was not offered stays undecided.
            let roles: Value = master.get("/master/roles").await.unwrap_or_default();
            withheld = room::withheld(&agents, &roles, &self.options.canary_role);
        }
        Ok(trial.results(&agents, &withheld))
    }

    async fn subscribe(&self, mut master: Server, id: Option<&Value>) -> Result<Session, Failure> {
        if self.credential.is_some() {
            master.access.credential.clone_from(&self.credential);
        }
        // Without these, some agents are never offered.
        let capabilities = [
            "MULTI_ROLE",
            "GPU_RESOURCES",
            "REGION_AWARE",
            "RESERVATION_REFINEMENT",
        ]
        .map(|name| json!({ "type": name }));
        let mut info = json!({ "name": NAME, "user": self.options.canary_user, "roles": [self.options.canary_role], "capabilities": capabilities });
        if let Some((principal, _)) = &master.access.credential {
            info["principal"] = json!(principal);
        }
        if let Some(id) = id {
            info["id"] = id.clone();
        }
        Session::open(master, info).await
    }

    async fn drive(&self, session: &mut Session, trial: &mut Trial<'_>) -> Result<(), Failure> {
        let (start, limit) = (Instant::now(), self.options.canary_timeout);
        for deadline in [
            start + self.options.canary_offer_wait.min(limit),
            start + limit,
        ] {
            while !trial.is_over()
                && Instant::now() < deadline
                && let Ok(event) = timeout_at(deadline, session.next()).await
            {
                for (call, part) in trial.handle(&event?) {
                    session.call(call, part).await?;
                }
            }
            trial.stop_launching();
        }
        Ok(())
    }

    /// A new leader keeps a framework that has not subscribed to it for as long as an agent reports one of its tasks.
    async fn remove(&self, id: &Value) {
        let attempt = async || {
            self.subscribe(self.settings.master().await?, Some(id))
                .await?
                .tear_down()
                .await
        };
        let repeat = async {
            while attempt()
                .await
                .is_err_and(|failure| failure.kind == Kind::Unreachable)
            {
                sleep(Duration::from_secs(1)).await;
            }
        };
        if timeout(CLEANUP_WAIT, repeat).await.is_err() {
            note(&format!(
                "Warning: the canary may be left over. Remove it with 'mesos framework teardown {NAME}'"
            ));
        }
    }
}
