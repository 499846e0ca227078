//! Collects evidence from masters and agents, once or repeatedly.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use cli::mesos::cluster::Cluster;
use client::model::Task;
use client::{Failure, Observed, Server};

use super::daemons::{self, Changed};
use super::evidence::{Evidence, History};
use super::finding::{Finding, Object, Verdict};
use super::witness::{self, Witness};
use super::{canary, relaunch, work};
use crate::migrate::snapshot::diagnosis;
use crate::migrate::snapshot::model::{AgentState, Snapshot};
use crate::migrate::snapshot::observe::observe;
use crate::migrate::snapshot::sighting::{self, Sightings};
use crate::migrate::survey;

/// The leader reuses the agents' reports for less than this, plus the second value for each agent.
const REPORT_AGE_SECONDS: f64 = 2.0;
const REPORT_AGE_SECONDS_PER_AGENT: f64 = 0.006;

pub struct Inquiry<'a> {
    before: &'a Snapshot,
    /// A busy master may forget these before the next round.
    ended: Sightings,
    /// The sessions in which agents were asked without a finding. They are asked again only in doubt.
    settled: HashMap<String, String>,
    /// The agents that could not be asked, with the cause.
    pub unchecked: BTreeMap<String, String>,
    pub changed: Changed,
    /// The agents that have registered again without a restart.
    reconnected: HashSet<String>,
    agent_flags: relaunch::AgentFlags,
}

impl<'a> Inquiry<'a> {
    pub fn new(before: &'a Snapshot) -> Self {
        Self {
            before,
            ended: Sightings::new(),
            settled: HashMap::new(),
            unchecked: BTreeMap::new(),
            changed: Changed::default(),
            reconnected: HashSet::new(),
            agent_flags: relaunch::AgentFlags::default(),
        }
    }

    pub async fn round(&mut self, cluster: &Cluster) -> Result<Vec<Finding>, Failure> {
        let mut reading = observe(cluster, Some(self.before)).await?;
        self.remember(std::mem::take(&mut reading.ended));
        let now = &reading.state;
        let by_masters = Evidence {
            before: self.before,
            now,
            ended: &self.ended,
            witnesses: &HashMap::new(),
        };
        if !by_masters.is_same_cluster() {
            let masters: Vec<_> = self.before.masters.keys().map(String::as_str).collect();
            return Err(Failure::new(format!(
                "The snapshot is of another cluster, with masters at {}. {} has none of its agents or frameworks",
                masters.join(", "),
                cluster.master
            )));
        }
        let doubted = by_masters.doubted_agents();
        let asked = self.choose(&by_masters, &doubted, cluster);
        let mut witnesses = HashMap::new();
        for (id, answer) in ask(&asked, &doubted, self.before.taken_ms).await {
            self.unchecked.remove(id);
            match answer {
                Ok(witness) => drop(witnesses.insert(id.clone(), witness)),
                Err(failure) => drop(self.unchecked.insert(id.clone(), failure.to_string())),
            }
        }
        let evidence = Evidence {
            witnesses: &witnesses,
            ..by_masters
        };
        let mut findings = evidence.compare();
        for id in now.agents.keys() {
            match evidence.history(id) {
                History::Reconnected => self.reconnected.insert(id.clone()),
                History::Untouched | History::Unknown if self.before.agents.contains_key(id) => {
                    continue;
                }
                _ => self.changed.agents.insert(id.clone()),
            };
        }
        self.reconnected
            .retain(|id| !self.changed.agents.contains(id));
        let mut masters = now.masters.values();
        self.changed.masters |= !evidence.has_same_leader()
            || masters.any(|master| master.started_ms > Some(self.before.taken_ms));
        let tasks = &mut reading.observed.state.tasks;
        // Earlier canaries have had their own verdicts.
        tasks.retain(|task| task.name != canary::NAME || task.state.is_active());
        add_forgotten(tasks, &evidence);
        findings.extend(work::check(
            &evidence,
            &reading.observed.observation(),
            &self.reconnected,
            &self.changed,
        ));
        findings.extend(daemons::resources(
            self.before,
            &reading.observed.state.agents,
        ));
        // After a loss the result is final, and doctor could only delay it.
        if !findings.iter().any(|one| one.verdict == Verdict::Lost) {
            findings.extend(self.ask_doctor(cluster, &evidence, &reading.observed).await);
            let agents = &reading.observed.state.agents;
            findings.extend(
                self.agent_flags
                    .check(cluster, self.before, agents, &self.changed.agents)
                    .await,
            );
            if self.changed.masters {
                findings.extend(relaunch::check_acls(&cluster.master, &evidence).await);
            }
        }
        let open: HashSet<_> = (findings.iter())
            .filter(|finding| finding.verdict > Verdict::Expected)
            .map(|finding| &finding.agent_id)
            .collect();
        for (id, _) in asked {
            match now.agents.get(&id).filter(|_| !open.contains(&id)) {
                Some(agent) => self.settled.insert(id, agent.session.clone()),
                None => self.settled.remove(&id),
            };
        }
        Ok(findings)
    }

    async fn ask_doctor(
        &self,
        cluster: &Cluster,
        evidence: &Evidence<'_>,
        observed: &Observed,
    ) -> Vec<Finding> {
        let agents = &observed.state.agents;
        let changed = agents
            .iter()
            .filter(|agent| self.changed.agents.contains(&agent.id));
        // A report from before an agent's restart says nothing about it.
        if let Some(registered) = changed.flat_map(|agent| agent.session).max() {
            let oldest = REPORT_AGE_SECONDS + REPORT_AGE_SECONDS_PER_AGENT * agents.len() as f64;
            let passed = (observed.time - registered as f64 / 1e9).clamp(0.0, oldest);
            tokio::time::sleep(Duration::from_secs_f64(oldest - passed)).await;
        }
        match diagnosis::read(&cluster.master).await {
            Ok(report) => daemons::findings(evidence, &self.changed, &report),
            Err(failure) => {
                let text = format!("Doctor's findings are unknown. {failure}");
                vec![
                    Verdict::Waiting
                        .because(text)
                        .about(Object::Cluster, "doctor"),
                ]
            }
        }
    }

    fn remember(&mut self, mut ended: Sightings) {
        for task in &self.before.tasks {
            if let Some(runs) = ended.remove(&task.key) {
                let known = self.ended.entry(task.key.clone()).or_default();
                let new: Vec<_> = runs
                    .into_iter()
                    .filter(|run| !known.contains(run))
                    .collect();
                known.extend(new);
            }
        }
    }

    /// The agents that are in doubt, have registered again, or whose connection the master does not show.
    fn choose(
        &self,
        evidence: &Evidence<'_>,
        doubted: &HashSet<String>,
        cluster: &Cluster,
    ) -> Vec<(String, Server)> {
        let chosen = self.before.agents.iter().filter_map(|(id, before)| {
            let agent = evidence.now.agents.get(id).unwrap_or(before);
            let is_wanted = match agent.state {
                AgentState::Disconnected | AgentState::Recovering => false,
                _ if doubted.contains(id) => true,
                _ if self.settled.get(id) == Some(&agent.session) => false,
                AgentState::Deactivated => true,
                AgentState::Active => evidence.history(id) != History::Untouched,
            };
            let server = || {
                Server::new(&agent.pid, cluster.settings.agent.clone())
                    .with_hostname(&agent.hostname)
            };
            is_wanted.then(|| (id.clone(), server()))
        });
        chosen.collect()
    }
}

/// Adds the tasks of the snapshot whose ends only their agents remember.
fn add_forgotten(listed: &mut Vec<Task>, evidence: &Evidence<'_>) {
    let mut forgotten: HashSet<_> = evidence.before.tasks.iter().map(|task| &task.key).collect();
    for task in &*listed {
        forgotten.remove(&sighting::key(task));
    }
    let views = evidence
        .witnesses
        .values()
        .flat_map(|witness| &witness.state);
    let ended = views.flat_map(|view| &view.ended);
    listed.extend(
        ended
            .filter(|task| forgotten.contains(&sighting::key(task)))
            .cloned(),
    );
}

async fn ask<'a>(
    agents: &'a [(String, Server)],
    doubted: &HashSet<String>,
    since_ms: u64,
) -> impl Iterator<Item = (&'a String, Result<Witness, Failure>)> + use<'a> {
    let in_doubt = agents.iter().filter(|(id, _)| doubted.contains(id));
    let in_doubt: HashSet<_> = in_doubt.map(|(_, server)| server.address()).collect();
    let servers = agents.iter().map(|(_, server)| server.clone()).collect();
    let answers = survey::ask_all("Asking agents", servers, |server| {
        let is_doubted = in_doubt.contains(&server.address());
        witness::ask(server, since_ms, is_doubted)
    });
    agents.iter().map(|(id, _)| id).zip(answers.await)
}
