//! The canary: a short-lived framework that runs one small task on each of some agents. It serves
//! `agent undrain` and `migrate verify`.
//!
//! [`trial`] decides, and [`session`] talks to the leader. The framework has no failover timeout,
//! so the leader removes it and its tasks even if this program is killed.

mod options;
mod room;
mod session;
mod trial;

use std::collections::BTreeSet;
use std::time::Duration;

use client::model::Agent;
use client::{Failure, Kind, Server};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout, timeout_at};

pub use self::options::CanaryOptions;
pub use self::session::Session;
pub use self::trial::Goal;
use self::trial::Trial;
use crate::mesos::output::note;
use crate::mesos::settings::Settings;

/// Long enough for an election.
const CLEANUP_WAIT: Duration = Duration::from_secs(60);

pub struct Canary<'a> {
    /// Of the framework and its tasks.
    name: &'static str,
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

/// Why the task did not finish on an agent. The agent's fields are empty if it concerns them all.
pub struct Finding {
    pub verdict: Verdict,
    pub agent_id: String,
    pub hostname: String,
    pub evidence: String,
}

/// In the order of gravity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The agent has no room for the task, or gets no tasks.
    NotTested,
    /// The task should have run, and has neither finished nor failed.
    Undecided,
    Failing,
}

impl<'a> Canary<'a> {
    pub fn new(
        name: &'static str,
        options: &'a CanaryOptions,
        settings: &'a Settings,
    ) -> Result<Self, Failure> {
        Ok(Self {
            name,
            options,
            settings,
            credential: options.credential()?,
        })
    }

    /// Subscribes ahead of [`Canary::run`]. The offers wait until then, so that must follow soon.
    pub async fn open(&self) -> Result<Session, Failure> {
        self.subscribe(self.settings.master().await?, None).await
    }

    /// Tests the agents that are candidates. Without a `session`, it subscribes only if a task can
    /// run on one of them.
    pub async fn run(
        &self,
        session: Option<Session>,
        goal: Goal,
        is_candidate: impl Fn(&Agent) -> bool,
    ) -> Result<Results, Failure> {
        let master = self.settings.master().await?;
        let mut agents = master.admitted_agents(None).await?;
        agents.retain(is_candidate);
        let mut trial = Trial::new(self.name, self.options, goal, &agents);

        let mut session = match session {
            Some(session) => session,
            None if trial.is_over() => return Ok(trial.results(&agents, &[])),
            None => self.subscribe(master.clone(), None).await?,
        };
        let outcome = self.drive(&mut session, &mut trial).await;
        if session.tear_down().await.is_err() {
            self.remove(&session.framework_id).await;
        }
        outcome?;

        let agents = master.admitted_agents(None).await?;
        // Without the quotas, an agent that was not offered stays undecided.
        let roles: Value = master.get("/master/roles").await.unwrap_or_default();
        let withheld = room::withheld(&agents, &roles, &self.options.canary_role);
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
        let mut info = json!({
            "name": self.name,
            "user": self.options.canary_user,
            "roles": [self.options.canary_role],
            "capabilities": capabilities,
        });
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

    /// A new leader keeps a framework that has not subscribed to it for as long as an agent reports
    /// one of its tasks.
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
                "Warning: the canary may be left over. Remove it with \
                 'mesos framework teardown {}'",
                self.name
            ));
        }
    }
}
