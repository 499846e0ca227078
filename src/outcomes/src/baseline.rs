//! What worked before a change.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::index::Index;
use crate::replicas::Replicas;
use crate::streak::Tally;
use crate::{Check, Observation, Question, Subject, Task, Verdict};

/// Migration snapshots store it, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Baseline {
    pub(crate) time: f64,
    /// By framework ID and name.
    pub(crate) services: BTreeMap<String, BTreeMap<String, Recorded>>,
    /// The names of the subscribed frameworks, by ID.
    pub(crate) subscribed: BTreeMap<String, String>,
    pub(crate) had_offers: bool,
    pub(crate) voting: Option<usize>,
    failed: BTreeSet<(Question, Subject)>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Recorded {
    /// The agent of each healthy replica, by task ID.
    pub(crate) healthy: BTreeMap<String, String>,
    pub(crate) is_job: bool,
    pub(crate) launches: Tally,
}

impl Baseline {
    pub fn of(now: &Observation<'_>) -> Self {
        let index = Index::new(now);
        let mut services = BTreeMap::<_, BTreeMap<_, _>>::new();
        for ((framework, name), tasks) in &index.services {
            let healthy = tasks
                .iter()
                .filter(|task| index.is_healthy(task) && !task.declared_job);
            let recorded = Recorded {
                healthy: healthy
                    .map(|task| (task.id.to_string(), task.agent_id.to_string()))
                    .collect(),
                is_job: Replicas::new(&index, framework, name, tasks).is_job(),
                launches: Tally::of(tasks),
            };
            services
                .entry(framework.to_string())
                .or_default()
                .insert(name.clone(), recorded);
        }
        let subscribed = now
            .frameworks
            .iter()
            .filter(|one| one.subscribed && !one.completed);
        let checks = crate::assess_index(&index).checks.into_iter();
        Self {
            time: now.time,
            services,
            subscribed: subscribed
                .map(|one| (one.id.to_string(), one.name.to_string()))
                .collect(),
            had_offers: now.frameworks.iter().any(|one| one.offers_sent > Some(0)),
            voting: now.quorum.as_ref().map(|quorum| quorum.voting),
            failed: checks
                .filter(|check| check.verdict == Verdict::Failed)
                .map(|check| (check.question, check.subject))
                .collect(),
        }
    }

    pub fn was_one_of_several_replicas(&self, task: &Task<'_>) -> bool {
        self.service(&task.framework_id, &task.service())
            .or_else(|| self.service(&task.framework_id, &task.guessed_service()))
            .is_some_and(|recorded| {
                recorded.healthy.len() > 1 && recorded.healthy.contains_key(&*task.id)
            })
    }

    pub(crate) fn had_failed(&self, check: &Check) -> bool {
        self.failed
            .contains(&(check.question, check.subject.clone()))
    }

    pub(crate) fn had_failed_launches(&self, subject: Subject) -> bool {
        self.failed.contains(&(Question::Launches, subject))
    }

    pub(crate) fn service(&self, framework: &str, name: &str) -> Option<&Recorded> {
        self.services.get(framework)?.get(name)
    }
}
