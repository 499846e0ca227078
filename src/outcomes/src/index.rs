//! An observation, arranged for lookups.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::{Agent, Condition, Framework, Observation, Subject, Task, WINDOW_SECONDS};

/// A framework's ID and a service's name.
pub(crate) type ServiceKey<'a> = (&'a str, String);

pub(crate) struct Index<'a> {
    pub(crate) now: &'a Observation<'a>,
    /// Tasks that ended before this time do not count.
    pub(crate) horizon: f64,
    pub(crate) agents: HashMap<&'a str, &'a Agent<'a>>,
    pub(crate) frameworks: BTreeMap<&'a str, &'a Framework<'a>>,
    pub(crate) services: BTreeMap<ServiceKey<'a>, Vec<&'a Task<'a>>>,
    /// The frameworks of which `services` lacks a replica, because its machine is absent.
    pub(crate) with_absent_replicas: HashSet<&'a str>,
}

impl<'a> Index<'a> {
    pub(crate) fn new(now: &'a Observation<'a>) -> Self {
        let mut index = Self {
            now,
            horizon: now.time - WINDOW_SECONDS,
            agents: now.agents.iter().map(|one| (&*one.id, one)).collect(),
            frameworks: now.frameworks.iter().map(|one| (&*one.id, one)).collect(),
            services: BTreeMap::new(),
            with_absent_replicas: HashSet::new(),
        };
        let mut ended = HashSet::new();
        for task in &now.tasks {
            // An agent that returns from being unreachable reports its completed tasks again, and the master lists both copies.
            let run = (
                &task.framework_id,
                &task.id,
                task.started.to_bits(),
                task.updated.to_bits(),
            );
            if !task.is_live() && !ended.insert(run) {
                continue;
            }
            // The count leaves its machine out, so it must not stand in for another's replica.
            if index.is_cut_off(task) && index.is_per_host(&task.framework_id) {
                index.with_absent_replicas.insert(&task.framework_id);
                continue;
            }
            let key = (&*task.framework_id, task.service());
            index.services.entry(key).or_default().push(task);
        }
        index
    }

    pub(crate) fn is_per_host(&self, framework: &str) -> bool {
        let framework = self.frameworks.get(framework);
        framework.is_some_and(|one| one.is_per_host && !one.completed)
    }

    /// [`crate::declared::wanted`] for the service with this name and these tasks.
    pub(crate) fn wanted(&self, framework: &str, name: &str, tasks: &[&Task<'_>]) -> Option<usize> {
        crate::declared::wanted(self.frameworks.get(framework).copied(), name, tasks)
    }

    pub(crate) fn framework_name(&self, id: &'a str) -> &'a str {
        self.frameworks.get(id).map_or(id, |one| &one.name)
    }

    pub(crate) fn is_completed(&self, framework: &str) -> bool {
        self.frameworks
            .get(framework)
            .is_some_and(|one| one.completed)
    }

    pub(crate) fn is_subscribed(&self, framework: &str) -> bool {
        self.frameworks
            .get(framework)
            .is_some_and(|one| one.subscribed)
    }

    pub(crate) fn locate(&self, task: &'a Task<'a>) -> String {
        format!("task {} on {}", task.id, self.hostname(task))
    }

    pub(crate) fn hostname(&self, task: &'a Task<'a>) -> &'a str {
        self.agents
            .get(&*task.agent_id)
            .map_or(&task.agent_id, |one| &one.hostname)
    }

    pub(crate) fn subject(&self, framework: &'a str, name: &str) -> Subject {
        Subject::Service {
            framework_id: framework.to_owned(),
            framework: self.framework_name(framework).to_owned(),
            name: name.to_owned(),
        }
    }

    /// Whether it was live when its agent lost contact.
    pub(crate) fn is_cut_off(&self, task: &Task<'_>) -> bool {
        task.is_live()
            && self
                .agents
                .get(&*task.agent_id)
                .is_some_and(|agent| !agent.connected)
    }

    pub(crate) fn is_healthy(&self, task: &Task<'_>) -> bool {
        task.condition() == Condition::Healthy && !self.is_cut_off(task)
    }

    pub(crate) fn is_recent(&self, task: &Task<'_>) -> bool {
        task.is_live() || task.updated >= self.horizon
    }
}

impl Agent<'_> {
    pub(crate) fn subject(&self) -> Subject {
        Subject::Agent {
            id: self.id.to_string(),
            hostname: self.hostname.to_string(),
        }
    }
}

impl Framework<'_> {
    pub(crate) fn subject(&self) -> Subject {
        Subject::Framework {
            id: self.id.to_string(),
            name: self.name.to_string(),
        }
    }
}
